//! Trying an upgrade by day: which host tries what, and what people are told of it. The host does it by itself, and puts its end into the log.

use super::{
    Api,
    plans::{precondition, with_notes},
};
use crate::planning::{self, PlanRequest};
use crate::preflight::Preflight;
use lockkeeper_core::{
    identity::Actor,
    ids::MemberName,
    observe::FactsQuery,
    plan::SharedTarget,
    plan::{
        Plan, read_plan,
        trial::{self, TrialAsk, TrialHistory, TrialOrder, Tried},
    },
    preflight::trial::{TrialNeed, lost_rows, need, uncounted},
    rollout::{Rejection, State},
    time::LogTime,
    version::Version,
};
use lockkeeper_proto::{
    pb::{OperatorTrialReply, OperatorTrialRequest},
    port::Group as _,
};
use tonic::Status;

/// What is told instead of a trial.
fn refused(faults: String) -> OperatorTrialReply {
    OperatorTrialReply { json: String::new(), faults }
}

impl Api {
    pub(super) async fn trial(
        &self,
        actor: &Actor,
        request: OperatorTrialRequest,
    ) -> Result<OperatorTrialReply, Status> {
        let view = match request.to.as_str() {
            "" => self.group.read().await.map_err(|e| super::answer::group_status(&e))?,
            _ => self.announced().await?,
        };
        let state = &view.state;
        if !request.plan.is_empty() {
            return self.trial_need(state, &request.plan).await;
        }
        let named = match request.member.as_str() {
            "" => None,
            name => match MemberName::new(name) {
                Ok(member) if state.nodes.contains_key(&member) => Some(member),
                Ok(_) | Err(_) => return Ok(refused(format!("{name:?} is not a member of this cluster"))),
            },
        };
        let tried = match (request.to.as_str(), named) {
            ("", None) => {
                let known = self.known(state).await;
                let earlier = known.earlier(LogTime(self.clock.wall_ms()));
                Ok(Tried { trials: known.last(), earlier, ..Tried::default() })
            }
            ("", Some(member)) if request.output.is_some() => {
                self.trial_output(state, member, request.output).await
            }
            ("", Some(member)) => self.told(state, member, request.end.then_some(TrialAsk::End)).await,
            (to, named) => match Version::new(to) {
                Ok(to) => self.try_upgrade(state, actor, &to, named, &request).await?,
                Err(error) => Err(format!("--to: {error}")),
            },
        };
        Ok(match tried {
            // Plain data with text keys always serialises.
            Ok(tried) => OperatorTrialReply {
                json: serde_json::to_string(&tried).unwrap_or_default(),
                faults: String::new(),
            },
            Err(faults) => refused(faults),
        })
    }

    /// Hosts are asked only for their trials, so the plan need not be one that the cluster would make.
    async fn trial_need(&self, state: &State, plan: &str) -> Result<OperatorTrialReply, Status> {
        let plan = match read_plan("the plan", plan) {
            Ok(plan) => plan,
            Err(report) => return Ok(refused(report.text())),
        };
        let (config, _) = super::plans::in_force(state)?;
        let known = self.known(state).await;
        let now = LogTime(self.clock.wall_ms());
        let losses = lost_rows(&plan, &known, &config.spec.trial);
        let objections = uncounted(&plan, &known, now, state.floor());
        let need = match need(&plan, known, now, config.spec.policy.trial) {
            TrialNeed::Passed if !objections.is_empty() => TrialNeed::Needed { outdated: false, objections },
            need => need,
        };
        Ok(OperatorTrialReply {
            json: serde_json::json!({ "need": need, "lost_rows": losses }).to_string(),
            faults: String::new(),
        })
    }

