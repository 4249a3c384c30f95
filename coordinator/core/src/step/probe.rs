//! What a step asks to know that something is so.

use super::action::CommandSpec;
use crate::{ids::DatabaseName, time::Millis};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "probe", rename_all = "kebab-case")]
pub enum Probe {
    Http {
        /// `http://` or `https://` URL.
        url: String,
        status: u16,
        /// Text the body must contain; empty: any.
        contains: String,
        /// Headers that must have exactly this value.
        headers: BTreeMap<String, String>,
        /// JSON pointer -> expected value as text.
        json: BTreeMap<String, String>,
        /// Limit of one request.
        timeout: Millis,
        /// Which certificate is accepted.
        #[serde(default, skip_serializing_if = "Https::is_default")]
        https: Https,
    },
    Tcp {
        /// `host:port`.
        address: String,
        /// Limit of one connect.
        timeout: Millis,
    },
    /// A query answers one expected value.
    Sql {
        database: DatabaseName,
        /// SQL that answers one value.
        query: String,
        /// Expected value as text.
        equals: String,
    },
    /// A command ends well and its output contains a text.
    Command {
        command: CommandSpec,
        /// Text stdout must contain; empty: any.
        contains: String,
    },
    /// The log since this attempt's start holds what it must and nothing it must not.
    Log {
        file: String,
        /// Regular expressions, each must match some line.
        must: Vec<String>,
        /// Regular expressions, none may match any line.
        must_not: Vec<String>,
        /// Regular expressions of lines that `must_not` is not about.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        harmless: Vec<String>,
    },
    /// A properties file (`key = value`, `key: value`) says what it shall say.
    Settings {
        file: String,
        /// Key -> expected value.
        values: BTreeMap<String, String>,
    },
    /// No process of the member uses a directory: has something in it open or mapped, runs from there or works there.
    Unused {
        /// The directory; a link is followed.
        directory: String,
    },
}

/// Which certificate an HTTPS request accepts. By default: one for the URL's host, from a CA that the host trusts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Https {
    /// A PEM file with the CA, or with the server's own certificate; empty: the host's CAs.
    pub ca: String,
    /// The name that is asked for and verified; empty: the URL's host, to which the request goes in any case.
    pub server_name: String,
    /// Any certificate is accepted.
    pub unverified: bool,
}

impl Https {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The settings of the first HTTP probe.
    pub fn of(probes: &[Probe]) -> Self {
        let own =
            |probe: &Probe| if let Probe::Http { https, .. } = probe { Some(https.clone()) } else { None };
        probes.iter().find_map(own).unwrap_or_default()
    }
}

pub fn is_https(url: &str) -> bool {
    url.split_once("://").is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("https"))
}

impl Probe {
    /// The URL or the `HOST:PORT` that it asks.
    pub fn address(&self) -> Option<&str> {
        match self {
            Probe::Http { url: address, .. } | Probe::Tcp { address, .. } => Some(address),
            _ => None,
        }
    }

    /// Whether it tells how the application is now. Others are about its start, its files or its database.
    pub const fn is_repeatable(&self) -> bool {
        matches!(self, Probe::Http { .. } | Probe::Tcp { .. } | Probe::Command { .. })
    }

    /// Whether it passes only if the application's answer holds `version`.
    pub fn expects(&self, version: &str) -> bool {
        match self {
            Probe::Http { contains, headers, json, .. } => {
                headers.values().chain(json.values()).chain([contains]).any(|text| text.contains(version))
            }
            Probe::Command { contains, .. } => contains.contains(version),
            Probe::Log { must, .. } => must.iter().any(|pattern| pattern.replace('\\', "").contains(version)),
            Probe::Tcp { .. } | Probe::Sql { .. } | Probe::Settings { .. } | Probe::Unused { .. } => false,
        }
    }
}
