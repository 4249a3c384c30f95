//! What the audit keeps of a command, in words for people. Never a captured value, evidence, an output or the text of a file:
//! the audit is read by more people than the systems it tells of.
//!
//! Every release recomputes the chain from the log, and the marks in the users' databases derive from it. With other words here, a
//! cluster would take itself for a clone after an update.

use super::{joined, rejection};
use crate::{
    audit::{AuditEntry, AuditHead},
    ids::{Digest, LogIndex},
    plan::ChangeKey,
    rollout::{
        Command, Envelope, OutcomeResult, Reply, TrustCommand,
        automatic::Recourse,
        command::{AttemptRef, CommandKind, HaltCause},
        keeping::AcceptedLoss,
        people::PeopleCommand,
    },
    time::LogTime,
};

/// The entry of the command at `index` behind `head`.
pub(crate) fn audit_entry(
    head: &AuditHead,
    index: LogIndex,
    time: LogTime,
    envelope: &Envelope,
    reply: &Reply,
    typed: bool,
) -> AuditEntry {
    let (answer, text) = match reply {
        Reply::Applied { .. } => ("applied".to_owned(), String::new()),
        Reply::Rejected(rejection) => (rejection.code().to_owned(), rejection::stored(rejection, typed)),
    };
    let told = AuditEntry {
        number: 0,
        index,
        time,
        request: envelope.id.0.clone(),
        who: envelope.actor.clone(),
        what: kind(envelope.command.kind()).to_owned(),
        about: about(&envelope.command),
        why: why(&envelope.command),
        answer,
        text,
        // Plain data with text keys always serialises; an empty text would only change the digest.
        command: Digest::of(&serde_json::to_vec(envelope).unwrap_or_default()),
        digest: String::new(),
    };
    AuditEntry::behind(head, told)
}

const fn kind(kind: CommandKind) -> &'static str {
    match kind {
        CommandKind::Init => "init",
        CommandKind::Enrol => "enrol",
        CommandKind::TokenCreate => "token-create",
        CommandKind::Announce => "announce",
        CommandKind::SetCluster => "set-cluster",
        CommandKind::Approve => "approve",
        CommandKind::Apply => "apply",
        CommandKind::SetExecutor => "set-executor",
        CommandKind::Elect => "elect",
        CommandKind::Assign => "assign",
        CommandKind::RecordChange => "owed-intent",
        CommandKind::ReportBlocked => "report-blocked",
        CommandKind::Outcome => "outcome",
        CommandKind::Pause => "pause",
        CommandKind::Resume => "resume",
        CommandKind::Abort => "abort",
        CommandKind::Retry => "retry",
        CommandKind::AcceptChange => "accept-owed",
        CommandKind::Halt => "halt",
        CommandKind::Finish => "finish",
        CommandKind::Takeover => "takeover",
        CommandKind::Regrant => "regrant",
        CommandKind::OperatorIssue => "operator-issue",
        CommandKind::OperatorRevoke => "operator-revoke",
        CommandKind::MemberRemove => "member-remove",
        CommandKind::MemberGone => "member-gone",
        CommandKind::AddVoter => "add-voter",
        CommandKind::Certificate => "certificate",
        CommandKind::CaRotate => "ca-rotate",
        CommandKind::CaAdvance => "ca-advance",
        CommandKind::CaFinish => "ca-finish",
        CommandKind::RaiseFloor => "raise-floor",
        CommandKind::Recover => "recover",
        CommandKind::Restore => "restore",
        CommandKind::GuardOpened => "guard-opened",
        CommandKind::Notified => "notified",
        CommandKind::Exclude => "exclude",
        CommandKind::Include => "include",
        CommandKind::PermitAddress => "permit-address",
        CommandKind::LateStop => "late-stop",
        CommandKind::ExcludeBalancer => "exclude-balancer",
        CommandKind::TrialEnded => "trial-ended",
        CommandKind::LinkIssue => "link-issue",
        CommandKind::CredentialRevoke => "credential-revoke",
        CommandKind::RenewalPermit => "renewal-permit",
        CommandKind::Rollback => "rollback",
        CommandKind::Cancel => "cancel",
        CommandKind::Submit => "submit",
        CommandKind::Withdraw => "withdraw",
        CommandKind::ExcludeInstance => "exclude-instance",
        CommandKind::DatabaseObserved => "database-observed",
        CommandKind::AutoRollback => "auto-rollback",
        CommandKind::AutoReopen => "auto-reopen",
        CommandKind::AcceptSchema => "accept-schema",
        CommandKind::Removed => "removed",
        CommandKind::AutoContinue => "auto-continue",
        CommandKind::Dumped => "dumped",
    }
}

