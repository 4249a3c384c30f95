//! Which table and column of the backup each one of the migrated database stands for.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableShape {
    pub name: String,
    /// What it keeps when it is renamed; empty if the server has nothing of that kind.
    pub id: String,
    /// Without generated ones.
    pub columns: Vec<ColumnShape>,
    /// Unique columns without nulls, the primary key first.
    pub keys: Vec<Vec<String>>,
    /// Equal marks: no row was written in between. None if the server cannot tell.
    pub mark: Option<String>,
    pub bytes: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnShape {
    pub name: String,
    /// As [`TableShape::id`], within its table.
    pub id: String,
    /// Its type, as the server prints it.
    pub kind: String,
}

impl ColumnShape {
    /// Its type without size. All integers are one family, and so are all texts.
    pub(super) fn family(&self) -> &str {
        match self.kind.split(['(', ' ']).next().unwrap_or_default() {
            "tinyint" | "smallint" | "mediumint" | "int" | "integer" | "bigint" => "integer",
            "char" | "character" | "varchar" | "tinytext" | "text" | "mediumtext" | "longtext" | "enum" => {
                "text"
            }
            other => other,
        }
    }
}

impl TableShape {
    pub fn column(&self, name: &str) -> Option<&ColumnShape> {
        self.columns.iter().find(|column| column.name == name)
    }

    /// Whether no row was written between this reading and a `later` one.
    pub fn is_unwritten(&self, later: &Self) -> bool {
        self.mark.is_some() && self.mark == later.mark
    }

    /// Whether a `later` reading has the same columns.
    pub fn has_columns_of(&self, later: &Self) -> bool {
        let is_same = |(a, b): (&ColumnShape, &ColumnShape)| a.name == b.name && a.kind == b.kind;
        self.columns.len() == later.columns.len() && self.columns.iter().zip(&later.columns).all(is_same)
    }
}

/// A table of the migrated database, and how its rows are compared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pairing {
    pub migrated: TableShape,
    /// Its name in the backup; none if it is new.
    pub old: Option<String>,
    /// The columns that both have: the old name, and the new one. All of a new table.
    pub shared: Vec<(String, String)>,
    /// Positions in `shared`. Without a key, a row is identified by all shared values.
    pub key: Vec<usize>,
    /// Positions in `shared` of those whose type is now of another family.
    pub retyped: Vec<usize>,
    /// The columns that only the migrated table has.
    pub added: Vec<String>,
    /// Whether one of them may hold what a column of the backup held, under another name or in another form.
    pub may_be_renamed: bool,
    /// Whether the shared columns are known to hold the backup's rows. Other tables need a record of their rows.
    pub is_as_backed_up: bool,
}

impl Pairing {
    /// The new names of the compared columns: the shared ones, and then the added ones if they may be renamed ones.
    pub fn compared(&self) -> Vec<&str> {
        let added = self.added.iter().filter(|_| self.may_be_renamed);
        self.shared.iter().map(|(_, new)| new).chain(added).map(String::as_str).collect()
    }

    fn of(old: Option<&TableShape>, new: &TableShape) -> Self {
        let before = old.unwrap_or(new);
        // A column's id says nothing in another table of the same name.
        let has_ids = before.id == new.id;
        let of_column = |column: &ColumnShape| {
            (column.name.clone(), if has_ids { column.id.clone() } else { String::new() })
        };
        let origins = origins(&before.columns, &new.columns, of_column);
        let pairs =
            Vec::from_iter(origins.iter().zip(&new.columns).filter_map(|(old, new)| Some(((*old)?, new))));
        let added = origins.iter().zip(&new.columns).filter(|(old, _)| old.is_none());
        let added = Vec::from_iter(added.map(|(_, new)| new.name.clone()));
        let key = before.keys.iter().find_map(|key| {
            let place = |name: &String| pairs.iter().position(|(old, _)| old.name == *name);
            let places: Vec<usize> = key.iter().map(place).collect::<Option<_>>()?;
            let is_unique =
                |key: &Vec<String>| key.iter().all(|name| places.iter().any(|at| pairs[*at].1.name == *name));
            new.keys.iter().any(is_unique).then_some(places)
        });
        let may_be_renamed = !added.is_empty() && pairs.len() < before.columns.len();
        Self {
            migrated: new.clone(),
            old: old.filter(|_| !pairs.is_empty()).map(|old| old.name.clone()),
            shared: pairs.iter().map(|(old, new)| (old.name.clone(), new.name.clone())).collect(),
            key: key.unwrap_or_default(),
            retyped: (0..pairs.len()).filter(|at| pairs[*at].0.family() != pairs[*at].1.family()).collect(),
            is_as_backed_up: old.is_some_and(|old| old.id == new.id && old.is_unwritten(new))
                && !may_be_renamed
                && !pairs.is_empty()
                && pairs.iter().all(|(old, new)| old.id == new.id && old.kind == new.kind),
            may_be_renamed,
            added,
        }
    }
}

