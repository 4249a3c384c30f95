//! `lockkeeper backup list` and `lockkeeper backup verify`: the backup sets on this host.

use super::{Context, parse};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_core::{
    cluster::{DatabaseSpec, read_databases},
    ids::DatabaseName,
};
use lockkeeper_database::{
    DatabaseAdapter, DatabaseCode,
    backup::{manifest::Manifest, set::BackupSet, trial_dump},
};
use lockkeeper_proto::client::operator::ViewKind;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

/// List and verify the backups on this host.
///
/// A backup is stored on the host that took it, in the directory that the cluster file names under `backups`.
/// These commands read that directory on the local host. About a backup that is a copy on the database server they
/// ask that server. The dump that is made of such a copy is a backup of its own, SET-dump.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, clap::Subcommand)]
enum What {
    /// List backups with their database, rollout, time, and whether a test restore verified them.
    #[command(after_long_help = LIST_HELP)]
    List(Reading),
    /// Read a whole backup and compare it with its manifest, and check its copy on the server if it has one.
    #[command(after_long_help = VERIFY_HELP)]
    Verify {
        /// The backup's name.
        #[arg(value_name = "SET")]
        set: String,
        #[command(flatten)]
        reading: Reading,
    },
}

#[derive(Debug, clap::Args)]
struct Reading {
    /// The backup directory (default: those in the current cluster file).
    #[arg(long, value_name = "DIR")]
    directory: Vec<PathBuf>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

const LIST_HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 listed; 1 a directory cannot be read, or no agent answered.
Example:
  lockkeeper backup list";

const VERIFY_HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 intact and verified; 1 error, or damaged (LK5221 missing, LK5222 copy modified,
  LK5235 truncated, LK5236 altered, LK5237 parts of two backups); 2 intact but never verified by a
  restore, or a trial's dump, which has no manifest; 3 no such backup on this host.
Example:
  lockkeeper backup verify lk-main-0123456789";

/// Where a backup's rows are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Data {
    /// In its directory, or with the tool or server that keeps it.
    #[default]
    Stored,
    /// In a copy on the database server.
    OnServer,
    /// That copy no longer exists.
    Gone,
    /// The server could not be asked for it.
    Unknown,
    /// A dump of a copy that is not finished.
    Unfinished,
    Failed,
    /// The dump of a trial.
    Trial,
}

/// One set, or a dump that is none.
#[derive(Debug, Clone, Default, Serialize)]
struct Shown {
    set: String,
    directory: String,
    database: String,
    rollout: u64,
    taken_at: String,
    server: String,
    bytes: u64,
    proven_at: Option<String>,
    proof: Option<String>,
    data: Data,
    copy: Option<String>,
    error: Option<String>,
}

type Databases = BTreeMap<DatabaseName, DatabaseSpec>;

#[derive(Deserialize)]
struct ClusterText {
    text: String,
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    match args.what {
        What::List(reading) => list(context, reading).await,
        What::Verify { set, reading } => verify(context, &set, reading).await,
    }
}

async fn list(context: &Context, reading: Reading) -> Result<Exit, CliError> {
    let (directories, databases) = places(context, reading.directory).await?;
    let mut shown = Vec::new();
    for directory in directories {
        for set in BackupSet::all(&directory).map_err(refused)? {
            let one = show(&set)?;
            shown.extend(if one.copy.is_some() {
                with_copy(one, &set, &databases).await?
            } else {
                vec![one]
            });
        }
        shown.extend(trial_dumps(&directory, &databases));
    }
    if reading.json {
        out::data(&json(&shown))?;
    } else if shown.is_empty() {
        out::data("no backup on this host\n")?;
    } else {
        out::data(&shown.iter().map(line).collect::<String>())?;
    }
    Ok(Exit::Done)
}

async fn verify(context: &Context, name: &str, reading: Reading) -> Result<Exit, CliError> {
    let (directories, databases) = places(context, reading.directory).await?;
    for directory in directories {
        if let Some(shown) = trial_dumps(&directory, &databases).find(|dump| dump.set == name) {
            out::data(&if reading.json { json(&shown) } else { line(&shown) })?;
            return Ok(Exit::Changes);
        }
        let Some(set) = BackupSet::open(&directory.join(name)).map_err(refused)? else { continue };
        let checked = set.clone();
        let bytes = tokio::task::spawn_blocking(move || checked.verify())
            .await
            .map_err(|error| CliError::Start { action: "read the backup", source: error.into() })?
            .map_err(refused)?;
        let shown = show(&set)?;
        if shown.copy.is_some()
            && let Err(mut refusal) = async { server_of(&set, &databases)?.verify_copy(&set).await }.await
        {
            refusal.text = format!("backup {name}: {}", refusal.text);
            if let Some(dump) = set.dump().map_err(refused)? {
                refusal.text += &format!(". Its rows are in the backup {}", dump.manifest.set);
            }
            return Err(refused(refusal));
        }
        if reading.json {
            out::data(&json(&shown))?;
        } else {
            out::data(&line(&shown))?;
            out::data(&format!("{bytes} bytes read; every file matches the manifest\n"))?;
            if let Some(copy) = &shown.copy {
                out::data(&format!("the copy {copy} is on the server, and is unchanged\n"))?;
            }
        }
        return Ok(if shown.proven_at.is_some() { Exit::Done } else { Exit::Changes });
    }
    out::say(&format!("no backup {name} on this host; a backup is stored on the host that took it"));
    Ok(Exit::Blocked)
}

