//! Sorts what SHOW CREATE prints into content, bookkeeping and what cannot be classified; see `core::inventory`.
//!
//! Triggers, routines and events are kept as they were typed, so all of them is content. Expressions and views are printed anew
//! after each restore.

use super::{
    Flavor,
    programs::without_database,
    tokens::{split, unquoted, words},
};
use lockkeeper_core::inventory::{DEFINITION, Inventory};

/// The kind of lines that say where AUTO_INCREMENT stands.
pub(super) const COUNTER: &str = "counter";

/// The kind of lines that say as whom a view or function acts; see [`definer`].
pub(super) const DEFINER: &str = "definer";

/// Options of a table that hold data or decide behaviour.
const CONTENT_OPTIONS: [&str; 11] = [
    "ENGINE",
    "CHARSET",
    "COLLATE",
    "COMMENT",
    "SEQUENCE",
    "UNION",
    "INSERT_METHOD",
    "CONNECTION",
    "TRANSACTIONAL",
    "`ENCRYPTED`",
    "`ENCRYPTION_KEY_ID`",
];

/// An object, as the server would make it again.
pub(super) struct Shown {
    pub kind: String,
    /// The columns that SHOW CREATE answers; the first is the object's name.
    pub columns: Vec<String>,
}

impl Shown {
    /// All of it in one line.
    pub(super) fn line(&self) -> String {
        format!("{} {}", self.kind, self.columns.join(" | "))
    }

    /// Adds it. A form that is not known is content as a whole.
    pub(super) fn add_to(&self, inventory: &mut Inventory, flavor: Flavor) {
        let added = match (self.kind.as_str(), self.columns.as_slice()) {
            ("table", [name, text]) => table(inventory, name, text, flavor),
            ("view", [name, text, character_sets @ ..]) => view(inventory, name, text, character_sets),
            ("function", [name, mode, text, rest @ ..]) => {
                function(inventory, name, text, &[mode.as_str(), &rest.join(" | ")])
            }
            _ => None,
        };
        if added.is_none() {
            inventory.add_content("object", without_database(&self.line()));
        }
    }
}

fn table(inventory: &mut Inventory, name: &str, text: &str, flavor: Flavor) -> Option<()> {
    let all = words(text);
    let ["CREATE", "TABLE", _name, body, options @ ..] = all.as_slice() else { return None };
    let body = body.strip_prefix('(')?.strip_suffix(')')?;
    for (place, element) in split(body, |byte| byte == b',').into_iter().enumerate() {
        let element = words(element);
        let element = if flavor == Flavor::MySql { without_collation(&element) } else { element };
        let (content, expressions) = without_expressions(&element);
        // The order of columns matters, that of keys does not.
        let (kind, own_name, place) = match content.as_slice() {
            [column, ..] if column.starts_with(['`', '"']) => ("column", *column, format!("{} ", place + 1)),
            ["CONSTRAINT", constraint, ..] => ("constraint", *constraint, String::new()),
            _ => ("key", "", String::new()),
        };
        inventory.add_content(kind, format!("{name}: {place}{}", content.join(" ")));
        if !expressions.is_empty() {
            inventory.add_unclassified(
                kind,
                &format!("{name}.{}", unquoted(own_name)),
                DEFINITION,
                expressions.join(" "),
            );
        }
    }
    let mut content = Vec::new();
    for option in options {
        match split(option, |byte| byte == b'=').as_slice() {
            ["AUTO_INCREMENT", _] => inventory.add_content(COUNTER, format!("{name}: {option}")),
            [key, value] if !CONTENT_OPTIONS.iter().any(|known| known.eq_ignore_ascii_case(key)) => {
                inventory.add_unclassified(
                    "table",
                    name,
                    &format!("option {}", unquoted(key)),
                    (*value).to_owned(),
                );
            }
            _ => content.push(*option),
        }
    }
    inventory.add_content("object", format!("table {name}: {}", content.join(" ")));
    Some(())
}

/// The words of a column without character set and collation; see [`super::mysql::COLLATIONS`].
fn without_collation<'w>(mut words: &[&'w str]) -> Vec<&'w str> {
    let mut kept = Vec::new();
    loop {
        words = match words {
            ["CHARACTER", "SET", _, rest @ ..] | ["COLLATE", _, rest @ ..] => rest,
            [word, rest @ ..] => {
                kept.push(*word);
                rest
            }
            [] => return kept,
        };
    }
}

