//! What `setup --remove` finds on a host.

use super::{
    HostInventory, agent,
    change::has_group,
    look::data_directory,
    record::{self, APPLIED, DIRECTORY, PROGRAM, SECRETS, SETTINGS, SetupRecord, UNIT},
};
use crate::systemd::{Systemd, drop_in::PREFIX, guards::standing};
use lockkeeper_adapters::{
    balancer::Nginx,
    spawn::{End, Tool},
};
use lockkeeper_core::{compose::GUARD_UNIT, leftovers::Places, view::StatusView};
use lockkeeper_setup::removal::{AgentSeen, RecordEntry, Traces, Why};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// What an agent writes into its data directory, except what is kept. The identity goes first.
pub const AGENTS_FILES: &str = "identity pki raft.redb journal evidence quarantine isolation.json peers.json guard.json \
    guard-open.json founding.json spool run lock hold health nlb services grants by-hand trials.json trial-output self-test \
    release-in-use containers-held";
/// The directories there whose content is kept.
pub const KEPT: [(&str, Why); 3] =
    [("backups", Why::Backup), ("migration-files", Why::Backup), ("site-files", Why::SiteFiles)];
const UNITS: &str = "/etc/systemd/system";

/// Whether it is one of Lockkeeper's notes in the site's directory of releases.
pub fn is_release_note(name: &str) -> bool {
    name.starts_with('.')
        && [".lockkeeper-set", ".lockkeeper-files", ".lockkeeper-carried"]
            .iter()
            .any(|end| name.ends_with(end))
}

pub async fn applied() -> Result<Option<String>, String> {
    match agent::run(&["cluster", "show", "--json"]).await {
        Ok(json) => Ok(Some(json)),
        Err(_no_agent) => record::read(APPLIED),
    }
}

async fn present() -> Result<BTreeSet<RecordEntry>, String> {
    let files =
        [(RecordEntry::Settings, SETTINGS), (RecordEntry::Unit, UNIT), (RecordEntry::Program, PROGRAM)];
    let mut all = BTreeSet::from_iter(
        files.into_iter().filter(|(_, path)| Path::new(path).is_file()).map(|(entry, _)| entry),
    );
    all.extend(record::secrets()?.into_iter().map(RecordEntry::Secret));
    all.extend(has_group().await?.then_some(RecordEntry::Group));
    if Tool::find("dpkg-query").is_some() {
        let status =
            Tool::new(["dpkg-query", "-W", "-f", "${db:Status-Status}", "lockkeeper"]).found(1).await?;
        all.extend(
            status.filter(|status| status != "not-installed").map(|_| RecordEntry::Package("deb".to_owned())),
        );
    }
    // Where rpm has no database, a query would create one.
    let may_be_rpm = Path::new("/usr/bin/lockkeeper").exists() && Tool::find("rpm").is_some();
    if may_be_rpm
        && !all.contains(&RecordEntry::Package("deb".to_owned()))
        && Tool::new(["rpm", "-q", "lockkeeper"]).succeeds().await?
    {
        all.insert(RecordEntry::Package("rpm".to_owned()));
    }
    let is_drop_in =
        |file: &Path| file.starts_with(UNITS) && file.extension().is_some_and(|end| end == "conf");
    let guarded =
        standing(&Systemd::default()).into_iter().filter(|one| is_drop_in(&one.file)).map(|one| one.unit);
    let own = record::names(UNITS)?.into_iter().filter(|name| name.ends_with(".service"));
    all.extend(
        guarded
            .chain(own.filter_map(|name| Some(name.strip_prefix(PREFIX)?.to_owned())))
            .map(RecordEntry::Guard),
    );
    all.extend(Path::new(UNITS).join(GUARD_UNIT).exists().then(|| RecordEntry::Guard(GUARD_UNIT.to_owned())));
    Ok(all)
}

/// Lists those of a directory's entries as kept that `which` takes.
fn keep(traces: &mut Traces, why: Why, directory: &Path, which: impl Fn(&str) -> bool) -> Result<(), String> {
    let names = record::names(directory)?.into_iter().filter(|name| which(name));
    traces.kept.extend(
        names.map(|name| (why, directory.join(name).display().to_string().replace(char::is_control, "?"))),
    );
    Ok(())
}

