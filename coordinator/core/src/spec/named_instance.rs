//! Named instances of SQL Server.

use super::DatabaseSpec;
use crate::document::split_address;
use std::fmt;

/// The most characters that SQL Server's setup allows in a name.
const NAME_MAX: usize = 16;

/// `HOST\NAME` or `HOST\NAME:PORT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamedInstance<'a> {
    /// Host name or address, without brackets.
    pub host: &'a str,
    pub name: &'a str,
    /// Absent: SQL Server Browser knows it.
    pub port: Option<u16>,
}

impl<'a> NamedInstance<'a> {
    /// None for any other text.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (host, rest) = text.split_once('\\')?;
        let (name, port) = rest.split_once(':').map_or((rest, None), |(name, port)| (name, Some(port)));
        let (_, number) = split_address(&format!("{host}:{}", port.unwrap_or("1")))?;
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '$' | '#');
        let valid = (1..=NAME_MAX).contains(&name.len()) && name.chars().all(allowed);
        valid.then(|| Self { host: host.trim_matches(['[', ']']), name, port: port.and(Some(number)) })
    }
}

/// As Microsoft's clients take it.
impl fmt::Display for NamedInstance<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\\{}", self.host, self.name)?;
        self.port.map_or(Ok(()), |port| write!(f, ",{port}"))
    }
}

impl DatabaseSpec {
    /// Its server, if that is a named instance.
    pub fn named_instance(&self) -> Option<NamedInstance<'_>> {
        NamedInstance::parse(self.instances.first().filter(|_| self.engine.capabilities().named_instances)?)
    }
}
