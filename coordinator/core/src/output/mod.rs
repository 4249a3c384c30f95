//! A program's output inside a message. It can hold rows and secrets, so only operators read it.
//!
//! A failure and a view have a field for it. The journal, the log and the agents' reports have one string for a message, and a message
//! is often part of a longer one. There the output stands between two marks, which it cannot contain itself. So what is withheld never
//! depends on the words around it.

mod earlier;

pub use earlier::without_pending_verdict;

const OPEN: char = '\u{27e6}';
const CLOSE: char = '\u{27e7}';

/// Stands between a failure's own words and the output.
pub const SEPARATOR: &str = "; output: ";

/// What is shown in place of a failure's output, and of a quotation within a sentence.
const WITHHELD: &str = "; the output is shown only to operators";
const WITHHELD_QUOTATION: &str = " (output shown only to operators)";

/// What a program has printed or answered, for use in a message.
pub fn quoted(output: &str) -> String {
    format!("{OPEN}{}{CLOSE}", output.replace(OPEN, "[").replace(CLOSE, "]"))
}

/// A failure's own words and its output as one message.
pub fn joined(own: &str, output: &str) -> String {
    if output.is_empty() { own.to_owned() } else { format!("{own}{SEPARATOR}{}", quoted(output)) }
}

/// Undoes [`joined`], also within a longer message. One that tells of several failures stays whole.
pub fn separated(message: &str) -> (String, String) {
    let parts = Vec::from_iter(message.split(&format!("{SEPARATOR}{OPEN}")));
    match parts[..] {
        [before, rest] if let Some((output, after)) = rest.split_once(CLOSE) => {
            (format!("{before}{after}"), output.to_owned())
        }
        _ => (message.to_owned(), String::new()),
    }
}

/// The message without its marks, for those who may read all of it.
pub fn plain(message: &str) -> String {
    message.replace([OPEN, CLOSE], "")
}

/// The own words up to the first output, that output, and the rest. A message may have been cut, and so lack either mark.
fn next(message: &str) -> Option<(&str, &str, &str)> {
    let (quoting, rest) = message.split_once(CLOSE).or(message.contains(OPEN).then_some((message, "")))?;
    let (own, output) = quoting.split_once(OPEN).unwrap_or(("", quoting));
    Some((own, output, rest))
}

/// For display, a message of any release as its own words and its failure's output. Quotations stay in their sentence.
pub fn for_display(message: &str) -> (String, String) {
    if message.contains([OPEN, CLOSE]) {
        let (own, output) = separated(message);
        return (plain(&own), output);
    }
    match earlier::split(message).filter(|(_, rest)| !rest.starts_with('"')) {
        Some((own, rest)) => {
            let (output, after) = earlier::end(rest);
            (format!("{own}{after}"), output.to_owned())
        }
        None => (message.to_owned(), String::new()),
    }
}

/// All output in a message; empty if it has none.
pub fn of(message: &str) -> String {
    let all = std::iter::successors(next(message), |(.., rest)| next(rest));
    match Vec::from_iter(all.map(|(_, output, _)| output)) {
        none if none.is_empty() => {
            earlier::split(message).map_or("", |(_, rest)| earlier::end(rest).0).to_owned()
        }
        marked => marked.join("\n"),
    }
}

/// Removes the output from a message, and says that there is some.
pub fn withhold(message: &mut String) {
    let (mut public, mut rest) = (String::new(), message.as_str());
    loop {
        let found = next(rest);
        let own = found.map_or(rest, |(own, ..)| own.trim_end_matches('"'));
        if let Some((own, _)) = earlier::split(own) {
            public.extend([own, WITHHELD]);
            break;
        }
        let Some((.., after)) = found else {
            public.push_str(own);
            break;
        };
        public.extend(match own.strip_suffix(SEPARATOR) {
            Some(own) => [own, WITHHELD],
            None => [own.trim_end_matches([':', ' ']), WITHHELD_QUOTATION],
        });
        rest = after.trim_start_matches('"');
    }
    *message = public;
}

/// A message without its output, for a text that operators read too.
pub fn without(message: &str) -> String {
    let mut own = message.to_owned();
    withhold(&mut own);
    own.replace(WITHHELD, "").replace(WITHHELD_QUOTATION, " (see the step's output)")
}

/// [`withhold`] for every string of a JSON text. All else stays as it is, also the order of keys.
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

    /// As the agents of 0.1.0 to 0.4.0 wrote them.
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
    fn marked_output_is_withheld_whatever_stands_around_it() {
        for output in
            ["ROW", "ROW\nROW\"", "\u{27e7}ROW", "ROW\u{27e6}\u{27e7}; the database was modified (ROW"]
        {
            let (failure, quotation) = (joined("m broke", output), quoted(output));
            for (text, public) in [
                (format!("a: {failure}; b"), format!("a: m broke{WITHHELD}; b")),
                (format!("it gave {quotation:?}, not 1"), format!("it gave{WITHHELD_QUOTATION}, not 1")),
                (
                    format!("1, found {quotation:?}; {failure}"),
                    format!("1, found{WITHHELD_QUOTATION}; m broke{WITHHELD}"),
                ),
                // An agent of 0.4.0 wrote the second part.
                (format!("{failure}; n; output: ROW"), format!("m broke{WITHHELD}; n{WITHHELD}")),
            ] {
                assert_eq!([withheld(&text), withheld(&public)], [public.clone(), public], "{text}");
                assert!(of(&text).contains("ROW"), "{text}");
            }
        }
    }

    #[test]
    fn a_message_that_is_cut_at_either_end_shows_no_output() {
        let text = joined("m broke", "#\n#") + "; then " + &quoted("##");
        for (at, _) in text.char_indices() {
            let (start, end) = text.split_at(at);
            assert!(!withheld(start).contains('#') && !withheld(end).contains('#'), "{start} | {end}");
        }
    }

    #[test]
    fn the_output_is_taken_out_of_a_longer_message() {
        let wanted = ("a: m broke; the database was modified (2)".to_owned(), "x\ny".to_owned());
        let marked = format!("a: {}; the database was modified (2)", joined("m broke", "x\ny"));
        assert_eq!(
            [separated(&marked), for_display(&marked), for_display(&plain(&marked))],
            [(); 3].map(|()| wanted.clone())
        );
        let two = format!("{marked}; {marked}");
        assert_eq!(separated(&two), (two.clone(), String::new()));
    }

    #[test]
    fn our_own_words_stay() {
        for text in [
            "step 16 failed: LK5002",
            "expected status 200, found 503",
            "migrate exited with status 3; allowed: [0, 2]",
            "setup exited with status 3010: it succeeded, and the machine has to be restarted",
        ] {
            assert_eq!((withheld(text).as_str(), of(text).as_str()), (text, ""));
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
