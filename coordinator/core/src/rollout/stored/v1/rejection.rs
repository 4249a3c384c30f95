//! How a rejection is kept in the audit and sent to a client.

use super::Cause;
use crate::rollout::{Rejection, Reply};

/// The `text` of an audit entry: the value as JSON, or below feature level 11 its sentence.
pub(super) fn stored(rejection: &Rejection, typed: bool) -> String {
    if typed { serde_json::to_string(rejection).unwrap_or_default() } else { sentence(rejection) }
}

/// The `text` of an audit entry, for people.
pub fn shown_rejection(stored: &str) -> String {
    let typed = serde_json::from_slice::<Rejection>(stored.as_bytes());
    typed.map_or_else(|_| stored.to_owned(), |rejection| rejection.to_string())
}

/// The reply with its cause as text, which every release can read.
pub(crate) fn untyped(reply: &Reply, word: fn(&Cause) -> String) -> Reply {
    use Rejection as R;
    let mut reply = reply.clone();
    if let Reply::Rejected(
        R::NotInitialised(cause)
        | R::StalePlan(cause)
        | R::WrongMember { reason: cause, .. }
        | R::InUse(cause)
        | R::BadJoinToken(cause)
        | R::Limit(cause)
        | R::BadPlan(cause)
        | R::NotTakenOver { reason: cause, .. }
        | R::MemberBusy { why: cause, .. }
        | R::RollOver(cause)
        | R::Revoked(cause)
        | R::CannotExclude { reason: cause, .. }
        | R::CannotLeaveOut { reason: cause, .. }
        | R::NotAmended(cause)
        | R::NoRollback(cause),
    ) = &mut reply
    {
        *cause = Cause::Text(word(cause));
    }
    reply
}

