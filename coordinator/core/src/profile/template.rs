//! Texts with `{slots}`: parsed once, checked where they stand, filled in by the planner.
//!
//! A brace pair whose inside does not begin with a small letter (`{2,3}`, `{"a":1}`, `${HOME}`) is plain text. Whoever reads what
//! a person wrote asks for [`slip`]s too: a text that was applied goes on meaning what it meant.

use crate::document::distance;
use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template {
    parts: Vec<TemplatePart>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TemplatePart {
    Text(String),
    Slot(Slot),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Slot {
    /// `{member.name}`
    MemberName,
    /// `{member.host}`: where the application listens.
    MemberHost,
    /// `{member.KEY}`: a value of this member alone.
    MemberValue(String),
    /// `{release}`: the release directory of the version this step is about.
    Release,
    /// `{release.link}`: the link that names the release in use.
    ReleaseLink,
    /// `{version}`: the version this step is about.
    Version,
    From,
    To,
    /// `{database}`: the database's name in the cluster file.
    Database,
    /// `{parameter.KEY}`
    Parameter(String),
    /// Filled in by the executing host.
    Runtime(Runtime),
}

/// What only the executing host can fill in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Runtime {
    CredentialUser,
    CredentialPassword,
    CredentialFile,
    /// `{credential.host}`: of the instance that takes writes.
    CredentialHost,
    CredentialPort,
    /// `{credential.server}`: host, instance name and port as Microsoft's clients take them.
    CredentialServer,
    /// `{credential.database}`: the database's own name.
    CredentialDatabase,
    /// `{database.NAME.path}`
    DatabasePath(String),
    Token,
    /// `{setting.value}`: what a setting is made.
    SettingValue,
}

/// The slots people may write, for messages.
pub const SLOTS: &str = "{member.name} {member.host} {member.KEY} {release} {release.link} {version} {from} {to} \
     {database} {parameter.KEY} {credential.user} {credential.password} {credential.file} \
     {credential.host} {credential.port} {credential.server} {credential.database} {database.NAME.path} {token} \
     {setting.value}";

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown placeholder {{{name}}}{hint}", name = .0, hint = meant(.0))]
pub struct UnknownSlot(pub String);

/// Text that is nearly a placeholder, and would be passed on as it stands.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{found} is not a placeholder; did you mean {{{meant}}}?")]
pub struct Slip {
    /// With its braces.
    pub found: String,
    /// The placeholder's name.
    pub meant: String,
}

/// The first slip of the pen in and around a placeholder: capitals, blanks, a brace too few or too many.
pub fn slip(text: &str) -> Option<Slip> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | ' ');
    let mut depth = 0_usize;
    for (at, brace) in text.match_indices(['{', '}']) {
        let (before, after) = (text.get(..at)?, text.get(at + 1..)?);
        if brace == "}" {
            let name = before.rsplit(|c: char| !is_part(c) || c == ' ').next().unwrap_or_default();
            if depth == 0 && slot(name).is_some() {
                return Some(Slip { found: format!("{name}}}"), meant: name.to_owned() });
            }
            depth = depth.saturating_sub(1);
            continue;
        }
        depth += 1;
        let written = after.get(..after.find(|c| !is_part(c)).unwrap_or(after.len()))?;
        let Some(meant) = nearest(written) else { continue };
        let rest = after.get(written.len()..)?;
        let (exact, shell) = (written == meant, before.ends_with('$'));
        let found = match rest.chars().next() {
            Some('}') if exact && before.ends_with('{') && rest.starts_with("}}") => {
                format!("{{{{{written}}}}}")
            }
            Some('}') if exact && shell => format!("${{{written}}}"),
            // One in small letters is an unknown placeholder, and `${VERSION}` a variable of the shell.
            Some('}') if !exact && !shell && inside(text.get(at..)?).is_none() => format!("{{{written}}}"),
            None | Some('/' | ')' | ']' | '>') if exact && !shell => format!("{{{written}"),
            Some(_) | None => continue,
        };
        return Some(Slip { found, meant });
    }
    None
}

/// The placeholders without a name of the site's own.
fn fixed() -> impl Iterator<Item = &'static str> {
    SLOTS
        .split_whitespace()
        .map(|slot| slot.trim_matches(['{', '}']))
        .filter(|slot| !slot.contains(char::is_uppercase))
}

/// What is longer than this was not meant to be a placeholder.
const NAME_MAX: usize = 64;

