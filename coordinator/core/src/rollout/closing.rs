//! The words with which the terminal, notices and the console end: the cause, what became of the data, and whether users are served.
//!
//! Each claim rests on an observation. Nothing compares all rows across a migration, so an upgrade does not claim to have lost none.

use super::{
    automatic::{self, PolicyStage},
    command::{HaltCause, Verdict},
    excluded::about,
    exempt,
    loss::{Loss, loss},
    notices::Users,
    other_writes::OtherWrites,
    responses::{Analysis, ErrorRate},
    state::{Rollout, Status, StepPhase},
    stored::v1::text::NO_PLACE_FOR_WRITES,
};
use crate::{
    carry::NO_PLACE,
    ids::{DatabaseName, MemberName},
    plan::{ActionKind, Step, StepValue},
    wording,
};

/// Characters of a failed step's own text that are repeated.
const DETAIL_MAX: usize = 300;

/// What a closing text claims of the databases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Data {
    Unmodified,
    MayBePartlyMigrated,
    Migrated,
    NotRestored,
    Restored(Lost),
}

/// What it claims of the writes that came after the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lost {
    Nothing,
    Unknown,
    Something,
}

/// None while the rollout goes on. It holds no output of a program, so everybody may read it.
pub fn closing(rollout: &Rollout, users: Users, responses: Option<&Analysis>) -> Option<String> {
    let (from, to) = (&rollout.plan.from, &rollout.plan.to);
    let result = match (rollout.status(), &rollout.automatic.cause) {
        (Status::Completed { .. }, _) if from == to => "The rollout has completed.".to_owned(),
        (Status::Completed { .. }, _) => format!("Upgraded to {to}."),
        (Status::Aborted { .. } | Status::Restored { .. }, Some(failure)) => format!(
            "The upgrade to {to} FAILED, and was rolled back to {from} automatically. Cause: {}.",
            cause(rollout, failure)
        ),
        (Status::Aborted { .. }, None) if from == to => "The rollout was aborted.".to_owned(),
        (Status::Aborted { .. }, None) if rollout.leaves_upgraded() => {
            format!("The upgrade to {to} was aborted. Members that were already upgraded keep {to}.")
        }
        (Status::Aborted { .. } | Status::Restored { .. }, None) => {
            format!("The upgrade to {to} was rolled back to {from}.")
        }
        (Status::Halted { cause: failure, .. }, _) => {
            let what = if rollout.way() == crate::plan::Direction::Forward { "rollout" } else { "rollback" };
            let declined = match automatic::stage(rollout) {
                Some(PolicyStage::Declined(reason)) if matches!(failure, HaltCause::BackInService { .. }) => {
                    format!(" No rollback: {}.", obstacle(rollout, &reason))
                }
                Some(PolicyStage::Declined(reason)) => {
                    format!(" No automatic rollback: {}.", public(&reason))
                }
                _ => String::new(),
            };
            format!("The {what} has HALTED. Cause: {}.{declined}", cause(rollout, &failure))
        }
        (Status::Running | Status::Paused(_) | Status::Aborting | Status::Restoring, _) => return None,
    };
    let responses = responses.filter(|_| rollout.halted().is_none());
    let detail = responses.and_then(|found| match found.error_rate {
        ErrorRate::Doubtful | ErrorRate::Risen => Some(found.text()),
        ErrorRate::Unknown if users == Users::Served => {
            Some("there were too few requests to compare their answers".to_owned())
        }
        ErrorRate::Unknown | ErrorRate::Steady => None,
    });
    let users = match users {
        Users::Served => "Users are served",
        Users::Failing => "Users get ERRORS",
        Users::NotServed => "Users are NOT served",
        Users::Unknown => "Whether users are served is unknown",
    };
    let users = detail.map_or(format!("{users}."), |detail| format!("{users}; {detail}."));
    let aside = rollout.set_aside().map(|member| {
        let state = if rollout.is_taken_out(member) {
            "is out of service"
        } else {
            "has failed, and is not stopped yet"
        };
        format!("{member} {state}.")
    });
    let excluded =
        rollout.excluded_unasked().map(|member| format!("{member} did not answer, and was excluded."));
    let data = [data(rollout).1].into_iter().chain(super::files::not_restored(rollout));
    let data = data.chain(super::jobs::cut_off_text(rollout));
    Some(
        Vec::from_iter([result].into_iter().chain(aside).chain(excluded).chain(data).chain([users]))
            .join(" "),
    )
}