fn attempt(a: &AttemptRef) -> String {
    format!("step {} attempt {} by {}, token {}, rollout {}", a.step, a.attempt, a.member, a.token, a.rollout)
}

fn about(command: &Command) -> String {
    match command {
        Command::Init { cluster, name, generation } => {
            format!("cluster {name} ({cluster}), generation {generation}")
        }
        Command::Enrol(e) => {
            format!("{} as node {}, incarnation {}, at {}", e.member, e.node_id, e.incarnation, e.address)
        }
        Command::TokenCreate { member, .. } => format!("lets {member} join"),
        Command::Announce { member, agent_version, feature, .. } => {
            format!("{member}: agent {agent_version}, feature {feature}")
        }
        Command::SetCluster { text, .. } => {
            format!("cluster file {}", crate::ids::Digest::of(text.as_bytes()))
        }
        Command::Approve { plan, .. } | Command::Withdraw { plan, .. } => format!("plan {plan}"),
        Command::Apply { plan, start_at: Some(time), .. } => {
            format!(
                "plan {}: {} {} -> {} at {}",
                plan.hash,
                plan.cluster,
                plan.from,
                plan.to,
                crate::plan::utc(*time)
            )
        }
        Command::AutoRollback { rollout, obstacle: Some(_) } => format!("rollout {rollout}, declined"),
        Command::Removed { member, leftover } => format!("{leftover} by {member}"),
        Command::Dumped { member, backup } => format!("{backup} by {member}"),
        Command::AcceptSchema { version, schemas, .. } => {
            let each = schemas.iter().map(|(database, schema)| format!("{database} at schema {schema}"));
            format!("release {version} with {}", joined(each, ", "))
        }
        Command::AutoContinue { rollout, recourse } => match recourse {
            Recourse::Resume => format!("rollout {rollout}"),
            Recourse::SetAside => format!("rollout {rollout}, with failed members set aside"),
            Recourse::Exclude(member) => format!("rollout {rollout}, without {member}"),
            Recourse::Reinstate => format!("rollout {rollout}, back in service"),
            Recourse::Include(member) => format!("rollout {rollout}, with {member} again"),
        },
        Command::AutoRollback { rollout, .. } | Command::AutoReopen { rollout, .. } => {
            format!("rollout {rollout}")
        }
        Command::Apply { plan, .. } | Command::Submit { plan } => {
            format!("plan {}: {} {} -> {}", plan.hash, plan.cluster, plan.from, plan.to)
        }
        Command::SetExecutor { rollout, target, member } => {
            format!("{member} for {target}, rollout {rollout}")
        }
        Command::Elect { rollout, database, member } => {
            format!("{member} upgrades {database}, rollout {rollout}")
        }
        Command::Assign { rollout, step, member } => format!("step {step} to {member}, rollout {rollout}"),
        Command::RecordChange { attempt: a, .. } => attempt(a),
        Command::ReportBlocked { attempt: a, blocked: Some(b) } => format!("{}: {}", attempt(a), b.code),
        Command::ReportBlocked { attempt: a, blocked: None } => format!("{}: goes on", attempt(a)),
        Command::Outcome { attempt: a, result } => match result {
            OutcomeResult::Done { .. } => format!("{}: done", attempt(a)),
            OutcomeResult::Failed { code, .. } => format!("{}: failed {code}", attempt(a)),
            OutcomeResult::Dropped => format!("{}: dropped", attempt(a)),
        },
        Command::Takeover { database, to, restore_first, .. } => {
            let member = to.as_ref().map(|member| format!(", by {member}")).unwrap_or_default();
            let first = if *restore_first { ", its set is restored first" } else { "" };
            format!("{database}{member}{first}")
        }
        Command::Regrant { rollout, database } => format!("{database}, rollout {rollout}"),
        Command::Pause { .. } | Command::Resume | Command::Abort { .. } => String::new(),
        Command::Rollback { rollout, accept_loss: true, .. } => {
            format!("rollout {rollout}, accepts any loss")
        }
        Command::Rollback { rollout, .. } => format!("rollout {rollout}"),
        Command::RollbackAccepting { rollout, accepted, .. } => {
            let each = accepted.iter().map(|(database, loss)| match loss {
                AcceptedLoss::All => format!("any loss in {database}"),
                AcceptedLoss::Tables(tables) => {
                    format!(
                        "losses in {database} of {:.1000}",
                        joined(tables, ", ").replace(char::is_control, "?")
                    )
                }
            });
            format!("rollout {rollout}, accepts {}", joined(each, "; "))
        }
        Command::Cancel { step, .. } | Command::Retry { step } => format!("step {step}"),
        Command::AcceptChange { key, .. } => key.to_string(),
        Command::Halt { rollout, .. } | Command::Finish { rollout } => format!("rollout {rollout}"),
        Command::Trust(command) => trusted(command),
        Command::Recover { generation, lost, .. } => {
            let lost: Vec<&str> = lost.iter().map(|member| member.as_str()).collect();
            format!("generation {generation} without {}", lost.join(" "))
        }
        Command::GuardOpened { member, opening } => {
            let how = if opening.once { "the next start" } else { "every start" };
            let used =
                if opening.uses > 0 { format!("; {} let through", opening.uses) } else { String::new() };
            format!("{member}: {how} until {} by {}{used}", opening.until, opening.by)
        }
        Command::Notified(told) => {
            format!("{}: {}", told.key, if told.error.is_none() { "taken" } else { "not taken" })
        }
        Command::Exclude { member, powered_off: true, .. } => format!("{member}, its host is off"),
        Command::Exclude { member, .. } | Command::Include { member, .. } | Command::LateStop { member } => {
            member.to_string()
        }
        Command::ExcludeBalancer { balancer, .. } => format!("balancer {balancer}"),
        Command::ExcludeInstance { instance, .. } => format!("instance {instance:.200}"),
        Command::DatabaseObserved { database, member, seen, .. } => format!(
            "database {database}: timeline {}, position {}, seen by {member}",
            seen.timeline, seen.position
        ),
        Command::TrialEnded { database, trial } => {
            let by = if trial.by.is_empty() { String::new() } else { format!(" for {}", trial.by) };
            let verdict = trial.end.as_ref().map_or("under way", |end| end.verdict.as_str());
            format!("{database} {} -> {} on {}{by}: {verdict}", trial.way.from, trial.way.to, trial.on)
        }
        Command::PermitAddress { address, .. } => format!("sessions from {address} may be ended"),
        Command::Restore { accept_loss, .. } => match accept_loss {
            None => String::new(),
            Some(u64::MAX) => "accepts any loss".to_owned(),
            Some(rows) => format!("accepts the loss of {rows} rows"),
        },
    }
}

