//! Text of others as it may stand on a terminal: a tool's last words, a person's reason, a name. It stays text: nothing in
//! it moves the cursor, changes colours or turns the direction of writing.

use lockkeeper_core::output;
use serde_json::Value;
use std::fmt::Write as _;

/// On one line: a line break is a blank.
pub fn line(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut before = ' ';
    for c in output::plain(text).trim_end_matches(['\r', '\n']).chars() {
        match c {
            // A tool that ends its lines as Windows does breaks a line once.
            '\n' if before == '\r' => {}
            '\n' | '\r' | '\t' | '\u{b}' | '\u{c}' | '\u{85}' | '\u{2028}' | '\u{2029}' => shown.push(' '),
            other => push(&mut shown, other),
        }
        before = c;
    }
    shown
}

/// With its line breaks.
pub fn lines(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' | '\t' => shown.push(c),
            other => push(&mut shown, other),
        }
    }
    shown
}

/// Every text within JSON, each on one line: what agents answer is drawn from that. Only a field `output` keeps its lines.
pub fn json(text: &str) -> serde_json::Result<String> {
    let mut value: Value = serde_json::from_slice(text.as_bytes())?;
    each(&mut value);
    serde_json::to_string(&value)
}

/// A text without the `output` that it ends in or encloses, and that output as indented lines. Both have passed [`json`].
pub fn with_output(text: &str, output: &str) -> (String, Vec<String>) {
    let inline = format!("{}{}", output::SEPARATOR, line(output));
    if output.is_empty() || !text.contains(&inline) {
        return (text.to_owned(), Vec::new());
    }
    (text.replacen(&inline, "", 1), block(output, usize::MAX))
}

/// The last lines of a program's output, indented.
pub fn block(output: &str, most: usize) -> Vec<String> {
    let all = output.lines().skip(output.lines().count().saturating_sub(most));
    all.enumerate()
        .map(|(nth, line)| format!("  {:8}{line}", if nth == 0 { "output:" } else { "" }))
        .collect()
}

fn each(value: &mut Value) {
    match value {
        Value::String(text) => *text = line(text),
        Value::Array(all) => all.iter_mut().for_each(each),
        Value::Object(all) => all.iter_mut().for_each(|(key, value)| match value {
            Value::String(text) if key == "output" => {
                *text = Vec::from_iter(text.lines().map(line)).join("\n")
            }
            other => each(other),
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn push(shown: &mut String, c: char) {
    match c {
        '\u{1b}' => shown.push_str("\\e"),
        // Writing into a text cannot fail.
        c if c.is_control() || turns(c) => drop(write!(shown, "\\u{{{:x}}}", u32::from(c))),
        c => shown.push(c),
    }
}

/// Marks that turn the direction of writing, and separators that some terminals take for a line's end.
fn turns(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_of_others_moves_the_terminal() {
        assert_eq!(
            line("x\n\rsecond\u{1b}[31mRED\u{1b}]0;title\u{7}"),
            "x  second\\e[31mRED\\e]0;title\\u{7}"
        );
        assert_eq!(line("one\r\ntwo\r\n"), "one two");
        assert_eq!(lines("one\r\ntwo\u{202e}\u{9b}K\n"), "one\\u{d}\ntwo\\u{202e}\\u{9b}K\n");
        assert_eq!(line("Grüße, 日本 <script> `$(x)`"), "Grüße, 日本 <script> `$(x)`");
    }

    #[test]
    fn json_keeps_its_form() {
        let shown = json(r#"{"a":["x\u001b[2K\ny",1,null],"b":{"c":"plain"}}"#).unwrap();
        assert_eq!(shown, r#"{"a":["x\\e[2K y",1,null],"b":{"c":"plain"}}"#);
    }
}
