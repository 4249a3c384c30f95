//! Keeps secrets out of excerpts: the shown text is the original with every secret's characters replaced.

use crate::{
    fault::{Fault, FaultCode},
    path::is_absolute,
};
use std::{collections::BTreeSet, ops::Range};

/// Parts of key names whose values are secrets.
const SECRET_WORDS: [&str; 6] = ["password", "passwd", "secret", "token", "passphrase", "credential"];

/// Beginnings of values that are references or placeholders, not secrets.
const REFERENCES: [&str; 5] = ["file:", "env:", "systemd-credential:", "cmd:", "{"];

/// Whether a value under this key is a secret written down: the key says secret and the value is no reference, or
/// the value is a URL with a password in it.
pub fn looks_secret(key: &str, value: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let named = SECRET_WORDS.iter().any(|w| key.contains(w));
    let reference = value.is_empty() || REFERENCES.iter().any(|r| value.starts_with(r));
    // A path or name of a template, a query and the like are no secrets although the key says `credential`.
    (named && !reference && !is_absolute(value)) || password_in_url(value)
}

/// Whether a key is one of a secret, or a slip of the pen away from one.
pub(crate) fn nearly_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    SECRET_WORDS.iter().any(|w| key.contains(w)) || super::closest(&key, SECRET_WORDS).is_some()
}

/// `scheme://user:password@host` with a password that is no placeholder.
fn password_in_url(value: &str) -> bool {
    value.split("://").skip(1).any(|rest| {
        let authority = rest.split(['/', '?', '#', ' ']).next().unwrap_or("");
        match authority.rsplit_once('@').and_then(|(login, _)| login.split_once(':')) {
            Some((_, password)) => !password.is_empty() && !password.starts_with('{'),
            None => false,
        }
    })
}

/// What is never shown of a text, in order and without overlaps: `spans`, and whatever looks like a secret.
/// `broken` says that the text did not parse, so that nothing about its structure is sure.
pub(super) fn hidden(text: &str, spans: &[Range<usize>], broken: bool) -> Vec<Range<usize>> {
    let mut found = spans.to_vec();
    found.extend(values_of_secret_keys(text, broken));
    found.extend(passwords_in_urls(text));
    found.sort_by_key(|span| span.start);
    let mut merged: Vec<Range<usize>> = Vec::new();
    for span in found.into_iter().filter(|span| !span.is_empty()) {
        match merged.last_mut() {
            Some(last) if span.start <= last.end => last.end = last.end.max(span.end),
            Some(_) | None => merged.push(span),
        }
    }
    merged
}

/// Whether a span holds anything hidden.
pub(super) fn touches(hidden: &[Range<usize>], span: &Range<usize>) -> bool {
    let next = hidden.partition_point(|secret| secret.end <= span.start);
    hidden.get(next).is_some_and(|secret| secret.start < span.end)
}

/// The text with one `*` for each hidden character, so that lines and columns stay those of the original.
pub(super) fn covered(text: &str, hidden: &[Range<usize>]) -> String {
    let mut hidden = hidden.iter().peekable();
    let cover = |(at, c): (usize, char)| {
        while hidden.next_if(|secret| secret.end <= at).is_some() {}
        let secret = hidden.peek().is_some_and(|secret| secret.start <= at);
        if secret && !matches!(c, '\n' | '\r') { '*' } else { c }
    };
    text.char_indices().map(cover).collect()
}

/// The line in which keys are looked for.
#[derive(Clone, Copy, Default)]
struct Line {
    end: usize,
    /// The last `#` with a quote behind it.
    comment: Option<usize>,
    /// It is a comment or an intact table header, so it assigns no value.
    no_value: bool,
}

impl Line {
    fn from(text: &str, at: usize) -> Self {
        let rest = text.get(at..).unwrap_or_default();
        let line = rest.split('\n').next().unwrap_or_default();
        let quote = line.rfind(['"', '\'']).unwrap_or(0);
        let comment = line.get(..quote).and_then(|before| before.rfind('#'));
        let end = at + line.len();
        let whole = text.get(..end).and_then(|text| text.rsplit('\n').next()).unwrap_or_default();
        let code = whole.split('#').next().unwrap_or_default().trim();
        let header = code.starts_with('[')
            && code.ends_with(']')
            && code.chars().all(|c| c.is_ascii_alphanumeric() || "[]._-".contains(c));
        Self { end, comment: comment.map(|hash| at + hash), no_value: code.is_empty() || header }
    }
}