fn trusted(command: &TrustCommand) -> String {
    match command {
        TrustCommand::OperatorIssue { name, role, .. } => format!("{name} as {role}"),
        TrustCommand::OperatorRevoke { name, .. } => name.to_string(),
        TrustCommand::MemberRemove { member, .. }
        | TrustCommand::MemberGone { member }
        | TrustCommand::AddVoter { member } => member.to_string(),
        TrustCommand::Certificate { member, incarnation, .. } => {
            format!("{member}, incarnation {incarnation}")
        }
        TrustCommand::CaRotate { new, .. } => format!("root {}", new.root),
        TrustCommand::CaAdvance { stage } => format!("stage {}", stage.as_str()),
        TrustCommand::CaFinish => String::new(),
        TrustCommand::RaiseFloor { feature } => format!("feature {feature}"),
        TrustCommand::People(command) => people(command),
    }
}

fn people(command: &PeopleCommand) -> String {
    match command {
        PeopleCommand::Certificate { id, name, role, renews: None, .. } => {
            format!("{name} as {role}, certificate {id}")
        }
        PeopleCommand::Certificate { id, name, role, renews: Some((old, _)), .. } => {
            format!("{name} as {role}, certificate {id}, renews {old}")
        }
        PeopleCommand::Link { id, role, .. } => format!("link {id} as {role}"),
        PeopleCommand::Revoke { name, id: Some(id), .. } => format!("{id} of {name}"),
        PeopleCommand::Revoke { name, id: None, .. } => format!("all links of {name}"),
        PeopleCommand::PermitRenewal { names } if names.is_empty() => "everybody".to_owned(),
        PeopleCommand::PermitRenewal { names } => joined(names, " "),
    }
}