/// One for each table of the migrated database.
pub fn pair(backup: &[TableShape], migrated: &[TableShape]) -> Vec<Pairing> {
    let origins = origins(backup, migrated, |table| (table.name.clone(), table.id.clone()));
    origins.into_iter().zip(migrated).map(|(old, new)| Pairing::of(old, new)).collect()
}

/// For each new one the old one of its name, or else the one of its id whose name is gone. The name comes first, because a migration
/// that replaces a table may keep the original under another name, and the application uses the replacement.
fn origins<'o, T>(
    old: &'o [T],
    new: &[T],
    name_and_id: impl Fn(&T) -> (String, String),
) -> Vec<Option<&'o T>> {
    use std::collections::BTreeMap;
    let mut by_name = BTreeMap::from_iter(old.iter().map(|one| (name_and_id(one).0, one)));
    let named = Vec::from_iter(new.iter().map(|one| by_name.remove(&name_and_id(one).0)));
    let mut by_id = BTreeMap::from_iter(by_name.into_values().map(|one| (name_and_id(one).1, one)));
    by_id.remove("");
    named
        .into_iter()
        .zip(new)
        .map(|(named, one)| named.or_else(|| by_id.remove(&name_and_id(one).1)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `name#id`, with columns of the same form; the first is the key.
    fn table(name: &str, columns: &[&str]) -> TableShape {
        let split = |text: &str| {
            let (name, id) = text.split_once('#').unwrap_or((text, ""));
            (name.to_owned(), id.to_owned())
        };
        let columns = columns.iter().map(|text| split(text));
        let columns = Vec::from_iter(columns.map(|(name, id)| ColumnShape { name, id, kind: "int".into() }));
        let ((name, id), keys) = (split(name), vec![vec![columns[0].name.clone()]]);
        TableShape { name, id, columns, keys, mark: Some("1".into()), bytes: 0 }
    }

    #[test]
    fn a_rename_is_followed_by_its_id_and_needs_no_record() {
        let old = [table("notes#7", &["id#1", "body#2"])];
        let paired = pair(&old, &[table("posts#7", &["id#1", "text#2", "tag#3"])]).remove(0);
        assert_eq!(paired.old.as_deref(), Some("notes"));
        assert_eq!(paired.shared[1], ("body".into(), "text".into()));
        assert_eq!((paired.key, paired.added, paired.is_as_backed_up), (vec![0], vec!["tag".into()], true));
    }

    #[test]
    fn a_replacement_counts_rather_than_the_renamed_original() {
        let old = [table("notes#7", &["id#1", "body#2"])];
        let paired =
            pair(&old, &[table("notes_old#7", &["id#1", "body#2"]), table("notes#9", &["id#1", "text#2"])]);
        assert_eq!((paired[0].old.as_deref(), paired[1].old.as_deref()), (None, Some("notes")));
        assert!(paired[1].may_be_renamed && !paired[1].is_as_backed_up);
        assert_eq!(paired[1].compared(), ["id", "text"]);
    }

    #[test]
    fn without_a_mark_or_with_another_type_a_table_needs_a_record() {
        let old = table("notes", &["id", "body"]);
        let needs_record = |new: TableShape| !pair(std::slice::from_ref(&old), &[new])[0].is_as_backed_up;
        assert!(!needs_record(old.clone()));
        assert!(needs_record(TableShape { mark: Some("2".into()), ..old.clone() }));
        let mut wider = old.clone();
        wider.columns[1].kind = "bigint".into();
        assert!(needs_record(wider));
        let unmarked = [TableShape { mark: None, ..old }];
        assert!(!pair(&unmarked, &unmarked)[0].is_as_backed_up);
    }

    #[test]
    fn a_key_that_is_no_longer_unique_is_not_used() {
        let old = [table("notes", &["id", "body"])];
        let keys = vec![vec!["id".into(), "tenant".into()]];
        assert!(
            pair(&old, &[TableShape { keys, ..table("notes", &["id", "body", "tenant"]) }])[0].key.is_empty()
        );
    }
}