/// What stands behind `KEY =` where the key says secret. This looks at bare text, because a text with a quote too
/// few or too many parses in surprising ways; it is the last line of defence, not the only one.
fn values_of_secret_keys(text: &str, broken: bool) -> Vec<Range<usize>> {
    let lower = text.to_ascii_lowercase();
    let mut found = Vec::new();
    for word in SECRET_WORDS {
        // Matches come in order, so a line and a key are read once, however many stand in them.
        let (mut line, mut key_end) = (Line::default(), 0);
        for (start, _) in lower.match_indices(word) {
            let after = start + word.len();
            if after <= key_end {
                continue;
            }
            if after > line.end {
                line = Line::from(text, after);
            }
            let Some(rest) = text.get(after..line.end) else { continue };
            // The rest of the key, its closing quote, spaces.
            let key = rest
                .find(|c: char| !(c.is_alphanumeric() || matches!(c, '_' | '-' | '.')))
                .unwrap_or(rest.len());
            key_end = after + key;
            let Some(rest) = rest.get(key..) else { continue };
            let Some(value) = rest.trim_start_matches(['"', '\'', ' ', '\t']).strip_prefix('=') else {
                // Not `KEY = VALUE`; in a broken text it may have been meant so.
                let before = text.get(..start).unwrap_or_default();
                let placeholder =
                    rest.starts_with('}') && (before.ends_with('{') || before.ends_with("{credential."));
                if broken && !line.no_value && !placeholder {
                    found.push(key_end..line.end);
                }
                continue;
            };
            let begin = line.end - value.trim_start_matches([' ', '\t']).len();
            let value = text.get(begin..).unwrap_or_default();
            let end = end_of_value(text, begin, line);
            if broken {
                found.push(begin..end.max(line.end));
                continue;
            }
            // A table or list of a healthy text is looked at value by value by whoever reads it.
            if !is_reference(value) && !value.starts_with(['{', '[']) {
                found.push(begin..end);
            }
        }
    }
    found
}

/// A quoted reference or placeholder, or a path (a template's, say).
fn is_reference(value: &str) -> bool {
    let inner = value.trim_start_matches(['"', '\'']);
    inner.len() < value.len() && (is_absolute(inner) || REFERENCES.iter().any(|r| inner.starts_with(r)))
}

/// Where the value that begins at `begin` ends: at its closing quote, else at the end of the line.
fn end_of_value(text: &str, begin: usize, line: Line) -> usize {
    let closed = |quote: &str, within: &str| {
        let inner = within.strip_prefix(quote)?;
        Some(begin + inner.find(quote).map_or(within.len(), |n| n + 2 * quote.len()))
    };
    let value = text.get(begin..).unwrap_or_default();
    if let Some(end) = ["\"\"\"", "'''"].iter().find_map(|quote| closed(quote, value)) {
        return end;
    }
    let value = text.get(begin..line.end).unwrap_or_default();
    let end = ["\"", "'"].iter().find_map(|quote| closed(quote, value)).unwrap_or(line.end);
    // A quote inside the secret itself ends it too early: then something stands behind it that has no place there.
    let rest = text.get(end..line.end).unwrap_or("").trim_start();
    // With a `#` after that quote, what looks like a comment is the secret's other half; its own quote stands in there.
    let comment = line.comment.is_some_and(|hash| hash >= end);
    if rest.is_empty() || (rest.starts_with([',', '}', ']', '#']) && !comment) { end } else { line.end }
}

/// The hidden pieces of a text, without their quotes, the longest first: a reader of broken text may take a value
/// for a key and speak of it. Shorter ones than three characters are no secrets and occur everywhere.
pub(super) fn pieces<'t>(text: &'t str, hidden: &[Range<usize>], broken: bool) -> Vec<&'t str> {
    let lines =
        hidden.iter().filter_map(|span| text.get(span.clone())).flat_map(|piece| piece.split(['\n', '\r']));
    let mut pieces: Vec<&str> = lines.map(|piece| piece.trim_matches(['"', '\'', ' ', '\t'])).collect();
    if broken {
        let marks = ['"', '\'', ' ', '=', ',', '{', '}', '[', ']'];
        let words: Vec<&str> = pieces.iter().flat_map(|piece| piece.split(marks)).collect();
        pieces.extend(words);
    }
    pieces.retain(|piece| piece.chars().count() >= 3);
    pieces.sort_by(|a, b| b.len().cmp(&a.len()).then_with(|| a.cmp(b)));
    pieces.dedup();
    pieces
}

