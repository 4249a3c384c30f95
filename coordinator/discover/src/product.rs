//! Product files: how a product is recognised, and what its vendor's documents say about upgrading it.

use super::{
    DiscoveredSite,
    application::{Origin, file_name},
    draft::{Basis, Draft, is_bare, literal},
    placeholders::{Placeholders, unknown_placeholder},
};
use glob::Pattern;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Product {
    /// As people write it.
    pub name: String,
    /// A framework gives only what no recognised product gives.
    #[serde(default)]
    framework: bool,
    /// Another profile than `linux`. Then only this file's parameters are written.
    pub(super) profile: Option<String>,
    pub(super) health: Option<String>,
    pub(super) version_page: Option<String>,
    #[serde(default)]
    pub(super) data: Vec<String>,
    #[serde(default)]
    notes: Vec<String>,
    recognise: Signs,
    #[serde(default)]
    parameters: BTreeMap<String, Value>,
    #[serde(default)]
    ask: BTreeMap<String, Question>,
}

/// Patterns, of which one must match.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Signs {
    program: Vec<String>,
    python: Vec<String>,
    node: Vec<String>,
    package: Vec<String>,
    image: Vec<String>,
    war: Vec<String>,
    file: Vec<String>,
    config: Vec<String>,
    table: Vec<String>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Question {
    question: String,
    example: Option<Value>,
    guess: Option<Value>,
    /// The part of the example that an answer replaces.
    gap: Option<String>,
}

fn matches(patterns: &[String], text: &str) -> bool {
    let options = glob::MatchOptions { case_sensitive: false, ..glob::MatchOptions::new() };
    patterns
        .iter()
        .any(|pattern| Pattern::new(pattern).is_ok_and(|pattern| pattern.matches_with(text, options)))
}

impl Product {
    pub fn read(text: &str) -> Result<Self, String> {
        let product: Self = toml::from_str(text).map_err(|error| error.to_string().trim_end().to_owned())?;
        let Signs { program, python, node, package, image, war, file, config, table } = &product.recognise;
        let patterns = [program, python, node, package, image, war, file, config, table];
        let is_path = |path: &&String| {
            path.trim_start_matches(|c: char| c == ':' || c.is_ascii_digit()).starts_with('/')
        };
        if patterns.iter().all(|list| list.is_empty()) {
            return Err("[recognise] names nothing by which to recognise it".to_owned());
        }
        if let Some(bad) = patterns.into_iter().flatten().find(|pattern| Pattern::new(pattern).is_err()) {
            return Err(format!("{bad} in [recognise] is not a pattern"));
        }
        if let Some(bad) = table.iter().find(|name| !is_bare(name)) {
            return Err(format!("the table {bad} may have only letters, digits and _ in its name"));
        }
        if let Some(bad) = product.health.iter().chain(&product.version_page).find(|path| !is_path(path)) {
            return Err(format!("{bad} must be a path such as /health, or :9000/health for another port"));
        }
        if let Some((key, _)) =
            product.ask.iter().find(|(_, asked)| asked.example.is_some() == asked.guess.is_some())
        {
            return Err(format!("{key} in [ask] needs either an example or a guess"));
        }
        for (key, value, asked) in product.entries() {
            if asked
                .and_then(|asked| asked.gap.as_ref())
                .is_some_and(|gap| gap.is_empty() || !value.to_string().contains(gap))
            {
                return Err(format!("the gap of {key} is no part of its example"));
            }
            let is_key = key.split('.').all(is_bare) && (key.contains('.') || !value.is_object());
            if !is_key {
                return Err(format!(
                    "write the whole name of a parameter in quotes, such as \"{key}.command\""
                ));
            }
            if let Some(name) = unknown_placeholder(value) {
                return Err(format!("{key} has the unknown placeholder <{name}>"));
            }
        }
        Ok(product)
    }

    /// Each parameter with its value, and the question if a person is to be asked.
    fn entries(&self) -> impl Iterator<Item = (&str, &Value, Option<&Question>)> {
        let asked = self.ask.iter().filter_map(|(key, asked)| {
            Some((key.as_str(), asked.guess.as_ref().or(asked.example.as_ref())?, Some(asked)))
        });
        self.parameters.iter().map(|(key, value)| (key.as_str(), value, None)).chain(asked)
    }

    pub(super) fn tables(&self) -> &[String] {
        &self.recognise.table
    }

    pub(super) fn is_distribution(&self, name: &str) -> bool {
        matches(&self.recognise.python, name)
    }

    pub(super) fn is_war(&self, path: &str) -> bool {
        matches(&self.recognise.war, file_name(path).trim_end_matches(".war"))
    }

