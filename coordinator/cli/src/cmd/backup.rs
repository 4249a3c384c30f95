//! `lockkeeper backup list` and `lockkeeper backup verify`: the backup sets on this host.

use super::{Scene, parse};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_core::{cluster::read_cluster, profile::ProfileCatalog};
use lockkeeper_database::backup::{
    manifest::{COPY, Manifest},
    set::BackupSet,
};
use lockkeeper_proto::client::operator::ViewKind;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, path::PathBuf};

/// List and verify the backups on this host.
///
/// A backup is stored on the host that took it, in the directory that the cluster file names under `backups`.
/// These commands read that directory on the local host.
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
    /// Read a whole backup and compare it with its manifest.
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
Exit codes: 0 intact and verified; 1 error, or damaged (LK5221, LK5235 truncated, LK5236 altered,
  LK5237 parts of two backups); 2 intact but never verified by a restore; 3 no such backup on this
  host.
Example:
  lockkeeper backup verify lk-main-0123456789";

/// One set.
#[derive(Debug, Serialize)]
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
}

#[derive(Deserialize)]
struct ClusterText {
    text: String,
    profile_text: String,
}

pub async fn run(scene: &Scene, args: Args) -> Result<Exit, CliError> {
    match args.what {
        What::List(reading) => list(scene, reading).await,
        What::Verify { set, reading } => verify(scene, &set, reading).await,
    }
}

async fn list(scene: &Scene, reading: Reading) -> Result<Exit, CliError> {
    let mut shown = Vec::new();
    for directory in directories(scene, reading.directory).await? {
        for set in BackupSet::all(&directory).map_err(refused)? {
            shown.push(show(&set)?);
        }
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

async fn verify(scene: &Scene, name: &str, reading: Reading) -> Result<Exit, CliError> {
    for directory in directories(scene, reading.directory).await? {
        let Some(set) = BackupSet::open(&directory.join(name)).map_err(refused)? else { continue };
        let checked = set.clone();
        let bytes = tokio::task::spawn_blocking(move || checked.verify())
            .await
            .map_err(|error| CliError::Start { action: "read the backup", source: error.into() })?
            .map_err(refused)?;
        let shown = show(&set)?;
        if reading.json {
            out::data(&json(&shown))?;
        } else {
            out::data(&line(&shown))?;
            out::data(&format!("{bytes} bytes read; every file matches the manifest\n"))?;
            if set.manifest.make.contains_key(COPY) {
                out::say(
                    "its copy on the database server was not checked; lockkeeper rollback --dry-run does that",
                );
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
    })
}

fn line(set: &Shown) -> String {
    let proven = match (&set.proven_at, &set.proof) {
        (Some(at), Some(proof)) => format!("verified {at}: {proof}"),
        _ => "NOT VERIFIED by a restore".to_owned(),
    };
    format!(
        "{}  {} of rollout {}, taken {}, {} bytes\n    {}\n    {proven}\n",
        set.set, set.database, set.rollout, set.taken_at, set.bytes, set.directory
    )
}

/// The given directories, or those of the cluster file in force.
async fn directories(scene: &Scene, given: Vec<PathBuf>) -> Result<BTreeSet<PathBuf>, CliError> {
    if !given.is_empty() {
        return Ok(given.into_iter().collect());
    }
    let json = scene.session()?.view(ViewKind::Cluster, false).await?;
    let cluster: ClusterText = parse("the cluster file", &json)?;
    let unreadable = |faults: String| CliError::BadAnswer { what: "the cluster file", reason: faults };
    let mut catalog = ProfileCatalog::built_in();
    if !cluster.profile_text.is_empty() {
        catalog.add("profile", &cluster.profile_text).map_err(|report| unreadable(report.text()))?;
    }
    let (spec, _) =
        read_cluster("cluster.toml", &cluster.text, &catalog).map_err(|r| unreadable(r.text()))?;
    Ok(spec.databases.values().filter(|d| !d.backups.is_empty()).map(|d| PathBuf::from(&d.backups)).collect())
}

fn json<T: Serialize>(value: &T) -> String {
    // Plain data with text keys always serialises.
    serde_json::to_string_pretty(value).unwrap_or_default() + "\n"
}

fn refused(refusal: lockkeeper_database::Refusal) -> CliError {
    let code = Some(refusal.code.as_str().to_owned());
    CliError::Answered { what: "use the backup", code, text: refusal.to_string() }
}
