//! What the boot guard can see from this host: identity, the local agent, the peers, the store on the disk, the
//! databases. Looks, each thing within its own limit, and decides nothing.

use super::{
    memory::{Memory, Taught},
    trust::tell_copy,
    word::{Word, word},
};
use crate::{offline, render::moment::Moment};
use lockkeeper_adapters::facts::before_start;
use lockkeeper_agent::{
    clock::SystemClock,
    data::{GUARD_OPEN, ISOLATION},
    identity::{Identity as Sealed, IdentityError},
    isolation::IsolationNote,
    journal::FsDisk,
    platform::signals,
    quarantine::Reason as Quarantine,
    settings::Settings,
};
use lockkeeper_coordinator::planning;
use lockkeeper_core::{
    guard::{self, Databases, GuardFacts, GuardVerdict, IdentityMatch, Knowledge, MemberStanding, Opening},
    ids::DatabaseName,
    rollout::State,
    view::{RolloutView, rollout_view},
};
use lockkeeper_database::DatabaseCode;
use lockkeeper_platform::fs as platform;
use lockkeeper_proto::{port::Clock as _, transport::install_crypto};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

/// For the databases, and for the version's command.
const READ_WITHIN: Duration = Duration::from_secs(10);

pub struct Look {
    /// For the table.
    pub seen: GuardFacts,
    /// For people.
    pub details: Vec<String>,
    opening: Option<(PathBuf, Opening)>,
    learn: Option<(PathBuf, Taught)>,
}

impl Look {
    /// On a host where no agent was ever enrolled, or whose package was purged.
    pub fn nobody(why: String) -> Self {
        let seen = GuardFacts {
            identity: IdentityMatch::None,
            standing: MemberStanding::Idle,
            knowledge: Knowledge::Nothing,
            databases: Databases::Unread,
            opened: false,
        };
        Self { seen, details: vec![why], opening: None, learn: None }
    }

    /// Before the application starts: counts the use of an opening, and keeps on which schema which version is started where
    /// the group confirmed that: the agent learns it once the application has run for a while. What cannot be written is said
    /// and no reason against the start.
    pub fn keep(&self, verdict: GuardVerdict) -> Vec<String> {
        let mut troubles = Vec::new();
        if let (guard::Reason::Opened, Some((path, opening))) = (verdict.reason(), &self.opening) {
            let used = opening.clone().used(SystemClock.wall_ms());
            if let Err(error) = write_opening(path, &used, "used") {
                troubles.push(format!("cannot record the use of the override: {error}"));
            }
        }
        let confirmed = matches!(verdict.reason(), guard::Reason::Committed | guard::Reason::Unlike);
        if let Some((data, taught)) = self.learn.as_ref().filter(|_| confirmed) {
            let memory = Memory { started: Some(taught.clone()), ..Memory::read(data) };
            if let Err(error) = memory.write(data) {
                troubles.push(format!(
                    "cannot record the schema version on which {} starts: {error}",
                    taught.version
                ));
            }
        }
        troubles
    }
}

/// An opening as it lies in a data directory; none if the guard was never opened there or the file is not one.
pub fn opening(data: &Path) -> Option<Opening> {
    serde_json::from_slice(&std::fs::read(data.join(GUARD_OPEN)).ok()?).ok()
}

/// Writes an opening, and a line of evidence that stays: what was done (`opened`, `used`), by whom and why.
pub fn write_opening(path: &Path, opening: &Opening, what: &str) -> Result<(), crate::error::CliError> {
    let fail = |source| crate::error::CliError::Write { path: path.to_owned(), source };
    let text = serde_json::to_string(opening).map_err(|e| fail(std::io::Error::other(e)))?;
    crate::files::write_text(path, &text, 0o600, crate::files::Existing::Replace)?;
    let evidence = path.with_file_name("evidence").join("guard.jsonl");
    let line = serde_json::json!({ "at": SystemClock.wall_ms(), "what": what, "opening": opening });
    let append = || {
        std::fs::create_dir_all(path.with_file_name("evidence"))?;
        let mut file = std::fs::OpenOptions::new().create(true).append(true).open(&evidence)?;
        std::io::Write::write_all(&mut file, format!("{line}\n").as_bytes())?;
        platform::sync_data(&file)
    };
    append().map_err(|source| crate::error::CliError::Write { path: evidence.clone(), source })
}

