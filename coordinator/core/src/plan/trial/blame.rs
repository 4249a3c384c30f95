//! Whether a failure in the sandbox is the upgrade's own.

use super::{TrialReport, TrialVerdict};

/// What programs print when they meet a limit of the sandbox that nothing else observes. Commands run in the C locale.
const SANDBOX_WORDS: [&str; 13] = [
    "through socket",
    "read-only file system",
    "invalid cross-device link",
    "overlayfs",
    "network is unreachable",
    "connection refused",
    "econnrefused",
    "refused connection",
    "failed to connect to bus",
    "scope bus via",
    "running in chroot",
    "booted with systemd",
    "docker daemon",
];

const ERROR_WORDS: [&str; 9] =
    ["error", "fatal", "exception", "panic", "failed", "denied", "cannot", "invalid", "severe"];

/// Lines shown of the first errors, and as many of the last.
const SHOWN: usize = 4;

fn lines_with<'a>(output: &'a str, words: &'a [&str]) -> impl Iterator<Item = &'a str> {
    // Frames of a stack trace name their methods, whatever went wrong.
    let lines = output.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("at "));
    lines.filter(|line| {
        let line = line.to_ascii_lowercase();
        words.iter().any(|word| line.contains(word))
    })
}

impl TrialReport {
    /// Notes a command that failed after printing `output`, while the sandbox `refused` these things. `hidden` are directories
    /// that it could not show. A `sql_error` of the database's own that the command reports outweighs all of that.
    pub fn blame(
        &mut self,
        output: &str,
        mut refused: Vec<String>,
        hidden: &[String],
        sql_error: Option<&str>,
    ) -> TrialVerdict {
        let mut errors: Vec<&str> = lines_with(output, &ERROR_WORDS).collect();
        let is_own = sql_error.is_some_and(|error| output.contains(error));
        if errors.is_empty() {
            errors = lines_with(output, &[""]).collect();
        }
        if errors.len() > 2 * SHOWN {
            errors.drain(SHOWN..errors.len() - SHOWN);
        }
        self.errors = errors.into_iter().map(str::to_owned).collect();
        refused.extend(
            hidden.iter().filter(|path| output.contains(*path)).map(|path| format!("the files below {path}")),
        );
        if refused.is_empty() {
            refused.extend(
                lines_with(output, &SANDBOX_WORDS).take(1).map(|line| format!("by its output: {line}")),
            );
        }
        let verdict = if is_own || refused.is_empty() { TrialVerdict::Failed } else { TrialVerdict::Open };
        self.refused.splice(..0, refused);
        verdict
    }
}
