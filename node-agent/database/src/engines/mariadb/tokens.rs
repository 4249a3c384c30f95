//! Splits statements, without being misled by what stands in quotes, parentheses or comments.

use regex::bytes::{Match, Regex};
use std::sync::LazyLock;

/// Comments, strings, quoted names, words, and any other character. What an executable comment holds is code.
static TOKEN: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(
        r#"(?xs-u) /\*M?!\d* | /\*.*?\*/ | (?:--[\ \t]|\#)[^\n]* | '(?:[^'\\]|\\.|'')*' | "(?:[^"\\]|\\.|"")*" | `(?:[^`]|``)*`
           | [\w$@\x80-\xff]+ | \S"#,
    )
    .ok()
});

pub(super) fn all(text: &[u8]) -> impl Iterator<Item = Match<'_>> {
    TOKEN.iter().flat_map(|token| token.find_iter(text))
}

/// The parts of `text` between separators that stand outside of quotes, parentheses and comments; none is empty.
pub(super) fn split(text: &str, is_separator: impl Fn(u8) -> bool) -> Vec<&str> {
    let (mut outside, mut depth, mut next) = (Vec::new(), 0_usize, 0);
    for token in all(text.as_bytes()) {
        let (before, is_outside) = (next..token.start(), depth == 0);
        outside.extend(before.filter(|_| is_outside));
        next = token.end();
        match token.as_bytes() {
            b"(" => depth += 1,
            b")" => depth = depth.saturating_sub(1),
            b"*" if text[next..].starts_with('/') => depth = depth.saturating_sub(1),
            // An executable comment begins.
            [b'/', b'*', ..] if !token.as_bytes().ends_with(b"*/") => depth += 1,
            [b'\'' | b'"' | b'`' | b'/' | b'-' | b'#', ..] => {}
            _ => outside.extend(token.range().filter(|_| is_outside)),
        }
    }
    let ends = outside.into_iter().filter(|at| is_separator(text.as_bytes()[*at])).chain([text.len()]);
    let parts = ends.scan(0, |begin, end| Some(&text[std::mem::replace(begin, end + 1)..end]));
    parts.map(str::trim).filter(|part| !part.is_empty()).collect()
}

/// Words, each with the quotes and parentheses that touch it. Comments that the server would not execute are its own notes,
/// such as the storage format of an old column, and are left out.
pub(super) fn words(text: &str) -> Vec<&str> {
    let is_note =
        |word: &str| word.starts_with("/*") && !word.starts_with("/*!") && !word.starts_with("/*M!");
    split(text, |byte| byte.is_ascii_whitespace()).into_iter().filter(|word| !is_note(word)).collect()
}

/// A name without its quotes.
pub(super) fn unquoted(name: &str) -> String {
    let quoted = ["`", "\""]
        .into_iter()
        .find_map(|quote| Some((quote, name.strip_prefix(quote)?.strip_suffix(quote)?)));
    quoted.map_or_else(|| name.to_owned(), |(quote, inner)| inner.replace(&quote.repeat(2), quote))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_parentheses_and_comments_hold_together() {
        let column = r"`a ``b` time(3) /* mariadb-5.3 */ /*M!100301 COMPRESSED*/ DEFAULT f(1, ') ') COMMENT 'it''s \' /* ä */'";
        let expected = [
            "`a ``b`",
            "time(3)",
            "/*M!100301 COMPRESSED*/",
            "DEFAULT",
            "f(1, ') ')",
            "COMMENT",
            r"'it''s \' /* ä */'",
        ];
        assert_eq!(words(column), expected);
        assert_eq!(unquoted(expected[0]), "a `b");
        for unfinished in ["a 'b", "a (b", "a /*! b", r"a '\"] {
            assert_eq!(split(unfinished, |byte| byte == b' ').len(), 2, "{unfinished}");
        }
    }
}
