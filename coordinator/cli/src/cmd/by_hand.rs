//! `lockkeeper manual`: what a step wants of a person on this host, and that person's answer.

use super::{Context, home};
use crate::{
    dialog::{self, Dialog},
    error::CliError,
    exit::Exit,
    out,
};
use clap::{Subcommand, builder::NonEmptyStringValueParser};
use lockkeeper_platform::process::user_name;
use std::path::PathBuf;

/// Complete a manual step, such as a vendor's dialog.
///
/// `lockkeeper status --why` names the member that is waiting. Run these commands there, as an administrator.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// This node's agent.toml.
    #[arg(long, global = true, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
    config: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show what a step waits for, with the login for it.
    #[command(after_long_help = help("nothing.", "0 shown, or nothing waits", "show"))]
    Show,
    /// Report that the manual step is done.
    #[command(after_long_help = help("the step continues, and the login that was shown ends.", ANSWERED, "done"))]
    Done,
    /// Report that the manual step failed.
    #[command(after_long_help = help("the step fails, and the login that was shown ends.", ANSWERED, "failed --reason 'error 1603'"))]
    Failed {
        /// What went wrong, for the history.
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        reason: String,
    },
    /// Confirm a condition that cannot be checked automatically. Valid on this host, for an hour or until a rollout ends.
    #[command(after_long_help = help("a step that asks for one of these words continues.", "0 noted", "confirm support account"))]
    Confirm {
        /// As the step names it.
        #[arg(value_name = "WORD", required = true, value_parser = word)]
        words: Vec<String>,
    },
    /// For profiles: ask whether somebody has confirmed a word.
    #[command(after_long_help = help("nothing.", "0 it is confirmed; 3 it is not", "confirmed support"))]
    Confirmed {
        /// Lowercase letters, digits, dots and hyphens.
        #[arg(value_parser = word)]
        word: String,
    },
    /// For profiles: wait until a person has done what the step's `by_hand` says.
    #[command(after_long_help = help("what `show` prints, until it ends; earlier confirmations are forgotten.", WAITED, "wait"))]
    Wait,
}

const ANSWERED: &str = "0 reported; 1 no step is waiting (LK7451)";
const WAITED: &str = "0 it is done; 1 it has failed (LK7452), or the step has no by_hand (LK7451)";

fn help(changes: &str, codes: &str, example: &str) -> String {
    format!(
        "Changes: {changes}\nCtrl-C: ends this command only.\nExit codes: {codes}; 64 wrong usage.\nExample:\n  lockkeeper manual {example}"
    )
}

/// It names a file.
fn word(text: &str) -> Result<String, &'static str> {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-.+_".contains(c);
    let is_word = (1..=100).contains(&text.len()) && text.chars().all(fits);
    is_word.then(|| text.to_lowercase()).ok_or("up to 100 letters, digits and -.+_ are allowed")
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let dialog = match home::data(context, &args.config)? {
        Ok(data) => Dialog::at(&data),
        Err(exit) => return Ok(exit),
    };
    match args.command {
        Command::Show => match dialog.open()? {
            Some(question) => out::data(&format!(
                "{question}then:        lockkeeper manual done\nif it fails: lockkeeper manual failed --reason TEXT"
            ))?,
            None => out::say("no manual step is waiting on this host; see lockkeeper status --why"),
        },
        Command::Done => {
            dialog.answer(None)?;
            out::say("the step continues");
        }
        Command::Failed { reason } => {
            dialog.answer(Some(&reason))?;
            out::say("the step fails; lockkeeper status --why says what comes next");
        }
        Command::Confirm { words } => {
            words.iter().try_for_each(|word| dialog.confirm(word, &user_name()))?;
            out::say(&format!("confirmed on this host, for an hour: {}", words.join(", ")));
        }
        Command::Confirmed { word } => {
            let Some(by) = dialog.confirmed(&word)? else {
                out::say(&format!("to confirm it, run on this host: lockkeeper manual confirm {word}"));
                return Ok(Exit::Blocked);
            };
            out::data(&format!("{by} has confirmed {word}"))?;
        }
        Command::Wait => dialog.ask(&dialog::question()?).await?,
    }
    Ok(Exit::Done)
}
