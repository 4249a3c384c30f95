//! Rewrites a whole text by the first pattern that it matches.

/// Pairs of a stored text and its plain wording. `{name}` stands for one word, `{name..}` for any text.
pub(super) type Table = &'static [(&'static str, &'static str)];

/// `text` in the wording of `table`. `show` gets the name and value of each placeholder and returns what is shown for it.
pub(super) fn reword(table: Table, text: &str, show: fn(&str, &str) -> String) -> String {
    let found = table.iter().find_map(|(stored, plain)| Some((capture(stored, text)?, *plain)));
    let Some((values, mut plain)) = found else { return text.to_owned() };
    let mut out = String::new();
    while let Some((literal, name, rest)) = placeholder(plain) {
        out.push_str(literal);
        out.extend(values.iter().find(|(key, _)| *key == name).map(|(_, value)| show(name, value)));
        plain = rest;
    }
    out + plain
}

/// Shows a value as it is.
pub(super) fn verbatim(_name: &str, value: &str) -> String {
    value.to_owned()
}

/// The values of the placeholders, if all of `text` matches. Each value ends where the literal after it first occurs.
pub(super) fn capture<'a>(mut pattern: &'a str, mut text: &'a str) -> Option<Vec<(&'a str, &'a str)>> {
    let mut values = Vec::new();
    while let Some((literal, name, rest)) = placeholder(pattern) {
        text = text.strip_prefix(literal)?;
        let end = match placeholder(rest) {
            Some((next, _, _)) => text.find(next)?,
            None => text.strip_suffix(rest)?.len(),
        };
        let (value, after) = text.split_at(end);
        if !name.ends_with("..") && value.contains(' ') {
            return None;
        }
        values.push((name.trim_end_matches('.'), value));
        (pattern, text) = (rest, after);
    }
    (pattern == text).then_some(values)
}

/// What is before the first placeholder, its name, and what follows it.
fn placeholder(pattern: &str) -> Option<(&str, &str, &str)> {
    let (literal, rest) = pattern.split_once('{')?;
    let (name, rest) = rest.split_once('}')?;
    Some((literal, name, rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wording::{events, rejections, steps};

    #[test]
    fn every_row_is_reached_and_keeps_all_its_values() {
        let example = |pattern: &str| pattern.replace("..}", ">").replace('}', ">").replace('{', "<");
        for table in [
            events::EVENTS,
            events::FAILURES,
            rejections::REJECTIONS,
            rejections::CAUSES,
            steps::LABELS,
            steps::CHECKS,
        ] {
            for (stored, plain) in table {
                let (text, shown) = (example(stored), example(plain));
                assert_eq!(reword(table, &text, verbatim), shown);
                assert!(
                    capture(stored, &text).unwrap().iter().all(|(_, value)| shown.contains(value)),
                    "{stored}"
                );
            }
        }
    }

    #[test]
    fn what_people_typed_is_not_reworded() {
        for text in ["paused by ada: backup main done", "aborted by ada: n1 is executor of main", ""] {
            assert_eq!(events::event(text), text);
            assert!(!events::is_detail(text));
        }
        assert!(events::event("ada answers for main/door: {by} owes Tür").ends_with(": {by} owes Tür"));
    }
}
