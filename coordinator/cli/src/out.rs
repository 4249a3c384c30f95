//! Where text goes: data to stdout, everything else to stderr. Knows whether a person looks, and whether colours are
//! wanted; knows nothing of what is said.

use crate::{error::CliError, render::fold};
use std::{
    io::{self, IsTerminal as _, Write as _},
    sync::atomic::{AtomicBool, Ordering},
};

/// The widest line of a question.
const QUESTION_WIDTH: usize = 80;

static DIVERTED: AtomicBool = AtomicBool::new(false);

/// While this is on, data goes to stderr too. For a command that prints one result after the output of several others.
pub fn divert(on: bool) {
    DIVERTED.store(on, Ordering::Relaxed);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Style {
    /// Stdout is a terminal: a person looks.
    pub terminal: bool,
    /// Stderr is one.
    pub errors_terminal: bool,
    /// Colours may be used; they never say anything alone.
    pub colour: bool,
}

impl Style {
    /// As this process finds it. `no_color` is the variable `NO_COLOR`, see no-color.org.
    pub fn detect(no_color: bool) -> Self {
        // One that calls itself dumb neither redraws lines nor knows colours.
        let able = std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        let terminal = able && io::stdout().is_terminal();
        let errors_terminal = able && io::stderr().is_terminal();
        Self { terminal, errors_terminal, colour: !no_color && terminal && errors_terminal }
    }
}

/// Writes data, with a line end if it has none. A reader that went away (`| head`) wanted no more; that is no error.
pub fn data(text: &str) -> Result<(), CliError> {
    let end = if text.ends_with('\n') || text.is_empty() { "" } else { "\n" };
    exactly(&format!("{text}{end}"))
}

/// Writes a text for people: on a terminal its long lines are folded, elsewhere it stays as it is.
pub fn view(text: &str) -> Result<(), CliError> {
    match terminal_size::terminal_size_of(io::stdout()) {
        Some((terminal_size::Width(width), _)) => data(&fold::lines(text, width.into())),
        None => data(text),
    }
}

/// Writes data to the byte.
pub fn exactly(text: &str) -> Result<(), CliError> {
    if DIVERTED.load(Ordering::Relaxed) {
        say(text);
        return Ok(());
    }
    to_reader(&mut io::stdout().lock(), text)
}

/// Writes to a reader who may have gone, which is no error.
pub fn to_reader(out: &mut impl io::Write, text: &str) -> Result<(), CliError> {
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        other => other.map_err(CliError::Output),
    }
}

/// Says something that is not data.
pub fn say(text: &str) {
    // Nothing is left to do when stderr itself is gone.
    let _ = writeln!(io::stderr().lock(), "{}", text.trim_end_matches('\n'));
}

/// `LK7011` unless a question could be asked.
pub fn require_terminal() -> Result<(), CliError> {
    if io::stdin().is_terminal() && io::stderr().is_terminal() { Ok(()) } else { Err(CliError::NeedsYes) }
}

/// What a person types after a prompt; none at the end of the input.
pub fn read_line(prompt: &str) -> Result<Option<String>, CliError> {
    let _ = write!(io::stderr().lock(), "{prompt} ");
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    let length = read.map_err(|source| CliError::Start { action: "read the answer", source })?;
    Ok((length > 0).then_some(answer))
}

/// Asks a question that only `y` or `yes` answers with yes; the default is no. `LK7011` without a person to ask.
pub fn confirm(question: &str) -> Result<(), CliError> {
    require_terminal()?;
    let answer = read_line(&fold::lines(&format!("{question} [y/N]"), QUESTION_WIDTH))?.unwrap_or_default();
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(CliError::Declined),
    }
}
