//! A database with one standby, which falls behind, dies or is promoted.

use crate::common::{
    drive::{good, original, person},
    scenario::{Scenario, code, main, resuming},
};
use lockkeeper_core::{
    identity::Role,
    observe::{Fence, Replication, Standby},
    plan::{ActionKind, StepValue},
    rollout::{
        Assignment, Command, OutcomeResult, Owner,
        loss::{Loss, loss},
        replication::{HISTORY_FEATURE, watch},
        trust::FEATURE,
        why,
    },
    view::rollout_view,
};

struct Site {
    scenario: Scenario,
    /// The fencing table after each write on the primary.
    log: Vec<Fence>,
    /// How much of it the standby has, once it is cut off.
    cut_at: Option<usize>,
    timeline: u64,
    /// Further standbys, which are not connected.
    dead: Vec<&'static str>,
    done: Vec<ActionKind>,
}

impl Site {
    /// Runs up to a step of this kind, and cuts the standby off there.
    fn cut_before(kind: ActionKind) -> Self {
        Self::of_builds(FEATURE, kind)
    }

    fn of_builds(feature: u32, kind: ActionKind) -> Self {
        let scenario = Scenario::of_builds(feature, resuming);
        let mut site = Self {
            scenario,
            log: vec![Fence::default()],
            cut_at: None,
            timeline: 1,
            dead: Vec::new(),
            done: Vec::new(),
        };
        site.run_until(Some(kind));
        site.cut_at = Some(site.log.len());
        site
    }

    fn seen(&self) -> Replication {
        let position = Some(self.cut_at.unwrap_or(self.log.len()) as u64);
        Replication {
            primary: format!("db{}", self.timeline),
            timeline: self.timeline,
            position: self.log.len() as u64,
            standbys: [("spare", position)]
                .into_iter()
                .chain(self.dead.iter().map(|name| (*name, None)))
                .map(|(name, position)| Standby {
                    name: name.into(),
                    position,
                    promotable: true,
                    ..Standby::default()
                })
                .collect(),
            fence: self.log.last().unwrap().clone(),
        }
    }

    fn write(&mut self, assignment: &Assignment) {
        let (mut fence, token) = (self.seen().fence, Some(assignment.attempt.token));
        let kind = assignment.step.action.kind();
        if matches!(kind, ActionKind::LockOut | ActionKind::RestoreDatabase | ActionKind::Unlock) {
            (fence.lockout, fence.locked) = (token, kind != ActionKind::Unlock);
        } else if kind == ActionKind::CloseGrant {
            fence.ended = token;
        } else if assignment.step.grant.is_some() {
            fence.attempt = token;
        }
        self.log.push(fence);
    }

    fn run_until(&mut self, stop: Option<ActionKind>) {
        for _ in 0..200 {
            self.scenario.group.lead();
            for assignment in self.scenario.group.assignments() {
                let action = &assignment.step.action;
                if Some(action.kind()) == stop {
                    return;
                }
                self.done.push(action.kind());
                if action.on_database().is_none() || !assignment.wanted {
                    self.scenario.group.finish(&assignment);
                    continue;
                }
                if assignment.step.makes_change.is_some() {
                    let (attempt, captured) = (assignment.attempt.clone(), original(action).to_owned());
                    self.scenario.group.commit(None, Command::RecordChange { attempt, captured });
                }
                self.write(&assignment);
                let mut result = good(&assignment);
                if let OutcomeResult::Done { outputs, .. } = &mut result {
                    outputs.insert(
                        StepValue::Replication.of(&main()),
                        serde_json::to_string(&self.seen()).unwrap(),
                    );
                }
                self.scenario.group.outcome(&assignment.attempt, result);
            }
        }
        assert_eq!(stop, None, "it is never handed out");
    }

    fn report(&self) -> Command {
        let rollout = self.scenario.rollout();
        Command::DatabaseObserved {
            rollout: rollout.id,
            database: main(),
            member: self.scenario.group.leader.clone(),
            revision: rollout.databases[&main()].revision,
            seen: Box::new(self.seen()),
        }
    }

    fn observe(&mut self) {
        let report = self.report();
        self.scenario.group.must(None, report);
    }

    fn promote(&mut self) {
        self.log.truncate(self.cut_at.take().unwrap());
        self.timeline += 1;
        self.observe();
    }

    fn exclude(&mut self, instance: &str) -> String {
        let command = Command::ExcludeInstance { instance: instance.into(), reason: "powered off".into() };
        code(&self.scenario.group.commit(Some(&person("ola", Role::Operator)), command))
    }

