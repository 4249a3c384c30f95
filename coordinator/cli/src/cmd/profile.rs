//! `lockkeeper profile list`, `show` and `check`.

use super::Context;
use crate::{
    error::CliError,
    exit::Exit,
    files::read_text,
    out,
    render::{faults, table::Table},
};
use clap::Subcommand;
use lockkeeper_core::{
    fault::{Fault, FaultCode, Report, Severity},
    ids::ProfileName,
    profile::{BUILT_IN, Profile, ProfileCatalog, read_profile},
};
use std::path::PathBuf;

/// List, show or validate product profiles.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the built-in profiles.
    #[command(after_long_help = LIST_HELP)]
    List {
        /// Print names, digests and descriptions as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Print a built-in profile with its parameters, stages, health checks and rollback, for example as a
    /// template.
    #[command(after_long_help = SHOW_HELP)]
    Show {
        /// Its name, from `lockkeeper profile list`.
        name: ProfileName,
    },
    /// Validate a profile and list all its errors.
    #[command(after_long_help = CHECK_HELP)]
    Check {
        /// The profile (TOML); - for stdin.
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Print the errors as JSON.
        #[arg(long)]
        json: bool,
    },
}

const LIST_HELP: &str = "\
Changes: nothing; needs no cluster.
Ctrl-C: ends this command only.
Exit codes: 0 listed.
Example:
  lockkeeper profile list";

const SHOW_HELP: &str = "\
Changes: nothing; needs no cluster.
Ctrl-C: ends this command only.
Exit codes: 0 shown; 1 there is no such profile.
Example:
  lockkeeper profile show generic > mine.toml";

const CHECK_HELP: &str = "\
Changes: nothing; needs no cluster.
Ctrl-C: ends this command only.
Exit codes: 0 valid; 1 errors.
Example:
  lockkeeper profile check mine.toml
  lockkeeper cluster check cluster.toml --profile mine.toml";

pub fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    match args.command {
        Command::List { json } => list(json),
        Command::Show { name } => show(context, &name),
        Command::Check { file, json } => check(context, &file, json),
    }
}

fn list(as_json: bool) -> Result<Exit, CliError> {
    let catalog = ProfileCatalog::built_in();
    if as_json {
        let all: Vec<_> = catalog
            .iter()
            .map(|p| {
                serde_json::json!({
                    "name": p.name.as_str(),
                    "about": p.about,
                    "digest": p.digest.0,
                    "superseded_by": null,
                })
            })
            .collect();
        out::data(&format!("{:#}", serde_json::json!({ "profiles": all })))?;
        return Ok(Exit::Done);
    }
    let mut table = Table::new(["NAME", "DIGEST", "ABOUT"]);
    for p in catalog.iter() {
        table.row([p.name.to_string(), p.digest.0.chars().take(8).collect(), p.about.clone()]);
    }
    out::data(&table.text())?;
    Ok(Exit::Done)
}

fn show(context: &Context, name: &ProfileName) -> Result<Exit, CliError> {
    let named = |text: &str| read_profile("built-in", text).is_ok_and(|p: Profile| p.name == *name);
    match BUILT_IN.iter().find(|(_, text)| named(text)) {
        Some((_, text)) => {
            out::data(text)?;
            Ok(Exit::Done)
        }
        None => {
            let known: Vec<String> = ProfileCatalog::built_in().iter().map(|p| p.name.to_string()).collect();
            let unknown =
                || Fault::new(FaultCode::UnknownProfile, format!("there is no built-in profile {name}"));
            let fault = ProfileCatalog::removed(name).unwrap_or_else(unknown).allowed(known.join(", "));
            out::say(&faults::text(&Report::one(fault), context.style));
            Ok(Exit::Error)
        }
    }
}

fn check(context: &Context, file: &std::path::Path, as_json: bool) -> Result<Exit, CliError> {
    let (exit, report) = match read_profile(&file.display().to_string(), &read_text(file)?) {
        Ok(profile) => {
            let steps: usize = profile.stages.iter().map(|stage| stage.steps.len()).sum();
            let doubts = profile.doubts();
            let verdict = if doubts.is_empty() { "is valid" } else { "upgrades no database as it is" };
            out::say(&format!(
                "profile {} {verdict}: {} stages, {steps} steps, digest {}",
                profile.name,
                profile.stages.len(),
                profile.digest
            ));
            let warning = |fault| Fault { severity: Severity::Warning, ..fault };
            (Exit::Done, Report::new(doubts.into_iter().map(warning).collect(), String::new()))
        }
        Err(report) => (Exit::Error, report),
    };
    if !as_json && !report.faults.is_empty() {
        out::say(&faults::text(&report, context.style));
    }
    if as_json {
        let text = serde_json::to_string(&report);
        let text = text.map_err(|e| CliError::BadAnswer { what: "profile check", reason: e.to_string() })?;
        out::data(&crate::render::json::pretty(&text))?;
    }
    Ok(exit)
}