fn files(traces: &mut Traces, places: &Places) -> Result<(), String> {
    let (data, is_shown) = (data_directory(), |name: &str| !name.starts_with('.'));
    let is_agents = |name: &str| AGENTS_FILES.split_whitespace().any(|own| own == name);
    traces.data = record::names(&data)?.iter().any(|name| is_agents(name));
    let backups = places.backups.iter().map(|directory| (directory.into(), Why::Backup));
    for (directory, why) in KEPT.map(|(name, why)| (data.join(name), why)).into_iter().chain(backups) {
        keep(traces, why, &directory, is_shown)?;
    }
    let is_other =
        |name: &str| is_shown(name) && !is_agents(name) && KEPT.iter().all(|(kept, _)| *kept != name);
    keep(traces, Why::NotFromSetup, &data, is_other)?;
    let own = [SETTINGS.into(), SECRETS.into(), APPLIED.into(), SetupRecord::default().0];
    let is_other = |name: &str| is_shown(name) && !own.contains(&Path::new(DIRECTORY).join(name));
    keep(traces, Why::NotFromSetup, Path::new(DIRECTORY), is_other)?;
    if let Some(store) = places.store.as_ref().filter(|store| Path::new(store).is_dir()) {
        if record::names(store)? != ["site-files"] {
            traces.releases.push(store.clone());
        }
        keep(traces, Why::SiteFiles, &Path::new(store).join("site-files"), is_shown)?;
    }
    if let Some(releases) = &places.releases {
        if record::names(releases)?.iter().any(|name| is_release_note(name)) {
            traces.releases.push(releases.clone());
        }
        let is_aside =
            |name: &str| name.starts_with('.') && name.contains(".lockkeeper-") && !is_release_note(name);
        keep(traces, Why::SiteFiles, Path::new(releases), is_aside)?;
    }
    Ok(())
}

async fn agent_view(record: &BTreeSet<RecordEntry>) -> Result<AgentSeen, String> {
    let mut seen = AgentSeen::default();
    if agent::is("is-active").await? {
        // If the agent does not answer, `agent removable` below decides.
        if let Ok(json) = agent::findings("status").await {
            let status: StatusView =
                crate::cmd::parse("the status", &json).map_err(|error| error.to_string())?;
            seen.agents = status.members.into_iter().filter(|one| one.enrolled).map(|one| one.name).collect();
            seen.rollout = status.rollout.filter(|rollout| rollout.ended.is_none()).map(|rollout| rollout.id);
            seen.cluster = Some(status.cluster).filter(|name| !name.is_empty());
        }
        seen.trial = data_directory().join("run/trial/order.json").exists();
    } else if record.contains(&RecordEntry::RemovalBegun) {
        return Ok(seen);
    }
    if Tool::find("lockkeeper").is_some() {
        let result = agent::lockkeeper(&["agent", "removable"]).result().await?;
        let said = (result.stdout + &result.stderr).trim().replace('\n', "\n    ");
        seen.needed = (result.end != End::Exited(0)).then_some(said);
    }
    Ok(seen)
}

/// `required` are the commands of the nginx that the cluster file names.
pub async fn all(
    places: &Places,
    required: BTreeSet<Vec<String>>,
    ask_agent: bool,
) -> Result<HostInventory, String> {
    let mut traces = Traces {
        record: SetupRecord::default().entries()?.into_iter().collect(),
        present: present().await?,
        settings: record::read(SETTINGS)?,
        agent_enabled: agent::is("is-enabled").await? || agent::is("is-active").await?,
        ..Traces::default()
    };
    files(&mut traces, places)?;
    let mut nginx = BTreeMap::new();
    // The usual nginx may have an upstream that the cluster file names no more.
    let is_recorded =
        required.is_empty() && traces.record.iter().any(|entry| matches!(entry, RecordEntry::Upstream(_)));
    for command in BTreeSet::from([Vec::new()]).union(&required) {
        match Nginx::inspect(command).await {
            Ok((_, enabled)) => nginx.extend(enabled.into_iter().map(|name| (name, command.clone()))),
            Err(failure) if is_recorded || required.contains(command) => return Err(failure.to_string()),
            Err(_not_ours) => {}
        }
    }
    traces.present.extend(nginx.keys().cloned().map(RecordEntry::Upstream));
    if ask_agent {
        traces.agent = agent_view(&traces.record).await?;
    }
    Ok(HostInventory { traces, nginx })
}
