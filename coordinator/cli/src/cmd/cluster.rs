//! `lockkeeper cluster check`, `apply`, `show` and `schema`.

use super::{Context, parse, reply};
use crate::{
    args::ViewOptions,
    connect::Session,
    error::CliError,
    exit::Exit,
    files::read_text,
    out,
    render::{faults, json, moment::Moment, source},
};
use clap::Subcommand;
use lockkeeper_core::{
    cluster::{ClusterSpec, read_cluster},
    fault::Report,
    profile::ProfileCatalog,
    rollout::{Rejection, Reply, rollback::RollbackNeeds},
    view::Stamp,
};
use lockkeeper_proto::client::operator::{ChangeAnswer, OperatorClient, ViewKind};
use serde::Deserialize;
use std::path::PathBuf;

/// Validate, apply or show the cluster file.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Validate a cluster file and list all its errors.
    ///
    /// Needs no cluster or network. Each error has a line, a column, the allowed values and a code.
    #[command(after_long_help = CHECK_HELP)]
    Check {
        #[command(flatten)]
        file: ClusterFile,
        /// Print the errors as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Apply a cluster file.
    ///
    /// It is validated here and again by the agents. It is refused while a rollout runs. While one is halted
    /// or paused, the file must name the same members, witnesses, databases and balancer servers. After an
    /// upgrade, changing those makes its rollback impossible, so it warns first, and asks in a terminal.
    #[command(after_long_help = APPLY_HELP)]
    Apply {
        #[command(flatten)]
        file: ClusterFile,
        /// Do not ask before a change that makes a rollback impossible.
        #[arg(short, long)]
        yes: bool,
    },
    /// Show the current cluster file.
    #[command(after_long_help = SHOW_HELP)]
    Show {
        #[command(flatten)]
        reading: ViewOptions,
    },
    /// Print a JSON Schema of the cluster file, for editors.
    ///
    /// Needs no cluster or network. It covers keys, types and the parameters of the built-in profiles.
    #[command(after_long_help = SCHEMA_HELP)]
    Schema,
}

#[derive(Debug, clap::Args)]
struct ClusterFile {
    /// The cluster file (TOML); - for stdin.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// A profile that is not built in, if the cluster file names one.
    #[arg(long, value_name = "FILE")]
    profile: Option<PathBuf>,
}

const CHECK_HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 valid; 1 errors; 2 warnings only.
Example:
  lockkeeper cluster check cluster.toml
  lockkeeper cluster check cluster.toml --json | jq -r '.faults[] | \"\\(.at.line):\\(.at.column) \\(.code)\"'";

const APPLY_HELP: &str = "\
Changes: the cluster file in the replicated log; its version goes up by one, and plans made before
  become stale. No host is changed. Your context (not with --socket) learns the agents' addresses.
  Needs the role admin.
Ctrl-C: it may or may not have been applied; check with `lockkeeper cluster show`.
Exit codes: 0 applied, or unchanged; 1 errors in the file, or not confirmed; 4 rejected (LK3028: a
  rollout is active, or your role does not allow it).
Example:
  lockkeeper cluster apply /etc/lockkeeper/cluster.toml";

const SHOW_HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 shown; 1 no agent answered, or no cluster file has been applied.
Example:
  lockkeeper cluster show > cluster.toml";

const SCHEMA_HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 printed.
Example:
  lockkeeper cluster schema > cluster.schema.json";

const SCHEMA: &str = include_str!("../../../../deploy/cluster.schema.json");

/// `cluster show --json`.
#[derive(Debug, Deserialize)]
struct ClusterShown {
    #[serde(flatten)]
    stamp: Stamp,
    version: u64,
    digest: String,
    text: String,
    #[serde(default)]
    profile_text: String,
    #[serde(default)]
    rollback_needs: Option<RollbackNeeds>,
}

/// A cluster file that was read and checked.
struct Checked {
    name: String,
    text: String,
    profile: String,
    outcome: Result<(ClusterSpec, Report), Report>,
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    match args.command {
        Command::Check { file, json } => check(context, &file, json),
        Command::Apply { file, yes } => apply(context, &file, yes).await,
        Command::Show { reading } => show(context, reading).await,
        Command::Schema => {
            out::data(SCHEMA)?;
            Ok(Exit::Done)
        }
    }
}

fn read(file: &ClusterFile) -> Result<Checked, CliError> {
    let name = file.file.display().to_string();
    let text = read_text(&file.file)?;
    let profile = file.profile.as_deref().map(read_text).transpose()?.unwrap_or_default();
    let mut catalog = ProfileCatalog::built_in();
    let added = match &file.profile {
        Some(path) => catalog.add(&path.display().to_string(), &profile).map(|_| ()),
        None => Ok(()),
    };
    let outcome = added.and_then(|()| read_cluster(&name, &text, &catalog));
    Ok(Checked { name, text, profile, outcome })
}

