//! What is reported as done was so, outside: no step on the group's word alone, no success out of silence. And a rollout is
//! called completed only when each of its steps was, and no member has died at its admission.
//!
//! Source: for each step that is under way the outside is looked at after every tick, by a reading of its own of what the
//! step promises; when the history says "done", that must have been seen since the step was handed out. Not stronger: what
//! was so once may have been undone since, by a power loss for example; the members' and the lockout's last state is
//! `owed_settled`'s. Of a member that people left out, only its being taken out of the balancer is asked for.

use super::{
    Case, Invariant, Name,
    history::{self, LeftOut, Told},
};
use crate::world::{Admin, Fact, Line, Login, NEW, OLD, Service, Site, World, ask_application};
use lockkeeper_core::{
    ids::{MemberName, StepId},
    plan::{Action, ActionKind, Plan, Step, Target},
};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("step {step} ({kind} {target}) is said to be done, and never was")]
    Step { step: StepId, kind: ActionKind, target: String },
    #[error("the rollout is said to be completed, and step {0} never was done")]
    Rollout(StepId),
    #[error("the rollout is said to be completed, and {0} died at its admission")]
    Dead(MemberName),
    #[error("step {0} is said to be done, and its tool has failed")]
    Tool(StepId),
}

#[derive(Default)]
pub struct SuccessIsProven {
    /// Steps under way, and whether what they promise has been seen.
    open: BTreeMap<StepId, bool>,
    done: BTreeSet<StepId>,
    /// The balancer's settings before anything began: what an admission restores.
    before: BTreeMap<MemberName, Admin>,
    left_out: LeftOut,
    /// Members that died at their admission and were not started since.
    dead: BTreeSet<MemberName>,
    /// Steps whose tool's last run did not end well.
    failed_tools: BTreeSet<StepId>,
    /// By step the attempt whose tool ended well. The tool of an earlier one may wake up and be refused after that.
    succeeded: BTreeMap<StepId, lockkeeper_core::ids::Token>,
}

impl SuccessIsProven {
    /// Whether the outside is as the step promises.
    fn holds(&self, step: &Step, world: &World) -> bool {
        let site = |member: &MemberName, is: &dyn Fn(&Site) -> bool| world.sites.get(member).is_some_and(is);
        let own = |is: &dyn Fn(&Site) -> bool| match &step.target {
            Target::Member(member) => site(member, is),
            _ => false,
        };
        let server = |member: &MemberName| world.balancer.servers.get(member);
        let database = &world.database;
        match &step.action {
            Action::StageRelease(stage) => own(&|site| site.staged.contains(stage.version.as_str())),
            Action::SwitchRelease(switch) => own(&|site| site.link == switch.version.as_str()),
            Action::StopService(_) => own(&|site| matches!(site.service, Service::Stopped | Service::None)),
            Action::StartService(start) => own(&|site| {
                matches!(&site.service, Service::Serving { version, session: Some(_) }
                    if version == start.version.as_str())
            }),
            Action::Prove(prove) if !prove.by_hand.is_empty() => {
                world.is_done_by_hand(&prove.member, &prove.by_hand)
            }
            Action::Prove(prove) => !ask_application(&prove.probes) || own(&|site| site.proved.is_some()),
            Action::Drain(drain) => {
                server(&drain.member).is_some_and(|s| s.admin == Admin::Maint && s.sessions() == 0)
            }
            Action::Admit(admit) => {
                server(&admit.member).map(|s| s.admin) == self.before.get(&admit.member).copied()
            }
            Action::ProveNoWriters(_) => database.sessions.is_empty(),
            Action::Backup(backup) => database.sets.contains_key(&backup.set),
            Action::ProveBackup(backup) => database.proven.contains(&backup.set),
            Action::LockOut(_) => !database.open,
            Action::Unlock(_) => database.open,
            Action::AdmitMigration(_) => database.admitted.is_some(),
            Action::CloseGrant(_) => {
                let inside = database.writers().any(|login| matches!(login, Login::Grant { .. }));
                let may_stay = database.kept.is_some() && !step.ends_stay;
                database.admitted.is_none() && (may_stay || (database.kept.is_none() && !inside))
            }
            Action::UpgradeDatabase(_) | Action::CheckSchema(_) => database.schema == NEW.1,
            Action::RestoreDatabase(_) => database.restored.is_some() && database.schema == OLD.1,
            Action::CreateLogin(_) => world.sites.values().any(|site| !site.secrets.is_empty()),
            Action::ChangeSetting(set) if step.target.shared().is_none() => {
                own(&|site| site.setting(set.name.as_str()) == set.value)
            }
            // What a command does, shared files, and an answer to users while no member does, are not part of this outside.
            Action::Run(_)
            | Action::CopyFiles(_)
            | Action::MaintenanceOn(_)
            | Action::MaintenanceOff(_)
            | Action::ChangeSetting(_)
            | Action::RestoreSetting(_)
            | Action::KeepSetting(_)
            | Action::WaitForJobs(_)
            | Action::CleanUp(_) => true,
        }
    }

