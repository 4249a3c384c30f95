//! What a rollout's history records. `rollout::event` words it for people.

use super::sentences::{joined, sentences};
use crate::{
    cluster::ClientAddress,
    ids::{BalancerName, DatabaseName, Generation, MemberName, PlanHash, StepId, Token},
    plan::{ActionKind, ChangeKey, SharedTarget, Step, Target},
    rollout::{keeping::AcceptedLosses, loss::UNCOUNTED, replication::FactKind},
    version::Version,
};

sentences! {
    pub enum EventKind {
        Started { by: String, from: Version, to: Version } = "started by {by}: {from} -> {to}";
        FindingsSkipped { by: String, findings: String } = "{by} skipped preflight findings: {findings}";
        Amended { by: String, old: PlanHash, new: PlanHash, repeated: Vec<StepId> }
            = "goes on by plan {} instead of {}, by {by}{}", new.short(), old.short(), made_again(repeated);
        Reopened { by: String } = "opened again by {by} for a rollback";
        Recovered { by: String, generation: Generation, reason: String }
            = "recovered by {by} as generation {generation}: {reason}";
        NoReturnPassed = "point of no return passed";
        Halted { code: String } = "HALT: {code}";
        Ended { status: String } = "{status}";

        ExecutorChosen { member: MemberName, target: SharedTarget } = "{member} is executor of {target}";
        Elected { member: MemberName, database: DatabaseName, token: Token }
            = "{member} is elected to upgrade {database}, token {token}";
        Assigned { kind: ActionKind, target: Target, member: MemberName, token: Token, again: bool }
            = "{kind} {target} handed to {member}, token {token}{}",
              if *again { " once more: somebody else let it in" } else { "" };
        Dropped { member: MemberName } = "{member} gave it back unstarted";
        NotHealthyYet { text: String } = "not proven yet: {text}";
        Blocked { code: String, text: String } = "blocked: {code}: {text}";
        Unblocked = "no longer blocked";
        Done { kind: ActionKind, target: Target } = "{kind} {target} done";
        Failed { kind: ActionKind, target: Target, code: String } = "{kind} {target} failed: {code}";
        Refuted { code: String, text: String } = "no longer true: {code}: {text}";
        ChangeRecorded { key: ChangeKey } = "owes {key}";
        ChangeAccepted { by: String, key: ChangeKey, reason: String } = "{by} answers for {key}: {reason}";

        Paused { by: String, reason: String } = "paused by {by}: {reason}";
        Resumed { by: String } = "resumed by {by}";
        Aborted { by: String, reason: String } = "aborted by {by}: {reason}";
        Retried { by: String } = "retry by {by}";
        Cancelled { by: String, reason: String }
            = "{}", format!("cancelled by {by}: {reason}").trim_end_matches(": ");
        RestoreOrdered { by: String, reason: String, accept_loss: Option<u64> }
            = "restore by {by}: {reason}{}", given_up(*accept_loss);
        LossAccepted { by: String, reason: String, accepted: AcceptedLosses }
            = "{by} accepted a loss in {}: {reason}", joined(accepted.keys(), ", ");
        TakenOver { database: DatabaseName, by: String, to: Option<MemberName>, restore_first: bool, reason: String }
            = "{database} is taken over by {by}{}{}: {reason}",
              to.as_ref().map(|member| format!(" for {member}")).unwrap_or_default(),
              if *restore_first { ", its proven set is restored first" } else { "" };
        ConfirmedComplete { database: DatabaseName, by: String, reason: String }
            = "{database} is finished, says {by}: {reason}";

        MemberExcluded { member: MemberName, by: String, reason: String, changes: Vec<ChangeKey> }
            = "{member} is excluded by {by}: {reason}{}", answers_for(by, changes);
        BalancerExcluded { balancer: BalancerName, by: String, reason: String, changes: Vec<ChangeKey> }
            = "the balancer {balancer} is excluded by {by}: {reason}{}", answers_for(by, changes);
        InstanceExcluded { instance: String, by: String, reason: String }
            = "the database instance {instance} is excluded by {by}: {reason}";
        AliasExcluded { alias: String, database: DatabaseName }
            = "{alias} is taken for another name of an excluded instance of {database}";
        ExcludedMemberStopped { member: MemberName, evidence: String }
            = "{member}, excluded, does not run: {evidence}";
        AddressPermitted { address: ClientAddress, by: String, reason: String }
            = "{by} permits that sessions from {address} are ended: {reason}";

        MigratingAgain { database: DatabaseName } = "{database} can be upgraded: another grant, as the plan says";
        RestoringToMigrateAgain { database: DatabaseName }
            = "{database} is touched: its proven set is restored, then another grant, as the plan says";
        RollbackBegun { code: String } = "automatic rollback begins: {code}";
        RollbackContinued = "automatic rollback continues";
        RollbackDeclined { obstacle: String } = "no automatic rollback: {obstacle}";
        RestoreSkipped { database: DatabaseName } = "{database} was not modified, and is not restored";
        UpgradeContinued = "the upgrade continues automatically";
        SetAside { member: MemberName } = "{member} is set aside, and the others continue";
        Reinstated { obstacle: String } = "the new release is put back in service: {obstacle}";
        MemberReturned { member: MemberName } = "{member} answers again, and is brought back";
        ReopenedByHand { member: MemberName } = "{member} was put back in service by hand, and the site is left as it is";

        FailedOver { database: DatabaseName, primary: String, timeline: u64, kept: Vec<FactKind>, lost: Vec<FactKind> }
            = "{database} failed over to {primary} (timeline {timeline}){}{}",
              facts("verified there", kept), facts("not confirmed there", lost);
        Interrupted = "interrupted by a database failover";
        Reapplied { fact: FactKind, database: DatabaseName, primary: String }
            = "the {} of {database} is put back on {primary}", fact.word();
    }
}

