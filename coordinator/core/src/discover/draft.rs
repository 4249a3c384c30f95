//! A TOML file in the making, in which each value says where it came from.

use serde::Serialize;

/// One line of a proposed file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Value {
    /// With its table.
    pub key: String,
    /// As TOML; an example if it is `missing`.
    pub value: String,
    /// Where it came from, or what to fill in.
    pub source: String,
    /// A person must fill it in.
    pub missing: bool,
}

#[derive(Default)]
pub(super) struct Draft {
    pub text: String,
    pub values: Vec<Value>,
    pub notes: Vec<String>,
    table: String,
}

/// Strings, numbers and lists of them are written alike in JSON and TOML.
pub(super) fn literal(value: impl Serialize) -> String {
    serde_json::to_string(&value).unwrap_or_default()
}

pub(super) fn list<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    format!("[{}]", items.into_iter().map(|item| literal(item.as_ref())).collect::<Vec<_>>().join(", "))
}

/// An inline table whose keys need no quotes.
pub(super) fn table<K: AsRef<str>, V: AsRef<str>>(entries: impl IntoIterator<Item = (K, V)>) -> String {
    let entries: Vec<String> = entries
        .into_iter()
        .map(|(key, value)| format!("{} = {}", key.as_ref(), literal(value.as_ref())))
        .collect();
    format!("{{ {} }}", entries.join(", "))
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
    pub(super) fn table(&mut self, name: &str) {
        self.text += &format!("\n[{name}]\n");
        self.table = format!("{name}.");
    }

    pub(super) fn set(&mut self, key: &str, value: String, source: impl AsRef<str>) {
        self.line(key, value, source.as_ref(), false);
    }

    /// A line that is commented out, so that the file is refused until somebody has decided.
    pub(super) fn ask(&mut self, key: &str, example: String, what: impl AsRef<str>) {
        self.line(key, example, what.as_ref(), true);
    }

    /// A line that is commented out, and that the file works without.
    pub(super) fn suggest(&mut self, key: &str, value: String, why: &str) {
        self.text += &format!("{:<48} # optional: {why}\n", format!("# {key} = {value}"));
    }

    fn line(&mut self, key: &str, value: String, source: &str, missing: bool) {
        let source = source.replace(char::is_control, " ");
        self.text += &if missing {
            format!("# FILL IN: {source}\n# {key} = {value}\n")
        } else {
            format!("{:<48} # {source}\n", format!("{key} = {value}"))
        };
        self.values.push(Value { key: format!("{}{key}", self.table), value, source, missing });
    }
}
