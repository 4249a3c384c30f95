//! A TOML file in the making, in which each value says where it came from and how certain it is.

use lockkeeper_setup::{GUESS_MARK, MISSING_MARK};
use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Basis {
    /// The running site shows it.
    Observed,
    /// The file of a recognised product has it.
    Documented,
    /// A flag, an answer, or Lockkeeper's default.
    Chosen,
    /// It is likely. A person must confirm it.
    Guessed,
    /// It is only an example. A person must fill it in.
    Missing,
}

impl Basis {
    /// As in JSON.
    pub const fn word(self) -> &'static str {
        match self {
            Basis::Observed => "observed",
            Basis::Documented => "documented",
            Basis::Chosen => "chosen",
            Basis::Guessed => "guessed",
            Basis::Missing => "missing",
        }
    }

    pub(super) const fn observed_if(is_certain: bool) -> Self {
        if is_certain { Basis::Observed } else { Basis::Guessed }
    }
}

/// One line of a proposed file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Value {
    /// With its table.
    pub key: String,
    /// As TOML.
    pub value: String,
    /// Where it came from, or what to fill in.
    pub source: String,
    pub basis: Basis,
    /// It is guessed or missing, so its line is commented out.
    pub missing: bool,
    /// The only part of a missing value that a person must give, if the rest is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap: Option<String>,
    /// The file works without it, and its line is commented out.
    #[serde(skip)]
    is_optional: bool,
}

impl Value {
    fn place(&self) -> (&str, &str) {
        self.key.rsplit_once('.').unwrap_or(("", &self.key))
    }

    fn lines(&self) -> String {
        let (line, source) = (format!("{} = {}", self.place().1, self.value), &self.source);
        match self.basis {
            _ if self.is_optional => format!("{:<48} # optional: {source}\n", format!("# {line}")),
            Basis::Guessed => format!("{GUESS_MARK} this guess: {source}\n# {line}\n"),
            Basis::Missing => format!("{MISSING_MARK} {source}\n# {line}\n"),
            basis => format!("{line:<48} # {}: {source}\n", basis.word()),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Draft {
    all: Vec<Value>,
    pub notes: Vec<String>,
    table: String,
}

/// Strings, numbers and lists of them are written alike in JSON and TOML. Only TOML forbids a bare DEL.
pub(super) fn literal(value: impl Serialize) -> String {
    serde_json::to_string(&value).unwrap_or_default().replace('\x7f', "\\u007f")
}

pub(super) fn list<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    format!("[{}]", items.into_iter().map(|item| literal(item.as_ref())).collect::<Vec<_>>().join(", "))
}

pub(super) fn is_bare(key: &str) -> bool {
    !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-')
}

/// An inline table of strings.
pub(super) fn table<K: AsRef<str>, V: AsRef<str>>(entries: impl IntoIterator<Item = (K, V)>) -> String {
    let entry = |(key, value): (K, V)| {
        let key = key.as_ref();
        format!("{} = {}", if is_bare(key) { key.to_owned() } else { literal(key) }, literal(value.as_ref()))
    };
    format!("{{ {} }}", entries.into_iter().map(entry).collect::<Vec<_>>().join(", "))
}

/// A name for a cluster, member or balancer.
pub(super) fn name(text: &str) -> String {
    let small: String = text
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' })
        .take(26)
        .collect();
    let prefix = if small.starts_with(|c: char| c.is_ascii_lowercase()) { "" } else { "n" };
    format!("{prefix}{}", small.trim_end_matches('-'))
}

impl Draft {
    /// The keys that follow are in this table; empty: they name theirs.
    pub(super) fn table(&mut self, name: &str) {
        self.table = if name.is_empty() { String::new() } else { format!("{name}.") };
    }

    /// Adds a line, or replaces that of the same key.
    pub(super) fn put(&mut self, basis: Basis, key: &str, value: String, source: impl AsRef<str>) {
        self.line(basis, key, value, source.as_ref(), false);
    }

    pub(super) fn observed(&mut self, key: &str, value: String, source: impl AsRef<str>) {
        self.put(Basis::Observed, key, value, source);
    }

    pub(super) fn chosen(&mut self, key: &str, value: String, why: impl AsRef<str>) {
        self.put(Basis::Chosen, key, value, why);
    }

    pub(super) fn guess(&mut self, key: &str, value: String, why: impl AsRef<str>) {
        self.put(Basis::Guessed, key, value, why);
    }

    pub(super) fn ask(&mut self, key: &str, example: String, what: impl AsRef<str>) {
        self.put(Basis::Missing, key, example, what);
    }

    /// A line that is commented out, and that the file works without.
    pub(super) fn suggest(&mut self, key: &str, value: String, why: &str) {
        self.line(Basis::Chosen, key, value, why, true);
    }

    fn line(&mut self, basis: Basis, key: &str, value: String, source: &str, is_optional: bool) {
        let (key, source) = (format!("{}{key}", self.table), source.replace(char::is_control, " "));
        let missing = matches!(basis, Basis::Guessed | Basis::Missing);
        let new = Value { key, value, source, basis, missing, gap: None, is_optional };
        match self.all.iter_mut().find(|old| old.key == new.key) {
            Some(old) => *old = new,
            None => self.all.push(new),
        }
    }

    /// Says of a whole key that only this part of its example is open.
    pub(super) fn set_gap(&mut self, key: &str, gap: Option<String>) {
        if let Some(value) = self.all.iter_mut().find(|value| value.key == key) {
            value.gap = gap;
        }
    }

    /// Without the optional lines.
    pub(super) fn values(&self) -> impl Iterator<Item = &Value> {
        self.all.iter().filter(|value| !value.is_optional)
    }

    /// The line of a whole key, even an optional one.
    pub(super) fn get(&self, key: &str) -> Option<&Value> {
        self.all.iter().find(|value| value.key == key)
    }

    pub(super) fn remove(&mut self, is_unwanted: impl Fn(&str) -> bool) {
        self.all.retain(|value| !is_unwanted(&value.key));
    }

    /// Its text with every guess confirmed. None if a value is missing.
    pub(super) fn confirmed(&self) -> Option<String> {
        let mut draft = self.clone();
        draft
            .all
            .iter_mut()
            .filter(|value| value.basis == Basis::Guessed)
            .for_each(|value| value.basis = Basis::Chosen);
        draft.all.iter().all(|value| value.basis != Basis::Missing).then(|| draft.text())
    }

    pub(super) fn text(&self) -> String {
        let mut tables = vec![""];
        for value in &self.all {
            if !tables.contains(&value.place().0) {
                tables.push(value.place().0);
            }
        }
        let section = |table: &str| {
            let lines = self.all.iter().filter(|value| value.place().0 == table).map(Value::lines);
            let head = if table.is_empty() { String::new() } else { format!("\n[{table}]\n") };
            head + &lines.collect::<String>()
        };
        tables.into_iter().map(section).collect()
    }
}