pub async fn look(settings: &Settings) -> Look {
    install_crypto();
    let mut details = Vec::new();
    let identity = identity(settings, &mut details);
    if identity == IdentityMatch::None {
        return Look::nobody(format!("{} holds no identity", settings.data.display()));
    }
    let mut seen = GuardFacts {
        identity,
        standing: MemberStanding::Idle,
        knowledge: Knowledge::Nothing,
        databases: Databases::Unread,
        opened: false,
    };
    if identity != IdentityMatch::InOrder {
        // Nothing else is looked at: nobody is asked in the name of a node that this may not be.
        return Look { seen, details, opening: None, learn: None };
    }
    let opening = opening(&settings.data);
    if let Some(opening) = opening.as_ref().filter(|opening| opening.counts(SystemClock.wall_ms())) {
        details.push(format!("opened by {}: {}", opening.by, opening.reason));
        seen.opened = true;
    }
    let opening = opening.map(|opening| (settings.data.join(GUARD_OPEN), opening));
    let state = match offline::read(&settings.data) {
        Ok(left) => Some(left.last),
        Err(error) => {
            details.push(error.to_string());
            None
        }
    };
    // Before anything else is asked in the name of a node that this may not be: a copy must not reach its databases.
    let confirmed = match word(settings, state.as_deref()).await {
        Word::Confirmed(view) => Ok(view),
        Word::None(whys) => Err(whys),
        copy @ (Word::Quarantine(_) | Word::Another(_) | Word::Astray(_)) => {
            seen.identity = copied(settings, copy, &mut details).await;
            return Look { seen, details, opening: None, learn: None };
        }
    };
    let reading = read(settings, state.as_deref()).await;
    let own =
        || state.as_deref().and_then(|s| s.rollout.as_ref().or_else(|| s.history.back().map(AsRef::as_ref)));
    let rollout = match &confirmed {
        Ok(view) => view.rollout.clone(),
        Err(why) => {
            details.extend(why.iter().cloned());
            own().map(rollout_view)
        }
    };
    let me = settings.name.as_str();
    let excluded = match &confirmed {
        Ok(view) => {
            view.members.iter().find(|member| member.name == me).and_then(|member| member.excluded.clone())
        }
        Err(_) => state.as_deref().and_then(|state| state.excluded.get(&settings.name)).cloned(),
    };
    seen.standing = match &excluded {
        Some(by) => {
            details.push(format!("excluded by {}: {}", by.by, by.reason));
            MemberStanding::Excluded
        }
        None => guard::standing(rollout.as_ref(), me),
    };
    seen.knowledge = match (&confirmed, state.as_deref()) {
        (Ok(_), _) => Knowledge::Committed,
        (Err(_), Some(state)) => knowledge(settings, state, &mut details),
        (Err(_), None) => Knowledge::Nothing,
    };
    if let Some(rollout) = rollout.as_ref().filter(|_| seen.standing != MemberStanding::Idle) {
        details.push(format!(
            "rollout {} ({} -> {}) is {}",
            rollout.id, rollout.from, rollout.to, rollout.state
        ));
    }
    let (databases, learn) = decide(settings, state.as_deref(), rollout.as_ref(), reading, &mut details);
    seen.databases = databases;
    Look { seen, details, opening, learn }
}

/// This host is not the node, or nobody can say that it is. Whoever runs the real one is told.
async fn copied(settings: &Settings, word: Word, details: &mut Vec<String>) -> IdentityMatch {
    match word {
        Word::Quarantine(why) => {
            details.push(why);
            // It may have cut this host's network, and proven that, meanwhile.
            if identity(settings, &mut Vec::new()) == IdentityMatch::Isolated {
                return IdentityMatch::Isolated;
            }
        }
        Word::Another(why) => {
            tell_copy(settings, &why).await;
            details.push(why);
        }
        Word::Astray(whys) | Word::None(whys) => details.extend(whys),
        Word::Confirmed(_) => {}
    }
    IdentityMatch::Suspicious
}

fn identity(settings: &Settings, details: &mut Vec<String>) -> IdentityMatch {
    let machine = &settings.machine;
    let path = settings.data.join("identity");
    let checked = FsDisk::new(&path)
        .map_err(|source| IdentityError::Directory { path: path.clone(), source })
        .and_then(|mut disk| Sealed::load(&mut disk))
        .and_then(|sealed| {
            sealed.check(&settings.name, &signals(&machine.root, &machine.sources), &machine.sources)
        });
    let mut suspicious = match checked {
        Ok(_) => false,
        Err(IdentityError::Missing) => return IdentityMatch::None,
        Err(error) => {
            details.push(error.to_string());
            true
        }
    };
    match Quarantine::kept(&settings.data.join("quarantine")) {
        Ok(None) => {}
        Ok(Some(reason)) => {
            details.push(reason.text());
            suspicious = true;
        }
        Err(error) => {
            details.push(format!("the quarantine record cannot be read: {error}"));
            suspicious = true;
        }
    }
    match IsolationNote::load(&settings.data.join(ISOLATION)) {
        Ok(None) if suspicious => IdentityMatch::Suspicious,
        Ok(None) => IdentityMatch::InOrder,
        Ok(Some(note)) => {
            let proven = note.is_proven(&SystemClock);
            let how = if proven { "verified since this boot" } else { "not verified since this boot" };
            details.push(format!("isolated ({}), {how}", note.why));
            if note.by_itself {
                details.push(format!(
                    "if this copy is meant to run: lockkeeper isolate {} --reason TEXT, on it",
                    settings.name
                ));
            }
            if proven && !note.by_itself { IdentityMatch::Isolated } else { IdentityMatch::Suspicious }
        }
        Err(error) => {
            details.push(format!("the isolation record cannot be read: {error}"));
            IdentityMatch::Suspicious
        }
    }
}

