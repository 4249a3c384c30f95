//! Changes to server lines that leave every other byte as it is.

use super::{UpstreamServer, parse, syntax::line_end};
use std::ops::Range;

/// The first line of Lockkeeper's file.
pub const HEADER: &str =
    "# Lockkeeper adds and removes `down` here. You may edit the servers between rollouts.\n";

/// The directive that puts Lockkeeper's file into an upstream.
pub fn include(upstream: &str) -> String {
    format!("include lockkeeper/{upstream}.servers;")
}

/// Adds or removes `down` on each line of this server.
pub fn set_down(text: &str, address: &str, down: bool) -> String {
    let mut edited = text.to_owned();
    for directive in parse(text).iter().rev() {
        if !UpstreamServer::of("", directive).is_some_and(|server| server.is(address) && server.down != down)
        {
            continue;
        }
        if down && let Some((_, last)) = directive.words.last() {
            edited.insert_str(last.end, " down");
        }
        for (_, span) in directive.words.iter().skip(2).rev().filter(|(word, _)| word == "down") {
            edited.replace_range(text[..span.start].trim_end_matches([' ', '\t']).len()..span.end, "");
        }
    }
    edited
}

/// With the server line of the gate at this port if no other server takes requests, else without one.
pub fn with_gate(text: &str, port: Option<u16>) -> String {
    const MARK: &str = "# Lockkeeper holds requests here";
    let text: String = text.split_inclusive('\n').filter(|line| !line.trim_end().ends_with(MARK)).collect();
    match port.filter(|_| super::servers(&text).iter().all(|server| server.down || server.backup)) {
        Some(port) => format!("server 127.0.0.1:{port} max_fails=0; {MARK}\n{text}"),
        None => text,
    }
}

/// Cuts directives out, each with the comment behind it, and puts `instead` in the place of the first. Returns the rest and the cut lines.
pub fn cut(text: &str, spans: &[Range<usize>], instead: &str) -> (String, String) {
    let (mut rest, mut lines) = (text.to_owned(), String::new());
    for (index, span) in spans.iter().enumerate().rev() {
        let line_end = line_end(text, span.end);
        let behind = text[span.end..line_end].trim_end();
        let ends_line = behind.is_empty() || behind.trim_start().starts_with('#');
        let end = if ends_line { span.end + behind.len() } else { span.end };
        lines.insert_str(0, &format!("{}\n", &text[span.start..end]));
        match indent(text, span.start) {
            _ if index == 0 && !instead.is_empty() => rest.replace_range(span.start..end, instead),
            Some(indent) if ends_line => {
                rest.replace_range(span.start - indent.len()..text.len().min(line_end + 1), "")
            }
            Some(_) => rest.replace_range(span.start..end, ""),
            None => rest.replace_range(text[..span.start].trim_end_matches([' ', '\t']).len()..end, ""),
        }
    }
    (rest, lines)
}

/// Replaces an `include` with the lines of Lockkeeper's file.
pub fn paste(text: &str, include: Range<usize>, included: &str) -> String {
    let lines: Vec<&str> = included.strip_prefix(HEADER).unwrap_or(included).lines().collect();
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let between = match indent(text, include.start) {
        None if !lines.iter().any(|line| line.contains('#')) => " ".to_owned(),
        indent => format!("{newline}{}", indent.unwrap_or_default()),
    };
    let mut pasted = lines.join(&between);
    // A comment would swallow the rest of the line.
    if pasted.contains('#') && !text[include.end..line_end(text, include.end)].trim().is_empty() {
        pasted += newline;
    }
    format!("{}{pasted}{}", &text[..include.start], &text[include.end..])
}

/// What precedes this place on its line, if that is blank.
fn indent(text: &str, at: usize) -> Option<&str> {
    text[..at].rsplit('\n').next().filter(|before| before.trim().is_empty())
}
