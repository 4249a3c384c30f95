//! `lockkeeper plan`, `plan show` and `plan diff`.

use super::{Context, pending};
use crate::{
    error::CliError,
    exit::Exit,
    files::{Existing, read_exact_text, read_text, write_text},
    out,
    render::{self, faults, json},
};
use clap::Subcommand;
use lockkeeper_core::{
    plan::{self, Glyphs, Plan, PlanReport},
    version::Version,
};
use lockkeeper_proto::client::operator::OperatorClient;
use std::path::{Path, PathBuf};

/// Create a plan file, or inspect one.
///
/// A plan lists the steps from the running version to the target: who does what in which order, the point of
/// no return, the expected downtime and the temporary changes. `approve` and `apply` take that exact file.
/// `lockkeeper upgrade` does all of this in one command.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP, args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// The target version.
    #[arg(long, value_name = "VERSION", required_unless_present_any = ["amend", "clean_up", "reboot"], value_parser = crate::args::target_version)]
    to: Option<Version>,
    /// offline stops all members, migrates the database once and starts them again. rolling upgrades one
    /// member at a time without downtime; it is refused if the schema changes, and is a restart at the same
    /// version.
    #[arg(long, value_name = "STRATEGY", default_value = "offline", value_parser = ["offline", "rolling"])]
    strategy: String,
    /// Finish an upgrade that was started by hand. Members already at VERSION are health-checked and put into
    /// service, a migrated database is not migrated again, and the other members are upgraded.
    #[arg(long)]
    adopt: bool,
    /// Correct the plan of a halted or paused rollout from the current cluster file: the same steps, with new
    /// commands, URLs and limits. Finished steps are kept; failed steps are retried.
    #[arg(long, conflicts_with_all = ["to", "strategy", "adopt"])]
    amend: bool,
    /// Remove old releases, file copies and backups that earlier rollouts left. With policy.keep_upgrades it
    /// also drops failed databases that only the migration wrote to. The last upgrade can then no longer be rolled back.
    #[arg(long, conflicts_with_all = ["to", "strategy", "adopt", "amend", "timings"])]
    clean_up: bool,
    /// With --clean-up: drop this failed database too, even if it holds the only copy of users' writes. May be repeated.
    #[arg(long, value_name = "DATABASE", requires = "clean_up")]
    drop: Vec<String>,
    /// Reboot the members' hosts one at a time, each after the cluster file's `reboot.patch` command.
    #[arg(long, conflicts_with_all = ["to", "strategy", "adopt", "amend", "timings", "clean_up"])]
    reboot: bool,
    /// Take forecast and limits from what `lockkeeper rehearse` measured on clones. Refused if it was another profile, version
    /// or strategy.
    #[arg(long, value_name = "FILE", conflicts_with = "amend")]
    timings: Option<PathBuf>,
    /// Write the plan file here; - writes the plan itself to stdout.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Replace the file if it exists with different content.
    #[arg(long, requires = "output")]
    force: bool,
    /// Submit the plan for approval: approvers then find it in the console and with `lockkeeper approve`.
    #[arg(long)]
    submit: bool,
    /// Print the report as JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show a plan file. Needs no cluster.
    ///
    /// Refuses a file whose content does not match its hash. Whether the cluster file allows it is checked by
    /// approve and apply.
    #[command(after_long_help = SHOW_HELP)]
    Show {
        /// The plan file.
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// List every command that the plan runs, also in a rollback, with its host and user.
        #[arg(long)]
        commands: bool,
        /// Print the report as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Withdraw or reject the plan that is waiting for approval.
    #[command(visible_alias = "reject", after_long_help = WITHDRAW_HELP)]
    Withdraw {
        /// The reason; shown to whoever waits for the plan.
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
    },
    /// Show what differs between two plan files. Needs no cluster.
    ///
    /// One line per difference: + only in the second, - only in the first, ~ changed. Steps are compared by
    /// what they do and to what, not by their numbers.
    #[command(after_long_help = DIFF_HELP)]
    Diff {
        /// The first plan file.
        #[arg(value_name = "A")]
        first: PathBuf,
        /// The second.
        #[arg(value_name = "B")]
        second: PathBuf,
        /// Print the differences as JSON.
        #[arg(long)]
        json: bool,
    },
}

const HELP: &str = "\
Changes: nothing on any host; with -o one file here. --submit replaces any plan that is waiting.
Ctrl-C: ends this command only; no half-written file is left.
Exit codes: 0 nothing to do; 1 no plan can be made (all reasons are listed), or error; 2 changes are
  planned.
Example:
  lockkeeper plan --to 26.5.0 -o upgrade.plan
  lockkeeper plan show upgrade.plan
  lockkeeper plan --to 26.5.0 --strategy rolling -o restart.plan
  lockkeeper plan --to 26.5.0 --adopt -o rest.plan
  lockkeeper plan --to 26.5.0 --timings upgrade.timings -o upgrade.plan
  lockkeeper cluster apply cluster.toml && lockkeeper plan --amend -o amended.plan
  lockkeeper plan --reboot -o reboot.plan
  lockkeeper plan --clean-up -o clean.plan";

const SHOW_HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 shown; 1 not a plan, altered (LK2020), or of another format.
Example:
  lockkeeper plan show upgrade.plan
  lockkeeper plan show upgrade.plan --commands";