    pub(super) fn is_on(&self, site: &DiscoveredSite<'_>) -> bool {
        let (signs, application, host) = (&self.recognise, &site.application, site.first());
        let any = |patterns: &[String], mut texts: &mut dyn Iterator<Item = &str>| {
            !patterns.is_empty() && Iterator::any(&mut texts, |text| matches(patterns, text))
        };
        let own =
            host.listeners().chain(host.connections()).filter(|socket| socket.unit == application.unit.id);
        // The first argument may be a script. A later one is more often the name of an account or a database.
        let script = application.words.iter().skip(1).filter(|word| word.contains('/') || word.contains('.'));
        let words = application
            .words
            .first()
            .into_iter()
            .chain(script)
            .flat_map(|word| [word.as_str(), file_name(word)]);
        let manifest = application.manifest();
        let needed =
            manifest["dependencies"].as_object().into_iter().flat_map(|all| all.keys().map(String::as_str));
        let images =
            application.container.iter().filter_map(|run| file_name(&run.image).split([':', '@']).next());
        let mut files = site
            .logins
            .iter()
            .filter_map(|(_, origin)| if let Origin::File(file) = origin { Some(*file) } else { None });
        any(&signs.program, &mut words.chain(own.map(|socket| socket.program)))
            || application.distributions().any(|(name, _)| self.is_distribution(name))
            || any(&signs.node, &mut needed.chain(manifest["name"].as_str()))
            || any(
                &signs.package,
                &mut application
                    .packages()
                    .into_iter()
                    .flat_map(|found| &found.each)
                    .map(|(name, _)| name.as_str()),
            )
            || any(&signs.image, &mut { images })
            || application.deployed().iter().any(|one| one.is_war && self.is_war(one.path))
            || any(&signs.file, &mut host.installation.listings.values().flatten().map(String::as_str))
            || any(&signs.config, &mut files)
            || any(
                &signs.table,
                &mut site.answers("column").into_iter().filter_map(|column| column.split('.').next()),
            )
    }

    /// Those with a profile of their own come first, and frameworks last.
    pub(super) const fn rank(&self) -> (bool, bool) {
        (self.profile.is_none(), self.framework)
    }

    /// Writes its parameters over the guesses that are there.
    pub(super) fn write(&self, site: &DiscoveredSite<'_>, draft: &mut Draft) {
        let placeholders = Placeholders::new(site, self);
        let has = |wanted: &[&str]| self.entries().any(|(key, ..)| wanted.contains(&key));
        let kind = draft.get("parameters.release.kind").map(|kind| kind.value.clone());
        // A package, an image or a link says by itself how it is installed, and which version it has.
        let is_composed = site.application.composed.is_some();
        let is_in_place =
            !is_composed && (has(&["release.kind"]) || kind.is_none_or(|kind| kind == literal("in-place")));
        // A command for an installation on the host may name what no container has.
        let lacks = |(key, value, _): (&str, &Value, _)| {
            key == "upgrade.command" && placeholders.fill(key, value).1.is_some()
        };
        let is_scripted = (is_composed && self.entries().any(lacks))
            || draft
                .get("parameters.upgrade.command")
                .is_some_and(|command| command.basis == Basis::Observed);
        let is_used = |key: &str| match key {
            "release.path" | "release.install" | "version.command" | "version.file" => is_in_place,
            _ if is_composed
                && ["release.", "service.", "accounts."].iter().any(|table| key.starts_with(table)) =>
            {
                false
            }
            _ => !is_scripted || !(key == "upgrade.command" || key.starts_with("upgrade.until")),
        };
        let replaced: [(&[&str], &[&str]); 3] = [
            (&["version.command", "version.file"], &["version.command", "version.file"]),
            (
                &["upgrade.command"],
                &[
                    "upgrade.environment",
                    "upgrade.until",
                    "upgrade.until_tcp",
                    "upgrade.until_line",
                    "upgrade.until_log",
                ],
            ),
            (
                &["ready.http", "ready.tcp", "ready.command"],
                &["ready.http", "ready.tcp", "ready.command", "ready.status", "ready.contains"],
            ),
        ];
        for (_, keys) in replaced.iter().filter(|(by, _)| has(by) && is_used(by[0])) {
            draft.remove(|key| key.strip_prefix("parameters.").is_some_and(|key| keys.contains(&key)));
        }
        draft.table("");
        for (key, value, asked) in self.entries().filter(|(key, ..)| is_used(key)) {
            let (value, lacking) = placeholders.fill(key, value);
            let has_table = key.starts_with("trial.") || key.starts_with("accounts.");
            let key = &if has_table { key.to_owned() } else { format!("parameters.{key}") };
            match (asked, lacking) {
                (Some(asked), None) if asked.guess.is_some() => draft.guess(key, value, &asked.question),
                (Some(asked), lacking) => {
                    draft.ask(key, value, &asked.question);
                    draft.set_gap(key, asked.gap.clone().filter(|_| lacking.is_none()));
                }
                (None, None) => draft.put(Basis::Documented, key, value, &self.name),
                (None, Some(_)) if draft.get(key).is_some_and(|old| old.basis == Basis::Observed) => {}
                (None, Some(name)) => draft.ask(
                    key,
                    value,
                    format!("as for {}, but <{name}> was not observed, or holds a secret", self.name),
                ),
            }
        }
        draft.notes.extend(self.notes.iter().cloned());
    }
}