    /// How often a step of this kind has run by the time that nothing moves any more.
    fn times(&mut self, kind: ActionKind) -> usize {
        self.run_until(None);
        self.done.iter().filter(|done| **done == kind).count()
    }

    fn asks_a_person(&mut self) -> bool {
        let facts = self.scenario.group.facts();
        why(&self.scenario.group.state, &facts).iter().any(|wait| wait.owner == Owner::Person)
    }

    fn is_completed(&mut self) -> bool {
        self.run_until(None);
        self.scenario.group.state.history.back().is_some_and(|past| past.status().word() == "completed")
    }
}

#[test]
fn users_return_only_when_the_standby_has_the_migration() {
    let mut site = Site::cut_before(ActionKind::CloseGrant);
    assert_eq!((site.times(ActionKind::Unlock), site.times(ActionKind::Admit)), (0, 0));
    assert!(!site.asks_a_person());
    site.cut_at = None;
    site.observe();
    assert!(site.is_completed());
}

#[test]
fn a_dead_standby_holds_the_migration_until_it_is_excluded() {
    let mut site = Site::cut_before(ActionKind::LockOut);
    assert_eq!(site.times(ActionKind::UpgradeDatabase), 0);
    site.scenario.group.clock += 21_000;
    site.observe();
    assert!(site.asks_a_person());
    assert_eq!(site.exclude("sprae"), "LK3035");
    assert_eq!(site.exclude("spare"), "applied");
    assert!(site.is_completed());
}

#[test]
fn a_dead_server_is_excluded_once_by_its_address_or_its_slot() {
    const LISTED: &str = "10.77.0.20:5432";
    for (feature, before, excluded, after, completes) in [
        (FEATURE, &[LISTED, "pg2"][..], LISTED, &[][..], true),
        (FEATURE, &[LISTED, "pg2"], "pg2", &[], true),
        (FEATURE, &[LISTED], LISTED, &["pg2"], true),
        // One of the two slots is another server's.
        (FEATURE, &[LISTED, "pg2", "pg3"], LISTED, &[], false),
        (HISTORY_FEATURE, &[LISTED, "pg2"], LISTED, &[], false),
    ] {
        let mut site = Site::of_builds(feature, ActionKind::LockOut);
        (site.cut_at, site.dead) = (None, before.to_vec());
        assert_eq!(site.times(ActionKind::UpgradeDatabase), 0);
        assert_eq!(site.exclude(excluded), "applied");
        site.dead.extend(after);
        assert_eq!(site.is_completed(), completes, "{before:?} without {excluded}, then {after:?}");
    }
}

#[test]
fn a_lost_lockout_is_put_back_before_the_backup_is_taken_again() {
    let mut site = Site::cut_before(ActionKind::LockOut);
    assert_eq!(site.times(ActionKind::Backup), 1);
    let token = site.seen().fence.lockout;
    site.promote();
    assert_eq!(site.times(ActionKind::Backup), 1);
    assert_eq!(loss(site.scenario.rollout()), Loss::Uncounted);
    assert!(rollout_view(site.scenario.rollout()).failovers["main"].contains("db2"));

    let repair = watch::repair(site.scenario.rollout(), &main(), &site.scenario.group.leader).unwrap();
    assert_eq!((repair.step.action.kind(), Some(repair.attempt.token)), (ActionKind::LockOut, token));
    site.write(&repair);
    site.observe();
    assert_eq!((site.times(ActionKind::Backup), site.times(ActionKind::UpgradeDatabase)), (2, 1));
    assert!(site.is_completed());
}

#[test]
fn a_migration_whose_end_is_lost_is_neither_finished_nor_resumed() {
    let mut site = Site::cut_before(ActionKind::CloseGrant);
    site.run_until(None);
    site.promote();
    assert_eq!(site.times(ActionKind::Unlock), 0);
    assert!(site.scenario.halted());
    assert_eq!(site.scenario.takeover(None), "LK3019");
    assert_eq!(site.scenario.restore_first(), "applied");
}

#[test]
fn a_late_report_does_not_replace_a_newer_one() {
    let mut site = Site::cut_before(ActionKind::LockOut);
    site.run_until(Some(ActionKind::ProveBackup));
    let late = site.report();
    site.run_until(None);
    let before = site.scenario.rollout().databases.clone();
    site.scenario.group.must(None, late);
    assert_eq!(site.scenario.rollout().databases, before);
}
