//! `lockkeeper ca rotate`, `ca show` and `ca finish`: the roll-over of the group's authority.

use super::{Context, member, parse, reply, show};
use crate::{
    args::ViewOptions,
    error::CliError,
    exit::Exit,
    out,
    render::{moment::Moment, trust},
};
use clap::Subcommand;
use lockkeeper_coordinator::pki::{PkiStore, RootCa};
use lockkeeper_core::{ids::ClusterId, time::LogTime};
use lockkeeper_proto::client::operator::{OperatorClient, TrustChange, ViewKind};
use serde::Deserialize;
use std::path::{Path, PathBuf};

/// Show or rotate the cluster's certificate authority.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Move every agent to a new certificate authority, without restarts.
    ///
    /// The new root is created here; its key never leaves this machine. Each stage starts when all agents
    /// have finished the previous one: trust (both roots are trusted), reissue (agents get new certificates),
    /// overlap (the old root stays trusted for operators, for 31 days or until `lockkeeper ca finish`).
    #[command(after_long_help = ROTATE_HELP)]
    Rotate {
        /// Where to put the new root certificate with its key. Move it off this machine.
        #[arg(long, value_name = "FILE")]
        ca_out: PathBuf,
        /// The old root with its key, as init or the last rotate wrote it. With it, contexts that know the
        /// old root only continue to work until the rotation is finished.
        #[arg(long, value_name = "FILE")]
        old_root: Option<PathBuf>,
    },
    /// Show the trusted roots and the progress of a rotation.
    #[command(after_long_help = SHOW_HELP)]
    Show {
        #[command(flatten)]
        reading: ViewOptions,
    },
    /// End the overlap now: the old root is dropped, and operators' certificates under it become invalid.
    #[command(after_long_help = FINISH_HELP)]
    Finish,
}

const ROTATE_HELP: &str = "\
Changes: one file at --ca-out (not replaced if it is there); the roots in this context; then, agent
  by agent, roots, issuing key and certificate. Needs the role admin, and every agent on a build
  that knows it (LK3062).
Ctrl-C: it may or may not have been committed; check with `lockkeeper ca show`. Once it is, it
  continues without this command.
Exit codes: 0 introduced; 1 error; 4 rejected (LK3063: a rotation is in progress).
Example:
  lockkeeper ca rotate --ca-out root-2.pem --old-root root.pem
  lockkeeper ca show";

const SHOW_HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 answered; 1 no agent answered.
Example:
  lockkeeper ca show --json | jq -r '.roll_over.waits_for[]'";

const FINISH_HELP: &str = "\
Changes: every agent drops the old root. Operators need a certificate of the new authority first
  (lockkeeper operator list shows who has one), also the one who runs this. Needs the role admin.
Ctrl-C: it may or may not have been committed; check with `lockkeeper ca show`.
Exit codes: 0 dropped; 1 error; 4 rejected (LK3063: an agent still shows a certificate of the old
  authority).
Example:
  lockkeeper operator create ada --role admin && lockkeeper ca finish";

/// The part of the view that a new root needs.
#[derive(Deserialize)]
struct Named {
    cluster_id: String,
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    match args.command {
        Command::Rotate { ca_out, old_root } => rotate(context, &ca_out, old_root.as_deref()).await,
        Command::Show { reading } => {
            let json = context.session()?.view(ViewKind::Trust, reading.linearizable).await?;
            show("the authority", &json, reading.json, trust::authority)
        }
        Command::Finish => {
            let done = member::change(context, "end the rotation", TrustChange::CaFinish, "", "").await?;
            if done == Exit::Done {
                out::say("the old root is dropped; certificates of the old authority are now invalid");
            }
            Ok(done)
        }
    }
}

async fn rotate(context: &Context, ca_out: &Path, old_root: Option<&Path>) -> Result<Exit, CliError> {
    if ca_out.exists() {
        return Err(CliError::Exists { path: ca_out.to_owned() });
    }
    let session = context.session()?;
    let named: Named = parse("the authority", &session.view(ViewKind::Trust, false).await?)?;
    let cluster = ClusterId(named.cluster_id);
    let now = LogTime(Moment::system().now);
    let root = RootCa::create(&cluster, now)?;
    let issuing = root.issuing(now)?;
    let cross = match old_root {
        Some(path) => PkiStore::read_root(path, &cluster)?.cross(&issuing, now)?,
        None => Vec::new(),
    };
    // First: a root whose key is nowhere would be of no use to anybody.
    PkiStore::write_root(ca_out, &root)?;
    let id = reply::request_id();
    let call = async |client: OperatorClient| {
        let (root, certificate) = (root.certificate().to_vec(), issuing.certificate().to_vec());
        client.ca_rotate(id.clone(), root, certificate, issuing.key_der(), cross.clone()).await
    };
    // The file stays on an error: it may have been committed all the same.
    let answer = session.change("introduce the new authority", call).await?;
    if let Err(exit) = reply::applied(context, answer, Exit::Error) {
        // Of no use to anybody; whoever looks for the group's root must not find it.
        std::fs::remove_file(ca_out).map_err(|source| CliError::Write { path: ca_out.to_owned(), source })?;
        return Ok(exit);
    }
    context.place.trust(root.certificate())?;
    out::data(&root.digest().to_string())?;
    out::say(&format!("new root key {}: move it off this machine", ca_out.display()));
    if old_root.is_none() {
        out::say(
            "without --old-root, contexts that know the old root only stop working once agents are reissued; make new ones \
             with: lockkeeper operator create",
        );
    }
    out::say("the agents switch automatically; follow with: lockkeeper ca show");
    Ok(Exit::Done)
}
