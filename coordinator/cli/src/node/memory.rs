//! What the agent keeps for a start without it: when the group was last heard, and which schema this host saw a version
//! work with. Also tells the group that a person opened the boot guard here. Kept beside the store, because the store
//! cannot say that nothing happened.

use super::{
    application::{application, runs},
    guard::{host_settings, opening},
    place::leads_here,
};
use lockkeeper_adapters::facts::before_start;
use lockkeeper_agent::{
    data::GUARD,
    facts::TimedObservation,
    journal::{Disk as _, FsDisk},
    settings::Settings,
};
use lockkeeper_coordinator::planning;
use lockkeeper_core::{
    guard::{self, Learnt},
    ids::{DatabaseName, MemberName, RequestId},
    observe::FactsQuery,
    rollout::{Command, Reply, State, state::Config},
    time::{BootTime, Millis},
};
use lockkeeper_proto::port::{Clock, Group, Proposal};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, path::Path, sync::Arc};
use tokio::sync::watch;
use tracing::warn;

/// Between two looks at what is to be kept or told.
const LOOK_EVERY: Millis = Millis::from_secs(3);
/// How exactly the last word's age is known; one small write to the disk.
const HEARD_EVERY: Millis = Millis::from_secs(60);
/// An application works with a schema when it has run on it for so long without a pause. One that cannot start ends sooner.
const WORKS_AFTER: Millis = Millis::from_secs(30);
/// Some thousand versions.
const LENGTH_MAX: u64 = 1024 * 1024;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    pub form: u32,
    /// When a quorum was last heard, unix ms by this machine's clock.
    pub heard: u64,
    /// Schemas by version and database.
    pub learnt: Learnt,
    /// What the boot guard let start last: learnt once it has run for a while.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<Taught>,
    /// The address under which the others reach this node, if it led to this host when the group was last heard.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub home: String,
}

/// A version with the schemas of all its databases.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Taught {
    pub version: String,
    /// What they were when it was started.
    pub schemas: BTreeMap<DatabaseName, String>,
}

impl Memory {
    /// Reads it; empty if there is none. It only ever helps a start, so a damaged one is as good as none.
    pub fn read(data: &Path) -> Self {
        let bytes = FsDisk::new(data.join(GUARD)).and_then(|mut disk| disk.read(LENGTH_MAX));
        bytes.ok().flatten().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
    }

    pub fn write(&self, data: &Path) -> std::io::Result<()> {
        let bytes = serde_json::to_vec(&Self { form: 1, ..self.clone() }).map_err(std::io::Error::other)?;
        FsDisk::new(data.join(GUARD))?.replace(&bytes)
    }
}

/// Keeps and tells until the agent ends.
pub async fn keep(
    settings: Settings,
    group: Arc<dyn Group>,
    clock: Arc<dyn Clock>,
    sights: watch::Receiver<Option<TimedObservation>>,
) {
    let follow = group.follow();
    let mut heard = None;
    let mut running = Running::default();
    loop {
        let view = follow.borrow().clone();
        if view.quorum {
            tell(&settings, &group, &view.state, &*clock).await;
            let now = clock.boot();
            let again = heard.is_none_or(|at| now.since(at) >= HEARD_EVERY);
            if again {
                heard = Some(now);
                // A host that got another address is still known by the one it had: whoever answers there is looked at.
                let home = leads_here(&settings).await.then(|| settings.advertise.clone());
                let memory = Memory::read(&settings.data);
                let home = home.unwrap_or_else(|| memory.home.clone());
                let memory = Memory { heard: clock.wall_ms(), home, ..memory };
                if let Err(error) = memory.write(&settings.data) {
                    warn!(code = "LK7423", %error, "cannot record the last contact with the cluster");
                }
            }
            let version = sights.borrow().as_ref().and_then(|sight| sight.facts.version.clone()?.ok());
            if let Some(version) = version {
                running.look(&settings, &view.state, &version, &*clock).await;
            }
        }
        // Ends with the runtime, like every helper.
        clock.sleep(LOOK_EVERY).await;
    }
}

