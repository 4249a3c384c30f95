//! Fills templates in for one member, database and pair of versions.

use super::{
    model::{Alternative, Condition, ParameterKind, Profile, TableTemplate},
    template::{Slot, Template, TemplatePart},
};
use crate::{
    ids::{DatabaseName, MemberName},
    path::join,
    spec::{ClusterSpec, MemberSpec, Parameter},
    time::Millis,
    version::Version,
};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unfilled {
    /// The cluster file does not say it and there is no default.
    #[error("the parameter {0:?} is not set")]
    Parameter(String),
    /// The cluster file says neither it nor what its default is made of.
    #[error("the parameter {0:?} is not set, and its default needs {1:?}")]
    Default(String, String),
    /// The parameter is of another type than is needed here.
    #[error("the parameter {0:?} is not {1}")]
    ParameterType(String, &'static str),
    #[error("member {member} has no value {key:?}")]
    MemberValue { member: MemberName, key: String },
    #[error("{0} is not available here")]
    NoMeaning(String),
    #[error("{0:?} is not {1}")]
    NotA(String, &'static str),
    /// The parameter's value holds a placeholder nobody knows.
    #[error("the parameter {0:?} holds the unknown placeholder {{{1}}}")]
    Slot(String, String),
}

impl Unfilled {
    /// The same, met in the default of `key`.
    fn within(self, key: &str) -> Self {
        match self {
            Unfilled::Parameter(needed) => Unfilled::Default(key.to_owned(), needed),
            other => other,
        }
    }
}

/// The versions of an upgrade, and the one a step is about.
#[derive(Debug, Clone, Copy)]
pub struct Versions<'a> {
    pub from: &'a Version,
    pub to: &'a Version,
    /// The one this step is about.
    pub version: &'a Version,
}

/// What templates are filled in with.
#[derive(Debug, Clone, Copy)]
pub struct TemplateScope<'a> {
    pub(super) profile: &'a Profile,
    pub(super) spec: &'a ClusterSpec,
    pub(super) member: Option<(&'a MemberName, &'a MemberSpec)>,
    database: Option<&'a DatabaseName>,
    pub(super) versions: Option<Versions<'a>>,
}

/// The value of a parameter in a cluster file, or the profile's default. Tables have none.
pub fn parameter<'a>(profile: &'a Profile, spec: &'a ClusterSpec, key: &str) -> Option<&'a Parameter> {
    spec.parameters.get(key).or_else(|| profile.parameters.get(key)?.default.as_ref())
}

impl<'a> TemplateScope<'a> {
    /// Only parameters are known.
    pub const fn new(profile: &'a Profile, spec: &'a ClusterSpec) -> Self {
        Self { profile, spec, member: None, database: None, versions: None }
    }

    /// The same with one member meant; without if the cluster has none of that name.
    #[must_use]
    pub fn of_member(self, name: &'a MemberName) -> Self {
        Self { member: self.spec.members.get(name).map(|spec| (name, spec)), ..self }
    }

    #[must_use]
    pub const fn of_database(self, name: &'a DatabaseName) -> Self {
        Self { database: Some(name), ..self }
    }

    #[must_use]
    pub const fn with_versions(self, versions: Versions<'a>) -> Self {
        Self { versions: Some(versions), ..self }
    }

    /// Which certificates a health check of `url` accepts.
    pub fn https(&self, url: &str) -> Result<crate::step::action::Https, Unfilled> {
        let Some(https) = self.profile.https.as_ref().filter(|_| crate::step::is_https(url)) else {
            return Ok(Default::default());
        };
        Ok(crate::step::action::Https {
            ca: self.text(&https.ca)?,
            server_name: self.text(&https.server_name)?,
            unverified: !self.flag(&https.verify)?,
        })
    }

    pub fn holds(&self, condition: &Condition) -> bool {
        match condition {
            Condition::Always => true,
            Condition::Not(other) => !self.holds(other),
            Condition::All(all) => all.iter().all(|one| self.holds(one)),
            Condition::Set(key) => {
                self.released(key).or(parameter(self.profile, self.spec, key)).is_some()
                    || !self.entries(key).is_empty()
            }
            Condition::Is(key, value) => {
                let found = self.of_role(key).or(self.released(key));
                found.or(parameter(self.profile, self.spec, key)).and_then(scalar).as_ref() == Some(value)
            }
        }
    }

