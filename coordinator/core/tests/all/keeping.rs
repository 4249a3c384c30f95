//! A rollback keeps later writes: the record, the preview, the consent, giving up, and the result.

use crate::{
    common::{
        drive::person,
        member,
        scenario::{Scenario, main},
    },
    recovery::{admit_after, count, fail, finish, notices, operator, scenario_with, seen, settles, with},
};
use ActionKind::{Backup, Prove, ProveNoWriters, RestoreDatabase, Unlock};
use lockkeeper_core::{
    carry::{CarryReport, Consent, NO_PLACE, Reason},
    cluster::Engine,
    identity::Role,
    observe::{HostFacts, RollbackFacts, WrittenRows},
    plan::{ActionKind, Direction, PlanReport, StepValue, action::Leftover},
    preflight::rollback::{is_confirmed, obstacle},
    rollout::{
        Assignment, Command, OutcomeResult, Rollout,
        advice::Choice,
        left::Location,
        loss::UNCOUNTED,
        other_writes::{LOSS_ACCEPTED, WRITTEN_SINCE_BACKUP},
        rollback::{Method, approval_subject},
        why,
    },
    view::rollback::{RollbackView, ShownLoss, rollback, rollback_query},
};
use serde_json::json;

const HALT: &str = "on_failure = \"halt\"";
const AUTOMATIC: &str = "on_failure = \"rollback\"";
const AGAIN: Choice = Choice::Rollback { method: Method::Restore };

/// An upgrade that has recorded its migration, and has admitted so many members.
fn recorded(policy: &str, members: usize) -> Scenario {
    let mut scenario = scenario_with(policy, &["jobs"]);
    admit_after(&mut scenario, &[with(StepValue::Recorded, "digest")], members);
    scenario
}

fn latest(scenario: &Scenario) -> &Rollout {
    let state = &scenario.group.state;
    state.rollout.as_ref().unwrap_or_else(|| &state.history[0])
}

fn losing(tables: &[(&str, u64)]) -> CarryReport {
    let mut report = CarryReport { kept: 5, ..CarryReport::default() };
    tables.iter().for_each(|(table, rows)| report.lose(table, Some(*rows), Reason::NewTable));
    report
}

/// The preview if the keeper answers `carry`, none for pending, and its server has counted `rows`.
fn preview(scenario: &Scenario, carry: Option<Result<CarryReport, String>>, rows: u64) -> RollbackView {
    let (state, rollout) = (&scenario.group.state, latest(scenario));
    let keeper = rollout.keeper(&main()).unwrap();
    let is_asked = rollback_query(state, rollout, keeper).unwrap().keeping.contains(&main());
    let facts = RollbackFacts {
        written: [(main(), WrittenRows { rows: Some(rows), ..WrittenRows::default() })].into(),
        pending: is_asked && carry.is_none(),
        carry: carry.filter(|_| is_asked).map(|carry| (main(), carry)).into_iter().collect(),
        files: Some(Default::default()),
        ..RollbackFacts::default()
    };
    let facts = HostFacts { rollback: Some(facts), ..HostFacts::default() };
    rollback(state, rollout, &[(keeper.clone(), Ok(facts))].into())
}

fn shown(scenario: &Scenario, tables: &[(&str, u64)]) -> ShownLoss {
    preview(scenario, Some(Ok(losing(tables))), 9).loss.unwrap()
}

/// An operator confirms a preview with these losses.
fn roll_back(scenario: &mut Scenario, tables: &[(&str, u64)]) {
    if scenario.group.state.rollout.is_none() {
        let (plan, _) = approval_subject(&scenario.group.state, latest(scenario));
        let approve = Command::Approve { plan, reference: String::new(), credential: None };
        scenario.group.must(Some(&person("bea", Role::Approver)), approve);
    }
    let command = shown(scenario, tables).command(&scenario.group.state, latest(scenario).id, "bad".into());
    assert_eq!(operator(scenario, command), "applied");
}

fn restore(scenario: &mut Scenario, accept_loss: Option<u64>) -> String {
    operator(scenario, Command::Restore { reason: "damage".into(), accept_loss })
}

