//! What can be seen of this host and of the databases it is asked about. Each value answers for itself, and whatever is slow is
//! named instead of holding up the rest.

pub mod before_start;
mod drift;
mod lockouts;
mod looking;
pub mod machine;
mod output;
pub(crate) mod precondition;
mod rollback;
mod usage;

use crate::{
    balancer::steps as balancer,
    files::{
        blocking,
        tree::{release_files, release_hash},
    },
    isolation::{CHECKED, Isolation, check},
    release::{
        steps::{
            migration_files::{can_trace, packed},
            site_files::{StagingFacts, look_at_staging},
        },
        version::version,
    },
    steps::{
        Steps,
        engines::{Alone, Engines},
        proof,
        setting::printed,
    },
    template::Values,
    trial::Tries,
};
use futures::{
    StreamExt as _,
    future::{OptionFuture, join_all},
    stream,
};
use lockkeeper_agent::{
    clock::SystemClock,
    data::ISOLATION,
    host::{DatabaseFacts, FactsQuery, Failure, HostFacts, Proof},
    isolation::IsolationNote,
};
use lockkeeper_core::{
    cluster::{BalancerSpec, DatabaseSpec},
    ids::{BalancerName, DatabaseName, SettingName},
    observe::{APPLICATION, ForeignLocks, Late, StagingQuery},
    plan::action::CommandSpec,
    time::Millis,
};
use lockkeeper_database::{DatabaseAdapter, DatabaseCode};
use looking::{Looking, Overdue, to_its_end};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// How long `check` waits for a setting's command. One that hangs, such as at a site that is away, is to be named.
const SETTING_MAX: Millis = Millis::from_secs(10);

/// The same for a member's own setting, whose command may have to ask every site, pool and service in turn.
const OWN_SETTING_MAX: Millis = Millis::from_secs(30);

/// How long a host looks. Whoever asks waits somewhat longer, so what is slow here does not hide what was seen.
const LOOK_WITHIN: Duration = Duration::from_secs(34);

/// Databases that are looked at at once. Each takes a few sessions for a moment, of a server that has users.
const AT_ONCE: usize = 2;

