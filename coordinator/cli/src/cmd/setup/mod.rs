//! `lockkeeper setup`: looks at the hosts, asks `lockkeeper_setup` what is to be done next, does it over ssh, and looks again.

mod consent;
mod deeds;
mod files;
mod local;
mod look;
mod remove;
mod told;

use super::Context;
use crate::{
    error::CliError,
    exit::Exit,
    host::{Remotes, together},
    out,
};
use files::Files;
use futures::future::join_all;
use local::Local;
use lockkeeper_setup::{Deed, HostAction, SetupFacts, next, unfit};
use std::path::PathBuf;
use told::Told;

/// Install Lockkeeper on all hosts and form a cluster.
///
/// hosts.toml lists the hosts, their ssh addresses and the operators. Each host gets the program, agent.toml,
/// secrets and the boot guard. The first member creates the cluster and the others join. Then the cluster
/// file is applied, operators get certificates, and everything is checked. It is idempotent: run it again to
/// continue after an interruption or to add a host. If hosts.toml has a `[database]` table, it shows the login and
/// the access rules that the server lacks, and asks before it creates them. It does the same with the
/// lines that HAProxy or nginx needs for `hold = "auto"`.
///
/// With --remove it undoes all this while the site keeps serving, and removes what upgrades left. It shows the
/// list and asks first. Backups, kept databases and the site's files stay, and are listed.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The hosts (deploy/sample/hosts.toml is one to start from).
    #[arg(value_name = "HOSTS.TOML")]
    file: PathBuf,
    /// Install this package (default: copy this program and write a systemd unit). Its program also works on
    /// hosts on which this one does not run.
    #[arg(long, value_name = "FILE.deb|.rpm")]
    package: Option<PathBuf>,
    /// Where to put the root certificate with its key (default: CLUSTER-root.pem, here). Move it off this
    /// machine.
    #[arg(long, value_name = "FILE")]
    ca_out: Option<PathBuf>,
    /// Undo the setup, on all hosts.
    #[arg(long)]
    remove: bool,
    /// With --remove: leave the database server as it is, as when another cluster uses the same login.
    #[arg(long, requires = "remove")]
    keep_database: bool,
    /// Only show what would be done.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask.
    #[arg(long)]
    yes: bool,
    /// Print one JSON object at the end instead of lines.
    #[arg(long)]
    json: bool,
}

const HELP: &str = "\
Changes: on each host what is listed above; here the root certificate at --ca-out, the first admin's
  context in the directory of contexts, and a directory for each person. An agent that is installed
  is never replaced by another build. Needs: root or passwordless sudo on every host, and ssh without a
  prompt (keys, known hosts) to all but the one with ssh = \".\", which is this one.
Ctrl-C: an action already started on a host finishes there. Run the same command again to continue.
Exit codes: 0 done, or nothing to change; 1 error; 2 with --dry-run: something would be changed; 3
  done, but `doctor` finds a blocking problem, or --remove is refused (LK7312); 64 it has to ask, and
  has neither a terminal nor --yes; 130 Ctrl-C.
Example:
  lockkeeper setup hosts.toml --dry-run
  lockkeeper setup hosts.toml --package lockkeeper.deb
  lockkeeper check
  lockkeeper setup hosts.toml --remove";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let Some(files) = Files::read(context, &args.file, args.remove)? else { return Ok(Exit::Error) };
    let remotes = Remotes::new(args.package.as_deref())?;
    let work = async {
        if args.remove {
            return remove::run(context, &args, files, &remotes).await;
        }
        let local = Local::read(context, files, &remotes, args.ca_out.clone()).await?;
        let mut told = Told::new(args.json, &local.wanted);
        let exit = if args.dry_run {
            foresee(&local, &mut told).await
        } else {
            set_up(&local, &mut told, args.yes).await
        }?;
        told.end()?;
        Ok(exit)
    };
    tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => {
            out::say("interrupted: an action already started on a host finishes there; run the same command again to continue");
            Ok(Exit::Interrupted)
        }
        done = work => {
            remotes.close().await;
            done
        }
    }
}

/// The acts of all rounds, supposing that each succeeds. Leaves `seen` as it would be after them.
fn all_rounds(local: &Local<'_>, seen: &mut SetupFacts) -> Vec<Vec<HostAction>> {
    let round = || {
        let acts = Some(next(&local.wanted, seen)).filter(|acts| !acts.is_empty())?;
        seen.after(&local.wanted, &acts);
        Some(acts)
    };
    std::iter::from_fn(round).collect()
}