const WITHDRAW_HELP: &str = "\
Changes: the submitted plan and its approvals are discarded. Nothing on any host.
Ctrl-C: it may or may not have been withdrawn; repeating it is harmless.
Exit codes: 0 withdrawn, or no plan is waiting; 1 error; 4 rejected.
Example:
  lockkeeper plan withdraw --reason 'postponed to Sunday'";

const DIFF_HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 the plans are the same; 1 error; 2 they differ.
Example:
  lockkeeper plan diff upgrade.plan amended.plan";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    match args.command {
        Some(Command::Show { file, commands, json }) => show(context, &file, commands, json),
        Some(Command::Diff { first, second, json }) => diff(context, &first, &second, json),
        Some(Command::Withdraw { reason }) => pending::withdraw(context, &reason).await,
        None => make(context, args).await,
    }
}

async fn make(context: &Context, args: Args) -> Result<Exit, CliError> {
    let to = args.to.as_ref().map(ToString::to_string).unwrap_or_default();
    let timings = args.timings.as_deref().map(read_text).transpose()?.unwrap_or_default();
    let ask = async |client: OperatorClient| {
        if args.amend {
            client.amended_plan().await
        } else if args.reboot {
            client.reboot_plan().await
        } else if args.clean_up {
            client.clean_up_plan(args.drop.clone()).await
        } else {
            client.rehearsed_plan(to.clone(), args.strategy.clone(), args.adopt, timings.clone()).await
        }
    };
    let planned = context.session()?.look("make a plan", ask).await?;
    if !planned.faults.is_empty() {
        out::say(&planned.faults);
        return Ok(Exit::Error);
    }
    let to_stdout = args.output.as_deref() == Some(Path::new("-"));
    if args.json && !to_stdout {
        out::data(&json::pretty(&planned.json))?;
    } else if to_stdout {
        out::say(&planned.text);
    } else {
        out::data(&planned.text)?;
    }
    if planned.plan.is_empty() {
        out::say("nothing to do: no plan was made");
        return Ok(Exit::Done);
    }
    match &args.output {
        None if args.submit => {}
        None => out::say("not saved: add -o FILE to approve and apply it"),
        // Without a line end: the file is the plan to the byte.
        Some(_) if to_stdout => out::exactly(&planned.plan)?,
        Some(path) => {
            let existing = if args.force { Existing::Replace } else { Existing::Keep };
            write_text(path, &planned.plan, 0o644, existing)?;
            let file = path.display();
            let free = plan::read_plan(&file.to_string(), &planned.plan)
                .is_ok_and(|plan| plan.policy.approvals == 0);
            let next = if free { format!("apply {file}") } else { format!("approve {file} --as approver") };
            out::say(&format!("written to {file}; next: lockkeeper {next}"));
        }
    }
    if args.submit {
        if let Err(exit) = pending::submit(context, &context.session()?, &planned.plan).await? {
            return Ok(exit);
        }
        out::say(&format!("Submitted. {}", pending::HOW_TO_APPROVE));
    }
    Ok(Exit::Changes)
}

/// A plan file's plan, or the exit code after its faults were said.
pub fn read(context: &Context, path: &Path) -> Result<Result<(Plan, String), Exit>, CliError> {
    let text = read_exact_text(path)?;
    match plan::read_plan(&path.display().to_string(), &text) {
        Ok(plan) => Ok(Ok((plan, text))),
        Err(report) => {
            out::say(&faults::text(&report, context.style));
            Ok(Err(Exit::Error))
        }
    }
}

/// Box characters where a person looks, ASCII elsewhere.
pub fn glyphs(context: &Context) -> Glyphs {
    if context.style.terminal { Glyphs::Unicode } else { Glyphs::Ascii }
}

fn show(context: &Context, path: &Path, commands: bool, as_json: bool) -> Result<Exit, CliError> {
    let (plan, _) = match read(context, path)? {
        Ok(read) => read,
        Err(exit) => return Ok(exit),
    };
    if commands {
        let commands = plan::commands(&plan);
        out::data(&if as_json {
            format!("{:#}", serde_json::json!({ "plan": plan.hash, "commands": commands }))
        } else {
            render::commands::text(&commands)
        })?;
        return Ok(Exit::Done);
    }
    let report = PlanReport::new(&plan, None, Vec::new());
    if as_json {
        let text = serde_json::to_string(&report);
        let text = text.map_err(|e| CliError::BadAnswer { what: "plan show", reason: e.to_string() })?;
        out::data(&render::json::pretty(&text))?;
    } else {
        out::data(&report.text(glyphs(context)))?;
        let left = "not in the file: warnings and voters, which `lockkeeper plan` shows when it makes a plan";
        out::say(left);
    }
    Ok(Exit::Done)
}

fn diff(context: &Context, first: &Path, second: &Path, as_json: bool) -> Result<Exit, CliError> {
    let (a, b) = match (read(context, first)?, read(context, second)?) {
        (Ok((a, _)), Ok((b, _))) => (a, b),
        (Err(exit), _) | (_, Err(exit)) => return Ok(exit),
    };
    let differences = plan::diff(&a, &b);
    if as_json {
        out::data(&format!("{:#}", serde_json::json!({ "differences": differences })))?;
    } else {
        let lines: Vec<String> = differences.iter().map(ToString::to_string).collect();
        out::data(&lines.join("\n"))?;
    }
    if differences.is_empty() {
        out::say("the plans have the same steps and targets");
        return Ok(Exit::Done);
    }
    Ok(Exit::Changes)
}
