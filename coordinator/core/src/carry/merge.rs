//! What becomes of the rows that share a key, from their hashes in the backup, after the migration, and now.

use super::{Reason, pairing::Pairing};

/// The hash of a null.
pub const NULL: &str = "-";

/// A row: the hashes of its values, in the order of [`Pairing::compared`]. One of the backup has the shared columns, and in a
/// sample then those that the migration has dropped.
pub type Hashes<'a> = Vec<&'a str>;

/// The rows with one key. Only a table without a key has several.
#[derive(Debug, Default)]
pub struct Versions<'a> {
    pub backup: Vec<Hashes<'a>>,
    pub migrated: Vec<Hashes<'a>>,
    pub live: Vec<Hashes<'a>>,
}

/// A row of the result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// This one of the backup.
    Backup(usize),
    /// This live one. Columns that the migration has dropped get their defaults.
    Live(usize),
    /// The backup's row, with the live values of these shared columns.
    Updated(Vec<usize>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// The backup's rows stay.
    Unchanged,
    /// They are replaced, which carries so many changed rows.
    Replace {
        rows: Vec<Outcome>,
        changes: u64,
    },
    NoPlace {
        reason: Reason,
        changes: u64,
    },
}

/// What a sample of a table's rows shows of the migration.
///
/// If it has rewritten most values of a column, the new release stores them in another form, such as cents for euros. The old release
/// would misread a later value, and the next upgrade would convert it twice.
#[derive(Debug, Clone)]
pub struct Merge {
    shared: usize,
    has_key: bool,
    is_new: bool,
    retyped: Vec<usize>,
    /// Whether users may change a row's key, which reads as a delete and an insert.
    key_may_change: bool,
    /// Whether a row was inserted, and whether one was deleted that has values in dropped columns.
    inserted: bool,
    deleted_values: bool,
    /// For each shared column: values that were no null, and those of them that the migration has changed.
    values: Vec<(u64, u64)>,
    /// Rows that have kept their key, that have lost it, and that have a new one.
    stayed: u64,
    gone: u64,
    appeared: u64,
    /// For each further column: the hash that all rows have; none once two differ.
    fill: Vec<Option<String>>,
    /// Whether some row shows that it is no dropped column under another name.
    is_unrelated: Vec<bool>,
}

impl Merge {
    pub fn new(pairing: &Pairing) -> Self {
        let (shared, has_key, is_new) =
            (pairing.shared.len(), !pairing.key.is_empty(), pairing.old.is_none());
        Self {
            shared,
            has_key,
            is_new,
            retyped: pairing.retyped.clone(),
            key_may_change: !matches!(pairing.key[..], [only] if pairing.migrated.column(&pairing.shared[only].1)
                .is_some_and(|column| ["integer", "uuid"].contains(&column.family()))),
            inserted: false,
            deleted_values: false,
            values: vec![(0, 0); shared],
            stayed: 0,
            gone: 0,
            appeared: 0,
            fill: Vec::new(),
            is_unrelated: Vec::new(),
        }
    }

    pub fn sample(&mut self, rows: &Versions<'_>) {
        let (before, after) = (rows.backup.len() as u64, rows.migrated.len() as u64);
        self.stayed += before.min(after);
        self.gone += before.saturating_sub(after);
        self.appeared += after.saturating_sub(before);
        for (old, new) in rows.backup.iter().zip(&rows.migrated) {
            for ((values, changed), (old, new)) in self.values.iter_mut().zip(old.iter().zip(new)) {
                *values += u64::from(*old != NULL);
                *changed += u64::from(*old != NULL && old != new);
            }
            self.is_unrelated.resize(new.len() - self.shared, false);
            for (is_unrelated, hash) in self.is_unrelated.iter_mut().zip(&new[self.shared..]) {
                *is_unrelated |= *hash == NULL || !old[self.shared..].contains(hash);
            }
        }
        for further in rows.migrated.iter().map(|row| &row[self.shared..]) {
            if self.fill.is_empty() {
                self.fill = further.iter().map(|hash| Some((*hash).to_owned())).collect();
            }
            for (fill, hash) in self.fill.iter_mut().zip(further) {
                fill.take_if(|fill| fill != hash);
            }
        }
    }

    /// Must see all changed rows before the first decision. `has_dropped_values`: the backup's rows have a value in a dropped column.
    pub fn survey(&mut self, rows: &Versions<'_>, has_dropped_values: bool) {
        self.inserted |= rows.live.len() > rows.migrated.len();
        self.deleted_values |= rows.live.len() < rows.migrated.len() && has_dropped_values;
    }

