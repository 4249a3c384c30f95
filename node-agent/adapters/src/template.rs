//! Filling run-time placeholders such as `{database.main.path}` or `{credential.file}`.
//!
//! A placeholder is a brace, a lower-case letter, then letters, digits, `.`, `_`, `-`, and a brace; other braces are
//! text. One that nothing fills is an error, never an empty text. In a file of a product only our own ones are placeholders: such
//! files have `${dir.root}`, `%d{yyyy-MM-dd}` and more of the kind. Knows nothing about where values come from.

use crate::code::HostCode;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::plan::action::CommandSpec;
use secrecy::{ExposeSecret, SecretString};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default)]
pub struct Values {
    plain: BTreeMap<String, String>,
    secret: BTreeMap<String, SecretString>,
}

/// Where a filled text goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    /// Argument lists, paths, URLs: seen by everybody on the host.
    Public,
    /// Environments.
    Private,
    /// A product's file of mode 0600.
    File,
}

/// How placeholders begin that stand for a login.
const LOGIN: &str = "credential.";

impl Values {
    pub fn plain(&mut self, name: impl Into<String>, value: impl Into<String>) {
        self.plain.insert(name.into(), value.into());
    }

    /// Adds a value that may only go to environments and private files.
    pub fn secret(&mut self, name: impl Into<String>, value: SecretString) {
        self.secret.insert(name.into(), value);
    }

    /// Fills a text that others can see.
    pub fn public(&self, text: &str) -> Result<String, Failure> {
        self.fill(text, Place::Public)
    }

    /// Fills a text for an environment.
    pub fn private(&self, text: &str) -> Result<String, Failure> {
        self.fill(text, Place::Private)
    }

    /// Fills a product's file that only its owner can read.
    pub fn file(&self, text: &str) -> Result<String, Failure> {
        self.fill(text, Place::File)
    }

    /// Fills a command: arguments and directory in public, the environment in private.
    pub fn command(&self, command: &CommandSpec) -> Result<CommandSpec, Failure> {
        let argv = command.argv.iter().map(|a| self.public(a)).collect::<Result<_, _>>()?;
        let env = command
            .env
            .iter()
            .map(|(name, value)| Ok((name.clone(), self.private(value)?)))
            .collect::<Result<_, Failure>>()?;
        Ok(CommandSpec { argv, env, dir: self.public(&command.dir)?, ..command.clone() })
    }

    /// The secret texts, to be blacked out of whatever a command says.
    pub fn secrets(&self) -> Vec<String> {
        self.secret.values().map(|s| s.expose_secret().to_owned()).collect()
    }

    /// A known name with capitals or blanks in it, as `text` begins with, and how it is written. One without a dot may be the
    /// product's own: files that are filled in hold all sorts of braces.
    fn slip<'t>(&self, text: &'t str) -> Option<(&'t str, String)> {
        let found = braced(text, |c| c == ' ')?;
        let name = found.trim().to_ascii_lowercase();
        let known = self.plain.contains_key(&name) || self.secret.contains_key(&name);
        (known && name.contains('.')).then_some((found, name))
    }

    /// Whether this name in a product's file stands for one of our values, or was meant to. `${token}` is a variable of its own.
    fn is_ours(&self, name: &str, variable: bool) -> bool {
        let known = self.plain.contains_key(name) || self.secret.contains_key(name);
        known && (!variable || name.contains('.')) || !variable && name.starts_with(LOGIN)
    }

    fn fill(&self, text: &str, place: Place) -> Result<String, Failure> {
        let mut filled = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(at) = rest.find('{') {
            let (before, from) = rest.split_at(at);
            filled.push_str(before);
            let variable = place == Place::File && filled.ends_with('$');
            match placeholder(from).filter(|name| place != Place::File || self.is_ours(name, variable)) {
                None => {
                    if let Some((found, name)) = self.slip(from) {
                        return Err(HostCode::PlaceholderUnknown
                            .failure(format!("unknown placeholder {{{found}}}; did you mean {{{name}}}?")));
                    }
                    filled.push('{');
                    rest = from.get(1..).unwrap_or_default();
                }
                Some(name) if variable => {
                    return Err(HostCode::PlaceholderUnknown
                        .failure(format!("unknown placeholder ${{{name}}}; did you mean {{{name}}}?")));
                }
                Some(name) => {
                    let doubled = filled.ends_with('{')
                        && from.get(name.len() + 2..).is_some_and(|r| r.starts_with('}'));
                    if doubled && name.contains('.') {
                        return Err(HostCode::PlaceholderUnknown.failure(format!(
                            "unknown placeholder {{{{{name}}}}}; did you mean {{{name}}}?"
                        )));
                    }
                    match (self.plain.get(name), self.secret.get(name), place) {
                        (Some(value), _, _) => filled.push_str(value),
                        (None, Some(value), Place::Private | Place::File) => {
                            filled.push_str(value.expose_secret())
                        }
                        (None, Some(_), Place::Public) => {
                            return Err(HostCode::PlaceholderExposed.failure(format!(
                                "{{{name}}} is a secret and may be used only in an environment or a private file"
                            )));
                        }
                        (None, None, _) => {
                            let known: Vec<&str> =
                                self.plain.keys().chain(self.secret.keys()).map(String::as_str).collect();
                            return Err(HostCode::PlaceholderUnknown.failure(format!(
                                "unknown placeholder {{{name}}}; known here: {}",
                                known.join(", ")
                            )));
                        }
                    }
                    rest = from.get(name.len() + 2..).unwrap_or_default();
                }
            }
        }
        filled.push_str(rest);
        Ok(filled)
    }
}