/// The words of a column or constraint with a placeholder for each expression, and the expressions.
fn without_expressions<'w>(words: &[&'w str]) -> (Vec<&'w str>, Vec<&'w str>) {
    let (mut content, mut expressions) = (Vec::new(), Vec::new());
    for word in words {
        let is_expression =
            word.ends_with(')') && matches!(content.last(), Some(&("DEFAULT" | "AS" | "CHECK")));
        if is_expression {
            expressions.push(*word);
        }
        content.push(if is_expression { "(…)" } else { word });
    }
    (content, expressions)
}

fn view(inventory: &mut Inventory, name: &str, text: &str, character_sets: &[String]) -> Option<()> {
    let all = words(text);
    let ["CREATE", algorithm, account, "SQL", "SECURITY", security, "VIEW", _name, "AS", query @ ..] =
        all.as_slice()
    else {
        return None;
    };
    inventory
        .add_content("object", format!("view {name}: {algorithm} {security} {}", character_sets.join(" ")));
    inventory.add_content(DEFINER, definer("view", name, account));
    inventory.add_unclassified("view", name, DEFINITION, query.join(" "));
    Some(())
}

fn function(inventory: &mut Inventory, name: &str, text: &str, settings: &[&str]) -> Option<()> {
    let text = text.strip_prefix("CREATE ")?;
    let account = *words(text).first().filter(|word| word.starts_with("DEFINER="))?;
    inventory.add_content(
        "object",
        format!("function {name} |{} | {}", text.strip_prefix(account)?, settings.join(" | ")),
    );
    inventory.add_content(DEFINER, definer("function", name, account));
    Some(())
}

/// The line that says as whom an object acts, from its `DEFINER=` clause with any quotes: `view NAME acts as USER@HOST`.
pub(super) fn definer(kind: &str, name: &str, clause: &str) -> String {
    let parts = split(clause.trim_start_matches("DEFINER="), |byte| byte == b'@');
    let account: Vec<String> = parts.into_iter().map(unquoted).filter(|part| !part.is_empty()).collect();
    format!("{kind} {name} acts as {}", account.join("@"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_core::inventory::InventoryVerdict;

    const TABLE: &str = "CREATE TABLE `t` (\n  `a` time DEFAULT NULL COMMENT 'x /* y */',\n  `b` int(11) DEFAULT (1 + 1),\n  \
                         KEY `k` (`a`),\n  KEY `l` (`b`)\n) ENGINE=InnoDB AUTO_INCREMENT=5 DEFAULT CHARSET=utf8mb4 ROW_FORMAT=DYNAMIC";

    fn verdict(from: &str, to: &str) -> InventoryVerdict {
        assert!(TABLE.contains(from));
        let [live, copy] = [TABLE.to_owned(), TABLE.replace(from, to)].map(|text| {
            let mut inventory = Inventory::default();
            Shown { kind: "table".into(), columns: vec!["t".into(), text] }
                .add_to(&mut inventory, Flavor::MariaDb);
            inventory
        });
        live.compare(&copy, &[])
    }

    #[test]
    fn each_part_of_a_table_has_its_class() {
        for (from, to) in [
            ("time", "time /* mariadb-5.3 */"),
            ("`k` (`a`),\n  KEY `l` (`b`)", "`l` (`b`),\n  KEY `k` (`a`)"),
        ] {
            assert_eq!(verdict(from, to), InventoryVerdict::Same(Vec::new()), "{to}");
        }
        for (from, to) in [
            ("time", "date"),
            (" /* y */", ""),
            ("=5", "=6"),
            ("InnoDB", "Aria"),
            ("utf8mb4", "latin1"),
            (" DEFAULT (1 + 1)", ""),
        ] {
            assert!(matches!(verdict(from, to), InventoryVerdict::Differs(_)), "{to}");
        }
        for (from, to) in [("1 + 1", "2"), ("DYNAMIC", "COMPACT"), ("DYNAMIC", "DYNAMIC `NEW`='1'")] {
            assert!(matches!(verdict(from, to), InventoryVerdict::Unclassified(_)), "{to}");
        }
    }
}
