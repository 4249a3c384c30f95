//! Draws tables with rows, a migration of them, and later writes.

use super::oracle::Table;
use crate::engine::spell;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

/// Few of them are tied to each other, so one restore tries many cases.
const TABLES: usize = 20;
/// Of each table in the backup.
const ROWS: u32 = 9;
const WRITES_PER_ROUND: usize = 6 * TABLES;

const TEXTS: [&str; 14] =
    ["", " ", "a", "A", "a ", "NULL", "\\N", "-", "it's", "\"q\",(x)", "tab\there", "line\nbreak\r", "back\\", "ü€😀"];
const OCTETS: [&str; 6] = ["", "00", "0000", "ff", "c328", "5c4e0a0d091a27"];

/// What the migration does to one table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Nothing,
    AddColumn,
    DropColumn,
    DropRequiredColumn,
    ReplaceColumn,
    RenameColumn,
    Widen,
    Retype,
    Convert,
    UpdateRows,
    InsertRows,
    DeleteRows,
    Create,
    Rename,
    Remove,
    DropNotNull,
    DropUnique,
    DropReference,
}

use Change::*;

/// Every other table takes the next of these, so two seeds in a row have them all.
const CHANGES: [Change; 16] = [
    DropColumn,
    DropRequiredColumn,
    ReplaceColumn,
    RenameColumn,
    Widen,
    Retype,
    Convert,
    UpdateRows,
    InsertRows,
    DeleteRows,
    Create,
    Rename,
    Remove,
    DropNotNull,
    DropUnique,
    DropReference,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Key {
    Serial,
    Composite,
    Absent,
}

struct Drawn {
    facts: Table,
    key: Key,
    change: Change,
}

/// Statements, one per line.
pub struct Case {
    pub tables: Vec<Table>,
    pub schema: String,
    pub migration: String,
    /// The server refuses some of them, such as a reference to a deleted row.
    pub writes: [String; 2],
}

pub fn case(seed: u64) -> Case {
    let mut dice = Dice { random: StdRng::seed_from_u64(seed), codes: 100 };
    let is_idle = seed % 16 == 15;
    let (mut schema, mut migration) = (Vec::new(), Vec::new());
    let (mut tables, mut last_serial) = (Vec::new(), None::<Table>);
    for number in 0..TABLES {
        let change = match number % 2 {
            _ if is_idle => Nothing,
            0 => dice.one_of(&[Nothing, AddColumn]),
            _ => CHANGES[((seed % 16) as usize * (TABLES / 2) + number / 2) % CHANGES.len()],
        };
        let key = match change {
            _ if number == 0 => Key::Serial,
            DropUnique => dice.one_of(&[Key::Serial, Key::Composite]),
            _ => dice.one_of(&[Key::Serial, Key::Serial, Key::Composite, Key::Absent]),
        };
        let parent = last_serial.clone().filter(|_| change == DropReference || dice.chance(0.45));
        let parent = parent.map(|parent| if change == Create { parent.later_name } else { parent.name });
        let table = Drawn::new(format!("drawn_{number}"), key, change, parent.as_deref());
        let creation = [table.definition(parent.as_deref(), &mut dice), table.rows(&mut dice)];
        if change == Create {
            migration.extend(creation);
        } else {
            schema.extend(creation);
            migration.extend(table.migration());
        }
        if key == Key::Serial && ![Create, Remove].contains(&change) {
            last_serial = Some(table.facts.clone());
        }
        tables.push(table);
    }
    migration.push((if is_idle { "select 1" } else { "update metadata set value = '26'" }).to_owned());
    let remaining = Vec::from_iter(tables.iter().filter(|table| table.change != Remove));
    let mut round = || lines((0..WRITES_PER_ROUND).map(|_| dice.one_of(&remaining).write(&mut dice)).collect());
    let writes = [round(), round()];
    let tables = tables.into_iter().map(|table| table.facts).collect();
    Case { tables, schema: lines(schema), migration: lines(migration), writes }
}

fn lines(statements: Vec<String>) -> String {
    statements.join(";\n") + ";\n"
}

struct Dice {
    random: StdRng,
    /// The last unique value.
    codes: u32,
}

impl Dice {
    fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.random.random_range(0..all.len())]
    }

    fn chance(&mut self, probability: f64) -> bool {
        self.random.random_bool(probability)
    }

    fn up_to(&mut self, last: u32) -> u32 {
        self.random.random_range(1..=last)
    }

    /// Mostly that of a row of the backup, and sometimes of one that was inserted later.
    fn id(&mut self) -> u32 {
        self.up_to(ROWS + 3)
    }

    /// One that the old schema takes, or often one that only this change allows.
    fn value(&mut self, column: &str, change: Change) -> String {
        let only_later: &[&str] = match (column, change) {
            ("note", Widen) => &["repeat('w', 60)", "concat('w', repeat(' ', 50))"],
            ("num", Retype) => &["'abc'", "'007'", "'1.5'", "'99999999999'"],
            ("num", DropNotNull) => &["null"],
            ("code", DropUnique) => &["'c1'", "'c2'", "'twice'"],
            ("parent", DropReference) => &["999"],
            _ => &[],
        };
        if !only_later.is_empty() && self.chance(0.5) {
            return self.one_of(only_later).to_owned();
        }
        match column {
            "num" | "extra" => format!("'{}'", self.up_to(99)),
            _ if self.chance(0.2) => "null".to_owned(),
            "parent" => self.id().to_string(),
            "code" => {
                self.codes += 1;
                format!("'c{}'", self.codes)
            }
            "octets" => spell("decode('?', 'hex')", "x'?'").replace('?', self.one_of(&OCTETS)),
            _ => {
                let hex = String::from_iter(self.one_of(&TEXTS).bytes().map(|byte| format!("{byte:02x}")));
                spell("convert_from(decode('?', 'hex'), 'UTF8')", "_utf8mb4 x'?'").replace('?', &hex)
            }
        }
    }
}

