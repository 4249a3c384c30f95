//! Commands to their frozen form and back.

use super::RecourseV1;
use super::*;
use crate::rollout::{automatic::Recourse, keeping::AcceptedLoss};

impl CommandV1 {
    pub(super) fn of(command: &Command) -> Result<Self, StoredError> {
        Ok(match command.clone() {
            Command::Init { cluster, name, generation } => {
                CommandV1::Init { cluster: cluster.0, name: name.into(), generation: generation.0 }
            }
            Command::Enrol(e) => CommandV1::Enrol {
                member: e.member.into(),
                node_id: e.node_id.0,
                incarnation: e.incarnation.0,
                address: e.address,
                fingerprint: e.fingerprint.0,
                token: e.token.map(|t| t.0),
            },
            Command::TokenCreate { hash, member, expires } => {
                CommandV1::TokenCreate { hash: hash.0, member: member.into(), expires: expires.0 }
            }
            Command::Announce { member, agent_version, feature, actions } => CommandV1::Announce {
                member: member.into(),
                agent_version,
                feature,
                actions: actions.into_iter().map(|a| a.as_str().to_owned()).collect(),
            },
            Command::SetCluster { text, profile, spec } => {
                let spec_json = serde_json::to_string(&spec).map_err(|e| malformed("cluster spec", e))?;
                CommandV1::SetCluster { text, profile, spec_json }
            }
            Command::Approve { plan, reference, credential: Some(id) } => {
                CommandV1::ApproveWith { plan: plan.0, reference, credential: id.0 }
            }
            Command::Approve { plan, reference, credential: None } => {
                CommandV1::Approve { plan: plan.0, reference }
            }
            Command::AutoContinue { rollout, recourse } => CommandV1::AutoContinue {
                rollout: rollout.0,
                recourse: match recourse {
                    Recourse::Resume => RecourseV1::Resume,
                    Recourse::SetAside => RecourseV1::SetAside,
                    Recourse::Exclude(member) => RecourseV1::Exclude(member.into()),
                    Recourse::Reinstate => RecourseV1::Reinstate,
                    Recourse::Include(member) => RecourseV1::Include(member.into()),
                },
            },
            Command::AutoReopen { rollout, text } => CommandV1::AutoReopen(rollout.0, text),
            Command::AutoRollback { rollout, obstacle } => {
                CommandV1::AutoRollback { rollout: rollout.0, obstacle }
            }
            Command::Dumped { member, backup } => CommandV1::Dumped { member: member.into(), backup },
            Command::Removed { member, leftover } => CommandV1::Removed { member: member.into(), leftover },
            Command::AcceptSchema { version, schemas, reason } => CommandV1::AcceptSchema {
                version: version.into(),
                schemas: schemas.into_iter().map(|(name, schema)| (name.into(), schema)).collect(),
                reason,
            },
            Command::Apply { plan, skipped, start_at: Some(time) } => CommandV1::ApplyAt {
                plan_json: crate::plan::render(&plan),
                skipped: skipped.into_iter().collect(),
                start_at: time.0,
            },
            Command::Apply { plan, skipped, .. } if !skipped.is_empty() => CommandV1::ApplySkipping {
                plan_json: crate::plan::render(&plan),
                skipped: skipped.into_iter().collect(),
            },
            Command::Apply { plan, .. } => CommandV1::Apply { plan_json: crate::plan::render(&plan) },
            Command::SetExecutor { rollout, target, member } => CommandV1::SetExecutor {
                rollout: rollout.0,
                target: TargetV1::of(&target),
                member: member.into(),
            },
            Command::Elect { rollout, database, member } => {
                CommandV1::Elect { rollout: rollout.0, database: database.into(), member: member.into() }
            }
            Command::Assign { rollout, step, member } => {
                CommandV1::Assign { rollout: rollout.0, step: step.0, member: member.into() }
            }
            Command::RecordChange { attempt, captured } => {
                CommandV1::OwedIntent { attempt: AttemptV1::of(&attempt), captured }
            }
            Command::ReportBlocked { attempt, blocked } => CommandV1::ReportBlocked {
                attempt: AttemptV1::of(&attempt),
                blocked: blocked.map(|b| (b.code, b.text, b.remedy)),
            },
            Command::Outcome { attempt, result } => {
                CommandV1::Outcome { attempt: AttemptV1::of(&attempt), result: ResultV1::of(&result) }
            }
            Command::Pause { reason } => CommandV1::Pause { reason },
            Command::Rollback { rollout, reason, accept_loss } => {
                CommandV1::Rollback { rollout: rollout.0, reason, accept_loss }
            }
            Command::RollbackAccepting { rollout, reason, accepted } => {
                let accepted = accepted.into_iter().map(|(database, loss)| match loss {
                    AcceptedLoss::All => (database.into(), None),
                    AcceptedLoss::Tables(tables) => (database.into(), Some(Vec::from_iter(tables))),
                });
                CommandV1::RollbackAccepting(rollout.0, reason, accepted.collect())
            }
            Command::Cancel { step, reason } => CommandV1::Cancel { step: step.0, reason },
            Command::Submit { plan } => CommandV1::Submit { plan_json: crate::plan::render(&plan) },
            Command::Withdraw { plan, reason } => CommandV1::Withdraw { plan: plan.0, reason },
            Command::Resume => CommandV1::Resume,
            Command::Abort { reason } => CommandV1::Abort { reason },
            Command::Retry { step } => CommandV1::Retry { step: step.0 },
            Command::AcceptChange { key, reason } => CommandV1::AcceptOwed { key: key.0, reason },
            Command::Halt { rollout, cause } => {
                CommandV1::Halt { rollout: rollout.0, cause: HaltV1::of(&cause) }
            }
            Command::Finish { rollout } => CommandV1::Finish { rollout: rollout.0 },
            Command::Takeover { database, to, restore_first, reason } => {
                let (database, to) = (database.into(), to.map(Into::into));
                if restore_first {
                    CommandV1::RestoreAndTakeover { database, to, reason }
                } else {
                    CommandV1::Takeover { database, to, reason }
                }
            }
            Command::Regrant { rollout, database } => {
                CommandV1::Regrant { rollout: rollout.0, database: database.into() }
            }
            Command::Trust(command) => CommandV1::Trust(TrustV1::of(command)),
            Command::Recover { generation, lost, reason } => CommandV1::Recover {
                generation: generation.0,
                lost: lost.into_iter().map(String::from).collect(),
                reason,
            },
            Command::GuardOpened { member, opening } => {
                CommandV1::GuardOpened { member: member.into(), opening: OpeningV1::of(opening) }
            }
            Command::Notified(SendResult { key, error }) => CommandV1::Notified { key, error },
            Command::Restore { reason, accept_loss } => CommandV1::Restore { reason, accept_loss },
            Command::Exclude { member, reason, powered_off: false } => {
                CommandV1::Exclude { member: member.into(), reason }
            }
            Command::Exclude { member, reason, powered_off: true } => {
                CommandV1::ExcludeOff { member: member.into(), reason }
            }
            Command::Include { member, reason } => CommandV1::Include { member: member.into(), reason },
            Command::LateStop { member } => CommandV1::LateStop { member: member.into() },
            Command::PermitAddress { address, reason } => {
                CommandV1::PermitAddress { address: address.to_string(), reason }
            }
            Command::ExcludeBalancer { balancer, reason } => {
                CommandV1::ExcludeBalancer { balancer: balancer.into(), reason }
            }
            Command::ExcludeInstance { instance, reason } => CommandV1::ExcludeInstance { instance, reason },
            Command::DatabaseObserved { rollout, database, member, revision, seen } => {
                CommandV1::DatabaseObserved {
                    rollout: rollout.0,
                    database: database.into(),
                    member: member.into(),
                    revision,
                    seen_json: serde_json::to_string(&seen).map_err(|e| malformed("replication", e))?,
                }
            }
            Command::TrialEnded { database, trial } => {
                let trial_json = serde_json::to_string(&trial).map_err(|e| malformed("trial", e))?;
                CommandV1::TrialEnded { database: database.into(), trial_json }
            }
        })
    }