fn check(context: &Context, file: &ClusterFile, as_json: bool) -> Result<Exit, CliError> {
    let checked = read(file)?;
    let (exit, report) = match &checked.outcome {
        Ok((_, report)) if report.warnings() == 0 => (Exit::Done, report),
        Ok((_, report)) => (Exit::Changes, report),
        Err(report) => (Exit::Error, report),
    };
    if as_json {
        let faults = serde_json::to_string(report)
            .map_err(|error| CliError::BadAnswer { what: "cluster check", reason: error.to_string() })?;
        out::data(&json::pretty(&faults))?;
    } else {
        out::say(&faults::text(report, context.style));
    }
    Ok(exit)
}

async fn apply(context: &Context, file: &ClusterFile, yes: bool) -> Result<Exit, CliError> {
    let checked = read(file)?;
    let spec = match checked.outcome {
        Ok((spec, report)) => {
            if !report.faults.is_empty() {
                out::say(&faults::text(&report, context.style));
            }
            spec
        }
        Err(report) => {
            out::say(&faults::text(&report, context.style));
            return Ok(Exit::Error);
        }
    };
    let id = reply::request_id();
    let put = async |client: OperatorClient| {
        let (name, text) = (checked.name.clone(), checked.text.clone());
        client.cluster_apply(id.clone(), name, text, checked.profile.clone()).await
    };
    let session = context.session()?;
    let current = current(&session).await;
    if let Some(needs) = current.as_ref().and_then(|current| current.rollback_needs.as_ref()) {
        warn_of_lost_rollback(needs, &spec, yes)?;
    }
    let same = current.filter(|now| now.text == checked.text && now.profile_text == checked.profile);
    let same = same.map(|current| current.version);
    let answer = session.change_seen_by("lockkeeper cluster show", "apply the cluster file", put).await?;
    match (same, answer) {
        // A rollout refuses every file, also one that changes nothing.
        (
            Some(version),
            ChangeAnswer::Reply(Reply::Applied { .. } | Reply::Rejected(Rejection::DuringRollout(_))),
        ) => out::say(&format!("{} is unchanged; version {version} stays", checked.name)),
        (_, answer) => match reply::applied(context, answer, Exit::Error) {
            Ok(applied) => {
                let agents = spec.members.len() + spec.witnesses.len();
                out::say(&format!("{} applied for {agents} agents, log {}", checked.name, applied.index));
            }
            Err(exit) => return Ok(exit),
        },
    }
    let addresses = spec.members.values().chain(spec.witnesses.values()).map(|m| m.address.clone());
    match context.place.remember(addresses) {
        Ok(true) => out::say("their addresses were added to your context"),
        Ok(false) => {}
        // The cluster file is in force all the same.
        Err(error) => out::say(&format!("note: your context was not updated: {error}")),
    }
    Ok(Exit::Done)
}

/// The cluster's file, if a quorum confirms it. Applying reports what keeps it from answering.
async fn current(session: &Session) -> Option<ClusterShown> {
    parse("cluster show", &session.view(ViewKind::Cluster, true).await.ok()?).ok()
}

/// Scripts get only the warning: the earlier file can be applied again.
fn warn_of_lost_rollback(needs: &RollbackNeeds, spec: &ClusterSpec, yes: bool) -> Result<(), CliError> {
    let Err(why) = needs.met_by(spec) else { return Ok(()) };
    out::say(&format!(
        "warning[LK3042]: with this file, a rollback to {} will be refused: {why}.\n\
         It becomes possible again if you apply a file with the earlier hosts, databases and balancers.",
        needs.to
    ));
    if yes || out::require_terminal().is_err() { Ok(()) } else { out::confirm("Apply it anyway?") }
}

async fn show(context: &Context, reading: ViewOptions) -> Result<Exit, CliError> {
    let view = context.session()?.view(ViewKind::Cluster, reading.linearizable).await?;
    if reading.json {
        out::data(&json::pretty(&view))?;
        return Ok(Exit::Done);
    }
    let shown: ClusterShown = parse("cluster show", &view)?;
    out::say(&source::line(&shown.stamp, &Moment::system()));
    if shown.version == 0 {
        out::say("no cluster file has been applied; see lockkeeper cluster apply --help");
        return Ok(Exit::Error);
    }
    out::say(&format!("version {}, digest {}", shown.version, shown.digest));
    out::data(&shown.text)?;
    Ok(Exit::Done)
}