impl Drawn {
    fn new(name: String, key: Key, change: Change, parent: Option<&str>) -> Self {
        let follows_renames = spell(true, false);
        let facts = Table {
            later_name: if change == Rename { format!("{name}_renamed") } else { name.clone() },
            name,
            key: match key {
                Key::Serial => vec!["id"],
                Key::Composite => vec!["id", "tag"],
                Key::Absent => Vec::new(),
            },
            parent: parent.filter(|_| change != Create).map(str::to_owned),
            added: matches!(change, AddColumn | ReplaceColumn).then_some("extra"),
            renamed: (change == RenameColumn).then_some(("body", "story")),
            dropped: match change {
                DropColumn | ReplaceColumn => Some(("note", Some("none"))),
                DropRequiredColumn => Some(("num", None)),
                _ => None,
            },
            converted: (change == Convert).then_some("num"),
            is_plain: matches!(change, Nothing | AddColumn) || (follows_renames && matches!(change, Rename | RenameColumn)),
            changes_references: matches!(change, InsertRows | DeleteRows | Remove | DropReference)
                || (!follows_renames && change == Rename),
        };
        Self { facts, key, change }
    }

    fn definition(&self, parent: Option<&str>, dice: &mut Dice) -> String {
        let (name, octets) = (&self.facts.name, spell("bytea", "blob"));
        let id = match self.key {
            Key::Serial => spell(dice.one_of(&["serial", "int generated by default as identity"]), "int auto_increment"),
            Key::Composite => "int not null, tag varchar(8) not null",
            Key::Absent => "int not null",
        };
        let mut parts = vec![format!(
            "id {id}, code varchar(12), num int not null, note varchar(40) default 'none', body text, octets {octets}, parent int"
        )];
        if self.key != Key::Absent {
            parts.push(format!("primary key ({}), constraint {name}_code unique (code)", self.facts.key.join(", ")));
        }
        if let Some(parent) = parent {
            let action = dice.one_of(&["cascade", "set null"]);
            parts.push(format!(
                "constraint {name}_parent foreign key (parent) references {parent} (id) on delete {action} on update cascade"
            ));
        }
        format!("create table {name} ({})", parts.join(", "))
    }

    /// The columns that an insert needs before all others, and their values, each with a comma.
    fn identity(&self, id: u32) -> (&'static str, String) {
        match self.key {
            Key::Serial => ("", String::new()),
            Key::Composite => ("id, tag, ", format!("{id}, 'k', ")),
            Key::Absent => ("id, ", format!("{id}, ")),
        }
    }