/// The placeholder that was meant, if one is a slip away.
fn nearest(written: &str) -> Option<String> {
    if written.len() > NAME_MAX {
        return None;
    }
    let bare: String = written.chars().filter(|c| *c != ' ').collect();
    let small = bare.to_ascii_lowercase();
    if let Some(name) =
        [bare, small.clone(), small.replace(['_', '-'], ".")].into_iter().find(|n| slot(n).is_some())
    {
        return Some(name);
    }
    // Short words are a letter away from many others.
    let close = |name: &&str| small.len() >= 5 && distance(&small, name) == 1;
    fixed().find(close).map(str::to_owned)
}

fn meant(written: &str) -> String {
    let name = nearest(written).or_else(|| crate::document::closest(written, fixed()).map(str::to_owned));
    name.map(|name| format!("; did you mean {{{name}}}?")).unwrap_or_default()
}

impl Template {
    pub fn parse(text: &str) -> Result<Self, UnknownSlot> {
        let mut parts = Vec::new();
        let mut plain = String::new();
        let mut rest = text;
        while let Some(open) = rest.find('{') {
            let (before, from_brace) = rest.split_at(open);
            plain.push_str(before);
            match inside(from_brace) {
                Some(name) => {
                    if !plain.is_empty() {
                        parts.push(TemplatePart::Text(std::mem::take(&mut plain)));
                    }
                    parts.push(TemplatePart::Slot(slot(name).ok_or_else(|| UnknownSlot(name.to_owned()))?));
                    rest = &from_brace[name.len() + 2..];
                }
                None => {
                    plain.push('{');
                    rest = &from_brace[1..];
                }
            }
        }
        plain.push_str(rest);
        if !plain.is_empty() || parts.is_empty() {
            parts.push(TemplatePart::Text(plain));
        }
        Ok(Self { parts })
    }

    pub fn literal(text: impl Into<String>) -> Self {
        Self { parts: vec![TemplatePart::Text(text.into())] }
    }

    pub fn parts(&self) -> &[TemplatePart] {
        &self.parts
    }

    pub fn slots(&self) -> impl Iterator<Item = &Slot> {
        self.parts.iter().filter_map(|part| match part {
            TemplatePart::Slot(slot) => Some(slot),
            TemplatePart::Text(_) => None,
        })
    }

    /// The parameter that this template is, if it is nothing else.
    pub fn only_parameter(&self) -> Option<&str> {
        if let [TemplatePart::Slot(Slot::Parameter(key))] = self.parts.as_slice() { Some(key) } else { None }
    }
}

/// What stands between the brace at the beginning of `text` and its partner, if that looks like a slot.
fn inside(text: &str) -> Option<&str> {
    let rest = text.get(1..)?;
    // Keys of parameters may hold capitals and signs (`upgrade.env.PGOPTIONS`); the first letter decides.
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '/');
    let (name, behind) = rest.split_at(rest.find(|c| !fits(c))?);
    (name.starts_with(|c: char| c.is_ascii_lowercase()) && behind.starts_with('}')).then_some(name)
}