/// How to bring back a member that the rollout has excluded by itself.
pub fn how_to_readmit(rollout: &Rollout, member: &MemberName) -> String {
    let plan = &rollout.plan;
    let version = if rollout.way() == crate::plan::Direction::Forward { &plan.to } else { &plan.from };
    let switches =
        |step: &&Step| step.action.kind() == ActionKind::SwitchRelease && about(step) == Some(member);
    let has_switched = |steps: &[Step]| steps.iter().filter(switches).any(|step| rollout.is_done(step.id));
    let has_new = has_switched(&plan.steps) && !has_switched(&plan.restore);
    // An adoption upgrades an old member. It only checks and admits one that has the version, and installs no older one.
    let by_hand = match (*version == plan.to, has_new) {
        (true, false) => String::new(),
        (true, true) | (false, false) => "start its application; ".to_owned(),
        (false, true) => format!("return it to {version} and start its application; "),
    };
    format!(
        "when {member} is repaired and no rollout is active: lockkeeper include {member} --reason R; {by_hand}\
         lockkeeper plan --to {version} --adopt -o {member}.plan; lockkeeper apply {member}.plan"
    )
}

/// Why a rollback has put the new release back in service. The stored `reason` lacks the tables, which the restore has named.
pub(super) fn obstacle(rollout: &Rollout, reason: &str) -> String {
    let refusal = rollout.incidents.failed_attempts.iter().rfind(|failed| failed.code == NO_PLACE);
    match refusal.filter(|_| reason == NO_PLACE_FOR_WRITES) {
        Some(refusal) => format!("{reason} ({})", public(&refusal.text).replace(char::is_control, "?")),
        None => reason.to_owned(),
    }
}

/// The first line of a text, without any program's output. A long one loses its middle, because the cause follows the command.
fn public(text: &str) -> String {
    let text = crate::output::without(text);
    let line = Vec::from_iter(text.lines().next().unwrap_or_default().trim_end_matches('.').chars());
    if line.len() <= DETAIL_MAX {
        return String::from_iter(line);
    }
    let [first, last] =
        [&line[..DETAIL_MAX / 2], &line[line.len() - DETAIL_MAX / 2..]].map(String::from_iter);
    format!("{first} ... {last}")
}

fn cause(rollout: &Rollout, cause: &HaltCause) -> String {
    let described = public(&automatic::describe(rollout, cause));
    match cause {
        HaltCause::StepFailed { step, .. }
            if let Some(StepPhase::Failed { text, .. }) = rollout.phase(*step) =>
        {
            format!("{described}: {}", public(text))
        }
        HaltCause::OutageTooLong { .. }
            if let Some(step) = rollout.plan.steps.iter().find(|step| rollout.is_cancelled(step.id))
                && let Some(StepPhase::Failed { text, .. }) = rollout.phase(step.id) =>
        {
            let (title, found) = (wording::step_title(step.action.kind()), public(text));
            format!("{described}, at step {}, {title} ({}): {found}", step.id, step.target)
        }
        _ => described,
    }
}

/// The claim about the databases, and its words.
pub fn data(rollout: &Rollout) -> (Data, String) {
    let plan = &rollout.plan;
    let all_done = |steps: &[Step], kind| {
        steps
            .iter()
            .filter(|step| step.action.kind() == kind && !step.ends_stay)
            .all(|step| rollout.is_settled(step.id))
    };
    let is_untouched = |grant: &super::state::Grant| grant.verdict == Some(Verdict::Untouched);
    let (claim, text) = match rollout.way() {
        _ if rollout.no_return().is_none() => (Data::Unmodified, "No database was migrated."),
        crate::plan::Direction::Restore if all_done(&plan.restore, ActionKind::RestoreDatabase) => {
            let (lost, text) = restored(rollout);
            return (Data::Restored(lost), text);
        }
        crate::plan::Direction::Restore => (Data::NotRestored, "The backup is not restored yet."),
        // Only the end of the attempt shows what the database has.
        _ if all_done(&plan.steps, ActionKind::UpgradeDatabase)
            && all_done(&plan.steps, ActionKind::CloseGrant) =>
        {
            (Data::Migrated, "The database is migrated.")
        }
        _ if rollout.grants.values().all(is_untouched) => {
            (Data::Unmodified, "The database was not modified.")
        }
        _ => (Data::MayBePartlyMigrated, "The database may be partly migrated; its backup is verified."),
    };
    (claim, text.to_owned())
}

