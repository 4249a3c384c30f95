//! Replaces the live database's name with the copy's in statements, and back in catalog rows. JDBC drivers and Liquibase take the name
//! from their URL and write it everywhere.
//!
//! Production does not depend on this: the trial's login has no rights there, so a name that is missed is denied.

use super::super::sql;
use regex::bytes::Match;

/// Whether `text` holds `word`, in any case.
pub fn mentions(text: &[u8], word: &str) -> bool {
    text.windows(word.len().max(1)).any(|part| part.eq_ignore_ascii_case(word.as_bytes()))
}

/// Whether the rows of the answer may hold names of databases.
pub fn reads_catalog(text: &[u8]) -> bool {
    mentions(text, "information_schema") || tokens(text).next().is_some_and(|first| is(&first, &["show"]))
}

/// The statements for the copy, if they name the live database. `literals`: also where a catalog column is compared with it.
pub fn statements(text: &[u8], live: &str, copy: &str, literals: bool) -> Option<Vec<u8>> {
    let (all, quoted) = (Vec::from_iter(tokens(text)), sql::name(live));
    let is_live = |token: &Match<'_>| [live, &quoted].iter().any(|name| name.as_bytes() == token.as_bytes());
    let literal = (literals && reads_catalog(text)).then(|| format!("'{live}'"));
    // As a pattern it has its underscores escaped.
    let is_literal = |token: &Match<'_>| {
        literal.as_ref().is_some_and(|literal| {
            token.as_bytes().iter().filter(|byte| **byte != b'\\').eq(literal.as_bytes())
        })
    };
    let (mut renamed, mut copied) = (Vec::new(), 0);
    for statement in all.split(|token| is(token, &[";"])) {
        let dot = |at: usize| statement.get(at).is_some_and(|token| is(token, &["."]));
        let alone = |at: usize| !dot(at + 1) && expects_database(statement.split_at(at).0);
        // With a table of the same name, `live.x` may be its column.
        let has_namesake =
            statement.iter().enumerate().any(|(at, token)| is_live(token) && !dot(at + 1) && !alone(at));
        let qualifies = |at: usize| {
            dot(at + 1)
                && !dot(at.wrapping_sub(1))
                && (!has_namesake || dot(at + 3) || statement.get(at + 2).is_some_and(is_live))
        };
        for (at, token) in statement.iter().enumerate() {
            let name = if is_live(token) && (qualifies(at) || alone(at)) {
                sql::name(copy)
            } else if is_literal(token) && compares_schema(statement.split_at(at).0) {
                sql::literal(copy)
            } else {
                continue;
            };
            renamed.extend([text.get(copied..token.start())?, name.as_bytes()].concat());
            copied = token.end();
        }
    }
    renamed.extend(text.get(copied..).filter(|_| copied > 0)?);
    Some(renamed)
}

/// A row of the text protocol with `live` in place of each value `copy`; none if the packet is no such row.
pub fn row(mut rest: &[u8], copy: &str, live: &str) -> Option<Vec<u8>> {
    let counted = |name: &str| Some([&[u8::try_from(name.len()).ok()?], name.as_bytes()].concat());
    let (copy, live, mut renamed) = (counted(copy)?, counted(live)?, Vec::new());
    loop {
        let length = match *rest {
            [] => return Some(renamed),
            [short @ ..=0xfa, ..] => 1 + usize::from(short),
            [0xfb, ..] => 1,
            [0xfc, low, high, ..] => 3 + usize::from(u16::from_le_bytes([low, high])),
            [0xfd, low, middle, high, ..] => 4 + u32::from_le_bytes([low, middle, high, 0]) as usize,
            _ => return None,
        };
        let value = rest.split_off(..length)?;
        renamed.extend(if value == copy { &live } else { value });
    }
}

fn tokens(text: &[u8]) -> impl Iterator<Item = Match<'_>> {
    let is_comment = |token: &Match<'_>| {
        ["/*", "--", "#"].iter().any(|mark| token.as_bytes().starts_with(mark.as_bytes()))
    };
    super::super::tokens::all(text).filter(move |token| !is_comment(token))
}

fn is(token: &Match<'_>, words: &[&str]) -> bool {
    words.iter().any(|word| token.as_bytes().eq_ignore_ascii_case(word.as_bytes()))
}

fn expects_database(before: &[Match<'_>]) -> bool {
    match before {
        [first] => is(first, &["use"]),
        [first, .., what, last] => {
            is(first, &["show"])
                && is(last, &["from", "in"])
                && !is(what, &["columns", "fields", "index", "indexes", "keys"])
        }
        _ => false,
    }
}

fn compares_schema(before: &[Match<'_>]) -> bool {
    let column = before
        .iter()
        .rfind(|token| !is(token, &["=", "(", ")", "like", "in", "binary", "lower", "coalesce", "ifnull"]));
    column.is_some_and(|column| mentions(column.as_bytes(), "schema"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `%` is where the name is replaced.
    #[test]
    fn only_the_database_is_renamed() {
        for text in [
            "/* it's app.t */ USE %; create table %.t (a text default 'app.t', b text default 'it\\'s app.t') -- app.t",
            "select %.t.id, myapp.id, t.app.x from % . t",
            "select app.id, %.app.id from %.app",
            "show full columns from app from %",
            "SHOW FULL TABLES FROM % LIKE 'app'",
            "/*!50001 drop view %.v */",
            "select 1 from INFORMATION_SCHEMA.TABLES t where t.TABLE_SCHEMA = '%' and table_name = 'app'",
        ] {
            for name in ["app", "`app`"] {
                let asked = text.replace("'%'", "'app'").replace('%', name);
                let renamed = statements(asked.as_bytes(), "app", "copy", true).unwrap();
                assert_eq!(
                    String::from_utf8(renamed).unwrap(),
                    text.replace("'%'", "'copy'").replace('%', "`copy`")
                );
            }
        }
        for text in
            ["select app.id from t app", "update t set schema_name = 'app'", "drop database app", "'", ""]
        {
            assert_eq!(statements(text.as_bytes(), "app", "copy", true), None, "{text}");
        }
    }

    #[test]
    fn only_whole_values_get_the_live_name_back() {
        assert_eq!(row(b"\xfb\x04copy\x05\x04copy", "copy", "app").unwrap(), b"\xfb\x03app\x05\x04copy");
        assert_eq!(row(b"\x04copy\x09short", "copy", "app"), None);
    }
}
