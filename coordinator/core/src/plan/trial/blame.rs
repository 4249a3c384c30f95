//! Whether a failure in the sandbox is the upgrade's own. It is, unless the sandbox was seen to refuse or hide something.

use super::{TrialReport, TrialVerdict};

/// They only choose the lines that are shown.
const ERROR_WORDS: [&str; 9] =
    ["error", "fatal", "exception", "panic", "failed", "denied", "cannot", "invalid", "severe"];

/// How programs mark an error. Unlike [`ERROR_WORDS`], these do not occur in the output of a sound migration.
const ERROR_MARKS: [&str; 8] = [
    "ERROR",
    "FATAL",
    "SEVERE",
    "PANIC",
    "Error:",
    "error:",
    "Exception:",
    "Traceback (most recent call last)",
];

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

fn first_and_last(mut lines: Vec<&str>) -> Vec<String> {
    if lines.len() > 2 * SHOWN {
        lines.drain(SHOWN..lines.len() - SHOWN);
    }
    lines.into_iter().map(str::to_owned).collect()
}

impl TrialReport {
    /// Keeps the errors in the `output` of a migration that reported success. `sql_error` is the last one of the server.
    pub fn keep_errors(&mut self, output: &str, sql_error: Option<&str>) {
        let is_word = |line: &str, mark: &str| {
            let is_name = |next: Option<char>| next.is_some_and(|next| next.is_alphanumeric() || next == '_');
            let whole = |(at, _): (usize, &str)| {
                let (before, after) =
                    (line[..at].chars().next_back(), line[at + mark.len()..].chars().next());
                mark.ends_with(':') || !(is_name(before) || is_name(after))
            };
            line.match_indices(mark).any(whole)
        };
        let is_error = |line: &&str| {
            sql_error.is_some_and(|error| line.contains(error))
                || ERROR_MARKS.iter().any(|mark| is_word(line, mark))
        };
        let errors: Vec<&str> = output.lines().map(str::trim).filter(is_error).collect();
        if !errors.is_empty() {
            self.errors = first_and_last(errors);
            self.notes.insert(0, "the migration reported success, but printed errors; read them".to_owned());
        }
    }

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
        self.errors = first_and_last(errors);
        refused.extend(
            hidden.iter().filter(|path| output.contains(*path)).map(|path| format!("the files below {path}")),
        );
        let verdict = if is_own || refused.is_empty() { TrialVerdict::Failed } else { TrialVerdict::Open };
        self.refused.splice(..0, refused);
        verdict
    }
}