fn restored(rollout: &Rollout) -> (Lost, String) {
    let mut databases = rollout.plan.targets.databases.keys();
    let is_unknown =
        databases.any(|name| matches!(rollout.other_writes(name), Some(OtherWrites::Unknown(_))));
    // Only an automatic rollback counts what workers wrote before any user was admitted.
    let was_counted =
        rollout.automatic.cause.is_some() || !rollout.has_tried(ActionKind::Unlock) || rollout.has_served();
    let (claim, lost) = match (loss(rollout), exempt::discarded(rollout).join(", ")) {
        (Loss::Rows(0), _) if is_unknown || !was_counted => {
            (Lost::Unknown, "no write is known to be lost".to_owned())
        }
        (Loss::Rows(0), tables) if tables.is_empty() => (Lost::Nothing, "no write was lost".to_owned()),
        (Loss::Rows(0), tables) => {
            (Lost::Something, format!("only the release's own writes to {} were discarded", public(&tables)))
        }
        (Loss::Rows(1), _) => (Lost::Something, "1 row that was written later is discarded".to_owned()),
        (Loss::Rows(rows), _) => {
            (Lost::Something, format!("{rows} rows that were written later are discarded"))
        }
        (Loss::Uncounted, _) => (Lost::Unknown, "what was written later is discarded".to_owned()),
    };
    let missing = rollout
        .plan
        .targets
        .databases
        .keys()
        .filter_map(|name| rollout.outputs.get(&StepValue::NotRestored.of(name)));
    let missing = Vec::from_iter(missing.flat_map(|lines| lines.lines()).map(public)).join("; ");
    let all = &rollout.plan.targets.databases;
    let (claims, mut sentences): (Vec<_>, Vec<_>) =
        all.keys().filter_map(|name| carried(rollout, name)).unzip();
    let others = (sentences.len() < all.len()).then_some(claim);
    match sentences.len() {
        0 if missing.is_empty() => {
            return (claim, format!("The database is as it was before the upgrade, and {lost}."));
        }
        0 => sentences.push(format!("The backup is restored, and {lost}.")),
        some if some < all.len() => {
            sentences.push(format!("The other backups are restored, and there {lost}."))
        }
        _ => {}
    }
    sentences.extend((!missing.is_empty()).then(|| format!("NOT as before the upgrade: {missing}.")));
    (claims.into_iter().chain(others).max().unwrap_or(claim), sentences.join(" "))
}

/// What became of the later writes to a database whose restore has kept them.
fn carried(rollout: &Rollout, database: &DatabaseName) -> Option<(Lost, String)> {
    let report = rollout.carried(database)?;
    if report.unmodified {
        let text =
            format!("The migration had not changed {database}, so it stays as it is, and no write was lost.");
        return Some((Lost::Nothing, text));
    }
    let others =
        rollout.has_other_writes(database).then(|| "what others wrote during the lockout".to_owned());
    let rows = report.loses_rows().then(|| public(&report.losses().replace(char::is_control, "?")));
    let (claim, lost) = match Vec::from_iter(rows.into_iter().chain(others)).join(", and ") {
        lost if !lost.is_empty() => {
            (Lost::Something, format!("LOST, and only in the failed database: {lost}"))
        }
        _ if !report.new_columns.is_empty() => {
            (Lost::Nothing, "Only values in new columns stay in the failed database".to_owned())
        }
        _ if matches!(rollout.other_writes(database), Some(OtherWrites::Unknown(_))) => {
            (Lost::Unknown, "No write is known to be lost".to_owned())
        }
        _ => (Lost::Nothing, "No write was lost".to_owned()),
    };
    Some((claim, format!("The rollback of {database} has kept {}. {lost}.", report.kept_rows())))
}