/// Takes hidden pieces out of what faults say of the text. What is allowed and what to do are our own words, which a secret may
/// happen to hold; only names that are known come from the file.
pub(super) fn purge(faults: &mut [Fault], pieces: &[&str]) {
    let mut texts: Vec<(&mut String, bool)> = faults
        .iter_mut()
        .flat_map(|fault| {
            let names = (fault.code == FaultCode::UnknownReference).then_some(&mut fault.allowed);
            // These describe the value and never repeat it.
            let described = matches!(fault.code, FaultCode::SecretValue | FaultCode::WrongType);
            [
                Some((&mut fault.message, true)),
                Some((&mut fault.found, described)),
                names.map(|names| (names, false)),
            ]
        })
        .flatten()
        .collect();
    // A file may have many thousand pieces; most begin with what stands in no text.
    let begins: BTreeSet<[u8; 3]> = texts
        .iter()
        .flat_map(|(text, _)| text.as_bytes().windows(3))
        .filter_map(|three| three.try_into().ok())
        .collect();
    let occurs =
        |piece: &&&str| piece.as_bytes().first_chunk::<3>().is_some_and(|three| begins.contains(three));
    for piece in pieces.iter().filter(occurs) {
        let words = piece.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b' ');
        for (text, sentence) in texts.iter_mut().filter(|(text, _)| text.contains(piece)) {
            **text = if *sentence && words { mask_quoted(text, piece) } else { text.replace(piece, "***") };
        }
    }
}

/// Masks `words` where a sentence quotes the file: in quotes, brackets or braces. Masking the sentence's own words would garble it
/// and give the secret away.
fn mask_quoted(sentence: &str, words: &str) -> String {
    let (mut closer, mut escaped) = (None, false);
    let mut masked = String::new();
    for (index, part) in sentence.split(words).enumerate() {
        if index > 0 {
            masked.push_str(if closer.is_some() { "***" } else { words });
            escaped = false;
        }
        for c in part.chars() {
            closer = match (closer, c) {
                (None, '"') => Some('"'),
                (None, '[') => Some(']'),
                (None, '{') => Some('}'),
                (Some(end), _) if end == c && !escaped => None,
                _ => closer,
            };
            escaped = c == '\\' && !escaped;
        }
        masked.push_str(part);
    }
    masked
}

/// `PASSWORD` of `://USER:PASSWORD@`.
fn passwords_in_urls(text: &str) -> Vec<Range<usize>> {
    text.match_indices("://")
        .filter_map(|(at, mark)| {
            let start = at + mark.len();
            let rest = text.get(start..)?;
            let authority =
                rest.get(..rest.find(['/', '?', '#', ' ', '"', '\'', '\n']).unwrap_or(rest.len()))?;
            let (login, _) = authority.rsplit_once('@')?;
            let (user, password) = login.split_once(':')?;
            let begin = start + user.len() + 1;
            (!password.starts_with('{')).then(|| begin..begin + password.len())
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask(text: &str, spans: &[Range<usize>], broken: bool) -> String {
        covered(text, &hidden(text, spans, broken))
    }

    #[test]
    fn values_of_secret_keys_are_hidden_and_references_are_not() {
        let text = "admin = { user = \"u\", password = \"hunter2\" }\nother = { password = \"file:/x\" }\n";
        let masked = mask(text, &[], false);
        assert_eq!(masked.len(), text.len());
        assert!(!masked.contains("hunter2") && masked.contains("file:/x") && masked.contains("\"u\""));
    }

    #[test]
    fn urls_with_passwords_are_secrets() {
        assert!(looks_secret("url", "postgresql://app:hunter2@db/x"));
        assert!(!looks_secret("url", "postgresql://{credential.user}:{credential.password}@db/x"));
        assert!(!looks_secret("url", "http://10.0.0.1:8888/v1"));
        assert!(looks_secret("db_password", "x") && !looks_secret("db_password", "env:DB"));
    }

    #[test]
    fn columns_stay_where_they_are() {
        let text = "ä = 1\npassword = \"pässwörd\" # ü\n";
        let first = [std::ops::Range { start: 0, end: 2 }];
        let masked = mask(text, &first, false);
        assert_eq!(masked.chars().count(), text.chars().count());
        assert_eq!(masked, "* = 1\npassword = ********** # ü\n");
    }

    /// Found by the property of the cluster file's reader.
    #[test]
    fn the_half_of_a_secret_that_looks_like_a_comment_is_hidden() {
        for text in [
            "password = \"\"}#hunter2\" }\n",
            "password = \"\" #'hunter2' \"\n",
            "{ password = \"x\", u = 1 } # hunter2\"\n",
        ] {
            assert!(!mask(text, &[], false).contains("hunter2"), "{text}");
        }
    }

    #[test]
    fn only_what_a_sentence_quotes_is_masked() {
        let sentence = r#"unknown key "a\"key" in [key], a key"#;
        assert_eq!(mask_quoted(sentence, "key"), r#"unknown key "a\"***" in [***], a key"#);
    }

    #[test]
    fn unterminated_secrets_are_hidden_too() {
        assert!(!mask("password = \"hunter2\n", &[], true).contains("hunter2"));
    }
}