fn show(set: &BackupSet) -> Result<Shown, CliError> {
    let Manifest { set: name, database, rollout, taken_at, server, files, .. } = &set.manifest;
    let proof = set.proof().map_err(refused)?;
    Ok(Shown {
        set: name.clone(),
        directory: set.directory.display().to_string(),
        database: database.to_string(),
        rollout: rollout.0,
        taken_at: taken_at.clone(),
        server: server.clone(),
        bytes: files.values().map(|entry| entry.bytes).sum(),
        proven_at: proof.as_ref().map(|proof| proof.proven_at.clone()),
        proof: proof.map(|proof| proof.evidence),
        data: if set.manifest.copy().is_some() { Data::OnServer } else { Data::Stored },
        copy: set.manifest.copy(),
        error: None,
    })
}

/// A set whose rows are in a copy, and the dump of that while it is no set yet. Nothing once its dump has replaced the copy.
async fn with_copy(shown: Shown, set: &BackupSet, databases: &Databases) -> Result<Vec<Shown>, CliError> {
    let unfinished = set.unfinished_dump().map(|(directory, error)| Shown {
        set: format!("{}-dump", shown.set),
        directory: directory.display().to_string(),
        data: if error.is_some() { Data::Failed } else { Data::Unfinished },
        bytes: size(&directory),
        proven_at: None,
        proof: None,
        error,
        ..shown.clone()
    });
    let own = match async { server_of(set, databases)?.has_copy(set).await }.await {
        Ok(true) => Some(shown),
        Ok(false) if set.dump().map_err(refused)?.is_some() => None,
        Ok(false) => Some(Shown { data: Data::Gone, proven_at: None, proof: None, ..shown }),
        Err(refusal) => Some(Shown { data: Data::Unknown, error: Some(refusal.to_string()), ..shown }),
    };
    Ok(own.into_iter().chain(unfinished).collect())
}

fn trial_dumps(backups: &Path, databases: &Databases) -> impl Iterator<Item = Shown> {
    databases.keys().filter_map(move |database| {
        let directory = trial_dump::directory(backups, database);
        let made = jiff::Timestamp::try_from(directory.metadata().ok()?.modified().ok()?).ok()?;
        Some(Shown {
            set: directory.file_name()?.display().to_string(),
            directory: directory.display().to_string(),
            database: database.to_string(),
            taken_at: format!("{made:.3}"),
            bytes: size(&directory),
            data: Data::Trial,
            ..Shown::default()
        })
    })
}

/// Bytes of a file, or of all in a directory.
fn size(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

/// The server that a set was taken from. No program of the engine is run, so no directory is needed for one.
fn server_of(
    set: &BackupSet,
    databases: &Databases,
) -> lockkeeper_database::Answer<Box<dyn DatabaseAdapter>> {
    let name = &set.manifest.database;
    let unknown = |why: String| {
        DatabaseCode::Unreachable.refuse(format!("its copy on the server cannot be checked: {why}"))
    };
    let spec = databases
        .get(name)
        .ok_or_else(|| unknown(format!("no agent has a cluster file with the database {name}")))?;
    let means = lockkeeper_adapters::database_means(std::env::temp_dir(), PathBuf::new());
    lockkeeper_database::dispatch::adapter(name, spec, &means).map_err(|failure| unknown(failure.to_string()))
}

fn line(set: &Shown) -> String {
    let proven = match (&set.proven_at, &set.proof) {
        (Some(at), Some(proof)) => format!("verified {at}: {proof}"),
        _ => "NOT VERIFIED by a restore".to_owned(),
    };
    let [copy, error] = [&set.copy, &set.error].map(|text| text.as_deref().unwrap_or_default());
    let state = match set.data {
        Data::Stored => proven,
        Data::OnServer => format!("its rows are in {copy}, on the database server\n    {proven}"),
        Data::Gone => format!("NO DATA: {copy} was dropped, or a rollback has made it the live database"),
        Data::Unknown => format!("UNKNOWN whether the server still has its rows, in {copy}: {error}"),
        Data::Unfinished => format!("NOT FINISHED: the agent dumps {copy} while no rollout is active"),
        Data::Failed => format!("FAILED, and is tried again at least every hour: {error}"),
        Data::Trial => {
            "verified by its trial; removed when the upgrade's backup is dumped, or after 7 days".to_owned()
        }
    };
    let of = if set.data == Data::Trial { "a trial".to_owned() } else { format!("rollout {}", set.rollout) };
    format!(
        "{}  {} of {of}, taken {}, {} bytes\n    {}\n    {state}\n",
        set.set, set.database, set.taken_at, set.bytes, set.directory
    )
}

/// The given directories, or those of the cluster file in force; and its databases. With given ones, no agent is needed.
async fn places(context: &Context, given: Vec<PathBuf>) -> Result<(BTreeSet<PathBuf>, Databases), CliError> {
    let databases = databases(context).await;
    if !given.is_empty() {
        return Ok((given.into_iter().collect(), databases.unwrap_or_default()));
    }
    let databases = databases?;
    let named = databases.values().filter(|d| !d.backups.is_empty()).map(|d| PathBuf::from(&d.backups));
    Ok((named.collect(), databases))
}

async fn databases(context: &Context) -> Result<Databases, CliError> {
    let json = context.session()?.view(ViewKind::Cluster, false).await?;
    let cluster: ClusterText = parse("the cluster file", &json)?;
    read_databases("cluster.toml", &cluster.text)
        .map_err(|report| CliError::BadAnswer { what: "the cluster file", reason: report.text() })
}

fn json<T: Serialize>(value: &T) -> String {
    // Plain data with text keys always serialises.
    serde_json::to_string_pretty(value).unwrap_or_default() + "\n"
}

fn refused(refusal: lockkeeper_database::Refusal) -> CliError {
    let code = Some(refusal.code.as_str().to_owned());
    CliError::Answered { what: "use the backup", code, text: refusal.to_string() }
}