fn consent(restore: &Assignment) -> Option<Consent> {
    Some(serde_json::from_str(restore.inputs.get(&StepValue::Carry.of(&main()))?).unwrap())
}

fn refuse(scenario: &mut Scenario, code: &str) -> Assignment {
    let restore = scenario.until(RestoreDatabase);
    let result = OutcomeResult::Failed { code: code.into(), text: "no".into(), verdict: None };
    scenario.group.outcome(&restore.attempt, result);
    restore
}

fn choices(scenario: &mut Scenario) -> Vec<Choice> {
    let facts = scenario.group.facts();
    why(&scenario.group.state, &facts).remove(0).actions.into_iter().map(|advice| advice.choice).collect()
}

#[test]
fn the_backup_and_the_unlock_record_on_one_host_from_level_11() {
    for (level, records) in [(11, true), (10, false)] {
        let mut scenario = Scenario::of_builds(level, |_| {});
        let [backup, unlock] = [Backup, Unlock].map(|kind| finish(&mut scenario, kind, |_| Vec::new()));
        for step in [&backup, &unlock] {
            assert_eq!(step.inputs.contains_key(&StepValue::Record.of(&main())), records);
        }
        assert_eq!(backup.attempt.member, unlock.attempt.member);
        assert!(!scenario.rollout().keeps_writes(&main()), "the unlock has left no record");
    }
}

#[test]
fn a_plan_says_whether_its_rollback_keeps_writes() {
    let plan = (*recorded(HALT, 0).rollout().plan).clone();
    assert_eq!(plan.why_writes_are_discarded(&main()), None);
    let (mut other_engine, mut unlocked_early) = (plan.clone(), plan.clone());
    other_engine.targets.databases.get_mut(&main()).unwrap().engine = Engine::Sqlite;
    unlocked_early.steps.sort_by_key(|step| step.action.kind() != Unlock);
    assert!(
        [&other_engine, &unlocked_early].iter().all(|plan| plan.why_writes_are_discarded(&main()).is_some())
    );
    let line = |plan| PlanReport::new(plan, None, Vec::new()).rollback.unwrap();
    assert_ne!(line(&plan), line(&other_engine));
}

#[test]
fn a_failover_that_lifts_the_lockout_voids_the_record() {
    let mut rollout = recorded(HALT, 1).rollout().clone();
    assert!(rollout.keeps_writes(&main()));
    rollout.databases.entry(main()).or_default().exposed = true;
    assert!(!rollout.keeps_writes(&main()));
}

#[test]
fn the_preview_says_what_would_really_be_lost() {
    let scenario = recorded(HALT, 1);
    let kept = preview(&scenario, Some(Ok(losing(&[]))), 9);
    assert_eq!(
        (kept.loses_data, kept.backups[&main()].lost.rows, obstacle(&kept, false)),
        (false, Some(0), None)
    );

    let view = preview(&scenario, Some(Ok(losing(&[("a\u{1b}", 2), ("b", 1)]))), 9);
    assert_eq!(
        json!(view)["backups"]["main"]["lost"],
        json!({ "rows": 3, "tables": { "a\u{1b}": 2, "b": 1 } })
    );
    assert!(view.loses_data && !view.accepts_any_loss() && obstacle(&view, true).is_some());
    assert!(
        view.backups[&main()]
            .about_writes()
            .iter()
            .flat_map(|part| &part.2)
            .all(|item| !item.contains('\u{1b}'))
    );

    let exempt = preview(&scenario, Some(Ok(losing(&[("jobs", 2)]))), 9);
    assert_eq!((obstacle(&exempt, true), obstacle(&exempt, false).is_some()), (None, true));

    let pending = preview(&scenario, None, 9);
    assert!(pending.pending && pending.problems.is_empty());

    for (rows, is_declined) in [(0, false), (1, true)] {
        let unknown = preview(&scenario, Some(Err("no disk space".into())), rows);
        assert!(unknown.problems.is_empty() && unknown.loses_data);
        assert_eq!(json!(unknown.loss)["databases"], json!({ "main": "all" }));
        assert_eq!(obstacle(&unknown, false).is_some(), is_declined);
    }
}