fn slot(name: &str) -> Option<Slot> {
    let fixed = match name {
        "member.name" => Some(Slot::MemberName),
        "member.host" => Some(Slot::MemberHost),
        "release" => Some(Slot::Release),
        "release.link" => Some(Slot::ReleaseLink),
        "version" => Some(Slot::Version),
        "from" => Some(Slot::From),
        "to" => Some(Slot::To),
        "database" => Some(Slot::Database),
        "credential.user" => Some(Slot::Runtime(Runtime::CredentialUser)),
        "credential.password" => Some(Slot::Runtime(Runtime::CredentialPassword)),
        "credential.file" => Some(Slot::Runtime(Runtime::CredentialFile)),
        "credential.host" => Some(Slot::Runtime(Runtime::CredentialHost)),
        "credential.port" => Some(Slot::Runtime(Runtime::CredentialPort)),
        "credential.server" => Some(Slot::Runtime(Runtime::CredentialServer)),
        "credential.database" => Some(Slot::Runtime(Runtime::CredentialDatabase)),
        "token" => Some(Slot::Runtime(Runtime::Token)),
        "setting.value" => Some(Slot::Runtime(Runtime::SettingValue)),
        _ => None,
    };
    let prefixed =
        |prefix: &str| name.strip_prefix(prefix).filter(|rest| !rest.is_empty()).map(str::to_owned);
    fixed
        .or_else(|| prefixed("member.").map(Slot::MemberValue))
        .or_else(|| prefixed("parameter.").map(Slot::Parameter))
        .or_else(|| {
            let database = prefixed("database.")?.strip_suffix(".path")?.to_owned();
            (!database.is_empty() && !database.contains('.'))
                .then_some(Slot::Runtime(Runtime::DatabasePath(database)))
        })
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parts.iter().try_for_each(|part| match part {
            TemplatePart::Text(text) => f.write_str(text),
            TemplatePart::Slot(slot) => slot.fmt(f),
        })
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Slot::MemberName => f.write_str("{member.name}"),
            Slot::MemberHost => f.write_str("{member.host}"),
            Slot::MemberValue(key) => write!(f, "{{member.{key}}}"),
            Slot::Release => f.write_str("{release}"),
            Slot::ReleaseLink => f.write_str("{release.link}"),
            Slot::Version => f.write_str("{version}"),
            Slot::From => f.write_str("{from}"),
            Slot::To => f.write_str("{to}"),
            Slot::Database => f.write_str("{database}"),
            Slot::Parameter(key) => write!(f, "{{parameter.{key}}}"),
            Slot::Runtime(Runtime::CredentialUser) => f.write_str("{credential.user}"),
            Slot::Runtime(Runtime::CredentialPassword) => f.write_str("{credential.password}"),
            Slot::Runtime(Runtime::CredentialFile) => f.write_str("{credential.file}"),
            Slot::Runtime(Runtime::CredentialHost) => f.write_str("{credential.host}"),
            Slot::Runtime(Runtime::CredentialPort) => f.write_str("{credential.port}"),
            Slot::Runtime(Runtime::CredentialServer) => f.write_str("{credential.server}"),
            Slot::Runtime(Runtime::CredentialDatabase) => f.write_str("{credential.database}"),
            Slot::Runtime(Runtime::DatabasePath(name)) => write!(f, "{{database.{name}.path}}"),
            Slot::Runtime(Runtime::Token) => f.write_str("{token}"),
            Slot::Runtime(Runtime::SettingValue) => f.write_str("{setting.value}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_found_and_printed_as_written() {
        for text in [
            "",
            "plain",
            "{release}/bin/{member.name}",
            "http://{member.host}:{member.port}/x",
            "{database.main.path}?t={token}",
            "{parameter.upgrade.env.PGOPTIONS}",
            "a{2,3} ${HOME} {\"a\":1} {} {",
        ] {
            assert_eq!(Template::parse(text).unwrap().to_string(), text);
        }
        assert_eq!(Template::parse("x{2,3}{}").unwrap().slots().count(), 0);
        assert_eq!(Template::parse("{to}{from}").unwrap().slots().count(), 2);
    }

    #[test]
    fn what_is_nearly_a_placeholder_is_a_slip() {
        for (text, found, meant) in [
            ("{RELEASE}/bin/kinto", "{RELEASE}", "release"),
            ("{ release }/bin", "{ release }", "release"),
            ("{Credential.User}", "{Credential.User}", "credential.user"),
            ("{CREDENTIAL_USER}", "{CREDENTIAL_USER}", "credential.user"),
            ("{RELASE}", "{RELASE}", "release"),
            ("a {{release}} b", "{{release}}", "release"),
            ("${release}/bin", "${release}", "release"),
            ("{release/bin", "{release", "release"),
            ("release}/bin", "release}", "release"),
            ("{to} {TO}", "{TO}", "to"),
            ("{Member.port}", "{Member.port}", "Member.port"),
        ] {
            let meant = meant.to_lowercase();
            assert_eq!(slip(text), Some(Slip { found: found.into(), meant }), "{text}");
        }
        for text in [
            "{release}/bin/{member.name} {database.main.path}",
            "{\"a\": 1}",
            "{\"a\":{\"b\":\"{to}\"}}",
            "${HOME} ${VERSION} ${TO}",
            "x{2,3} {} { } } {",
            "{{.Server.Version}}",
            "{USER} {HOST} {FORM} {ID}",
            "awk '{ print $1 }'",
            "{version: 2}",
        ] {
            assert_eq!(slip(text), None, "{text}");
        }
        assert_eq!(
            UnknownSlot("relase".into()).to_string(),
            "unknown placeholder {relase}; did you mean {release}?"
        );
    }

    #[test]
    fn unknown_slots_are_refused_by_name() {
        assert_eq!(Template::parse("a {relase}"), Err(UnknownSlot("relase".into())));
        assert_eq!(Template::parse("{database.path}"), Err(UnknownSlot("database.path".into())));
        assert_eq!(Template::parse("{member.}"), Err(UnknownSlot("member.".into())));
    }
}
