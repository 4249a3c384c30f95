//! What `discover` proposes, and a person's answers to it.

use super::{
    NamedDatabase,
    draft::{Basis, Draft, Value, is_bare, list, literal},
    typed,
};
use lockkeeper_core::{
    cluster::read_cluster,
    compose::{FIRST_START, is_service_address},
    fault::{Fault, FaultCode},
    profile::{ProfileCatalog, model::ParameterKind},
};
use serde_json::json;

/// The result. It holds no password.
#[derive(Debug)]
pub struct Proposal {
    pub(super) heading: String,
    pub(super) cluster: Draft,
    pub(super) hosts: Draft,
    pub products: Vec<String>,
    /// Creates Lockkeeper's login.
    pub sql: String,
    /// Commands that prepare the database, or comments where its host is unknown.
    pub preparation: Vec<String>,
    /// The database that was read, and how certain it was that it is the application's.
    pub(super) read: Option<(NamedDatabase, Basis)>,
}

/// The keys that say which database it is. Most other answers of the database depend on them.
pub const DATABASE_KEYS: [&str; 3] =
    ["databases.main.engine", "databases.main.instances", "databases.main.name"];

const SCRIPTED: &str = "parameters.release.migration";

const MIGRATION: &str = "parameters.upgrade.command";
const UNTIL: &str = "parameters.upgrade.until";

const READY_URL: &str = "parameters.ready.http";
const READY_STATUS: &str = "parameters.ready.status";

const ANSWERED: &str = "your answer";

/// One answer serves all values that lack the same text.
fn fill_gap(draft: &mut Draft, gap: &str, text: &str) {
    let escaped = |text: &str| {
        let quoted = literal(text);
        quoted[1..quoted.len() - 1].to_owned()
    };
    let open: Vec<Value> =
        draft.values().filter(|value| value.gap.as_deref() == Some(gap)).cloned().collect();
    draft.table("");
    for value in open {
        draft.chosen(&value.key, value.value.replace(&escaped(gap), &escaped(text)), ANSWERED);
    }
}

/// A gap is a part of one argument, so no shell will read it.
fn gap_text(key: &str, line: &str) -> Result<String, String> {
    if typed::has_shell_syntax(line) {
        return Err(format!(
            "{key} needs one path here, without shell syntax; put it in single quotes, or give the whole command as a TOML list"
        ));
    }
    Ok(match shlex::split(line).as_deref() {
        Some([word]) => word.clone(),
        _ => line.to_owned(),
    })
}

/// A typed line as a TOML list. With `hides_migration`, a shell around it would keep it from being found in packages' scripts.
fn typed_list(key: &str, line: &str, hides_migration: bool) -> Result<String, String> {
    let words = if typed::is_command(key) { typed::command(line) } else { typed::words(line) };
    let words = words.map_err(|why| format!("the value of {key} {why}"))?;
    if hides_migration && shlex::split(line).as_ref() != Some(&words) {
        return Err(format!(
            "the value of {key} needs a shell, so it would not be recognised in the packages' scripts; first give their own call, or [] for none, with --answer {SCRIPTED}=COMMAND"
        ));
    }
    Ok(list(words))
}

/// Whether a text is one TOML value on one line.
fn is_value(text: &str) -> bool {
    !text.contains(char::is_control)
        && format!("value = [{text}]").parse::<toml::Table>().is_ok()
        && format!("value = {text}").parse::<toml::Table>().is_ok()
}

impl Proposal {
    pub fn cluster_file(&self) -> String {
        format!("{}{}", self.heading, self.cluster.text())
    }

    pub fn hosts_file(&self) -> String {
        self.hosts.text()
    }

    /// The values of both files.
    pub fn values(&self) -> impl Iterator<Item = &Value> {
        self.cluster.values().chain(self.hosts.values())
    }

    pub fn notes(&self) -> &[String] {
        &self.cluster.notes
    }

