//! Splits a dump's table of contents into the parts between which the application's functions are [wrapped](super::wrappers).
//!
//! The server runs them while it creates tables, indexes and constraints and loads rows, and it runs a domain's check wherever a statement has
//! a literal of that domain. So a part ends before the first such entry that could reach code which the same part created.

use std::collections::BTreeSet;

/// Entries that create code, or lead to it.
const CODE: [&str; 4] = ["FUNCTION", "DOMAIN", "OPERATOR", "CAST"];

/// Entries for which the server evaluates expressions. The first also stands for TABLE DATA and TABLE ATTACH.
const EVALUATING: [&str; 7] =
    ["TABLE", "FOREIGN TABLE", "INDEX", "CONSTRAINT", "CHECK CONSTRAINT", "FK CONSTRAINT", "STATISTICS"];

/// One line of `pg_restore --list --verbose`, such as `215; 1259 16386 TABLE public item app`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Entry<'a> {
    pub line: &'a str,
    id: u32,
    /// The catalog that holds the object; 0 for rows, comments and privileges. A schema's name cannot fake it.
    catalog: u32,
    /// Kind, schema, name and owner.
    about: &'a str,
    needs: Vec<u32>,
}

impl Entry<'_> {
    fn is(&self, kind: &str) -> bool {
        self.about.strip_prefix(kind).is_some_and(|rest| rest.starts_with(' '))
    }

    fn is_plain(&self, kind: &str) -> bool {
        self.catalog == 0 && self.is(kind)
    }

    fn needs_any(&self, of: &BTreeSet<u32>) -> bool {
        self.needs.iter().any(|id| of.contains(id))
    }

    fn is_privilege(&self) -> bool {
        const DEFAULT_PRIVILEGES: u32 = 826;
        self.is("ACL") || self.catalog == DEFAULT_PRIVILEGES
    }

    /// Whether on a provider's server only the provider may restore it, and a new database has it anyway: privileges on the catalog,
    /// and the comment that an extension brings.
    pub fn is_providers(&self) -> bool {
        ["ACL pg_catalog", "ACL - SCHEMA pg_catalog", "COMMENT - EXTENSION"]
            .iter()
            .any(|kind| self.is_plain(kind))
    }

    /// Whether it comes after all tables.
    fn follows_tables(&self) -> bool {
        self.is_plain("TABLE DATA")
            || ["CONSTRAINT", "CHECK CONSTRAINT", "INDEX"].iter().any(|kind| self.is(kind))
    }
}

/// The entries of a table of contents.
pub(super) fn entries(list: &str) -> Vec<Entry<'_>> {
    let mut all: Vec<Entry<'_>> = Vec::new();
    for line in list.lines() {
        if let Some((needs, last)) = line.strip_prefix(";\tdepends on:").zip(all.last_mut()) {
            last.needs = needs.split_whitespace().filter_map(|id| id.parse().ok()).collect();
        } else if let [id, catalog, _oid, about] = line.splitn(4, ' ').collect::<Vec<_>>()[..]
            && let (Ok(id), Ok(catalog)) = (id.trim_end_matches(';').parse(), catalog.parse())
        {
            all.push(Entry { line, id, catalog, about, needs: Vec::new() });
        }
    }
    all
}

/// Takes out the schemas and the privileges on them, which a login that is no superuser has to restore first: it can give a table only
/// to a role that may create in the table's schema. On Azure that is never so by ownership.
pub(super) fn take_schemas(entries: &mut Vec<Entry<'_>>) -> Vec<u32> {
    const SCHEMAS: u32 = 2615;
    let schemas: BTreeSet<u32> =
        entries.iter().filter(|entry| entry.catalog == SCHEMAS).map(|entry| entry.id).collect();
    let is_first = |entry: &mut Entry<'_>| {
        schemas.contains(&entry.id)
            || entry.is_plain("ACL - SCHEMA public")
            || entry.is_plain("ACL - SCHEMA") && entry.needs_any(&schemas)
    };
    entries.extract_if(.., is_first).map(|entry| entry.id).collect()
}

/// The parts of a restore, as numbers of entries.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Order {
    /// Everything up to the tables.
    pub schema: Vec<Vec<u32>>,
    /// Rows, indexes, constraints, triggers and privileges.
    pub content: Vec<Vec<u32>>,
    /// What comes when the functions are unwrapped again. The server fills a materialized view as its owner, but commits what that code
    /// does, so nothing may follow it; and event triggers would see the unwrapping.
    pub late: Vec<u32>,
    /// Check constraints that are not created with their table or domain.
    pub separate_checks: Vec<u32>,
    /// Whether any entry can run the application's code.
    pub runs_code: bool,
    /// Whether a separate check calls a function. Which one cannot be seen before it has run.
    pub hides_calls: bool,
}