    pub(super) fn thaw(self) -> Result<Command, StoredError> {
        Ok(match self {
            CommandV1::Init { cluster, name, generation } => Command::Init {
                cluster: ClusterId(cluster),
                name: text::<ClusterName>("cluster name", &name)?,
                generation: Generation(generation),
            },
            CommandV1::Enrol { member: m, node_id, incarnation, address, fingerprint, token } => {
                Command::Enrol(Enrol {
                    member: member(&m)?,
                    node_id: NodeId(node_id),
                    incarnation: Incarnation(incarnation),
                    address,
                    fingerprint: Digest(fingerprint),
                    token: token.map(Digest),
                })
            }
            CommandV1::TokenCreate { hash, member: m, expires } => {
                Command::TokenCreate { hash: Digest(hash), member: member(&m)?, expires: LogTime(expires) }
            }
            CommandV1::Announce { member: m, agent_version, feature, actions } => Command::Announce {
                member: member(&m)?,
                agent_version,
                feature,
                actions: actions.iter().map(|a| action(a)).collect::<Result<_, _>>()?,
            },
            CommandV1::SetCluster { text, profile, spec_json } => {
                let spec =
                    serde_json::from_slice(spec_json.as_bytes()).map_err(|e| malformed("cluster spec", e))?;
                Command::SetCluster { text, profile, spec }
            }
            CommandV1::Approve { plan, reference } => {
                Command::Approve { plan: PlanHash(plan), reference, credential: None }
            }
            CommandV1::ApproveWith { plan, reference, credential } => Command::Approve {
                plan: PlanHash(plan),
                reference,
                credential: Some(crate::ids::CredentialId(credential)),
            },
            CommandV1::AutoContinue { rollout, recourse } => Command::AutoContinue {
                rollout: RolloutId(rollout),
                recourse: match recourse {
                    RecourseV1::Resume => Recourse::Resume,
                    RecourseV1::SetAside => Recourse::SetAside,
                    RecourseV1::Exclude(name) => Recourse::Exclude(member(&name)?),
                    RecourseV1::Reinstate => Recourse::Reinstate,
                    RecourseV1::Include(name) => Recourse::Include(member(&name)?),
                },
            },
            CommandV1::AutoReopen(rollout, text) => Command::AutoReopen { rollout: RolloutId(rollout), text },
            CommandV1::AutoRollback { rollout, obstacle } => {
                Command::AutoRollback { rollout: RolloutId(rollout), obstacle }
            }
            CommandV1::Dumped { member: m, backup } => Command::Dumped { member: member(&m)?, backup },
            CommandV1::Removed { member: m, leftover } => Command::Removed { member: member(&m)?, leftover },
            CommandV1::AcceptSchema { version, schemas, reason } => Command::AcceptSchema {
                version: crate::version::Version::new(version).map_err(|e| malformed("version", e))?,
                schemas: schemas
                    .into_iter()
                    .map(|(name, schema)| Ok((database(&name)?, schema)))
                    .collect::<Result<_, _>>()?,
                reason,
            },
            CommandV1::ApplyAt { plan_json, skipped, start_at } => Command::Apply {
                start_at: Some(crate::time::LogTime(start_at)),
                skipped: skipped.into_iter().collect(),
                plan: serde_json::from_slice(plan_json.as_bytes()).map_err(|e| malformed("plan", e))?,
            },
            CommandV1::ApplySkipping { plan_json, skipped } => Command::Apply {
                start_at: None,
                skipped: skipped.into_iter().collect(),
                plan: serde_json::from_slice(plan_json.as_bytes()).map_err(|e| malformed("plan", e))?,
            },
            CommandV1::Apply { plan_json } => Command::Apply {
                start_at: None,
                skipped: [].into(),
                plan: serde_json::from_slice(plan_json.as_bytes()).map_err(|e| malformed("plan", e))?,
            },
            CommandV1::SetExecutor { rollout, target, member: m } => Command::SetExecutor {
                rollout: RolloutId(rollout),
                target: target.thaw()?,
                member: member(&m)?,
            },
            CommandV1::Elect { rollout, database: d, member: m } => {
                Command::Elect { rollout: RolloutId(rollout), database: database(&d)?, member: member(&m)? }
            }
            CommandV1::Assign { rollout, step, member: m } => {
                Command::Assign { rollout: RolloutId(rollout), step: StepId(step), member: member(&m)? }
            }
            CommandV1::OwedIntent { attempt, captured } => {
                Command::RecordChange { attempt: attempt.thaw()?, captured }
            }
            CommandV1::ReportBlocked { attempt, blocked } => Command::ReportBlocked {
                attempt: attempt.thaw()?,
                blocked: blocked.map(|(code, text, remedy)| BlockedReport { code, text, remedy }),
            },
            CommandV1::Outcome { attempt, result } => {
                Command::Outcome { attempt: attempt.thaw()?, result: result.thaw()? }
            }
            CommandV1::Pause { reason } => Command::Pause { reason },
            CommandV1::Rollback { rollout, reason, accept_loss } => {
                Command::Rollback { rollout: RolloutId(rollout), reason, accept_loss }
            }
            CommandV1::RollbackAccepting(rollout, reason, stored) => {
                let mut accepted = BTreeMap::new();
                for (database, tables) in stored {
                    let loss = tables.map(|tables| AcceptedLoss::Tables(tables.into_iter().collect()));
                    accepted.insert(
                        text::<DatabaseName>("database", &database)?,
                        loss.unwrap_or(AcceptedLoss::All),
                    );
                }
                Command::RollbackAccepting { rollout: RolloutId(rollout), reason, accepted }
            }
            CommandV1::Cancel { step, reason } => Command::Cancel { step: StepId(step), reason },
            CommandV1::Submit { plan_json } => Command::Submit {
                plan: serde_json::from_slice(plan_json.as_bytes()).map_err(|e| malformed("plan", e))?,
            },
            CommandV1::Withdraw { plan, reason } => Command::Withdraw { plan: PlanHash(plan), reason },
            CommandV1::Resume => Command::Resume,
            CommandV1::Abort { reason } => Command::Abort { reason },
            CommandV1::Retry { step } => Command::Retry { step: StepId(step) },
            CommandV1::AcceptOwed { key, reason } => Command::AcceptChange { key: ChangeKey(key), reason },
            CommandV1::Halt { rollout, cause } => {
                Command::Halt { rollout: RolloutId(rollout), cause: cause.thaw()? }
            }
            CommandV1::Finish { rollout } => Command::Finish { rollout: RolloutId(rollout) },
            CommandV1::Takeover { database: d, to, reason } => Command::Takeover {
                database: database(&d)?,
                to: to.as_deref().map(member).transpose()?,
                restore_first: false,
                reason,
            },
            CommandV1::RestoreAndTakeover { database: d, to, reason } => Command::Takeover {
                database: database(&d)?,
                to: to.as_deref().map(member).transpose()?,
                restore_first: true,
                reason,
            },
            CommandV1::Regrant { rollout, database: d } => {
                Command::Regrant { rollout: RolloutId(rollout), database: database(&d)? }
            }
            CommandV1::Trust(command) => Command::Trust(command.thaw()?),
            CommandV1::Recover { generation, lost, reason } => Command::Recover {
                generation: Generation(generation),
                lost: lost.iter().map(|name| member(name)).collect::<Result<_, _>>()?,
                reason,
            },
            CommandV1::GuardOpened { member: m, opening } => {
                Command::GuardOpened { member: member(&m)?, opening: opening.thaw() }
            }
            CommandV1::Notified { key, error } => Command::Notified(SendResult { key, error }),
            CommandV1::Restore { reason, accept_loss } => Command::Restore { reason, accept_loss },
            CommandV1::Exclude { member: m, reason } => {
                Command::Exclude { member: member(&m)?, reason, powered_off: false }
            }
            CommandV1::ExcludeOff { member: m, reason } => {
                Command::Exclude { member: member(&m)?, reason, powered_off: true }
            }
            CommandV1::Include { member: m, reason } => Command::Include { member: member(&m)?, reason },
            CommandV1::LateStop { member: m } => Command::LateStop { member: member(&m)? },
            CommandV1::PermitAddress { address, reason } => {
                Command::PermitAddress { address: text("address", &address)?, reason }
            }
            CommandV1::ExcludeBalancer { balancer, reason } => {
                Command::ExcludeBalancer { balancer: text("balancer", &balancer)?, reason }
            }
            CommandV1::ExcludeInstance { instance, reason } => Command::ExcludeInstance { instance, reason },
            CommandV1::DatabaseObserved { rollout, database: d, member: m, revision, seen_json } => {
                Command::DatabaseObserved {
                    rollout: RolloutId(rollout),
                    database: database(&d)?,
                    member: member(&m)?,
                    revision,
                    seen: serde_json::from_slice(seen_json.as_bytes())
                        .map_err(|e| malformed("replication", e))?,
                }
            }
            CommandV1::TrialEnded { database: d, trial_json } => Command::TrialEnded {
                database: database(&d)?,
                trial: serde_json::from_slice(trial_json.as_bytes()).map_err(|e| malformed("trial", e))?,
            },
        })
    }
}