/// The reason a person gave, or the leader's cause.
fn why(command: &Command) -> String {
    match command {
        Command::Approve { reference, .. } => reference.clone(),
        Command::Apply { skipped, .. } if !skipped.is_empty() => {
            format!("skips {}", Vec::from_iter(skipped.iter().map(String::as_str)).join(", "))
        }
        Command::Pause { reason }
        | Command::Abort { reason }
        | Command::AcceptSchema { reason, .. }
        | Command::AcceptChange { reason, .. }
        | Command::Takeover { reason, .. }
        | Command::Restore { reason, .. }
        | Command::Rollback { reason, .. }
        | Command::RollbackAccepting { reason, .. }
        | Command::Cancel { reason, .. }
        | Command::Withdraw { reason, .. }
        | Command::ExcludeInstance { reason, .. }
        | Command::Recover { reason, .. }
        | Command::Exclude { reason, .. }
        | Command::Include { reason, .. }
        | Command::PermitAddress { reason, .. }
        | Command::ExcludeBalancer { reason, .. }
        | Command::Trust(
            TrustCommand::OperatorRevoke { reason, .. }
            | TrustCommand::MemberRemove { reason, .. }
            | TrustCommand::People(PeopleCommand::Revoke { reason, .. }),
        ) => reason.clone(),
        Command::GuardOpened { opening, .. } => opening.reason.clone(),
        Command::Halt { cause, .. } => match cause {
            HaltCause::StepFailed { step, .. } | HaltCause::TwinGroup { step } => {
                format!("{}: step {step}", cause.code())
            }
            HaltCause::MemberLost { member, step }
            | HaltCause::NoAnswer { member, step }
            | HaltCause::MemberFailed { member, step, .. } => {
                format!("{}: {member}, step {step}", cause.code())
            }
            HaltCause::UpgraderLost { member, database } => format!("{}: {member}, {database}", cause.code()),
            HaltCause::RevertDiffers { key: ChangeKey(key) } => format!("{}: {key}", cause.code()),
            HaltCause::ReopenedByHand { member } => format!("{}: {member}", cause.code()),
            HaltCause::Recovered { .. }
            | HaltCause::OutageTooLong { .. }
            | HaltCause::ErrorsRose { .. }
            | HaltCause::BackInService { .. } => cause.code().to_owned(),
        },
        Command::Init { .. }
        | Command::Enrol(_)
        | Command::TokenCreate { .. }
        | Command::Announce { .. }
        | Command::SetCluster { .. }
        | Command::Apply { .. }
        | Command::Submit { .. }
        | Command::SetExecutor { .. }
        | Command::Elect { .. }
        | Command::Assign { .. }
        | Command::RecordChange { .. }
        | Command::ReportBlocked { .. }
        | Command::Outcome { .. }
        | Command::Resume
        | Command::Retry { .. }
        | Command::Regrant { .. }
        | Command::AutoRollback { .. }
        | Command::AutoReopen { .. }
        | Command::AutoContinue { .. }
        | Command::Finish { .. }
        | Command::Notified(_)
        | Command::LateStop { .. }
        | Command::Removed { .. }
        | Command::Dumped { .. }
        | Command::TrialEnded { .. }
        | Command::DatabaseObserved { .. }
        | Command::Trust(_) => String::new(),
    }
}