    /// What `setup` would say of keys that answers or product files have brought in, and that it does not know or that have the wrong type.
    pub fn unknown_keys(&self) -> Vec<Fault> {
        let read = read_cluster("cluster.toml", &self.cluster_file(), &ProfileCatalog::built_in());
        let mut faults = read.err().map(|report| report.faults).unwrap_or_default();
        faults.retain(|fault| {
            [
                FaultCode::UnknownKey,
                FaultCode::UnknownParameter,
                FaultCode::WrongType,
                FaultCode::ParameterType,
            ]
            .contains(&fault.code)
        });
        faults
    }

    /// Whether `setup` can do what `preparation` does.
    pub fn setup_prepares(&self) -> bool {
        self.hosts.get("database.host").is_some()
    }

    /// The database to read again, because answers have settled or corrected which one it is.
    pub fn settled_database(&self) -> Option<NamedDatabase> {
        let [engine, instances, name] = DATABASE_KEYS.map(|key| {
            let value = self.cluster.get(key).filter(|value| !value.missing)?;
            format!("value = {}", value.value).parse::<toml::Table>().ok()?.remove("value")
        });
        let (engine, instances, name) = (engine?, instances?, name?.as_str()?.to_owned());
        let mut database = match &self.read {
            Some((read, basis)) if read.name == name && *basis != Basis::Guessed => return None,
            Some((read, _)) => read.clone(),
            None => format!("{}://{}/name", engine.as_str()?, instances.get(0)?.as_str()?).parse().ok()?,
        };
        database.name = name;
        Some(database)
    }

    /// As `--json` prints it. `next` has the commands up to a running cluster.
    pub fn json(&self, next: &[String]) -> serde_json::Value {
        let values: Vec<&Value> = self.values().collect();
        let obstacles =
            self.obstacles().into_iter().map(|fault| json!({"code": fault.code, "message": fault.message}));
        json!({"values": values, "obstacles": Vec::from_iter(obstacles), "notes": self.notes(), "products": self.products, "sql": self.sql, "next": next})
    }

