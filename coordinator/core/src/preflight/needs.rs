//! What the steps of an upgrade and of its rollback need now, before the first of them has run.

use crate::{
    cluster::{BalancerKind, ClusterSpec, LockoutMethod},
    ids::{DatabaseName, MemberName},
    observe::{APPLICATION, AccountQuery, Requirement},
    path::lies_in,
    plan::{self, Plan},
    profile::Profile,
    step::{Action, ActionKind, HostCondition, Precondition, SharedTarget, Step, Target, Who, endpoint},
    version::Version,
};
use std::collections::{BTreeMap, BTreeSet};

/// Stands for the next version where nobody has named one.
const UNNAMED: &str = "99999.99999";

/// The preconditions of all steps.
#[derive(Debug, Clone, Default)]
pub struct Needs {
    /// By agent, each with the subject and the kind of the first step that has it.
    agents: BTreeMap<MemberName, BTreeMap<Precondition, (String, ActionKind)>>,
    /// What the steps act on, as findings name it.
    subjects: BTreeSet<String>,
    /// By agent and id, the commands that declare no account.
    undeclared: BTreeMap<MemberName, BTreeMap<String, AccountQuery>>,
}

/// What earlier steps will have done to a host.
#[derive(Default)]
struct Earlier<'a> {
    /// Paths that will show what is now at another path, in the order of the steps.
    moved: Vec<(&'a str, &'a str)>,
    /// See [`Step::may_install`].
    installed: bool,
    /// Its last step started the application.
    started: bool,
}

impl Needs {
    pub fn of(plan: &Plan, spec: &ClusterSpec) -> Self {
        Self::of_ways([&plan.steps, &plan.undo, &plan.restore], spec, |step| plan::hosts(plan, step))
    }

    /// Of any offline upgrade from the `installed` version: all that does not depend on a version that is not known.
    pub fn of_next(profile: &Profile, spec: &ClusterSpec, installed: Option<&Version>) -> Self {
        let Ok(unnamed) = Version::new(UNNAMED) else { return Self::default() };
        let Ok(next) = Version::new(format!("{UNNAMED}.1")) else { return Self::default() };
        let [steps, undo, restore] = plan::sketch(profile, spec, installed.unwrap_or(&unnamed), &next);
        let upgraders = plan::eligible(profile, spec);
        let hosts = |step: &Step| match (&step.who, step.target.shared()) {
            (Who::Member(member), _) => Some(vec![member.clone()]),
            (Who::MigratingNode(database), _) => upgraders.get(database).cloned(),
            (_, Some(SharedTarget::Balancer(name))) => {
                Some(spec.executors(&spec.balancers.get(&name)?.executors))
            }
            (_, Some(SharedTarget::Database(name))) => {
                Some(spec.executors(&spec.databases.get(&name)?.executors))
            }
            (_, None) => None,
        };
        let mut needs =
            Self::of_ways([&steps, &undo, &restore], spec, |step| hosts(step).unwrap_or_default());
        // The next release will probably have the owners of the installed one.
        let known = installed.map_or("VERSION", Version::as_str);
        for text in needs.undeclared.values_mut().flat_map(BTreeMap::values_mut).flat_map(texts) {
            *text = text.replace(next.as_str(), known).replace(UNNAMED, known);
        }
        needs
    }

    /// A database without a migration of its own is migrated with another, whose login has to reach it too.
    fn add_databases_of_one_run(&mut self, forward: &[Step], spec: &ClusterSpec) {
        let has_own =
            |name: &&crate::ids::DatabaseName| forward.iter().any(|step| step.grant.as_ref() == Some(name));
        for own in self.agents.values_mut() {
            let migration = own.iter().find(|(need, _)| matches!(need, Precondition::Migratable(_)));
            let Some(step) = migration.map(|(_, step)| step.clone()) else { continue };
            let others = spec.databases.keys().filter(|name| !has_own(name));
            own.extend(others.map(|name| (Precondition::Migratable(name.clone()), step.clone())));
        }
    }