/// What each act of trying a database out has shown.
type Acts = Vec<(&'static str, Result<String, Failure>)>;

/// What may take longer than any look, because it grows with the site.
struct SlowWork {
    /// By database, how it is reached, and whether its structure is restored.
    acts: Overdue<(DatabaseName, DatabaseSpec, bool), Acts>,
    /// By directory and the paths in it that do not count.
    releases: Overdue<(PathBuf, Vec<String>), Result<String, Failure>>,
    /// By release, and whether a check asks.
    staging: Overdue<(Box<StagingQuery>, bool), StagingFacts>,
    /// By the records of the migrations.
    carries: Overdue<Vec<String>, rollback::Previews>,
}

impl Default for SlowWork {
    fn default() -> Self {
        Self {
            // Slow databases and hosts are through at different times, and one look has to hear of all.
            acts: Overdue::new(|acts| acts.iter().all(|(_, seen)| seen.is_ok())),
            // Whoever is told that releases differ changes one.
            releases: Overdue::new(|_| false),
            staging: Overdue::new(|_| false),
            // Users go on writing.
            carries: Overdue::new(|_| false),
        }
    }
}

/// What was seen of one database.
#[derive(Default)]
struct Seen {
    facts: Option<Result<DatabaseFacts, String>>,
    locks: Option<Result<ForeignLocks, String>>,
    servers: Option<Result<lockkeeper_core::observe::ServerFacts, String>>,
    unseen_disks: Option<Option<String>>,
    free_space: Option<u64>,
    proofs: Vec<Proof>,
}

/// Answers questions about this host, and keeps the work that goes on between two of them.
pub(crate) struct Inspector {
    steps: Arc<Steps>,
    pub tries: Arc<Tries>,
    slow: SlowWork,
    drift: drift::DriftWatch,
}

impl Inspector {
    /// `trials` is the directory below which trials keep their files.
    pub(crate) fn new(steps: Arc<Steps>, trials: &Path) -> Self {
        let (member, program) = (steps.settings.member.clone(), steps.settings.program.clone());
        let tries = Tries::new(steps.engines.by_day(), trials, member, program);
        Self { steps, tries, slow: SlowWork::default(), drift: drift::DriftWatch::default() }
    }

    pub(crate) async fn look_at_host(&self, query: &FactsQuery) -> HostFacts {
        let note = IsolationNote::load(&self.steps.settings.data_dir.join(ISOLATION));
        let mut facts = HostFacts {
            isolated: !matches!(note, Ok(None)),
            isolation_proven: matches!(&note, Ok(Some(note)) if note.is_kept(&SystemClock)),
            ..HostFacts::default()
        };
        if query.machine || query.prove.is_some() {
            facts.isolates = Some(self.steps.settings.isolation.configured);
        }
        facts.trials = self.tries.told(query.trial.as_ref());
        // A loopback address in a session list is the server's, which may be any host.
        let is_own = |ip: IpAddr| !ip.to_canonical().is_loopback() && machine::is_own(ip.to_canonical());
        let of_containers = if query.addresses.is_empty() {
            Vec::new()
        } else {
            lockkeeper_database::shared::containers::own_addresses().await
        };
        let is_container =
            |ip: IpAddr| !ip.is_loopback() && of_containers.contains(&ip.to_canonical().to_string());
        let own = query
            .addresses
            .iter()
            .filter(|address| address.parse().is_ok_and(|ip| is_own(ip) || is_container(ip)));
        facts.addresses = (!query.addresses.is_empty()).then(|| own.cloned().collect());
        facts.output = query.output.as_ref().and_then(|output| self.output(output));
        if let Some(asked) = query.pack {
            let data_dir = self.steps.settings.data_dir.clone();
            facts.pack = blocking(move || Ok(packed(&data_dir, &asked))).await.ok();
        }
        if let Some(offset) = query.trial_output {
            facts.output = self.trial_output(offset);
        }
        if let Some(health) = &query.health {
            facts.health = Some(self.steps.health(health, query.exits).await);
        }
        facts.responses = crate::balancer::steps::responses::count(&query.responses).await;
        facts.usage = Box::pin(self.usage(&query.usage)).await;
        let looking = Looking::begin(LOOK_WITHIN);
        facts.locked = lockouts::locked(&self.steps.engines.for_one_look(), query, &looking).await;
        if let Some(rollback) = &query.rollback {
            facts.rollback = self.before_rollback(rollback, &looking).await;
        }
        if query.prove.is_some() && !query.shared.is_empty() {
            let paths = query.shared.clone();
            let seen = crate::files::blocking(move || Ok(crate::files::shared::directories(paths)));
            facts.shared = looking
                .at(APPLICATION, "its shared directories", seen)
                .await
                .and_then(Result::ok)
                .unwrap_or_default();
        }
        let installed: OptionFuture<_> = query.version.as_ref().map(version).into();
        let isolation: OptionFuture<_> = query.prove.is_some().then(|| self.try_isolation()).into();
        let machine: OptionFuture<_> = query.machine.then(|| self.machine(query)).into();
        let drift: OptionFuture<_> =
            query.drift.as_ref().map(|drift| self.drift(drift, query.machine)).into();
        let application: OptionFuture<_> = query
            .application
            .as_ref()
            .filter(|_| query.prove.is_some())
            .map(|a| self.steps.serves(query, a))
            .into();
        let site: OptionFuture<_> = query.site.as_deref().map(crate::survey::compare).into();
        let (
            unexplained,
            accounts,
            required,
            launched,
            installed,
            databases,
            balancers,
            can_hold,
            settings,
            proven,
            isolation,
            machine,
            application,
            staging,
            drift,
            (),
        ) = tokio::join!(
            site,
            looking.at("", "the accounts of its commands", crate::exec::account::refusals(&query.accounts)),
            looking.at("", "what its steps need", required(query)),
            looking.at("", "the start of a migration", crate::migration::try_launches(&query.launches)),
            looking.at("", "its version", installed),
            self.databases(query, &looking),
            balancers(query, &looking),
            can_hold(query, &looking),
            settings(query, &looking),
            fitness(query, &looking),
            looking.at("", "its firewall", isolation),
            looking.at("", "its machine", machine),
            looking.at("", "its application", application),
            self.staging(query, &looking),
            drift,
            release(query, &looking, &self.slow, (&mut facts.release, &mut facts.files)),
        );
        facts.version = installed.flatten().map(|seen| seen.map_err(|f| f.to_string()));
        facts.isolation = isolation.flatten().flatten();
        facts.machine = machine.flatten();
        facts.accounts = accounts.unwrap_or_default();
        (facts.unexplained, facts.overlooked) = unexplained.unwrap_or_default();
        (facts.balancers, facts.can_hold, facts.drift) = (balancers, can_hold, drift.flatten());
        for (name, seen) in databases {
            facts.databases.extend(seen.facts.map(|seen| (name.clone(), seen)));
            facts.locks.extend(seen.locks.map(|seen| (name.clone(), seen)));
            facts.servers.extend(seen.servers.map(|seen| (name.clone(), seen)));
            facts.unseen_disks.extend(seen.unseen_disks.map(|seen| (name.clone(), seen)));
            facts.free_space.extend(seen.free_space.map(|free| (name.clone(), free)));
            facts.proofs.extend(seen.proofs);
        }
        facts.proofs.extend(settings);
        facts.proofs.extend(proven);
        facts.proofs.extend(application.flatten());
        facts.proofs.extend(required.into_iter().chain(launched).flatten());
        facts.changed_since_trial = staging.0;
        facts.cannot_trace = query.staging.is_some() && !can_trace();
        facts.proofs.extend(staging.1);
        facts.late = looking.late();
        facts
    }

    async fn staging(&self, query: &FactsQuery, looking: &Looking) -> StagingFacts {
        let Some(staging) = query.staging.clone() else { return Default::default() };
        let member = query.prove.is_some().then(|| self.steps.settings.member.to_string());
        let question = (staging.clone(), member.is_some());
        let look = async {
            blocking(move || Ok(look_at_staging(&staging, member.as_deref()))).await.unwrap_or_default()
        };
        looking
            .at_slow(("", "the site's files"), &self.slow.staging, question, look)
            .await
            .flatten()
            .unwrap_or_default()
    }

    async fn machine(&self, query: &FactsQuery) -> lockkeeper_core::observe::MachineFacts {
        let backups = query.databases.values().map(|database| database.spec.backups.clone());
        machine::look(self.steps.settings.data_dir.clone(), backups.collect()).await
    }

    /// A few at once, and each act after the other.
    async fn databases(&self, query: &FactsQuery, looking: &Looking) -> Vec<(DatabaseName, Seen)> {
        let engines = self.steps.engines.for_one_look();
        let names: BTreeSet<&DatabaseName> = query.databases.keys().chain(query.enter.keys()).collect();
        let looks = names.into_iter().map(async |name| {
            let mut seen = Seen::default();
            // What is late is noted, and what would come after it is not begun.
            let _done = look_at_database(&engines, name, query, looking, &self.slow, &mut seen).await;
            (name.clone(), seen)
        });
        stream::iter(looks.collect::<Vec<_>>()).buffered(AT_ONCE).collect().await
    }

    /// Only where a copy would cut its own network; elsewhere nobody waits for a firewall.
    async fn try_isolation(&self) -> Option<Result<String, String>> {
        let rules = &self.steps.settings.isolation;
        if !rules.configured {
            return None;
        }
        let checked = check(&Isolation { allow: rules.allow.clone() }).await;
        Some(checked.map(|()| CHECKED.to_owned()).map_err(|f| f.to_string()))
    }
}

/// None where something was late.
async fn look_at_database(
    engines: &Engines,
    name: &DatabaseName,
    query: &FactsQuery,
    looking: &Looking,
    slow: &SlowWork,
    seen: &mut Seen,
) -> Option<()> {
    let subject = name.as_str();
    let database = query.databases.get(name);
    let adapter = database.map(|database| engines.open(name, &database.spec)).transpose();
    if let (Ok(Some(adapter)), Some(database)) = (&adapter, database) {
        let mut facts = looking.at(subject, "the schema", adapter.facts(&database.schema)).await?;
        // A server that is busy may let nobody in for some seconds.
        if facts.as_ref().is_err_and(|failure| failure.code == DatabaseCode::Unreachable.as_str()) {
            facts = looking.at(subject, "the schema", adapter.facts(&database.schema)).await?;
        }
        seen.facts = Some(facts.map_err(|f| f.to_string()));
        if query.locks {
            let locks = looking.at(subject, "foreign locks", adapter.foreign_locks()).await?;
            seen.locks = Some(locks.map_err(|f| f.to_string()));
        }
        if matches!(seen.locks, Some(Ok(_))) {
            let servers = looking.at(subject, "the standbys", adapter.servers()).await?;
            seen.servers = Some(servers.map_err(|refusal| Failure::from(refusal).to_string()));
        }
    }
    if query.prove.is_some()
        && let Some(spec) = query.enter.get(name)
    {
        let entering = to_its_end(enter(engines.open(name, spec), database.is_some()));
        let entered = looking.at(subject, "the log-in of an upgrade", entering).await?.flatten();
        seen.proofs.extend(entered.map(|seen| proof(subject, "log in as an upgrade would", seen)));
    }
    match adapter {
        Ok(Some(adapter)) if query.prove.is_some() => {
            let restores = !query.elsewhere.contains(name);
            let question = (name.clone(), database?.spec.clone(), restores);
            // An upgrade makes no trial that could not run its migration.
            if let Some(copier) = adapter.copier().filter(|_| question.1.engine.capabilities().trial) {
                let disks = looking.at(subject, "the server's disks", copier.disks()).await?;
                seen.free_space = disks.as_ref().ok().and_then(|disks| disks.free_here());
                seen.unseen_disks = disks.ok().map(|disks| disks.unknown());
            }
            let tried = try_out(adapter, engines.trial(name), restores);
            let acts =
                looking.at_slow((subject, "the backup and restore"), &slow.acts, question, tried).await?;
            let acts = acts.unwrap_or_default();
            seen.proofs.extend(acts.into_iter().map(|(act, seen)| {
                match seen {
                    Err(warning)
                        if [
                            DatabaseCode::InvalidIndex,
                            DatabaseCode::InvokerCode,
                            DatabaseCode::WeakerGuarantee,
                        ]
                        .iter()
                        .any(|code| warning.code == code.as_str()) =>
                    {
                        Proof { warns: true, ..proof(subject, act, Ok(warning.to_string())) }
                    }
                    seen => proof(subject, act, seen),
                }
            }));
        }
        Ok(_) => {}
        Err(failure) => {
            seen.facts = Some(Err(failure.to_string()));
            seen.locks = query.locks.then(|| Err(failure.to_string()));
            seen.proofs.extend(query.prove.as_ref().map(|_| proof(subject, "open it", Err(failure))));
        }
    }
    Some(())
}

/// Logs in as a migration would. Where no temporary login is tried, at least the administrator's login must work, because the
/// migrating node checks the schema with it. If `looked`, this host has already reported that.
async fn enter(
    opened: Result<Arc<dyn DatabaseAdapter>, Failure>,
    looked: bool,
) -> Option<Result<String, Failure>> {
    let adapter = match opened {
        Ok(adapter) => adapter,
        Err(failure) => return Some(Err(failure)),
    };
    match adapter.enter_as_upgrader().await {
        None if !looked => Some(adapter.before_start("").await.map(|_| "the database is reached".to_owned())),
        entered => entered,
    }
}

/// The acts of a trial, one trial of a database at a time.
async fn try_out(adapter: Arc<dyn DatabaseAdapter>, alone: Arc<Alone>, restores: bool) -> Acts {
    let _alone = alone.lock().await;
    if restores { adapter.capabilities().await } else { adapter.own_capabilities().await }
}

/// The tree of the asked release, or what each of its files is.
async fn release(
    query: &FactsQuery,
    looking: &Looking,
    slow: &SlowWork,
    (hash, files): (&mut Option<Result<String, String>>, &mut BTreeMap<String, String>),
) {
    let (directory, own) = (PathBuf::from(&query.release), query.own.clone());
    if query.files {
        // Without an answer nobody is told which file it is, and no more.
        let look = blocking(move || release_files(&directory, &own));
        *files =
            looking.at("", "the files of its release", look).await.and_then(Result::ok).unwrap_or_default();
    } else if !query.release.is_empty() {
        let question = (directory.clone(), own.clone());
        let look = blocking(move || release_hash(&directory, &own));
        let seen = looking.at_slow(("", Late::RELEASE), &slow.releases, question, look).await;
        *hash = seen.flatten().map(|seen| seen.map_err(|f| f.to_string()));
    }
}

/// What each balancer says of its servers.
async fn balancers(
    query: &FactsQuery,
    looking: &Looking,
) -> BTreeMap<BalancerName, Result<BTreeMap<lockkeeper_core::ids::MemberName, String>, String>> {
    let asked = join_all(query.balancers.iter().map(async |(name, spec)| {
        let seen = looking.at(name.as_str(), "the states of servers", balancer::states(spec)).await?;
        Some((name.clone(), seen.map_err(|f| f.to_string())))
    }));
    asked.await.into_iter().flatten().collect()
}

async fn can_hold(query: &FactsQuery, looking: &Looking) -> std::collections::BTreeSet<BalancerName> {
    let asked = join_all(query.balancers.iter().map(async |(name, spec)| {
        let holds =
            looking.at(name.as_str(), "whether it can hold requests", balancer::holds_by_default(spec));
        holds.await?.then(|| name.clone())
    }));
    asked.await.into_iter().flatten().collect()
}

/// Whether each balancer could be worked.
async fn fitness(query: &FactsQuery, looking: &Looking) -> Vec<Proof> {
    let Some(balancers) = &query.prove else { return Vec::new() };
    let tried = join_all(balancers.iter().map(async |(name, spec): (&BalancerName, &BalancerSpec)| {
        let fitness = balancer::may_be_set(spec, balancers, &query.hosts);
        let (seen, by, doubts) = match looking.at(name.as_str(), "the right to set servers", fitness).await {
            Some(Ok(fitness)) => (Ok(fitness.seen), fitness.by, fitness.doubts),
            Some(Err(failure)) => (Err(failure), String::new(), Vec::new()),
            None => return Vec::new(),
        };
        let doubt = |text| Proof { warns: true, ..proof(name.as_str(), "who else sets them", Ok(text)) };
        let mut proofs = vec![Proof { by, ..proof(name.as_str(), "set its servers", seen) }];
        proofs.extend(doubts.into_iter().map(doubt));
        proofs
    }));
    tried.await.concat()
}

/// Whether each setting could be changed.
async fn settings(query: &FactsQuery, looking: &Looking) -> Vec<Proof> {
    if query.prove.is_none() {
        return Vec::new();
    }
    let shared = query.settings.iter().map(|(database, looks)| (database.as_str(), looks, SETTING_MAX));
    let own =
        query.application.iter().map(|application| (APPLICATION, &application.settings, OWN_SETTING_MAX));
    let mut asked = Vec::new();
    for (subject, looks, limit) in shared.chain(own) {
        for (name, command) in looks {
            asked.push(looking.at(subject, name.as_str(), ask(subject, name, command, limit)));
        }
    }
    join_all(asked).await.into_iter().flatten().collect()
}

async fn ask(subject: &str, name: &SettingName, command: &CommandSpec, limit: Millis) -> Proof {
    let command = CommandSpec { timeout: command.timeout.min(limit), ..command.clone() };
    let seen = printed(&Values::default(), name, &command).await;
    proof(subject, &format!("check {name}"), seen.map(|value| format!("it is {value}")))
}

async fn required(query: &FactsQuery) -> Vec<Proof> {
    let needs = query.requires.clone();
    if needs.is_empty() {
        return Vec::new();
    }
    let evaluated = blocking(move || Ok(needs.into_iter().map(precondition::proof).collect())).await;
    evaluated.unwrap_or_else(|failure| vec![proof(APPLICATION, "check what its steps need", Err(failure))])
}