/// How long the application has been seen to run.
#[derive(Debug, Default)]
struct Running {
    /// As which version, and since when without a pause.
    since: Option<(String, BootTime)>,
    /// When its databases were looked at in vain; the next try waits as long as between two words of the group.
    tried: Option<BootTime>,
}

impl Running {
    /// Looks once, if there is something to learn of this version outside of a rollout.
    async fn look(&mut self, settings: &Settings, state: &State, version: &str, clock: &dyn Clock) {
        let memory = Memory::read(&settings.data);
        let started = memory.started.filter(|started| started.version == version);
        let unknown = !memory.learnt.contains_key(version) && !guard::pairs(state).contains_key(version);
        let config = state.config.as_ref().filter(|_| state.rollout.is_none());
        let wanted = started.is_some() || unknown;
        let (Some(config), true) = (config, wanted && self.may_try(clock.boot())) else { return };
        let state = match application(settings, config, version) {
            Ok(application) => application.state().await,
            Err(_) => return,
        };
        if !runs(&state) {
            self.since = None;
            return;
        }
        let now = clock.boot();
        let since = match &self.since {
            Some((of, since)) if of == version => *since,
            Some(_) | None => now,
        };
        self.since = Some((version.to_owned(), since));
        if now.since(since) < WORKS_AFTER {
            return;
        }
        let schemas = match started {
            Some(started) => Some(started.schemas),
            None => schemas(settings, config).await,
        };
        let Some(schemas) = schemas else {
            self.tried = Some(now);
            return;
        };
        let mut memory = Memory { started: None, ..Memory::read(&settings.data) };
        memory.learnt.insert(version.to_owned(), schemas);
        if let Err(error) = memory.write(&settings.data) {
            warn!(code = "LK7423", %error, "cannot record the schema version of this release");
        }
    }

    fn may_try(&self, now: BootTime) -> bool {
        self.tried.is_none_or(|at| now.since(at) >= HEARD_EVERY)
    }
}

/// The schemas of all databases, if they could be read and nobody upgrades: half a look teaches nothing.
async fn schemas(settings: &Settings, config: &Config) -> Option<BTreeMap<DatabaseName, String>> {
    let query = query(config, &settings.name)?;
    let mut schemas = BTreeMap::new();
    for (name, look) in before_start::databases(&host_settings(settings), &query).await {
        let look = look.ok().filter(|look| look.busy.is_empty())?;
        schemas.extend(look.schema.map(|schema| (name, schema)));
    }
    (!schemas.is_empty()).then_some(schemas)
}

fn query(config: &Config, me: &MemberName) -> Option<FactsQuery> {
    planning::before_start(config, me).ok().filter(|query| !query.databases.is_empty())
}

