//! Splits what SHOW CREATE prints, without being misled by what stands in quotes, parentheses or comments.

/// The parts of `text` between separators that stand outside of all those; none is empty.
pub(super) fn split(text: &str, is_separator: impl Fn(u8) -> bool) -> Vec<&str> {
    let bytes = text.as_bytes();
    let (mut parts, mut begin, mut depth, mut at) = (Vec::new(), 0, 0_usize, 0);
    while let Some(&byte) = bytes.get(at) {
        match byte {
            b'\'' | b'"' | b'`' => at = closing_quote(bytes, at),
            b'/' if bytes.get(at + 1) == Some(&b'*') => {
                at = text[at..].find("*/").map_or(bytes.len(), |end| at + end + 1);
            }
            b'(' => depth += 1,
            b')' => depth = depth.saturating_sub(1),
            _ if depth == 0 && is_separator(byte) => {
                parts.push(&text[begin..at]);
                begin = at + 1;
            }
            _ => {}
        }
        at += 1;
    }
    parts.push(&text[begin..]);
    parts.into_iter().map(str::trim).filter(|part| !part.is_empty()).collect()
}

/// A doubled quote reads as two quoted texts in a row, which comes to the same.
fn closing_quote(bytes: &[u8], opening: usize) -> usize {
    let (quote, mut at) = (bytes[opening], opening + 1);
    while bytes.get(at).is_some_and(|byte| *byte != quote) {
        at += if quote == b'\'' && bytes[at] == b'\\' { 2 } else { 1 };
    }
    at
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
        for unfinished in ["a 'b", "a (b", "a /* b", r"a '\"] {
            assert_eq!(split(unfinished, |byte| byte == b' ').len(), 2, "{unfinished}");
        }
    }
}
