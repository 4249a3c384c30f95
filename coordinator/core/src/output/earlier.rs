//! Finds a program's output in the texts that agents of 0.1.0 to 0.4.0 wrote. They appended it to their own sentence without marks,
//! and the log keeps that text as it is. So it is told by the words that introduce it, and nothing marks its end.
//!
//! This is the only place that knows those words. The lists are closed: new messages use [`quoted`](super::quoted).

/// How an agent's own words end, and what then introduces the output. `#` is a number.
const INTRODUCTIONS: &[(&str, &str)] = &[
    ("", "; output: "),
    ("", "; step-runner output: "),
    // The same two, before 0.3.0.
    ("", "; it said: "),
    ("", "; its runner said: "),
    // Status commands and programs for balancers.
    ("with status #", ": "),
    ("but not all of it runs", ": "),
    ("but it is not stopped", ": "),
    (": Exited(#)", ": "),
    (": Signalled(#)", ": "),
    (": TimedOut", ": "),
    (" no state", ": "),
    (": it answered", " "),
    // Programs for databases and backups.
    (": exit #", ": "),
    ("by a signal or timed out", ": "),
    ("by a signal or its limit", ": "),
    ("backup_command open printed", " "),
    ("backup_command save printed", " "),
    ("backup_command reports", ": "),
    ("its program says", ": "),
    // nginx.
    (" -T failed", ": "),
    (" -s reload failed", ": "),
    // Trials.
    ("by its output", ": "),
];

/// Health checks quote what they found: a command's output, a line of a log, the answer to a request or a query.
const QUOTATIONS: [&str; 3] = [", found \"", ": found \"", ", found Some(\""];

/// Our own explanations of an exit status, which stand where a program's words otherwise would.
const EXPLANATIONS: [&str; 2] =
    ["it succeeded, and the machine has to be restarted", "another installation is in progress"];

/// Says that the database is still to be checked.
const PENDING_VERDICT: &str = "; whether the database was modified (";

/// What an agent adds behind the output of a failed migration.
const AFTERWORDS: [&str; 3] =
    [PENDING_VERDICT, "; the database was modified (", "; the database has the new version ("];

fn ends_with(text: &str, pattern: &str) -> bool {
    let Some((before, after)) = pattern.split_once('#') else { return text.ends_with(pattern) };
    text.strip_suffix(after).is_some_and(|text| {
        let rest = text.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-');
        rest.len() < text.len() && rest.ends_with(before)
    })
}

/// The agent's own words, and all from the output on. None if the text quotes nothing.
pub(super) fn split(text: &str) -> Option<(&str, &str)> {
    let introduced = INTRODUCTIONS.iter().filter_map(|(ending, separator)| {
        let mut places = text.match_indices(separator).map(|(at, _)| (at, at + separator.len()));
        places.find(|(end, start)| {
            ends_with(&text[..*end], ending)
                && (ending.is_empty() || !EXPLANATIONS.iter().any(|ours| text[*start..].starts_with(ours)))
        })
    });
    let quoted = QUOTATIONS.iter().filter_map(|words| text.find(words).map(|at| (at, at + words.len() - 1)));
    let (end, start) = introduced.chain(quoted).min()?;
    (start < text.len()).then(|| (&text[..end], &text[start..]))
}

/// The output in what [`split`] has found, and the agent's words behind it. A program can print those too, so they are not public.
pub(super) fn end(rest: &str) -> (&str, &str) {
    rest.split_at(AFTERWORDS.iter().filter_map(|words| rest.rfind(words)).max().unwrap_or(rest.len()))
}

/// For a screen that shows the result of that check.
pub fn without_pending_verdict(text: &str) -> &str {
    text.rsplit_once(PENDING_VERDICT).map_or(text, |(before, _)| before)
}
