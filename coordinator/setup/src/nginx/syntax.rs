//! Splits one configuration file into directives, keeping their places. nginx itself decides whether a file is valid.

use std::ops::Range;

/// Blocks below this depth are not told apart.
const DEPTH_MAX: usize = 64;

/// `name argument…;` or `name argument… { … }`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Directive {
    /// Name and arguments without their quotes, each with its place.
    pub words: Vec<(String, Range<usize>)>,
    /// From the name to the `;` or `{`, inclusive.
    pub span: Range<usize>,
    pub block: Vec<Directive>,
}

impl Directive {
    /// The name is word 0. Empty if there is no such word.
    pub fn word(&self, index: usize) -> &str {
        self.words.get(index).map_or("", |(word, _)| word)
    }
}

/// The top-level directives of a file.
pub fn parse(text: &str) -> Vec<Directive> {
    block(text, &mut 0, 0)
}

fn block(text: &str, at: &mut usize, depth: usize) -> Vec<Directive> {
    let (mut all, mut words) = (Vec::new(), Vec::<(String, Range<usize>)>::new());
    while let Some(&byte) = text.as_bytes().get(*at) {
        match byte {
            b'#' => *at = line_end(text, *at),
            b'}' => {
                *at += 1;
                if depth > 0 {
                    break;
                }
            }
            b';' | b'{' => {
                let start = words.first().map_or(*at, |(_, span)| span.start);
                *at += 1;
                let mut directive =
                    Directive { words: std::mem::take(&mut words), span: start..*at, block: Vec::new() };
                if byte == b'{' && directive.word(0).ends_with("_by_lua_block") {
                    skip_lua(text, at);
                } else if byte == b'{' && depth < DEPTH_MAX {
                    directive.block = block(text, at, depth + 1);
                }
                all.push(directive);
            }
            _ if byte.is_ascii_whitespace() => *at += 1,
            _ => words.push(word(text, at)),
        }
    }
    all
}

pub(super) fn line_end(text: &str, at: usize) -> usize {
    text[at..].find('\n').map_or(text.len(), |end| at + end)
}

fn word(text: &str, at: &mut usize) -> (String, Range<usize>) {
    let start = *at;
    let mut chars = text[start..].char_indices().peekable();
    let quote = chars.next_if(|(_, c)| matches!(c, '"' | '\'')).map(|(_, c)| c);
    let mut word = String::new();
    *at = text.len();
    while let Some((offset, c)) = chars.next() {
        let separates = c.is_ascii_whitespace() || c == ';' || c == '{' && !word.ends_with('$');
        if quote.map_or(separates, |quote| c == quote) {
            *at = start + offset + usize::from(quote.is_some());
            break;
        }
        word.extend(if c == '\\' { chars.next().map(|(_, c)| c) } else { Some(c) });
    }
    (word, start..*at)
}

/// Lua has other comments, and `#` is an operator there.
fn skip_lua(text: &str, at: &mut usize) {
    let mut depth = 1;
    while depth > 0 {
        match &text.as_bytes()[*at..] {
            [] => return,
            [b'-', b'-', ..] => *at = line_end(text, *at),
            [b'"' | b'\'', ..] => drop(word(text, at)),
            [byte, ..] => {
                depth += i32::from(*byte == b'{') - i32::from(*byte == b'}');
                *at += 1;
            }
        }
    }
}