#[test]
fn a_confirmation_covers_only_what_its_preview_showed() {
    let scenario = recorded(HALT, 1);
    let covers = |shown: &ShownLoss, now: &[_]| {
        is_confirmed(shown, &preview(&scenario, Some(Ok(losing(now))), 9)).is_ok()
    };
    let two = shown(&scenario, &[("tags", 2)]);
    assert!(covers(&two, &[("tags", 2)]) && covers(&two, &[]) && !covers(&two, &[("tags", 3)]));
    let any = two.at_any_count();
    assert!(covers(&any, &[("tags", 3)]) && !covers(&any, &[("tags", 1), ("notes", 1)]));
    assert!(is_confirmed(&any, &preview(&scenario, Some(Err("no disk space".into())), 9)).is_err());
    assert_eq!(any.exceeded_by(&ShownLoss { files: true, ..ShownLoss::default() }).len(), 1);

    // Also where writes are not kept.
    let mut scenario = scenario_with(HALT, &[]);
    scenario.until(Unlock);
    let locked = preview(&scenario, None, 0).loss.unwrap();
    assert_eq!(locked, ShownLoss::default());
    finish(&mut scenario, Unlock, |_| vec![with(StepValue::OpenedMark, "first")]);
    assert!(is_confirmed(&locked, &preview(&scenario, None, 1)).is_err());
}

#[test]
fn a_rollback_keeps_writes_with_the_consent_to_the_tables_shown() {
    let mut scenario = recorded(HALT, 1);
    roll_back(&mut scenario, &[("tags", 2)]);
    let step = scenario.until(RestoreDatabase);
    assert_eq!(consent(&step), Some(Consent { tables: ["tags".into()].into(), ..Consent::default() }));
    assert!(!step.inputs.contains_key(LOSS_ACCEPTED));
    assert_ne!(restore(&mut scenario, None), "applied", "its agent has it");
    assert_ne!(scenario.resume(), "applied");

    let mut scenario = recorded(HALT, 1);
    let old_client =
        Command::Rollback { rollout: scenario.rollout().id, reason: "bad".into(), accept_loss: true };
    assert_eq!(operator(&mut scenario, old_client), "applied");
    assert!(consent(&scenario.until(RestoreDatabase)).unwrap().all);
}

#[test]
fn restore_discards_writes_and_needs_an_acceptance_of_its_own() {
    let mut scenario = recorded(HALT, 1);
    let all = Command::Rollback { rollout: scenario.rollout().id, reason: "bad".into(), accept_loss: true };
    assert_eq!(operator(&mut scenario, all), "applied");
    assert_eq!(restore(&mut scenario, None), "applied");
    assert_eq!(settles(&mut scenario), "restoring");
    assert_eq!(choices(&mut scenario), [Choice::AcceptLoss { rows: Some(17) }, AGAIN, Choice::Resume]);
    assert_eq!(restore(&mut scenario, Some(17)), "applied");
    assert!(!scenario.rollout().would_keep_writes(&main()));
    assert_eq!(consent(&scenario.until(RestoreDatabase)), None);
}

#[test]
fn accepting_writes_during_the_lockout_still_keeps_the_others() {
    let mut scenario = recorded(HALT, 1);
    roll_back(&mut scenario, &[]);
    refuse(&mut scenario, WRITTEN_SINCE_BACKUP);
    assert_eq!(restore(&mut scenario, Some(UNCOUNTED)), "applied");
    let step = scenario.until(RestoreDatabase);
    assert!(consent(&step).unwrap().all && step.inputs.contains_key(LOSS_ACCEPTED));
}

#[test]
fn a_rollback_that_waits_for_consent_is_given_up_and_can_be_made_later() {
    for has_ended in [false, true] {
        let mut scenario = recorded(HALT, 1);
        if has_ended {
            assert_eq!(settles(&mut scenario), "completed");
        }
        roll_back(&mut scenario, &[("tags", 1)]);
        refuse(&mut scenario, NO_PLACE);
        assert_eq!((settles(&mut scenario), choices(&mut scenario)), ("halted", vec![AGAIN, Choice::Resume]));
        assert_eq!(scenario.resume(), "applied");
        assert!(!scenario.until(Unlock).inputs.contains_key(&StepValue::Record.of(&main())));
        assert_eq!(settles(&mut scenario), "completed");

        roll_back(&mut scenario, &[]);
        let second = refuse(&mut scenario, NO_PLACE);
        assert_eq!(consent(&second), Some(Consent::default()), "the earlier consent is void");
        assert_eq!(second.inputs[&StepValue::Recorded.of(&main())], "digest");
        roll_back(&mut scenario, &[("notes", 1)]);
        assert!(consent(&scenario.until(RestoreDatabase)).unwrap().tables.contains("notes"));
        assert_eq!(settles(&mut scenario), "restored");
    }
}