    pub fn decide(&self, rows: &Versions<'_>) -> Decision {
        let missing = |from: &[Hashes<'_>], of: &[Hashes<'_>]| {
            let mut counts = std::collections::BTreeMap::<_, i64>::new();
            of.iter().for_each(|row| *counts.entry(row).or_default() += 1);
            from.iter().for_each(|row| *counts.entry(row).or_default() -= 1);
            counts.into_values().map(|count| count.max(0).unsigned_abs()).sum::<u64>()
        };
        let changes = missing(&rows.live, &rows.migrated).max(missing(&rows.migrated, &rows.live));
        let result = match (&rows.backup[..], &rows.migrated[..], &rows.live[..]) {
            _ if changes == 0 => return Decision::Unchanged,
            _ if self.is_new => Err(Reason::NewTable),
            // The inserted row may be the deleted one, which would lose those values.
            _ if self.key_may_change
                && self.inserted
                && self.deleted_values
                && rows.live.len() != rows.migrated.len() =>
            {
                Err(Reason::Converted)
            }
            _ if !self.has_key => self.without_key(rows),
            ([], [], [live]) => self.may_insert(live).map(|()| vec![Outcome::Live(0)]),
            ([backup], [migrated], [live]) => self.update(backup, migrated, live),
            ([backup], [migrated], []) => self.delete(backup, migrated),
            _ => Err(Reason::Conflict),
        };
        match result {
            Ok(rows) => Decision::Replace { rows, changes },
            Err(reason) => Decision::NoPlace { reason, changes },
        }
    }

    /// Most rows have another key now, so a key of the live table says nothing in the backup.
    const fn has_new_keys(&self) -> bool {
        self.gone > self.stayed && self.appeared > self.stayed
    }

    fn may_take(&self, column: usize, hash: &str) -> bool {
        match (self.values.get(column), column.saturating_sub(self.shared)) {
            (Some((0, _)), _) => hash == NULL || !self.retyped.contains(&column),
            (Some((values, changed)), _) => hash == NULL || 2 * changed <= *values,
            // The dropped columns get their defaults, so this one must hold nothing of its own: only what every row was given.
            (None, at) => self.is_unrelated.get(at) == Some(&true) && self.fill[at].as_deref() == Some(hash),
        }
    }

    /// Whether the sample leaves a place for a new row that has a value in each column.
    pub fn takes_new_rows(&self) -> bool {
        let further = self.fill.iter().map(|fill| fill.as_deref().unwrap_or_default());
        self.may_insert(&std::iter::repeat_n("", self.shared).chain(further).collect()).is_ok()
    }

    fn may_insert(&self, live: &Hashes<'_>) -> Result<(), Reason> {
        let fits = !self.has_new_keys() && live.iter().enumerate().all(|(at, hash)| self.may_take(at, hash));
        if fits { Ok(()) } else { Err(Reason::Converted) }
    }

    fn update(
        &self,
        backup: &Hashes<'_>,
        migrated: &Hashes<'_>,
        live: &Hashes<'_>,
    ) -> Result<Vec<Outcome>, Reason> {
        let changed = Vec::from_iter((0..live.len()).filter(|at| live[*at] != migrated[*at]));
        if self.has_new_keys()
            || changed.iter().any(|at| *at >= self.shared || !self.may_take(*at, live[*at]))
        {
            Err(Reason::Converted)
        } else if changed.iter().any(|at| backup[*at] != migrated[*at] && backup[*at] != live[*at]) {
            Err(Reason::Conflict)
        } else {
            Ok(vec![Outcome::Updated(changed)])
        }
    }

    /// The key may stand for another row now, so most of the row's values must have survived the migration.
    fn delete(&self, backup: &Hashes<'_>, migrated: &Hashes<'_>) -> Result<Vec<Outcome>, Reason> {
        let survived = backup.iter().zip(migrated).filter(|(old, new)| old == new).count();
        if self.has_new_keys() || 2 * survived <= self.shared {
            Err(Reason::Conflict)
        } else {
            Ok(Vec::new())
        }
    }

