//! `lockkeeper isolate` and `lockkeeper isolation`: on the machine itself, with or without an agent, with or without a
//! group. Whoever can change a firewall is root here; the agent is not asked.

use super::{Context, home};
use crate::{error::CliError, exit::Exit, node::isolated::guarded, out, render::moment::Moment};
use clap::Subcommand;
use lockkeeper_adapters::isolation::{IsolationState, lower, prove, standing};
use lockkeeper_agent::{data::ISOLATION, isolation::IsolationNote, settings::Settings};
use lockkeeper_core::ids::MemberName;
use std::path::PathBuf;

/// Cut a cloned machine off the network, except for its allow list.
///
/// Installs default-deny nftables rules for both directions in one transaction, with the exceptions of
/// `[isolation]` in agent.toml, and verifies them. Established connections are cut. The rules stay until
/// `isolation lift`; the agent reapplies them first after a reboot.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct IsolateArgs {
    /// This machine's name in the cluster file, so that nobody cuts off the wrong one.
    #[arg(value_name = "MEMBER")]
    member: MemberName,
    /// The reason; recorded with the isolation.
    #[arg(long, default_value = "")]
    reason: String,
    /// Isolate even if the allow list is empty, which also ends your own remote session.
    #[arg(long)]
    yes: bool,
    /// This node's agent.toml.
    #[arg(long, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
    config: PathBuf,
}

/// Verify or lift this machine's network isolation.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Verify the isolation by connecting to forbidden and allowed addresses.
    ///
    /// Forbidden are the addresses of `forbidden` in `[isolation]` and those of the other nodes; each must
    /// give no answer, and the rules must have counted the refused packets. Allowed addresses with a port
    /// must answer.
    #[command(after_long_help = PROVE_HELP)]
    Verify(ProveArgs),
    /// Reconnect this machine to the network; needs an approver's certificate.
    #[command(after_long_help = LIFT_HELP)]
    Lift(LiftArgs),
}

#[derive(Debug, clap::Args)]
struct ProveArgs {
    /// This machine's name in the cluster file.
    #[arg(value_name = "MEMBER")]
    member: MemberName,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    /// This node's agent.toml.
    #[arg(long, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
    config: PathBuf,
}

#[derive(Debug, clap::Args)]
struct LiftArgs {
    /// This machine's name in the cluster file.
    #[arg(value_name = "MEMBER")]
    member: MemberName,
    /// The ticket or reference of the approval.
    #[arg(long)]
    reference: String,
    /// This node's agent.toml.
    #[arg(long, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
    config: PathBuf,
}

const HELP: &str = "\
Changes: the nftables table lockkeeper_isolation on this machine, and a note in the data directory.
  Needs root.