/// The name of the placeholder that `text` begins with.
fn placeholder(text: &str) -> Option<&str> {
    braced(text, |_| false).filter(|name| name.starts_with(|c: char| c.is_ascii_lowercase()))
}

/// What stands between the brace that `text` begins with and its partner, if it is made of a name's characters and `others`.
fn braced(text: &str, others: fn(char) -> bool) -> Option<&str> {
    let inner = text.strip_prefix('{')?;
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-') || others(c);
    let (name, behind) = inner.split_at(inner.find(|c| !fits(c))?);
    behind.starts_with('}').then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values() -> Values {
        let mut values = Values::default();
        values.plain("database.main.path", "/d/app.2.db");
        values.plain("credential.user", "lk_1");
        values.secret("credential.password", SecretString::from("s3cret{token}"));
        values
    }

    #[test]
    fn known_ones_are_filled_once_and_other_braces_are_text() {
        let v = values();
        assert_eq!(v.public("--db={database.main.path}").unwrap(), "--db=/d/app.2.db");
        assert_eq!(v.public(r#"{"a": {"b": 1}} ${HOME} {}"#).unwrap(), r#"{"a": {"b": 1}} ${HOME} {}"#);
        // A value is not a template.
        assert_eq!(v.private("{credential.password}").unwrap(), "s3cret{token}");
    }

    #[test]
    fn a_slip_in_a_known_one_is_an_error_and_no_text() {
        for text in
            ["{CREDENTIAL.USER}", "u = { credential.user }", "{{credential.user}}", "{Credential.Password}"]
        {
            let refused = values().private(text).unwrap_err();
            assert!(
                refused.code == "LK5403" && refused.text.contains("did you mean {credential."),
                "{refused}"
            );
        }
        for text in ["{USER} {Token}", "{{.Names}}", "{ credential }", &"{".repeat(100_000)] {
            assert_eq!(values().private(text).unwrap(), text);
        }
    }

    #[test]
    fn a_products_file_has_braces_of_its_own() {
        let v = values();
        let own =
            "dir.keystore=${dir.root}/keystore\n%d{yyyy-MM-dd} {id} ${database.url} ${credential.helper}\n";
        assert_eq!(v.file(own).unwrap(), own);
        assert_eq!(v.file("u={credential.user}:{credential.password}").unwrap(), "u=lk_1:s3cret{token}");
        for slip in ["{credential.pasword}", "${credential.user}", "{{credential.user}}", "{CREDENTIAL.USER}"]
        {
            assert_eq!(v.file(slip).unwrap_err().code, "LK5403", "{slip}");
        }
    }

    #[test]
    fn an_unknown_one_and_an_exposed_secret_are_errors_without_the_secret() {
        let v = values();
        assert_eq!(v.private("{nonsense}").unwrap_err().code, "LK5403");
        let exposed = v.public("pw={credential.password}").unwrap_err();
        assert_eq!(exposed.code, "LK5404");
        assert!(!exposed.text.contains("s3cret") && !format!("{v:?}").contains("s3cret"));
    }
}