    /// Unless their hashes collide, these rows are equal in all shared columns, so only their number can change.
    fn without_key(&self, rows: &Versions<'_>) -> Result<Vec<Outcome>, Reason> {
        let (backup, migrated, live) = (rows.backup.len(), rows.migrated.len(), rows.live.len());
        let all =
            || rows.backup.iter().chain(&rows.migrated).chain(&rows.live).map(|row| &row[..self.shared]);
        if all().any(|row| Some(row) != all().next()) {
            Err(Reason::Conflict)
        } else if live < migrated && backup == migrated {
            Ok((0..live).map(Outcome::Backup).collect())
        } else if live < migrated {
            Err(Reason::Conflict)
        } else if live == migrated {
            Err(Reason::Converted)
        } else {
            rows.live.iter().try_for_each(|row| self.may_insert(row))?;
            Ok((0..backup).map(Outcome::Backup).chain((migrated..live).map(Outcome::Live)).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Decision::*, Outcome::*, *};
    use crate::carry::pairing::TableShape;

    /// `backup | migrated | live`, with commas between rows.
    fn versions(text: &str) -> Versions<'_> {
        let mut sides = text.split('|').map(|side| {
            let rows = side.split(',').map(|row| Vec::from_iter(row.split_whitespace()));
            rows.filter(|row| !row.is_empty()).collect()
        });
        let mut next = || sides.next().unwrap_or_default();
        Versions { backup: next(), migrated: next(), live: next() }
    }

    /// Of a table with three shared columns.
    fn merge(key: &[usize], sample: &[&str]) -> Merge {
        let mut merge = Merge::new(&Pairing {
            migrated: TableShape::default(),
            old: Some("notes".into()),
            shared: vec![(String::new(), String::new()); 3],
            key: key.to_vec(),
            retyped: Vec::new(),
            added: Vec::new(),
            may_be_renamed: false,
            is_as_backed_up: false,
        });
        sample.iter().for_each(|rows| merge.sample(&versions(rows)));
        merge
    }

    fn one(rows: &[Outcome]) -> Decision {
        Replace { rows: rows.to_vec(), changes: 1 }
    }

    const CONFLICT: Decision = NoPlace { reason: Reason::Conflict, changes: 1 };
    const CONVERTED: Decision = NoPlace { reason: Reason::Converted, changes: 1 };

    #[test]
    fn what_only_a_user_has_changed_is_carried() {
        for (rows, decision) in [
            ("1 a x | 1 A x | 1 A x", Unchanged),
            ("1 a x | | ", Unchanged),
            (" | | 1 a x", one(&[Live(0)])),
            ("1 a x | 1 A x | 1 A y", one(&[Updated(vec![2])])),
            ("1 a x | 1 A x | ", one(&[])),
            ("1 a x | 1 A x | 1 b x", CONFLICT),
            ("1 a x | 1 A X | ", CONFLICT),
            ("1 a x | | 1 b x", CONFLICT),
            (" | 1 a x | 1 b x", CONFLICT),
            (" | 1 a x | ", CONFLICT),
        ] {
            assert_eq!(merge(&[0], &[]).decide(&versions(rows)), decision, "{rows}");
        }
    }

    #[test]
    fn no_value_enters_a_column_that_the_migration_has_converted() {
        let converted = merge(&[0], &["1 a x | 1 A x", "2 b x | 2 B x", "3 - x | 3 - x", "4 0 x | 4 0 x"]);
        assert_eq!(converted.decide(&versions(" | | 5 E x")), CONVERTED);
        assert_eq!(converted.decide(&versions("3 - x | 3 - x | 3 C x")), CONVERTED);
        assert_eq!(converted.decide(&versions(" | | 5 - x")), one(&[Live(0)]));
        assert_eq!(converted.decide(&versions("1 a x | 1 A x | 1 A y")), one(&[Updated(vec![2])]));
        let filled = merge(&[0], &["1 - x | 1 A x", "2 - x | 2 B x"]);
        assert_eq!(filled.decide(&versions(" | | 5 E x")), one(&[Live(0)]));
        let renumbered = merge(&[0], &["1 a x | ", " | 101 a x"]);
        assert_eq!(renumbered.decide(&versions(" | | 102 b x")), CONVERTED);
    }

    #[test]
    fn a_new_column_may_be_a_renamed_one_unless_all_rows_got_the_same_value() {
        let unrelated = merge(&[0], &["1 a x no | 1 a x - no", "2 b x yes | 2 b x - no"]);
        assert_eq!(unrelated.decide(&versions(" | | 3 c x - no")), one(&[Live(0)]));
        for rows in [" | | 3 c x p no", " | | 3 c x - yes", "1 a x | 1 a x - no | 1 a x p no"] {
            assert_eq!(unrelated.decide(&versions(rows)), CONVERTED, "{rows}");
        }
        let varying = merge(&[0], &["1 a x p | 1 a x P", "2 b x q | 2 b x Q"]);
        assert_eq!(varying.decide(&versions(" | | 3 c x -")), CONVERTED);
        let constant = merge(&[0], &["1 a x on | 1 a x on", "2 b x on | 2 b x on"]);
        assert_eq!(constant.decide(&versions(" | | 3 c x on")), CONVERTED);
        assert_eq!(merge(&[0], &[]).decide(&versions(" | | 3 c x -")), CONVERTED);
    }

    #[test]
    fn without_values_to_compare_another_type_counts_as_converted() {
        let retyped =
            |sample| Merge { retyped: vec![1], ..merge(&[0], sample) }.decide(&versions(" | | 5 e x"));
        assert_eq!((retyped(&[]), retyped(&["1 a x | 1 a x"])), (CONVERTED, one(&[Live(0)])));
    }

    #[test]
    fn a_row_whose_key_may_have_changed_keeps_its_dropped_values() {
        let (deleted, inserted) = (versions("ann a x | ann a x | "), versions(" | | anne a x"));
        for (has_dropped_values, decision) in [(true, CONVERTED), (false, one(&[]))] {
            let mut merge = merge(&[0], &[]);
            merge.survey(&deleted, has_dropped_values);
            assert_eq!(merge.decide(&deleted), one(&[]));
            merge.survey(&inserted, false);
            assert_eq!(merge.decide(&deleted), decision);
        }
    }

    #[test]
    fn equal_rows_without_a_key_are_counted() {
        let decide = |rows| merge(&[], &[]).decide(&versions(rows));
        assert_eq!(decide("a b c | a b c | a b c, a b c"), one(&[Backup(0), Live(1)]));
        assert_eq!(decide("a b c, a b c | a b c, a b c | a b c"), one(&[Backup(0)]));
        assert_eq!(decide(" | a b c | "), CONFLICT);
    }
}