Ctrl-C: either all rules are installed or none; run it again.
Exit codes: 0 isolated, also if it was before; 1 error (LK7021: another machine's name; LK56xx); 64
  the allow list is empty and --yes is missing.
Example:
  lockkeeper isolate n2 --reason 'drill' && lockkeeper isolation verify n2";

const PROVE_HELP: &str = "\
Changes: records the time of the verification.
Ctrl-C: nothing was verified.
Exit codes: 0 verified; 1 failed (LK5602 rules differ, LK5603 something forbidden answers, LK5604
  inconclusive).
Example:
  lockkeeper isolation verify n2";

const LIFT_HELP: &str = "\
Changes: removes the nftables table and the isolation record. Refused while this node is in
  quarantine as a copy (LK6215).
Ctrl-C: lifted or not; check with `nft list tables`.
Exit codes: 0 lifted, or nothing to lift; 1 error; 3 no approver's context (LK7022) or a copy
  (LK6215).
Example:
  lockkeeper --context bea/library.toml isolation lift n2 --reference CHG-7";

pub async fn isolate(context: &Context, args: IsolateArgs) -> Result<Exit, CliError> {
    let settings = match settings(context, &args.config, &args.member)? {
        Ok(settings) => settings,
        Err(exit) => return Ok(exit),
    };
    let guarded = guarded(&settings);
    let isolation = &guarded.isolation;
    if isolation.allow.is_empty() && !args.yes {
        out::say("the allow list of [isolation] in agent.toml is empty: remote sessions would be cut off");
        return Err(CliError::NeedsYes);
    }
    let path = settings.data.join(ISOLATION);
    let earlier = IsolationNote::load(&path).map_err(|e| written(&path, e))?;
    let again = earlier.is_some();
    let note = match earlier {
        Some(earlier) => earlier.adopted(args.reason),
        None => IsolationNote::new(args.reason, Moment::system().now),
    };
    // The note first: a machine that dies now is isolated when it is back.
    note.save(&path).map_err(|e| written(&path, e))?;
    guarded.raise().await.map_err(CliError::Host)?;
    out::data(&format!("{} is isolated; {} exceptions", args.member, isolation.allow.len()))?;
    if again {
        out::say("an agent that runs keeps the [isolation] it started with: restart it after a change");
    }
    out::say(&format!("next: lockkeeper isolation verify {}", args.member));
    Ok(Exit::Done)
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    match args.command {
        Command::Verify(args) => proven(context, args).await,
        Command::Lift(args) => lift(context, args).await,
    }
}

async fn proven(context: &Context, args: ProveArgs) -> Result<Exit, CliError> {
    let settings = match settings(context, &args.config, &args.member)? {
        Ok(settings) => settings,
        Err(exit) => return Ok(exit),
    };
    let guarded = guarded(&settings);
    let path = settings.data.join(ISOLATION);
    let mut note = IsolationNote::load(&path).map_err(|e| written(&path, e))?;
    let proof = prove(&guarded.isolation, &guarded.forbidden, &guarded.allowed).await;
    if let Some(note) = &mut note {
        note.proven_ms = proof.is_ok().then(|| Moment::system().now);
        note.save(&path).map_err(|e| written(&path, e))?;
    }
    let proof = proof.map_err(CliError::Host)?;
    if args.json {
        let json = serde_json::to_string(&proof);
        out::data(
            &json.map_err(|e| CliError::BadAnswer { what: "isolation verify", reason: e.to_string() })?,
        )?;
        return Ok(Exit::Done);
    }
    let lines =
        proof.refused.iter().map(|a| ("refused", a)).chain(proof.reached.iter().map(|a| ("reached", a)));
    for (word, attempt) in lines {
        out::data(&format!("{word}  {}  {}", attempt.target, attempt.saw))?;
    }
    out::data(&format!("verified: {} packets were refused by the rules", proof.packets_refused))?;
    if proof.reached.is_empty() {
        out::say(
            "warning: no allowed address with a port was tried, so this machine may merely have no network",
        );
    }
    Ok(Exit::Done)
}

async fn lift(context: &Context, args: LiftArgs) -> Result<Exit, CliError> {
    let settings = match settings(context, &args.config, &args.member)? {
        Ok(settings) => settings,
        Err(exit) => return Ok(exit),
    };
    let by = home::approver(context, &settings)?;
    let path = settings.data.join(ISOLATION);
    if let Some(reason) = home::quarantined(&settings)? {
        return Err(CliError::Quarantined { code: reason.code(), text: reason.text() });
    }
    if IsolationNote::load(&path).map_err(|e| written(&path, e))?.is_none()
        && standing(&guarded(&settings).isolation).await.map_err(CliError::Host)? == IsolationState::Absent
    {
        out::data(&format!("{} is not isolated", args.member))?;
        return Ok(Exit::Done);
    }
    // The note first: a running agent puts back rules that are missing while it is there.
    IsolationNote::remove(&path).map_err(|e| written(&path, e))?;
    lower().await.map_err(CliError::Host)?;
    out::data(&format!("{} is on the network again, approved by {by} ({})", args.member, args.reference))?;
    Ok(Exit::Done)
}

fn settings(
    context: &Context,
    config: &std::path::Path,
    member: &MemberName,
) -> Result<Result<Settings, Exit>, CliError> {
    let settings = home::settings(context, config)?;
    if let Ok(settings) = &settings {
        home::same_name(config, settings, member)?;
    }
    Ok(settings)
}

fn written(path: &std::path::Path, source: std::io::Error) -> CliError {
    CliError::Write { path: path.to_owned(), source }
}