    fn of_ways(
        [forward, undo, restore]: [&[Step]; 3],
        spec: &ClusterSpec,
        hosts: impl Fn(&Step) -> Vec<MemberName>,
    ) -> Self {
        let mut needs = Self::default();
        // A restore finds the hosts as the upgrade has left them; an abort may find them as they are.
        for way in [forward.iter().chain(restore), undo.iter().chain(&[])] {
            let mut earlier: BTreeMap<MemberName, Earlier<'_>> = BTreeMap::new();
            for step in way {
                let subject = subject(step);
                for host in hosts(step) {
                    let earlier = earlier.entry(host.clone()).or_default();
                    let undeclared = needs.undeclared.entry(host.clone()).or_default();
                    for query in plan::undeclared(&step.action) {
                        undeclared.entry(query.id.clone()).or_insert_with(|| earlier.located(query));
                    }
                    let own = needs.agents.entry(host).or_default();
                    for need in step
                        .action
                        .preconditions()
                        .into_iter()
                        .filter_map(|need| earlier.now(need, step, spec))
                    {
                        own.entry(need).or_insert_with(|| (subject.clone(), step.action.kind()));
                    }
                    earlier.after(step);
                }
                if let Action::CopyFiles(copy) = &step.action {
                    for (member, _) in spec.agents() {
                        earlier.entry(member.clone()).or_default().moved.push((&copy.to, &copy.from));
                    }
                }
                if let Target::Member(member) | Target::Balancer(_, member) = &step.target {
                    needs.subjects.insert(member.to_string());
                }
                needs.subjects.insert(subject);
            }
        }
        needs.add_databases_of_one_run(forward, spec);
        needs.keep_doubtful_addresses(spec);
        needs
    }

    /// An address that one member alone asks may lead to it through a proxy or address translation, unless it is another host's.
    fn keep_doubtful_addresses(&mut self, spec: &ClusterSpec) {
        let mut askers: BTreeMap<String, BTreeSet<MemberName>> = BTreeMap::new();
        for (member, needs) in &self.agents {
            for need in needs.keys() {
                if let Precondition::Host(HostCondition::OwnAddress(addresses)) = need {
                    for address in addresses {
                        askers.entry(address.clone()).or_default().insert(member.clone());
                    }
                }
            }
        }
        let balancers = spec.balancers.values().filter_map(|balancer| match &balancer.kind {
            BalancerKind::Haproxy { socket: at, .. } | BalancerKind::Apache { manager: at, .. } => {
                Some(endpoint(at).0)
            }
            _ => None,
        });
        let known: BTreeSet<&str> =
            spec.members.values().map(|member| member.host.as_str()).chain(balancers).collect();
        for (member, needs) in &mut self.agents {
            let own = spec.members.get(member).map(|member| member.host.as_str());
            let is_doubtful = |address: &String| {
                let (host, _) = endpoint(address);
                Some(host) != own
                    && (known.contains(host) || askers.get(address).is_some_and(|who| who.len() > 1))
            };
            needs.retain(|need, _| match need {
                Precondition::Host(HostCondition::OwnAddress(addresses)) => addresses.iter().all(is_doubtful),
                _ => true,
            });
        }
    }

    /// Whether a step that this agent may get needs this.
    pub fn has(&self, agent: &MemberName, need: &Precondition) -> bool {
        self.agents.get(agent).is_some_and(|needs| needs.contains_key(need))
    }

    pub fn any(&self, need: &Precondition) -> bool {
        self.agents.values().any(|needs| needs.contains_key(need))
    }

    /// Whether a step acts on the subject of a finding.
    pub fn concerns(&self, subject: &str) -> bool {
        self.subjects.contains(subject)
    }

    /// The commands of an agent that declare no account.
    pub fn accounts(&self, agent: &MemberName) -> Vec<AccountQuery> {
        self.undeclared.get(agent).into_iter().flat_map(BTreeMap::values).cloned().collect()
    }