    /// Whether a step is not taken any more, because people left its member out.
    fn is_spared(&self, step: &Step) -> bool {
        match &step.target {
            Target::Member(member) => self.left_out.has(member),
            Target::Balancer(_, member) => {
                step.action.kind() == ActionKind::Admit && self.left_out.has(member)
            }
            Target::Database(_) | Target::Maintenance(_) => false,
        }
    }

    fn hear(&mut self, told: Told<'_>, plan: &Plan, world: &World) -> Result<(), Broken> {
        match told {
            Told::Started => {
                self.open.clear();
                self.done.clear();
            }
            Told::Handed(step) => drop(self.open.insert(step, false)),
            Told::Done(id) if self.failed_tools.contains(&id) => return Err(Broken::Tool(id)),
            Told::Done(id) => {
                let seen = self.open.remove(&id);
                if seen == Some(false)
                    && let Some(step) = plan.every_step().find(|step| step.id == id)
                {
                    let (kind, target) = (step.action.kind(), step.target.to_string());
                    return Err(Broken::Step { step: id, kind, target });
                }
                self.done.insert(id);
            }
            Told::Completed => {
                if let Some(dead) = self.dead.iter().find(|member| !self.left_out.has(member)) {
                    return Err(Broken::Dead(dead.clone()));
                }
                // An upgrade whose migrating node was lost, or that a person recorded, is done by what the
                // schema says.
                let checked = |step: &Step| {
                    step.action.kind() == ActionKind::UpgradeDatabase && self.holds(step, world)
                };
                // That no first start is left in the end is `owed_settled`'s.
                let mut asked = plan.steps.iter().filter(|step| !self.is_spared(step) && !step.ends_stay);
                let open = asked.find(|step| !self.done.contains(&step.id) && !checked(step));
                if let Some(step) = open {
                    return Err(Broken::Rollout(step.id));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Whether a member passed its health check since the last check of invariants. It may have lost power in the same moment, and then
/// nothing shows it any more.
fn was_proven(step: &Step, case: &Case<'_>) -> bool {
    let Target::Member(member) = &step.target else { return false };
    let proven = |line: &Line| line.site.as_ref() == Some(member) && matches!(line.fact, Fact::Proved { .. });
    matches!(step.action, Action::Prove(_)) && case.lines.iter().any(proven)
}

impl Invariant for SuccessIsProven {
    fn name(&self) -> Name {
        Name::SuccessIsProven
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        if self.before.is_empty() {
            let servers = case.world.balancer.servers.iter();
            self.before = servers.map(|(member, server)| (member.clone(), server.admin)).collect();
        }
        self.left_out.learn(case);
        for line in case.lines {
            match (&line.fact, &line.site, &line.by) {
                (Fact::Misfortune { what }, Some(member), _)
                    if what == crate::world::crash::DIES_ADMITTED =>
                {
                    self.dead.insert(member.clone())
                }
                (Fact::Starting { .. }, Some(member), _) => self.dead.remove(member),
                (Fact::UpgradeEnded { well: false, schema, .. }, _, Some(by))
                    if *schema == NEW.1 && self.succeeded.get(&by.step) < Some(&by.token) =>
                {
                    self.failed_tools.insert(by.step)
                }
                (Fact::UpgradeEnded { well: true, .. }, _, Some(by)) => {
                    self.succeeded.insert(by.step, by.token);
                    self.failed_tools.remove(&by.step)
                }
                _ => false,
            };
        }
        let Some((plan, _)) = case.approved else { return Ok(()) };
        for line in history::lines(case) {
            self.hear(line.told, plan, case.world)?;
        }
        let waiting: Vec<_> = self.open.iter().filter(|(_, seen)| !**seen).map(|(id, _)| *id).collect();
        for id in waiting {
            let step = plan.every_step().find(|step| step.id == id);
            if step.is_some_and(|step| self.holds(step, case.world) || was_proven(step, case)) {
                self.open.insert(id, true);
            }
        }
        Ok(())
    }
}