    async fn try_upgrade(
        &self,
        state: &State,
        actor: &Actor,
        to: &Version,
        named: Option<MemberName>,
        request: &OperatorTrialRequest,
    ) -> Result<Result<Tried, String>, Status> {
        if let Some(rollout) = &state.rollout {
            let rejection = Rejection::DuringRollout(rollout.id);
            return Err(precondition(rejection.code(), rejection.to_string()));
        }
        let plan =
            match self.plan_from(state, &PlanRequest { for_trial: true, ..PlanRequest::new(to) }).await? {
                Ok((plan, _)) => plan,
                Err((report, notes)) => return Ok(Err(with_notes(&report, &notes))),
            };
        let member = match self.chosen(&plan, named) {
            Ok(member) => member,
            Err(why) => return Ok(Err(why)),
        };
        let [most_active, rate] = [request.most_active, request.rate].map(|n| (n > 0).then_some(n));
        let room = (request.room > 0).then_some(request.room);
        let (config, profile) = super::plans::in_force(state)?;
        let mut order = match trial::order(&plan, &member, &config.spec.trial) {
            Ok(order) => TrialOrder { most_active, rate, room, by: actor.name.clone(), ..order },
            Err(report) => return Ok(Err(report.text())),
        };
        order.setup.follow(&profile, &plan, &member);
        // Who names a trial server wants no copy beside the live database, not even one of its structure.
        let spared = plan.targets.databases.iter().filter(|(_, spec)| spec.trial_server.is_some());
        let mut checks = Preflight::new(self, state, &config, &profile, Some(&plan));
        checks.spared = spared.map(|(name, _)| name.clone()).collect();
        let (looks, findings) = checks.run().await;
        order.reopen_backup_methods(&config.spec, |database| {
            lockkeeper_core::observe::copier(&looks, database)
        });
        order.setup.free_space =
            looks.values().flatten().flat_map(|facts| facts.free_space.clone()).collect();
        let in_the_way = match checks.decide(&looks, &findings) {
            Ok(()) => Vec::new(),
            Err(report) => report
                .faults
                .iter()
                .map(|fault| format!("{}: {}; {}", fault.message, fault.found, fault.help))
                .collect(),
        };
        let begun = self.told(state, member.clone(), Some(TrialAsk::Begin(Box::new(order.clone())))).await;
        Ok(begun.and_then(|tried| {
            if order.is_under_way(&tried.trials) {
                Ok(Tried { in_the_way, ..tried })
            } else {
                Err(format!(
                    "{member} is running or cleaning up another trial; see lockkeeper trial, and try again"
                ))
            }
        }))
    }

    async fn trial_output(
        &self,
        state: &State,
        member: MemberName,
        offset: Option<u64>,
    ) -> Result<Tried, String> {
        let facts = planning::ask(
            self,
            state,
            &member,
            &FactsQuery { trial_output: offset, ..FactsQuery::default() },
        )
        .await;
        let part = facts
            .and_then(|facts| facts.output.transpose())
            .map_err(|why| format!("{member} did not answer: {why}"))?;
        Ok(Tried {
            member: Some(member),
            output: part.map(|part| (part.text, part.next)),
            ..Tried::default()
        })
    }

    async fn known(&self, state: &State) -> TrialHistory {
        planning::known_trials(state, &planning::trials(self, state).await)
    }

    /// The member that runs the trial: a live one that may run the real migration.
    fn chosen(&self, plan: &Plan, named: Option<MemberName>) -> Result<MemberName, String> {
        let mut may: Vec<&MemberName> = plan.policy.upgraders.values().flatten().collect();
        // Any of them can have a backup restored.
        let limited = trial::backup_only(plan);
        let migrated = || plan.policy.upgraders.iter().filter(|(database, _)| !limited.contains(*database));
        may.retain(|member| migrated().all(|(_, each)| each.contains(member)));
        may.sort();
        may.dedup();
        let names = || may.iter().map(|member| member.to_string()).collect::<Vec<_>>().join(", ");
        match named {
            Some(member) if may.contains(&&member) => Ok(member),
            Some(member) => Err(format!("{member} may not upgrade the databases; allowed: {}", names())),
            None => {
                let heard = self.sightings.view(self.clock.boot());
                let lives = |member: &&&MemberName| planning::is_heard(heard.get(**member));
                let first = may.iter().find(lives).or(may.first());
                // A database's first executor takes its backup, and so does not migrate if another member can.
                let executors = || {
                    let of_databases = plan
                        .policy
                        .executors
                        .iter()
                        .filter(|(of, _)| matches!(of, SharedTarget::Database(_)));
                    of_databases.map(|(_, executors)| executors)
                };
                let backs_up = |member: &MemberName| executors().any(|all| all.first() == Some(member));
                let other =
                    |member: &&&MemberName| !backs_up(member) && executors().all(|all| all.contains(member));
                let instead = first
                    .filter(|member| backs_up(member))
                    .and_then(|_| may.iter().filter(lives).find(other));
                let first = instead.or(first);
                first
                    .map(|member| (**member).clone())
                    .ok_or_else(|| "no member may upgrade every database".to_owned())
            }
        }
    }

    async fn told(&self, state: &State, member: MemberName, ask: Option<TrialAsk>) -> Result<Tried, String> {
        let begins = matches!(ask, Some(TrialAsk::Begin(_)));
        let query = FactsQuery { trial: ask, ..FactsQuery::default() };
        let facts = planning::ask(self, state, &member, &query).await;
        let facts = facts.map_err(|why| format!("{member} did not answer: {why}"))?;
        match facts.trials {
            None if !facts.late.is_empty() => Err(format!("{member} is busy and did not answer in time")),
            None if begins => Err(format!("the agent of {member} is too old to run trials")),
            trials => {
                Ok(Tried { member: Some(member), trials: trials.unwrap_or_default(), ..Tried::default() })
            }
        }
    }
}