    fn rows(&self, dice: &mut Dice) -> String {
        let mut rows = Vec::new();
        for id in 1..=ROWS {
            let values = ["num", "note", "body", "octets"].map(|column| dice.value(column, Nothing)).join(", ");
            // The migration may have deleted the rows that a new table could refer to.
            let parent = if self.change == Create || dice.chance(0.2) { "null".to_owned() } else { dice.up_to(ROWS).to_string() };
            let row = format!("({}'c{id}', {values}, {parent})", self.identity(id).1);
            if self.key == Key::Absent && dice.chance(0.3) {
                rows.push(row.clone());
            }
            rows.push(row);
        }
        let (name, identity) = (&self.facts.name, self.identity(0).0);
        format!("insert into {name} ({identity}code, num, note, body, octets, parent) values {}", rows.join(", "))
    }

    fn migration(&self) -> Option<String> {
        let name = &self.facts.name;
        let alteration = match self.change {
            Nothing | Create => return None,
            Convert => return Some(format!("update {name} set num = num * 100")),
            UpdateRows => return Some(format!("update {name} set note = 'migrated' where id in (2, 5, 7)")),
            DeleteRows => return Some(format!("delete from {name} where id in (3, 4)")),
            Remove => return Some(format!("drop table {name}")),
            InsertRows => {
                let ((columns, first), (_, second)) = (self.identity(ROWS + 1), self.identity(ROWS + 2));
                return Some(format!("insert into {name} ({columns}code, num) values ({first}'m1', 1), ({second}'m2', 2)"));
            }
            AddColumn => "add extra int default 7",
            DropColumn => "drop column note",
            DropRequiredColumn => "drop column num",
            ReplaceColumn => "drop column note, add extra int default 7",
            RenameColumn => "rename column body to story",
            Widen => spell("alter note type varchar(200)", "modify note varchar(200) default 'none'"),
            Retype => spell("alter num type varchar(20)", "modify num varchar(20) not null"),
            Rename => "rename to ?_renamed",
            DropNotNull => spell("alter num drop not null", "modify num int"),
            DropUnique => spell("drop constraint ?_code", "drop index ?_code"),
            DropReference => spell("drop constraint ?_parent", "drop foreign key ?_parent"),
        };
        Some(format!("alter table {name} {}", alteration.replace('?', name)))
    }

    /// After the migration, without those of the key.
    fn columns(&self) -> Vec<&'static str> {
        let body = self.facts.renamed.map_or("body", |(_, new)| new);
        let mut columns = vec!["code", "num", "note", body, "octets", "parent"];
        columns.retain(|column| self.facts.dropped.is_none_or(|(dropped, _)| dropped != *column));
        columns.extend(self.facts.added);
        columns
    }

    fn write(&self, dice: &mut Dice) -> String {
        let (name, columns, id) = (&self.facts.later_name, self.columns(), dice.id());
        match dice.up_to(12) {
            1..=3 => {
                let (identity, first) = self.identity(id + dice.one_of(&[0, 20, 40]));
                let values = Vec::from_iter(columns.iter().map(|column| dice.value(column, self.change)));
                let insert = format!("insert into {name} ({identity}{}) values ({first}{})", columns.join(", "), values.join(", "));
                if self.key == Key::Absent && dice.chance(0.3) { format!("{insert};\n{insert}") } else { insert }
            }
            4 => format!("delete from {name} where id = {id}"),
            5 if self.key == Key::Composite => format!("update {name} set tag = upper(tag) where id = {id}"),
            5 => format!("update {name} set id = id + 100 where id = {id}"),
            6 => {
                let (one, other) = (format!("c{}", dice.up_to(4)), format!("c{}", 4 + dice.up_to(ROWS - 4)));
                let moves = [(one.as_str(), "aside"), (other.as_str(), one.as_str()), ("aside", other.as_str())];
                moves.map(|(from, to)| format!("update {name} set code = '{to}' where code = '{from}'")).join(";\n")
            }
            _ => {
                let changed = match self.change {
                    Widen | UpdateRows => "note",
                    Retype | Convert | DropNotNull => "num",
                    RenameColumn => "story",
                    DropUnique => "code",
                    DropReference => "parent",
                    _ => "",
                };
                let surely = dice.one_of(&columns);
                let mut values = Vec::new();
                for column in columns {
                    if column == surely || dice.chance(if column == changed { 0.5 } else { 0.1 }) {
                        values.push(format!("{column} = {}", dice.value(column, self.change)));
                    }
                }
                format!("update {name} set {} where id = {id}", values.join(", "))
            }
        }
    }
}