#[test]
fn so_is_one_that_keeps_no_writes_from_level_11() {
    for (level, answer, end) in [(11, "applied", "completed"), (10, "LK3009", "restoring")] {
        let mut scenario = Scenario::of_builds(level, |_| {});
        admit_after(&mut scenario, &[], 1);
        let stale =
            Command::Rollback { rollout: scenario.rollout().id, reason: "bad".into(), accept_loss: false };
        assert_eq!((&*operator(&mut scenario, stale), settles(&mut scenario)), ("applied", "restoring"));
        assert_eq!(preview(&scenario, None, 17).backups[&main()].lost.rows, Some(17));
        assert_eq!(choices(&mut scenario).contains(&Choice::Resume), level == 11);
        assert_eq!((&*scenario.resume(), settles(&mut scenario)), (answer, end));
    }
}

#[test]
fn the_policy_puts_the_release_back_in_service_each_time_the_restore_refuses() {
    let mut scenario = recorded(AUTOMATIC, 1);
    count(&mut scenario, &[seen(30, 30)]);
    for attempt in 1..=2 {
        assert_eq!(refuse(&mut scenario, NO_PLACE).attempt.attempt.0, attempt);
        scenario.group.responses.clear();
        assert!(!scenario.rollout().holds_for(&member("db1")).iter().any(|hold| hold.halted));
        scenario.group.lead();
        assert_eq!(notices(&mut scenario)[0].0, "back-in-service");
        assert_eq!((settles(&mut scenario), scenario.rollout().way()), ("halted", Direction::Forward));
        assert_eq!(scenario.rollout().halted().unwrap().code(), "back-in-service");
        roll_back(&mut scenario, &[]);
    }
    assert_eq!(settles(&mut scenario), "restored");
}

#[test]
fn an_automatic_rollback_may_lose_only_exempt_tables_that_no_user_has_reached() {
    let mut unused = recorded(AUTOMATIC, 0);
    fail(&mut unused, Prove);
    let exempt = Consent { exempt: ["jobs".into()].into(), ..Consent::default() };
    assert_eq!(consent(&unused.until(RestoreDatabase)), Some(exempt));

    for (rows, wanted) in [("17", Some(Consent::default())), ("0", None)] {
        let mut used = recorded(AUTOMATIC, 1);
        count(&mut used, &[seen(30, 30)]);
        finish(&mut used, ProveNoWriters, |_| vec![with(StepValue::Loss, rows)]);
        assert_eq!(consent(&used.until(RestoreDatabase)), wanted);
        assert_eq!(settles(&mut used), "restored");
    }
}

#[test]
fn what_is_left_follows_from_what_the_restore_did() {
    let unmodified = CarryReport { unmodified: true, ..CarryReport::default() };
    for (report, has_failed_database, is_renamed) in [
        (unmodified, false, false),
        (CarryReport { kept: 2, ..losing(&[("tags", 1)]) }, true, false),
        (CarryReport { kept: 0, ..losing(&[("tags", 1)]) }, true, true),
    ] {
        let mut scenario = scenario_with(HALT, &[]);
        finish(&mut scenario, ActionKind::Admit, |_| {
            vec![with(StepValue::Recorded, "digest"), with(StepValue::BackupCopy, "lk_copy")]
        });
        roll_back(&mut scenario, &[("tags", 1)]);
        finish(&mut scenario, RestoreDatabase, |_| {
            vec![with(StepValue::Carried, &json!(report).to_string())]
        });
        assert_eq!(settles(&mut scenario), "restored");
        assert_eq!(latest(&scenario).carried(&main()), Some(report));
        let left = scenario.group.state.left.as_ref().unwrap();
        let failed =
            left.iter().any(|made| matches!(made.gone.holds, Leftover::Database { user_writes: true, .. }));
        let renamed = left.iter().any(|made| made.location == Location::Restored);
        assert_eq!((failed, renamed), (has_failed_database, is_renamed));
    }
}