/// An opening that the group does not know goes into its audit.
async fn tell(settings: &Settings, group: &Arc<dyn Group>, state: &State, clock: &dyn Clock) {
    let Some(opening) = opening(&settings.data) else { return };
    let me = &settings.name;
    if state.guard_openings.get(me) == Some(&opening) || !state.nodes.contains_key(me) {
        return;
    }
    let id = RequestId(format!("{me}/guard/{}/{}/{}", opening.opened, opening.uses, clock.wall_ms()));
    let command = Command::GuardOpened { member: me.clone(), opening };
    let proposal = Proposal { id, actor: None, trace: String::new(), command };
    match group.propose(proposal).await {
        Ok(Reply::Applied { .. }) => {}
        Ok(Reply::Rejected(why)) => {
            warn!(code = "LK7424", %why, "the cluster rejected the boot guard override")
        }
        // Told again with the next look.
        Err(error) => warn!(code = "LK7424", %error, "cannot report the boot guard override to the cluster"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_kept_reads_back_and_a_damaged_file_is_none() {
        let home = tempfile::tempdir().unwrap();
        assert_eq!(Memory::read(home.path()), Memory::default());
        let memory = Memory { form: 1, heard: 7, ..Memory::default() };
        memory.write(home.path()).unwrap();
        assert_eq!(Memory::read(home.path()), memory);
        std::fs::write(home.path().join(GUARD), "{").unwrap();
        assert_eq!(Memory::read(home.path()), Memory::default());
    }

    /// A clock that stands still until it is set.
    #[derive(Default)]
    struct Set(std::sync::atomic::AtomicU64);

    #[async_trait::async_trait]
    impl Clock for Set {
        fn boot(&self) -> BootTime {
            BootTime(self.0.load(std::sync::atomic::Ordering::Relaxed))
        }

        fn wall_ms(&self) -> u64 {
            self.boot().0
        }

        async fn sleep(&self, _: Millis) {}
    }

    /// A wrong flag ends an application at once: nothing was seen to work then. Nor does one that starts again and again.
    #[tokio::test]
    async fn a_version_is_learnt_once_its_application_has_run_for_a_while() {
        let home = tempfile::tempdir().unwrap();
        let runs = home.path().join("runs");
        let agent =
            format!("name = \"n1\"\nadvertise = \"127.0.0.1:7440\"\ndata = \"{}\"\n", home.path().display());
        let over = lockkeeper_agent::settings::Fragment::default();
        let (settings, _) = lockkeeper_agent::settings::from_file("agent.toml", &agent, over).unwrap();
        let text = format!(
            r#"cluster = "library"
profile = "generic"
[members.n1]
address = "127.0.0.1:7440"
[databases.main]
engine    = "sqlite"
instances = ["/srv/db"]
name      = "library"
backups   = "/srv/backups"
[parameters]
release = {{ directory = "/srv/app" }}
schema  = {{ query = "select 1", after = "1" }}
service = {{ kind = "command", start = ["/bin/false"], stop = ["/bin/false"], status = ["/usr/bin/test", "-e", "{}"] }}
upgrade = {{ command = ["/bin/false"] }}
ready   = {{ http = "http://127.0.0.1:9/" }}
"#,
            runs.display()
        );
        let catalog = lockkeeper_core::profile::ProfileCatalog::built_in();
        let (spec, _) = lockkeeper_core::cluster::read_cluster("cluster.toml", &text, &catalog)
            .unwrap_or_else(|report| panic!("{}", report.text()));
        let config = Config {
            version: 1,
            digest: lockkeeper_core::ids::Digest(String::new()),
            text,
            profile: String::new(),
            spec,
            at: lockkeeper_core::time::LogTime(1),
        };
        let state = State { config: Some(Arc::new(config)), ..State::default() };
        let schemas = BTreeMap::from([(DatabaseName::new("main").unwrap(), "1".to_owned())]);
        let started = Some(Taught { version: "1.0".into(), schemas: schemas.clone() });
        Memory { started, ..Memory::default() }.write(home.path()).unwrap();

        let (clock, mut running) = (Set::default(), Running::default());
        let mut learnt_at = async |second: u64, up: bool| {
            let _was_there = if up { std::fs::write(&runs, "") } else { std::fs::remove_file(&runs) };
            clock.0.store(second * 1000, std::sync::atomic::Ordering::Relaxed);
            running.look(&settings, &state, "1.0", &clock).await;
            Memory::read(home.path()).learnt
        };
        for (second, up) in [(0, false), (3, true), (20, true), (30, false), (33, true), (62, true)] {
            assert_eq!(learnt_at(second, up).await, Learnt::new(), "after {second} s");
        }
        assert_eq!(learnt_at(63, true).await, Learnt::from([("1.0".to_owned(), schemas)]));
        assert_eq!(Memory::read(home.path()).started, None);
    }
}