impl EventKind {
    /// The code of the halt that it records, in either stored form.
    pub fn halt_code(&self) -> Option<&str> {
        match self {
            Self::Halted { code } => Some(code),
            Self::Text(text) => text.strip_prefix("HALT: "),
            _ => None,
        }
    }

    /// The code by which a step became blocked, in either stored form.
    pub fn blocked_code(&self) -> Option<&str> {
        match self {
            Self::Blocked { code, .. } => Some(code),
            Self::Text(text) => Some(text.strip_prefix("blocked: ")?.split_once(": ")?.0),
            _ => None,
        }
    }

    /// Who accepted the loss of how many rows, and why, in either stored form.
    pub fn accepted_rows(&self) -> Option<(&str, &str, u64)> {
        match self {
            Self::RestoreOrdered { by, reason, accept_loss } => Some((by, reason, (*accept_loss)?)),
            Self::Text(text) => {
                let (by, rest) = text.strip_prefix("restore by ")?.split_once(": ")?;
                let (count, _) = rest.rsplit_once(", ")?.1.split_once(' ')?;
                let rows = count.parse().unwrap_or(UNCOUNTED);
                Some((by, rest.strip_suffix(&given_up(Some(rows)))?, rows))
            }
            _ => None,
        }
    }

    /// The member to which an event of `step` has assigned it, in either stored form.
    pub fn assignee(&self, step: &Step) -> Option<&str> {
        match self {
            Self::Assigned { member, .. } => Some(member.as_str()),
            Self::Text(text) => {
                let handed = format!("{} {} handed to ", step.action.kind(), step.target);
                Some(text.strip_prefix(&handed)?.split_once(',')?.0)
            }
            _ => None,
        }
    }

    /// Whether it records that `step` is done, in either stored form.
    pub fn is_done(&self, step: &Step) -> bool {
        let done = Self::Done { kind: step.action.kind(), target: step.target.clone() };
        *self == done || matches!(self, Self::Text(text) if *text == done.sentence())
    }
}

fn made_again(steps: &[StepId]) -> String {
    if steps.is_empty() { String::new() } else { format!(", step {} made again", joined(steps, ", ")) }
}

fn given_up(rows: Option<u64>) -> String {
    match rows {
        None => String::new(),
        Some(UNCOUNTED) => ", whatever was written since is given up".to_owned(),
        Some(rows) => format!(", {rows} rows written since are given up"),
    }
}

fn answers_for(by: &str, changes: &[ChangeKey]) -> String {
    if changes.is_empty() { String::new() } else { format!("; {by} answers for {}", joined(changes, " ")) }
}

fn facts(title: &str, kinds: &[FactKind]) -> String {
    let words = joined(kinds.iter().map(|kind| kind.word()), ", ");
    if kinds.is_empty() { String::new() } else { format!("; {title}: {words}") }
}