/// As releases up to 0.5.0 wrote it.
fn sentence(rejection: &Rejection) -> String {
    use Rejection as R;
    let text = match rejection {
        R::NotInitialised(cause) => &cause.sentence(),
        R::NoRollout => "no rollout is active",
        R::RolloutActive(id) => &format!("rollout {id} is active; one rollout at a time"),
        R::StalePlan(cause) => &format!("the plan is stale: {}", cause.sentence()),
        R::NotApproved { found, needed } => &format!("the plan has {found} of {needed} approvals"),
        R::FourEyes(by) => &format!("four eyes: {by} approved this plan and may not also start it"),
        R::StaleToken { found, present } => &format!("stale token {found}, the present one is {present}"),
        R::NotAssigned { step, attempt, member } => {
            &format!("step {step} attempt {attempt} is not assigned to {member}")
        }
        R::WrongState { status } => &format!("not possible while the rollout is {status}"),
        R::PastPointOfNoReturn => "past the point of no return: only resume, retry or restore are left",
        R::UnknownStep(step) => &format!("the plan has no step {step}"),
        R::NotFailed(step) => &format!("step {step} has not failed"),
        R::NotReady { step, waits_for } => &format!("step {step} waits for step {waits_for}"),
        R::SerialBusy { step, inside } => &format!("step {step} waits: {inside} is inside the serial run"),
        R::WrongMember { step, member, reason } => {
            &format!("{member} may not do step {step}: {}", reason.sentence())
        }
        R::GrantOpen(member) => &format!("a grant is open for this database, held by {member}"),
        R::NoGrant => "no grant is open for this database",
        R::ExecutorBusy { target } => {
            &format!("{target} has an unsettled assignment, so its executor cannot change")
        }
        R::RestoreNeeded => {
            "the database was judged touched and the tool cannot resume: it must be restored first"
        }
        R::NotReverted(key) => &format!("still owed: {key}"),
        R::NothingToRevert(key) => &format!("{key} is not owed"),
        R::Unsettled(step) => &format!("step {step} is not settled"),
        R::FailedStep(step) => &format!("step {step} failed: use retry"),
        R::UnknownMember(member) => &format!("{member} is not a member of the group"),
        R::InUse(cause) => &format!("already in use: {}", cause.sentence()),
        R::BadJoinToken(cause) => &format!("join token refused: {}", cause.sentence()),
        R::Forbidden { actor, role } => &format!("{actor} ({role}) may not do this"),
        R::DuringRollout(id) => &format!("this cannot change while rollout {id} is active"),
        R::Limit(cause) => &format!("limit reached: {}", cause.sentence()),
        R::BadPlan(cause) => &format!("the plan is not valid: {}", cause.sentence()),
        R::NotTakenOver { database, reason } => {
            &format!("the upgrade of {database} cannot be taken over: {}", reason.sentence())
        }
        R::MemberBusy { member, why } => &format!("{member} cannot be changed now: {}", why.sentence()),
        R::FeatureMissing { needs, has } => &format!(
            "this needs feature {needs}, {has} is known to everybody; update the agents that are behind"
        ),
        R::RollOver(cause) => &format!("roll-over of the authority: {}", cause.sentence()),
        R::Revoked(cause) => &format!("revoked: {}", cause.sentence()),
        R::BeforePointOfNoReturn => {
            "the point of no return is not passed: abort gives everything back without a restore"
        }
        R::LossNotAccepted { rows: Some(rows) } => {
            &format!("a restore gives up {rows} rows that were written since the new version served")
        }
        R::LossNotAccepted { rows: None } => {
            "a restore gives up what was written since the new version served, which cannot be counted"
        }
        R::CannotExclude { member, reason } => &format!("{member} cannot be excluded: {}", reason.sentence()),
        R::CannotLeaveOut { balancer, reason } => {
            &format!("{balancer} cannot be excluded: {}", reason.sentence())
        }
        R::UnknownInstance { known } => {
            &format!("this is not a database instance that can be excluded; those are: {known}")
        }
        R::NotExcluded(member) => &format!("{member} is not excluded"),
        R::MayRun { step, member } => {
            &format!("step {step} waits: {member} is excluded, and its application may still run")
        }
        R::NoAddresses => {
            "no database of this rollout tells where sessions come from: stop what holds them on its own host"
        }
        R::NotAmended(cause) => &format!("the rollout cannot go on by this plan: {}", cause.sentence()),
        R::NotAPerson(by) => &format!(
            "four eyes: {by} of a node's socket is no certain person; use --context with your own certificate"
        ),
        R::NoRollback(cause) => &format!("nothing can be rolled back: {}", cause.sentence()),
        R::NotUnderWay(step) => &format!("step {step} is not under way"),
        R::SecondCertificate { approver, starter, earlier } => &format!(
            "four eyes: {approver} approved with a second certificate that {starter} issued, while the earlier one ({earlier}) is still valid"
        ),
    };
    text.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ids::{Attempt, DatabaseName, MemberName, RolloutId, StepId, Token},
        step::{ChangeKey, SharedTarget},
    };

    /// As release 0.1.0 wrote them.
    #[test]
    fn refusals_keep_their_words() {
        use Rejection as R;
        let member = || MemberName::new("n1").unwrap();
        let database = || DatabaseName::new("main").unwrap();
        let (step, rollout, why) = (StepId(7), RolloutId(5), || Cause::Text("so".to_owned()));
        let texts = [
            (R::NotInitialised(why()), "so"),
            (R::NoRollout, "no rollout is active"),
            (R::RolloutActive(rollout), "rollout 5 is active; one rollout at a time"),
            (R::StalePlan(why()), "the plan is stale: so"),
            (R::NotApproved { found: 1, needed: 2 }, "the plan has 1 of 2 approvals"),
            (R::FourEyes("so".into()), "four eyes: so approved this plan and may not also start it"),
            (
                R::StaleToken { found: Token::default(), present: Token::default() },
                "stale token (0, 0), the present one is (0, 0)",
            ),
            (
                R::NotAssigned { step, attempt: Attempt(2), member: member() },
                "step 7 attempt 2 is not assigned to n1",
            ),
            (R::WrongState { status: "so".into() }, "not possible while the rollout is so"),
            (R::PastPointOfNoReturn, "past the point of no return: only resume, retry or restore are left"),
            (R::UnknownStep(step), "the plan has no step 7"),
            (R::NotFailed(step), "step 7 has not failed"),
            (R::NotReady { step, waits_for: StepId(3) }, "step 7 waits for step 3"),
            (R::SerialBusy { step, inside: member() }, "step 7 waits: n1 is inside the serial run"),
            (R::WrongMember { step, member: member(), reason: why() }, "n1 may not do step 7: so"),
            (R::GrantOpen(member()), "a grant is open for this database, held by n1"),
            (R::NoGrant, "no grant is open for this database"),
            (
                R::ExecutorBusy { target: SharedTarget::Database(database()) },
                "main has an unsettled assignment, so its executor cannot change",
            ),
            (
                R::RestoreNeeded,
                "the database was judged touched and the tool cannot resume: it must be restored first",
            ),
            (R::NotReverted(ChangeKey("main/door".into())), "still owed: main/door"),
            (R::NothingToRevert(ChangeKey("main/door".into())), "main/door is not owed"),
            (R::Unsettled(step), "step 7 is not settled"),
            (R::FailedStep(step), "step 7 failed: use retry"),
            (R::UnknownMember(member()), "n1 is not a member of the group"),
            (R::InUse(why()), "already in use: so"),
            (R::BadJoinToken(why()), "join token refused: so"),
            (R::Forbidden { actor: "ada".into(), role: "viewer".into() }, "ada (viewer) may not do this"),
            (R::DuringRollout(rollout), "this cannot change while rollout 5 is active"),
            (R::Limit(why()), "limit reached: so"),
            (R::BadPlan(why()), "the plan is not valid: so"),
            (
                R::NotTakenOver { database: database(), reason: why() },
                "the upgrade of main cannot be taken over: so",
            ),
            (R::MemberBusy { member: member(), why: why() }, "n1 cannot be changed now: so"),
            (
                R::FeatureMissing { needs: 2, has: 0 },
                "this needs feature 2, 0 is known to everybody; update the agents that are behind",
            ),
            (R::RollOver(why()), "roll-over of the authority: so"),
            (R::Revoked(why()), "revoked: so"),
            (
                R::BeforePointOfNoReturn,
                "the point of no return is not passed: abort gives everything back without a restore",
            ),
            (
                R::LossNotAccepted { rows: Some(4) },
                "a restore gives up 4 rows that were written since the new version served",
            ),
            (
                R::LossNotAccepted { rows: None },
                "a restore gives up what was written since the new version served, which cannot be counted",
            ),
            (R::CannotExclude { member: member(), reason: why() }, "n1 cannot be excluded: so"),
            (R::NotExcluded(member()), "n1 is not excluded"),
            (
                R::MayRun { step, member: member() },
                "step 7 waits: n1 is excluded, and its application may still run",
            ),
            (
                R::NoAddresses,
                "no database of this rollout tells where sessions come from: stop what holds them on its own host",
            ),
            (R::NotAmended(why()), "the rollout cannot go on by this plan: so"),
            (
                R::NotAPerson("so".into()),
                "four eyes: so of a node's socket is no certain person; use --context with your own certificate",
            ),
        ];
        for (rejection, text) in texts {
            assert_eq!(stored(&rejection, false), text);
            assert_eq!(shown_rejection(text), text);
            assert_eq!(shown_rejection(&stored(&rejection, true)), rejection.to_string());
        }
    }
}