impl Order {
    pub fn of(entries: &[Entry<'_>]) -> Self {
        let mut order = Self::default();
        let is_code = |entry: &Entry<'_>| CODE.iter().any(|kind| entry.is(kind));
        let (mut code, mut reaching, mut evaluating) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for entry in entries {
            let reaches = entry.needs_any(&reaching);
            if is_code(entry) {
                code.insert(entry.id);
            }
            if reaches || is_code(entry) {
                reaching.insert(entry.id);
            }
            if reaches && (entry.is("DOMAIN") || EVALUATING.iter().any(|kind| entry.is(kind))) {
                evaluating.insert(entry.id);
            }
            if entry.is("CHECK CONSTRAINT") {
                order.separate_checks.push(entry.id);
                order.hides_calls |= entry.needs_any(&code);
            }
        }
        order.runs_code = !evaluating.is_empty();
        // Parallel jobs could create a partitioned table's trigger before the rows of a partition are loaded.
        let mut triggers_wait = entries.iter().any(|entry| entry.is_plain("TABLE ATTACH"));
        let (mut part, mut privileges, mut late) = (Vec::new(), Vec::<&Entry<'_>>::new(), BTreeSet::new());
        let (mut in_schema, mut new_code, mut new_domains) = (true, false, BTreeSet::new());
        for entry in entries {
            if entry.is_privilege() {
                privileges.push(entry);
                continue;
            }
            let is_late = entry.is_plain("MATERIALIZED VIEW DATA")
                || entry.is("EVENT TRIGGER")
                || entry.needs_any(&late);
            if is_late && (order.runs_code || entry.is_plain("MATERIALIZED VIEW DATA")) {
                late.insert(entry.id);
                order.late.push(entry.id);
                continue;
            }
            let ends_schema = in_schema && entry.follows_tables();
            let first_trigger = !in_schema && entry.is("TRIGGER") && std::mem::take(&mut triggers_wait);
            if ends_schema && order.runs_code {
                // The functions' owners need them from here on.
                let of_schemas = privileges.extract_if(.., |entry| entry.about.starts_with("ACL - SCHEMA "));
                part.extend(of_schemas.map(|entry| entry.id));
            }
            if ends_schema
                || first_trigger
                || new_code && evaluating.contains(&entry.id) && !entry.is("DOMAIN")
                || entry.needs_any(&new_domains) && !entry.is("COMMENT")
            {
                if in_schema { &mut order.schema } else { &mut order.content }
                    .push(std::mem::take(&mut part));
                in_schema &= !ends_schema;
                new_code = false;
                new_domains.clear();
            }
            new_code |= is_code(entry);
            if entry.is("DOMAIN") {
                new_domains.insert(entry.id);
            }
            part.push(entry.id);
        }
        if in_schema {
            order.schema.push(std::mem::take(&mut part));
        }
        part.extend(privileges.iter().map(|entry| entry.id));
        order.content.push(part);
        order.content.retain(|part| !part.is_empty());
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From lines of number, catalog, kind and the numbers that it needs.
    fn order(lines: &[(u32, u32, &str, &str)]) -> Order {
        let line = |(id, catalog, kind, needs): &(u32, u32, &str, &str)| {
            format!("{id}; {catalog} 1 {kind} x app\n;\tdepends on: {needs}\n")
        };
        Order::of(&entries(&format!(
            ";\n; Archive created at 1 2 3\n{}",
            lines.iter().map(line).collect::<String>()
        )))
    }

    #[test]
    fn a_providers_entries_are_recognised_and_schemas_come_first() {
        let mut all = entries(
            "1; 2615 9 SCHEMA - shop app\n2; 0 0 ACL - SCHEMA shop app\n;\tdepends on: 1\n3; 0 0 ACL - SCHEMA public x\n\
             4; 0 0 ACL - SCHEMA cron x\n5; 0 0 COMMENT - EXTENSION pg_trgm \n6; 0 0 ACL pg_catalog FUNCTION pg_config() x\n\
             7; 0 0 ACL shop TABLE pg_catalog app\n",
        );
        assert_eq!(take_schemas(&mut all), [1, 2, 3]);
        all.retain(|entry| !entry.is_providers());
        assert_eq!(Vec::from_iter(all.iter().map(|entry| entry.id)), [4, 7]);
    }

    #[test]
    fn without_code_only_the_rows_wait() {
        let found = order(&[
            (1, 1255, "FUNCTION public", ""),
            (2, 1259, "TABLE DATA", ""),
            (3, 0, "ACL public TABLE", "2"),
            (4, 0, "TABLE DATA public", "2"),
            (5, 2620, "TRIGGER public", "1 2"),
        ]);
        assert_eq!(
            found,
            Order { schema: vec![vec![1, 2]], content: vec![vec![4, 5, 3]], ..Order::default() }
        );
    }

    #[test]
    fn a_part_ends_before_its_code_can_run() {
        let found = order(&[
            (1, 0, "ACL - SCHEMA", ""),
            (2, 1255, "FUNCTION public", ""),
            (3, 1247, "DOMAIN public", "2"),
            (4, 1255, "FUNCTION public", "3"),
            (5, 1259, "TABLE public", "4"),
            (6, 1259, "MATERIALIZED VIEW public", "5"),
            (7, 0, "TABLE ATTACH public", "5"),
            (8, 0, "TABLE DATA public", "5"),
            (9, 2606, "CHECK CONSTRAINT public", "2 5"),
            (10, 2620, "TRIGGER public", "5"),
            (11, 3466, "EVENT TRIGGER -", "2"),
            (12, 0, "COMMENT -", "11"),
            (13, 0, "MATERIALIZED VIEW DATA public", "6"),
        ]);
        assert_eq!(found.schema, [vec![2, 3], vec![4], vec![5, 6, 7, 1]]);
        assert_eq!(found.content, [vec![8, 9], vec![10]]);
        assert_eq!((found.late, found.separate_checks), (vec![11, 12, 13], vec![9]));
        assert!(found.runs_code && found.hides_calls);
    }
}