    /// The services with whose settings an agent may have to start a migration.
    pub fn launches(&self, agent: &MemberName) -> Vec<String> {
        let needs = self.agents.get(agent).into_iter().flat_map(BTreeMap::keys);
        needs
            .filter_map(|need| if let Precondition::Launch(unit) = need { Some(unit.clone()) } else { None })
            .collect()
    }

    /// What the host of an agent has to evaluate.
    pub fn on_host(&self, agent: &MemberName) -> Vec<Requirement> {
        let needs = self.agents.get(agent).into_iter().flatten();
        needs
            .filter_map(|(need, (subject, step))| match need {
                Precondition::Host(condition) => {
                    Some(Requirement { subject: subject.clone(), step: *step, condition: condition.clone() })
                }
                _ => None,
            })
            .collect()
    }
}

fn subject(step: &Step) -> String {
    match (&step.action, step.target.shared()) {
        (Action::StopService(_) | Action::StartService(_), _) => APPLICATION.to_owned(),
        (_, Some(shared)) => shared.to_string(),
        (_, None) => step.target.to_string(),
    }
}

fn texts(query: &mut AccountQuery) -> impl Iterator<Item = &mut String> {
    let command = &mut query.command;
    command.argv.iter_mut().chain(command.env.values_mut()).chain([&mut command.dir])
}

impl<'a> Earlier<'a> {
    /// The command with the paths at which its files are now.
    fn located(&self, mut query: AccountQuery) -> AccountQuery {
        for text in texts(&mut query).filter(|text| !text.contains(UNNAMED)) {
            for (at, from) in self.moved.iter().rev().filter(|(_, from)| !from.contains(UNNAMED)) {
                *text = if text == at {
                    (*from).to_owned()
                } else {
                    text.replace(&format!("{at}/"), &format!("{from}/"))
                };
            }
        }
        query
    }

    fn after(&mut self, step: &'a Step) {
        match &step.action {
            Action::StageRelease(stage) if !stage.source.is_empty() => {
                // An assembly begins as a copy of the release in use.
                let from = stage.assembly.as_ref().map_or(&stage.source, |assembly| &assembly.link);
                self.moved.push((&stage.directory, from))
            }
            Action::SwitchRelease(switch) if switch.release.is_some() => self.installed = true,
            Action::SwitchRelease(switch) => self.moved.push((&switch.link, &switch.directory)),
            _ => self.installed |= step.may_install(),
        }
        if matches!(step.target, Target::Member(_)) {
            self.started = step.action.kind() == ActionKind::StartService;
        }
    }

    /// What must hold now for `need` to hold at its step; none if that cannot be known.
    fn now(&self, need: Precondition, step: &Step, spec: &ClusterSpec) -> Option<Precondition> {
        let mut condition = match need {
            Precondition::Host(condition) => condition,
            Precondition::PoolerReset(name) => {
                HostCondition::Program(spec.databases.get(&name)?.access.pooler_reset.first()?.clone())
            }
            other => return Some(other),
        };
        let has_logins = |name: &DatabaseName| {
            spec.databases.get(name).is_some_and(|database| database.lockout == LockoutMethod::Login)
        };
        match (&condition, &step.target) {
            // Other checks may well be about other hosts.
            (HostCondition::OwnAddress(_), _) if !self.started => return None,
            (HostCondition::Release(release), _) if release.version.as_str().contains(UNNAMED) => {
                return None;
            }
            (HostCondition::LoginTemplate(path), Target::Database(name)) if !has_logins(name) => {
                condition = HostCondition::File(path.clone())
            }
            _ => {}
        }
        if let Some(path) = condition.path_mut() {
            for (at, from) in self.moved.iter().rev() {
                if path == at || lies_in(path, at) {
                    *path = format!("{from}{}", path.get(at.trim_end_matches('/').len()..)?);
                }
            }
            // Nobody goes to the point of no return in the hope that the migration's tool will turn up.
            if path.contains(UNNAMED) || (self.installed && step.action.kind() != ActionKind::UpgradeDatabase)
            {
                return None;
            }
        }
        Some(Precondition::Host(condition))
    }
}