    /// `y` confirms a guess. Otherwise yes and no are hardly meant as values.
    fn without_yes<'t>(&self, key: &str, typed: &'t str) -> Result<&'t str, String> {
        let is_guess = self.values().any(|value| value.key == key && value.basis == Basis::Guessed);
        match typed.to_ascii_lowercase().as_str() {
            "y" | "yes" if is_guess => Ok(""),
            "y" | "yes" | "n" | "no" => {
                Err(format!("{key} needs a value, or - for none; if {typed} is the value, put it in quotes"))
            }
            _ => Ok(typed),
        }
    }

    /// Stands for the example of a key that was not proposed.
    fn empty_value(&self, key: &str, typed: &str) -> &'static str {
        let kind = |parameter: &str| {
            let name = self.cluster.get("profile")?.value.trim_matches(['"', '\'']).parse().ok()?;
            Some(
                ProfileCatalog::built_in().get(&name)?.parameters.get(parameter)?.kind == ParameterKind::List,
            )
        };
        let is_flag = key == "trial.start" && typed.parse::<bool>().is_ok();
        let is_list = key
            .strip_prefix("parameters.")
            .and_then(kind)
            .unwrap_or_else(|| typed::is_command(key) && !is_flag && typed.parse::<u16>().is_err());
        if is_list { "[\"WORD\"]" } else { "\"TEXT\"" }
    }

    /// Whether the key also says which call is skipped in the scripts of packages.
    fn names_scripted_migration(&self, key: &str) -> bool {
        key == MIGRATION
            && self.cluster.get("parameters.release.packages").is_some()
            && !self.values().any(|value| value.key == SCRIPTED)
    }

    /// Takes what a person typed for a key: nothing confirms a guess, `-` leaves the key out, and anything else is its value.
    ///
    /// A text fills the value's [gap](Value::gap), if it has one. Else a value is TOML. Where a list or a text is expected, it may also be words as in a shell, or the text without quotes.
    pub fn answer(&mut self, key: &str, typed: &str) -> Result<(), String> {
        if !key.split('.').all(is_bare) {
            return Err(format!("{key} is not a key, such as parameters.release.install"));
        }
        if key == "parameters.ready.tcp" && typed.trim_start_matches([' ', '"']).starts_with("http") {
            self.cluster.remove(|other| other == key);
            return self.answer(READY_URL, typed);
        }
        if key == "trial.disk_space" && !["", "-"].contains(&typed.trim()) {
            lockkeeper_core::plan::trial::parse_space(typed.trim().trim_matches(['"', '\'']))
                .map_err(|why| format!("{key}: {why}"))?;
        }
        let typed = self.without_yes(key, typed.trim())?;
        let (empty, hides_migration) = (self.empty_value(key, typed), self.names_scripted_migration(key));
        let draft = if self.hosts.get(key).is_some() { &mut self.hosts } else { &mut self.cluster };
        let old = draft.get(key).cloned();
        let example = old.as_ref().map_or(empty, |old| old.value.as_str());
        if let Some(gap) = old
            .as_ref()
            .and_then(|old| old.gap.clone())
            .filter(|_| !["", "-"].contains(&typed) && !typed.starts_with('['))
        {
            let text = gap_text(key, typed)?;
            fill_gap(draft, &gap, &text);
            return Ok(());
        }
        let is_toml = is_value(typed)
            && (old.is_none() || !example.starts_with(['"', '[']) || typed.starts_with(['"', '\'', '[']));
        let (value, source) = match (typed, &old) {
            ("-", Some(_)) => {
                draft.remove(|other| other == key || (key, other) == (READY_URL, READY_STATUS));
                return Ok(());
            }
            ("", Some(old)) if old.basis != Basis::Missing => {
                (old.value.clone(), format!("you confirmed it; {}", old.source))
            }
            ("" | "-", None) => return Err(format!("{key} was not proposed, so it needs a value")),
            ("", Some(_)) => return Err(format!("{key} has only an example, so it needs a value")),
            _ if is_toml && (!example.starts_with('[') || typed.starts_with('[')) => {
                (typed.to_owned(), ANSWERED.to_owned())
            }
            _ if typed.starts_with(['[', '{'])
                && !["{release", "[ -", "[[ "].iter().any(|command| typed.starts_with(command))
                || !example.starts_with(['"', '[']) =>
            {
                return Err(format!("the value of {key} is not valid TOML; an example is {example}"));
            }
            _ if example.starts_with('[') => (typed_list(key, typed, hides_migration)?, ANSWERED.to_owned()),
            _ => (literal(typed), ANSWERED.to_owned()),
        };
        let is_nested =
            |inner: &str, outer: &str| inner.strip_prefix(outer).is_some_and(|rest| rest.starts_with('.'));
        if let Some(other) =
            draft.values().find(|other| is_nested(key, &other.key) || is_nested(&other.key, key))
        {
            return Err(format!("{key} cannot stand beside {}; answer that key instead", other.key));
        }
        draft.table("");
        // The status that was seen holds for the proposed URL alone.
        if let Some(status) = draft.get(READY_STATUS).filter(|_| key == READY_URL).cloned() {
            if old.is_some_and(|old| old.value == value) {
                draft.observed(READY_STATUS, status.value, "its answer");
            } else if status.source != ANSWERED {
                draft.remove(|other| other == READY_STATUS);
            }
        }
        // A first start is ready by the same page as any other.
        let until = draft
            .get(UNTIL)
            .filter(|until| key == READY_URL && until.basis == Basis::Chosen && until.source != ANSWERED)
            .cloned();
        if let Some(until) = until.filter(|until| is_service_address(until.value.trim_matches('"'))) {
            // The slash after the host is the third.
            let path_at = |url: &str| url.match_indices('/').nth(2).map(|(at, _)| at);
            if let Some((old, new)) =
                path_at(&until.value).zip(path_at(&value)).filter(|_| value.starts_with('"'))
            {
                draft.chosen(UNTIL, format!("{}{}", &until.value[..old], &value[new..]), until.source);
            }
        }
        // Any other command ends by itself.
        if key == MIGRATION
            && draft.get(key).is_some_and(|old| old.value == list([FIRST_START]) && old.value != value)
        {
            let proposed =
                draft.values().filter(|other| other.key.starts_with(UNTIL) && other.source != ANSWERED);
            let proposed = Vec::from_iter(proposed.map(|other| other.key.clone()));
            draft.remove(|other| proposed.iter().any(|key| key == other));
        }
        draft.chosen(key, value, source);
        Ok(())
    }
}
