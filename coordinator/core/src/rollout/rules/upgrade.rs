//! A database's migration is not done, and its node is locked out or about to be.
//!
//! Asks the same questions as `apply`, so that what is advised is accepted.

use super::{Wait, remedy, under_way};
use crate::rollout::advice::Choice;
use crate::{
    ids::DatabaseName,
    plan::{ActionKind, Step},
    rollout::{
        apply::{Takeover, may_regrant, may_restore_first, may_take_over},
        command::Verdict,
        rejection::Rejection,
        state::{GrantState, Rollout, StepPhase},
    },
};

/// The same as [`after_grant`], for an upgrade's step that failed: then something can always be done.
pub(super) fn failed(
    rollout: &Rollout,
    step: &Step,
    database: &DatabaseName,
    code: &str,
    text: &str,
) -> Wait {
    let retry = Choice::Retry { step: step.id };
    let lost = rollout.grants.get(database).is_some_and(|grant| grant.lost);
    // Nobody gets another migration attempt before this one is closed.
    let close =
        failed_close(rollout, database).map(|close| Choice::Retry { step: close.id }.after(remedy::FIX));
    match after_grant(rollout, database, code, text) {
        Some(wait) if !lost && may_take_over(rollout, database) == Ok(Takeover::Further) => {
            Wait { actions: remedy::or(retry.after(remedy::FIX), wait.actions), ..wait }
        }
        Some(wait) => wait,
        None => Wait::for_person(code, text, [close.unwrap_or(retry.into())]),
    }
}

/// `code` and `text` are what people are told first of it. None when something else is to be done first.
pub(super) fn after_grant(
    rollout: &Rollout,
    database: &DatabaseName,
    code: &str,
    text: &str,
) -> Option<Wait> {
    let grant = rollout.grants.get(database)?;
    let by_itself = |more: String| Some(Wait::for_rollout(code, format!("{text}; {more}")));
    let by_person = |more: String, remedy| Some(Wait::for_person(code, format!("{text}; {more}"), remedy));
    match grant.state {
        GrantState::Open => return None,
        GrantState::Closing => {
            // Then the closing itself has to be tried again first.
            if failed_close(rollout, database).is_some() {
                return None;
            }
            if let Some((_, StepPhase::Assigned { member, blocked: Some(report), .. })) =
                close(rollout, database)
                && report.is_missed()
            {
                let more = format!("{} is not locked out of {database} yet: {}", grant.member, report.text);
                return by_person(more, under_way::missed(rollout, member));
            }
            return by_itself(format!(
                "locking {} out of {database}, then checking whether the database was modified",
                grant.member
            ));
        }
        // Then a step that restores the backup has failed or been stopped.
        GrantState::Closed if grant.restore_first => return None,
        GrantState::Closed => {}
    }
    let verdict = match grant.verdict {
        Some(Verdict::Untouched) => "was not modified",
        Some(Verdict::Finished) => "has the new schema version",
        Some(Verdict::Touched) | None => "may be partly migrated",
    };
    let explanation = format!("{} is locked out; database \"{database}\" {verdict}", grant.member);
    if let Ok(next) = may_regrant(rollout, database) {
        let first = if next == Takeover::Restored { "the backup is restored, then " } else { "" };
        return by_itself(format!("{explanation}: {first}the migration runs again automatically"));
    }
    let takeover = |restore_first| Choice::Takeover { database: database.clone(), restore_first }.into();
    let again = may_restore_first(rollout, database).is_ok().then(|| takeover(true));
    let back = remedy::rollback(rollout);
    // A tool that failed by itself would most likely fail again on the same data.
    let from_backup =
        if grant.lost || rollout.spans_failover(database) { [again, back] } else { [back, again] }
            .into_iter()
            .flatten();
    match may_take_over(rollout, database) {
        Ok(Takeover::Further | Takeover::Restored) => by_person(explanation, vec![takeover(false)]),
        Ok(Takeover::Record) => {
            let text = format!(
                "{database} has the new schema version, but its migration did not report success and may be half done; {} is locked out",
                grant.member
            );
            let overrule = Choice::AcceptMigration { database: database.clone() }
                .after("if you have verified that the migration is complete");
            by_person(text, from_backup.chain([overrule]).collect())
        }
        Err(Rejection::RestoreNeeded) if rollout.spans_failover(database) => {
            by_person(explanation, from_backup.collect())
        }
        Err(Rejection::RestoreNeeded) => {
            by_person(format!("{explanation}, and the migration tool cannot resume"), from_backup.collect())
        }
        Err(_) => None,
    }
}

/// The step that closes the database's migration attempt, and where it stands.
fn close<'a>(rollout: &'a Rollout, database: &DatabaseName) -> Option<(&'a Step, &'a StepPhase)> {
    let closes = |s: &&Step| s.grant.as_ref() == Some(database) && s.action.kind() == ActionKind::CloseGrant;
    let close = rollout.plan.steps.iter().find(closes)?;
    Some((close, &rollout.record(close.id)?.phase))
}

/// The same, if it failed.
fn failed_close<'a>(rollout: &'a Rollout, database: &DatabaseName) -> Option<&'a Step> {
    let (close, phase) = close(rollout, database)?;
    matches!(phase, StepPhase::Failed { .. }).then_some(close)
}