/// How old the last word is: the later of the last committed entry and the last time the agent heard a quorum.
fn knowledge(settings: &Settings, state: &State, details: &mut Vec<String>) -> Knowledge {
    let moment = Moment::system();
    let word = state.time.0.max(Memory::read(&settings.data).heard);
    details.push(format!("last contact with the cluster: {}", moment.since(word)));
    guard::age(moment.now, word)
}

/// What was read of this host's application and its databases.
#[derive(Default)]
struct Reading {
    version: Option<String>,
    busy: bool,
    /// The fencing table was created for this database at another place: it is a copy, or it was moved.
    elsewhere: bool,
    /// None if not all could be read.
    schemas: Option<BTreeMap<DatabaseName, String>>,
    details: Vec<String>,
}

async fn read(settings: &Settings, state: Option<&State>) -> Reading {
    let mut reading = Reading::default();
    let Some(config) = state.and_then(|state| state.config.as_ref()) else { return reading };
    let query = match planning::before_start(config, &settings.name) {
        Ok(query) => query,
        Err(why) => {
            reading.details.push(why);
            return reading;
        }
    };
    let host = host_settings(settings);
    let looks =
        async { tokio::join!(before_start::installed(&query), before_start::databases(&host, &query)) };
    let Ok((version, databases)) = tokio::time::timeout(READ_WITHIN, looks).await else {
        reading
            .details
            .push(format!("version and databases were not read within {} s", READ_WITHIN.as_secs()));
        return reading;
    };
    match version {
        Some(Ok(version)) => reading.version = Some(version),
        Some(Err(why)) => reading.details.push(format!("the application's version: {why}")),
        None => {}
    }
    let mut schemas = Some(BTreeMap::new());
    for (name, seen) in databases {
        match seen {
            Ok(seen) => {
                reading.busy |= !seen.busy.is_empty();
                reading.details.extend(seen.busy.iter().map(|text| format!("{name}: {text}")));
                if let (Some(schema), Some(schemas)) = (seen.schema, &mut schemas) {
                    schemas.insert(name, schema);
                }
            }
            Err(failure) => {
                reading.elsewhere |= failure.code == DatabaseCode::TwinDatabase.as_str();
                reading.details.push(format!("{name}: {failure}"));
                schemas = None;
            }
        }
    }
    reading.schemas = schemas;
    reading
}

/// What an adapter must know of this host to look at databases.
pub fn host_settings(settings: &Settings) -> lockkeeper_adapters::HostSettings {
    lockkeeper_adapters::HostSettings {
        data_dir: settings.data.clone(),
        member: settings.name.clone(),
        program: PathBuf::new(),
        database_programs: settings.database_programs.clone(),
        isolation: settings.isolation.clone(),
    }
}

fn decide(
    settings: &Settings,
    state: Option<&State>,
    last: Option<&RolloutView>,
    reading: Reading,
    details: &mut Vec<String>,
) -> (Databases, Option<(PathBuf, Taught)>) {
    details.extend(reading.details);
    if reading.busy {
        return (Databases::Busy, None);
    }
    let unread = guard::unread(reading.elsewhere);
    let (Some(state), Some(version)) = (state, reading.version) else { return (unread, None) };
    let Some(schemas) = reading.schemas else {
        return (guard::out_of_step(unread, last, &version), None);
    };
    let learnt = Memory::read(&settings.data).learnt;
    let fit = guard::fit(&guard::pairs(state), &learnt, &version, &schemas);
    let read: Vec<String> =
        schemas.iter().map(|(database, schema)| format!("{database} is at {schema}")).collect();
    details.push(format!("version {version}: {}", read.join(", ")));
    if let Some(known) = learnt.get(&version) {
        let known: Vec<String> =
            known.iter().map(|(database, schema)| format!("{database} at {schema}")).collect();
        details.push(format!("{version} was seen to work with {}", known.join(", ")));
    }
    let databases = guard::out_of_step(fit, last, &version);
    let teaches = matches!(databases, Databases::NeverSeen | Databases::Unlike) && !schemas.is_empty();
    (databases, teaches.then(|| (settings.data.clone(), Taught { version, schemas })))
}