#[test]
fn after_completion_restore_discards_later_writes_if_all_are_given_up_and_approved() {
    let mut scenario = recorded(HALT, 1);
    assert_eq!(settles(&mut scenario), "completed");
    assert_eq!(restore(&mut scenario, None), "LK3002");
    assert_eq!(restore(&mut scenario, Some(UNCOUNTED)), "LK3005");
    let (plan, _) = approval_subject(&scenario.group.state, latest(&scenario));
    let approve = Command::Approve { plan, reference: String::new(), credential: None };
    scenario.group.must(Some(&person("bea", Role::Approver)), approve);
    assert_eq!(restore(&mut scenario, Some(UNCOUNTED)), "applied");
    assert_eq!(consent(&scenario.until(RestoreDatabase)), None);
    assert_eq!(settles(&mut scenario), "restored");
    assert_eq!(restore(&mut scenario, Some(UNCOUNTED)), "LK3042");
}

#[test]
fn time_in_service_between_refused_rollbacks_is_no_outage_and_the_halt_names_the_table() {
    use lockkeeper_core::view::{picture::outage_ms, rollout_view};
    let mut scenario = recorded(AUTOMATIC, 3);
    assert_eq!(settles(&mut scenario), "completed");
    let outage =
        |scenario: &Scenario| outage_ms(&rollout_view(latest(scenario)), scenario.group.clock).unwrap();
    for _ in 0..2 {
        let earlier = outage(&scenario);
        scenario.group.clock += 3_600_000;
        roll_back(&mut scenario, &[]);
        let restore = scenario.until(RestoreDatabase);
        scenario.group.clock += 7_000;
        let refusal =
            OutcomeResult::Failed { code: NO_PLACE.into(), text: "2 rows of tags".into(), verdict: None };
        scenario.group.outcome(&restore.attempt, refusal);
        scenario.group.lead();
        assert!(notices(&mut scenario).iter().all(|(code, _)| code == "back-in-service"));
        assert_eq!(settles(&mut scenario), "halted");
        assert!((7_000..20_000).contains(&(outage(&scenario) - earlier)), "{earlier}, {}", outage(&scenario));
        let facts = scenario.group.facts();
        let closing =
            lockkeeper_core::rollout::closing::closing(scenario.rollout(), Default::default(), None);
        for text in [why(&scenario.group.state, &facts).remove(0).text, closing.unwrap()] {
            assert!(text.contains("2 rows of tags") && !text.contains("automatic"), "{text}");
        }
    }
}

#[test]
fn a_plan_discards_the_writes_that_kept_the_old_release_from_starting_in_the_trial() {
    use crate::common::{UNATTENDED_SAMPLE, drive::Group};
    use lockkeeper_core::{
        plan::trial::{KeptWrites, RollbackTrial, Trial, TrialReport, TrialVerdict},
        time::Millis,
    };
    let spec = crate::common::cluster_with(UNATTENDED_SAMPLE, "");
    let planned = |rollback| {
        let mut observed = crate::common::observed(&spec, "20.6.1", "23");
        let report = TrialReport { rollback: Some(rollback), ..TrialReport::default() };
        observed
            .trials
            .add(&main(), &Trial { report, ..crate::trial::tried(TrialVerdict::Succeeded, Millis(1)) });
        let to = crate::common::version("26.5.0");
        Group::new(UNATTENDED_SAMPLE).planned(&observed, lockkeeper_core::plan::Strategy::Offline, &to, None)
    };
    let passed = planned(RollbackTrial::Passed(KeptWrites::new(1, ["tags".to_owned()].into())));
    assert_eq!(passed.why_writes_are_discarded(&main()), None);
    assert!(planned(RollbackTrial::OnlyWithoutWrites).why_writes_are_discarded(&main()).is_some());
}