    /// The first alternative that applies.
    pub fn choose<'t, T>(&self, alternatives: &'t [Alternative<T>]) -> Option<&'t T> {
        alternatives.iter().find(|a| self.holds(&a.when)).map(|a| &a.what)
    }

    /// A text. Run-time slots stay in it.
    pub fn text(&self, template: &Template) -> Result<String, Unfilled> {
        let mut out = String::new();
        for part in template.parts() {
            match part {
                TemplatePart::Text(text) => out.push_str(text),
                TemplatePart::Slot(slot) => out.push_str(&self.slot(slot)?),
            }
        }
        Ok(out)
    }

    /// The value of a parameter here: at a database, the profile's default may be that of its engine.
    fn parameter(&self, key: &str) -> Option<&'a Parameter> {
        let engine = self.database.and_then(|name| self.spec.databases.get(name)).map(|spec| spec.engine);
        let defaults = self.profile.parameters.get(key).map_or(&[][..], |decl| &decl.defaults);
        let own = defaults.iter().find(|(of, _)| Some(*of) == engine).map(|(_, value)| value);
        let written = self.of_role(key).or(self.released(key)).or(self.spec.parameters.get(key));
        written.or(own).or_else(|| parameter(self.profile, self.spec, key))
    }

    /// The tables of `parameters_from` that apply to the version that is meant, oldest first.
    fn releases(&self) -> impl Iterator<Item = &'a BTreeMap<String, Parameter>> + use<'a> {
        let meant = self.versions.map(|versions| versions.version);
        let applies = move |from: &Version| {
            meant.is_some_and(|meant| {
                from == meant || from.compared(meant).is_some_and(std::cmp::Ordering::is_le)
            })
        };
        self.spec.parameters_from.iter().filter(move |(from, _)| applies(from)).map(|(_, table)| table)
    }

    fn released(&self, key: &str) -> Option<&'a Parameter> {
        self.releases().filter_map(|table| table.get(key)).last()
    }

    fn slot(&self, slot: &Slot) -> Result<String, Unfilled> {
        let meaningless = || Unfilled::NoMeaning(slot.to_string());
        match slot {
            Slot::MemberName => Ok(self.member.ok_or_else(meaningless)?.0.to_string()),
            Slot::MemberHost => Ok(self.member.ok_or_else(meaningless)?.1.host.clone()),
            Slot::MemberValue(key) => {
                let (member, spec) = self.member.ok_or_else(meaningless)?;
                let missing = || Unfilled::MemberValue { member: member.clone(), key: key.clone() };
                spec.values.get(key).cloned().ok_or_else(missing)
            }
            Slot::Release => self.release_directory(),
            Slot::ReleaseLink => self.release_link(),
            Slot::Version => Ok(self.versions.ok_or_else(meaningless)?.version.to_string()),
            Slot::From => Ok(self.versions.ok_or_else(meaningless)?.from.to_string()),
            Slot::To => Ok(self.versions.ok_or_else(meaningless)?.to.to_string()),
            Slot::Database => Ok(self.database.ok_or_else(meaningless)?.to_string()),
            Slot::Parameter(key) => {
                let value = self.parameter(key).ok_or_else(|| Unfilled::Parameter(key.clone()))?;
                let text = scalar(value).ok_or_else(|| Unfilled::ParameterType(key.clone(), "one value"))?;
                self.value(key, &text)
            }
            Slot::Runtime(_) => Ok(slot.to_string()),
        }
    }

    /// A parameter's own text, which may hold slots.
    fn value(&self, key: &str, text: &str) -> Result<String, Unfilled> {
        self.text(&self.parsed(key, text)?).map_err(|unfilled| unfilled.within(key))
    }

    /// Only a default may be made of further parameters. The profile's reader has seen to it that theirs are not.
    fn parsed(&self, key: &str, text: &str) -> Result<Template, Unfilled> {
        let template = Template::parse(text).map_err(|e| Unfilled::Slot(key.to_owned(), e.0))?;
        let is_default = !self.spec.parameters.contains_key(key)
            && self.profile.parameters.get(key).is_some_and(|decl| decl.kind != ParameterKind::Table);
        if let Some(slot) = template.slots().find(|slot| matches!(slot, Slot::Parameter(_)) && !is_default) {
            return Err(Unfilled::NoMeaning(slot.to_string()));
        }
        Ok(template)
    }

    /// A list; a template that is just a parameter of type list stands for all its texts.
    pub fn list(&self, templates: &[Template]) -> Result<Vec<String>, Unfilled> {
        let mut out = Vec::new();
        for template in templates {
            let listed = template.only_parameter().filter(|key| {
                self.profile.parameters.get(*key).is_some_and(|decl| decl.kind == ParameterKind::List)
            });
            match listed {
                None => out.push(self.text(template)?),
                Some(key) => match self.of_role(key).or(parameter(self.profile, self.spec, key)) {
                    Some(Parameter::List(items)) => {
                        let items: Result<Vec<_>, _> =
                            items.iter().map(|item| self.parsed(key, item)).collect();
                        out.extend(self.list(&items?).map_err(|unfilled| unfilled.within(key))?);
                    }
                    Some(Parameter::Text(_) | Parameter::Number(_) | Parameter::Flag(_)) => {
                        return Err(Unfilled::ParameterType(key.to_owned(), "a list"));
                    }
                    None => return Err(Unfilled::Parameter(key.to_owned())),
                },
            }
        }
        Ok(out)
    }

    pub fn table(&self, table: &TableTemplate) -> Result<BTreeMap<String, String>, Unfilled> {
        match table {
            TableTemplate::Entries(entries) => {
                entries.iter().map(|(k, t)| Ok((k.clone(), self.text(t)?))).collect()
            }
            TableTemplate::Parameter(key) => self
                .entries(key)
                .into_iter()
                .map(|(name, value)| {
                    let text = scalar(value)
                        .ok_or_else(|| Unfilled::ParameterType(key.clone(), "a table of strings"))?;
                    Ok((name.to_owned(), self.value(key, &text)?))
                })
                .collect(),
        }
    }

    fn entries(&self, key: &str) -> Vec<(&'a str, &'a Parameter)> {
        let prefix = format!("{key}.");
        let inside = |k: &'a String| k.strip_prefix(prefix.as_str());
        let of = |table: &'a BTreeMap<String, Parameter>| -> Vec<_> {
            table.iter().filter_map(|(k, v)| Some((inside(k)?, v))).collect()
        };
        self.releases()
            .map(of)
            .filter(|entries| !entries.is_empty())
            .last()
            .unwrap_or_else(|| of(&self.spec.parameters))
    }

    pub fn duration(&self, template: &Template) -> Result<Millis, Unfilled> {
        let text = self.text(template)?;
        Millis::parse(&text).map_err(|_| Unfilled::NotA(text, "a duration"))
    }

    /// A number in the range of its type.
    pub fn number<T: std::str::FromStr>(&self, template: &Template) -> Result<T, Unfilled> {
        let text = self.text(template)?;
        text.parse().map_err(|_| Unfilled::NotA(text, "a number in range"))
    }

    pub fn flag(&self, template: &Template) -> Result<bool, Unfilled> {
        let text = self.text(template)?;
        text.parse().map_err(|_| Unfilled::NotA(text, "true or false"))
    }

    pub fn release_directory(&self) -> Result<String, Unfilled> {
        let layout = &self.profile.release;
        match self.text(&layout.kind)?.as_str() {
            super::release::DIRECTORIES => Ok(join(&self.text(&layout.root)?, &self.text(&layout.each)?)),
            "in-place" => self.text(&layout.path),
            _ => Err(Unfilled::NoMeaning(Slot::Release.to_string())),
        }
    }

    /// The link that names the release in use.
    pub fn release_link(&self) -> Result<String, Unfilled> {
        let layout = &self.profile.release;
        Ok(join(&self.text(&layout.root)?, &self.text(&layout.link)?))
    }
}

/// A value as text; lists have none.
fn scalar(parameter: &Parameter) -> Option<String> {
    match parameter {
        Parameter::Text(text) => Some(text.clone()),
        Parameter::Number(number) => Some(number.to_string()),
        Parameter::Flag(flag) => Some(flag.to_string()),
        Parameter::List(_) => None,
    }
}
