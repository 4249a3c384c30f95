//! Environment files and variables in commands, by the rules of systemd. Pure. Only for where systemd cannot run the command
//! itself, such as a trial's sandbox; the tests compare the result with systemd's.

use std::collections::BTreeMap;

pub(crate) type Environment = BTreeMap<String, String>;

pub(crate) fn assignments(words: Vec<String>) -> Environment {
    let split = words.iter().filter_map(|word| word.split_once('='));
    split.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn is_name(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// The variables of an `EnvironmentFile=`.
pub(super) fn parse(text: &str) -> Environment {
    let (mut all, mut rest) = (Environment::new(), text.trim_start());
    while !rest.is_empty() {
        let line = rest.split(['\n', '\r']).next().unwrap_or_default();
        rest = match line.split_once('=') {
            Some((name, _)) if !line.starts_with(['#', ';']) => {
                let mut after = rest[name.len() + 1..].chars();
                let value = value(&mut after);
                all.extend(is_name(name.trim_end()).then(|| (name.trim_end().to_owned(), value)));
                after.as_str()
            }
            _ => &rest[line.len()..],
        }
        .trim_start();
    }
    all
}

/// Quotes count at the beginning of a value and after other quotes. Blanks around it do not count.
fn value(text: &mut std::str::Chars<'_>) -> String {
    let (mut value, mut is_bare, mut kept) = (String::new(), false, 0);
    while let Some(c) = text.next() {
        match c {
            '\n' | '\r' => break,
            ' ' | '\t' => {
                value.extend(is_bare.then_some(c));
                continue;
            }
            '\'' if !is_bare => value.extend(text.by_ref().take_while(|c| *c != '\'')),
            '"' if !is_bare => {
                while let Some(c) = text.next().filter(|c| *c != '"') {
                    match (c == '\\').then(|| text.next()).flatten() {
                        None => value.push(c),
                        Some('\n') => {}
                        Some(escaped @ ('"' | '\\' | '`' | '$')) => value.push(escaped),
                        Some(other) => value.extend(['\\', other]),
                    }
                }
            }
            _ => {
                is_bare = true;
                value.extend(if c == '\\' {
                    text.next().filter(|c| !['\n', '\r'].contains(c))
                } else {
                    Some(c)
                });
            }
        }
        kept = value.len();
    }
    value.truncate(kept);
    value
}

/// The text of a file that [`parse`] and systemd read as these variables.
pub(super) fn file(variables: &Environment) -> String {
    let line = |(name, value): (&String, &String)| {
        format!("{name}=\"{}\"\n", value.replace('\\', "\\\\").replace('"', "\\\""))
    };
    variables.iter().map(line).collect()
}

/// `$NAME` as a word of its own is split into words; `${NAME}` is not.
pub(super) fn expand(argv: &[String], variables: &Environment) -> Vec<String> {
    let value = |name: &str| variables.get(name).map_or("", String::as_str);
    let braced = |part: &str| {
        let mut pieces = part.split("${");
        let first = pieces.next().unwrap_or_default().to_owned();
        pieces.fold(first, |text, piece| match piece.split_once('}') {
            Some((name, rest)) => text + value(name) + rest,
            None => text + "${" + piece,
        })
    };
    let words = argv.iter().flat_map(|word| match word.strip_prefix('$').filter(|name| is_name(name)) {
        // A comment has no meaning here, and a quote need not end.
        Some(name) => shlex::split(value(name))
            .filter(|_| !value(name).contains('#'))
            .unwrap_or_else(|| value(name).split_whitespace().map(str::to_owned).collect()),
        None => vec![word.split("$$").map(braced).collect::<Vec<_>>().join("$")],
    });
    words.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_file_reads_back() {
        let variables = assignments(["A= a\\\"b$c`\n#d ", "B=", "C='"].map(str::to_owned).into());
        assert_eq!(parse(&file(&variables)), variables);
    }

    #[test]
    fn only_a_variable_that_is_a_whole_word_is_split() {
        let variables = assignments(vec!["A=a 'b c'".to_owned()]);
        let argv = ["$A", "<${A}>", "$$A", "x$A", "$NONE", "${NONE}"].map(str::to_owned);
        assert_eq!(expand(&argv, &variables), ["a", "b c", "<a 'b c'>", "$A", "x$A", ""]);
    }
}