/// Finds out before any change whether a new cluster's files would take the place of others.
fn refuse_taken_names(local: &Local<'_>, rounds: &[Vec<HostAction>]) -> Result<(), CliError> {
    let founds = rounds.iter().flatten().any(|act| matches!(act.deed, Deed::Found(_)));
    if founds { local.free() } else { Ok(()) }
}

/// Says what would be done.
async fn foresee(local: &Local<'_>, told: &mut Told<'_>) -> Result<Exit, CliError> {
    let mut seen = look(local).await?;
    told.standing(&seen);
    let rounds = all_rounds(local, &mut seen);
    refuse_taken_names(local, &rounds)?;
    told.needs_consent(local, &rounds)?;
    for acts in &rounds {
        told.acts(acts, "would ");
    }
    told.left(&seen);
    Ok(if rounds.is_empty() { Exit::Done } else { Exit::Changes })
}

async fn set_up(local: &Local<'_>, told: &mut Told<'_>, yes: bool) -> Result<Exit, CliError> {
    let mut seen = look(local).await?;
    told.standing(&seen);
    let rounds = all_rounds(local, &mut seen.clone());
    refuse_taken_names(local, &rounds)?;
    if told.needs_consent(local, &rounds)? {
        if !yes && out::require_terminal().is_err() {
            out::say("to accept these changes, add --yes; or make them yourself, and run this command again");
        }
        consent::ask("Make these changes, and set up the hosts?", yes).await?;
    }
    let mut changed = false;
    loop {
        let acts = next(&local.wanted, &seen);
        if acts.is_empty() {
            break;
        }
        changed = true;
        let knew = seen.home(&local.wanted.hosts).is_some();
        do_all(local, &seen, &acts, told).await?;
        seen.after(&local.wanted, &acts);
        if !knew {
            // An agent was started that may have been a node before: it knows more than the files here.
            group(local, &mut seen).await?;
        }
    }
    if changed {
        // What was done is believed when it is seen.
        seen = look(local).await?;
        let left = next(&local.wanted, &seen);
        if let Some(HostAction { on, deed }) = left.first() {
            let text = format!("{on}: this action reported success but had no effect: {deed}");
            return Err(CliError::Setup { code: "LK7306", text });
        }
    }
    told.left(&seen);
    let exit = match seen.home(&local.wanted.hosts) {
        Some(home) => {
            told.diagnosis(&look::diagnosis(local.remotes, home, local.wanted.hosts.hosts.len()).await?)
        }
        None => Exit::Done,
    };
    local.remember();
    Ok(exit)
}

/// Looks at every host, and at the group if there is one; an error if something must not be got over.
async fn look(local: &Local<'_>) -> Result<SetupFacts, CliError> {
    let (hosts, database) = (&local.wanted.hosts.hosts, local.wanted.hosts.database.as_ref());
    let looks = join_all(hosts.iter().map(|host| look::host(local.remotes, host, database))).await;
    let (mut seen, mut cannot) = (SetupFacts::default(), Vec::new());
    for (host, found) in hosts.iter().zip(together(looks)?) {
        cannot.extend(local.cannot_install(&found).map(|why| format!("{}: {why}", host.name)));
        seen.hosts.insert(host.name.clone(), found.seen);
    }
    refuse(cannot)?;
    group(local, &mut seen).await?;
    Ok(seen)
}

async fn group(local: &Local<'_>, seen: &mut SetupFacts) -> Result<(), CliError> {
    if let Some(home) = seen.home(&local.wanted.hosts) {
        seen.group = look::group(local.remotes, home).await?;
    }
    let all = unfit(&local.wanted, seen);
    refuse(all.iter().map(|unfit| format!("{}: {}: {}", unfit.on, unfit.found, unfit.then)).collect())
}

fn refuse(all: Vec<String>) -> Result<(), CliError> {
    if all.is_empty() { Ok(()) } else { Err(CliError::Setup { code: "LK7305", text: all.join("\n  ") }) }
}

/// Does the acts of one round: each host's in their order, the hosts at the same time.
async fn do_all(
    local: &Local<'_>,
    seen: &SetupFacts,
    acts: &[HostAction],
    told: &mut Told<'_>,
) -> Result<(), CliError> {
    let tokens = deeds::tokens(local, seen, acts).await?;
    let told = std::cell::RefCell::new(told);
    let work = local.wanted.hosts.hosts.iter().map(async |host| {
        for act in acts.iter().filter(|act| act.on == host.name) {
            deeds::on_host(local, host, &act.deed, tokens.get(&host.name)).await?;
            told.borrow_mut().acts([act], "");
        }
        Ok(())
    });
    together(join_all(work).await)?;
    Ok(())
}
