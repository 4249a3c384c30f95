//! Where a command's output begins in a text that reports on the command.
//!
//! Output can hold rows and secrets, so only operators read it. Agents of every release append it to their own sentence, and the log
//! keeps that text as it is. So it is told apart when the text is shown, by the words that introduce it. Nothing marks its end:
//! all that follows those words is withheld.

/// What is shown in its place.
const WITHHELD: &str = "; the output is shown only to operators";

/// Introduces the last lines that a failed command printed.
pub const SEPARATOR: &str = "; output: ";

/// How an agent's own words end, and what then introduces the output. `#` is a number. Logs outlive releases, so no row is ever
/// removed. A new message that quotes a program uses [`SEPARATOR`].
const INTRODUCTIONS: &[(&str, &str)] = &[
    ("", SEPARATOR),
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

/// What an agent adds behind the output of a failed migration.
const AFTERWORDS: [&str; 3] = [
    "; whether the database was modified (",
    "; the database was modified (",
    "; the database has the new version (",
];

fn ends_with(text: &str, pattern: &str) -> bool {
    let Some((before, after)) = pattern.split_once('#') else { return text.ends_with(pattern) };
    text.strip_suffix(after).is_some_and(|text| {
        let rest = text.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-');
        rest.len() < text.len() && rest.ends_with(before)
    })
}

/// The agent's own words, and all from the output on. None if the text quotes nothing.
fn split(text: &str) -> Option<(&str, &str)> {
    let introduced = INTRODUCTIONS.iter().filter_map(|(ending, separator)| {
        let mut places = text.match_indices(separator).map(|(at, _)| (at, at + separator.len()));
        places.find(|(end, start)| {
            ends_with(&text[..*end], ending)
                && (ending.is_empty() || !EXPLANATIONS.iter().any(|ours| text[*start..].starts_with(ours)))
        })
    });
    let quoted = QUOTATIONS.iter().filter_map(|words| text.find(words).map(|at| (at, at + words.len() - 1)));
    let (end, start) = introduced.chain(quoted).min()?;
    Some((&text[..end], &text[start..]))
}

/// The output that a text quotes; empty if none.
pub fn of(text: &str) -> &str {
    let Some((_, output)) = split(text) else { return "" };
    let end = AFTERWORDS.iter().filter_map(|words| output.rfind(words)).max();
    end.map_or(output, |end| &output[..end])
}

/// Removes the output from a text, and says that there is some.
pub fn withhold(text: &mut String) {
    if let Some((own, _)) = split(text) {
        text.truncate(own.len());
        text.push_str(WITHHELD);
    }
}

/// The same for every string of a JSON text. All else stays as it is, also the order of keys.
pub fn withheld_in_json(json: &str) -> String {
    let (mut shown, mut rest) = (String::with_capacity(json.len()), json);
    while let Some(at) = rest.find('"') {
        shown.push_str(&rest[..at]);
        let mut strings = serde_json::Deserializer::from_str(&rest[at..]).into_iter::<String>();
        let Some(Ok(mut text)) = strings.next() else { return shown };
        withhold(&mut text);
        shown.push_str(&serde_json::Value::String(text).to_string());
        rest = &rest[at + strings.byte_offset()..];
    }
    shown + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn withheld(text: &str) -> String {
        let mut text = text.to_owned();
        withhold(&mut text);
        text
    }

    /// As the agents of 0.1.0 to 0.3.0 wrote them.
    #[test]
    fn no_release_has_stored_output_that_is_not_found() {
        for (own, rest) in [
            ("migrate exited with status 3", "; output: ROW\nexited with status 1: x; output: y"),
            ("migrate ended with status 3", "; it said: ROW"),
            ("migrate timed out after 5s and was killed", "; output: ROW"),
            ("migrate exited with status 3", "; output: another installation is in progress ROW"),
            ("setup exited with status 1618: another installation is in progress", "; output: ROW"),
            ("whether its command did anything is unknown", "; its runner said: ROW"),
            ("whether its command did anything is unknown", "; step-runner output: ROW"),
            ("ctl ended with status 0", ": ROW"),
            ("ctl exited with status 3, but it is not stopped", ": ROW"),
            ("ctl: Exited(-1)", ": ROW; known answers: status 0 running, 3 stopped"),
            ("pg_restore: exit 1", ": ROW"),
            ("pg_dump: was ended by a signal or its limit", ": ROW"),
            ("nginx -t -T failed", ": ROW"),
            ("curl: expected \"ok\" in its output", ", found \"ROW\""),
            ("app.log: nothing may match ERROR", ", found \"ROW\""),
            ("app.log", ": found \"ROW\", which matches the forbidden pattern ERROR"),
            ("/state: expected \"up\"", ", found Some(\"ROW\")"),
            ("by its output", ": ROW"),
        ] {
            let text = format!("{own}{rest}");
            assert_eq!(withheld(&text), format!("{own}{WITHHELD}"));
            assert_eq!(withheld(&withheld(&text)), withheld(&text));
            assert!(of(&text).contains("ROW"), "{text}");
        }
    }

    #[test]
    fn our_own_words_stay() {
        for text in [
            "step 16 failed: LK5002",
            "expected status 200, found 503",
            "migrate exited with status 3; allowed: [0, 2]",
            "setup exited with status 3010: it succeeded, and the machine has to be restarted",
        ] {
            assert_eq!((withheld(text).as_str(), of(text)), (text, ""));
        }
        assert_eq!(of("m exited with status 1; output: ü; the database was modified (schema 2)"), "ü");
    }

    #[test]
    fn json_keeps_all_but_the_output() {
        let json = r#"{"z":18446744073709551615,"a":["\"ü\\","m failed; output: \"ROW\"\n"],"b":null}"#;
        let wanted = format!(r#"{{"z":18446744073709551615,"a":["\"ü\\","m failed{WITHHELD}"],"b":null}}"#);
        assert_eq!(withheld_in_json(json), wanted);
    }
}
