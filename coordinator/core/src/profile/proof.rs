//! What a profile wants to be seen before something counts as true.

use super::{
    model::{Alternative, CommandTemplate, TableTemplate},
    template::Template,
};

/// When a command that would go on serving is ended.
#[derive(Debug, Clone, PartialEq)]
pub struct UntilTemplate {
    /// All that apply must pass.
    pub probes: Vec<Alternative<ProbeTemplate>>,
    /// They must pass without a break for this long.
    pub settle: Template,
    pub interval: Template,
    /// How long after SIGTERM until SIGKILL.
    pub stop_wait: Template,
    /// File its output is appended to.
    pub log: Template,
    /// Of an upgrade: whether it stays in service instead.
    pub stays: Template,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ProofTemplate {
    /// All that apply must pass.
    pub probes: Vec<Alternative<ProbeTemplate>>,
    /// They must pass without a break for this long.
    pub settle: Template,
    pub interval: Template,
    /// Past it the member failed.
    pub within: Template,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ProbeTemplate {
    Http {
        url: Template,
        status: Template,
        /// Text the body must contain.
        contains: Template,
        /// Headers that must have this value.
        headers: TableTemplate,
        /// JSON pointer -> value.
        json: TableTemplate,
        /// Limit of one request.
        timeout: Template,
    },
    Tcp {
        /// `host:port`.
        address: Template,
        /// Limit of one connect.
        timeout: Template,
    },
    /// A query on every database.
    Sql {
        /// SQL that answers one value.
        query: Template,
        equals: Template,
    },
    Command {
        command: CommandTemplate,
        /// Text stdout must contain.
        contains: Template,
    },
    Log {
        file: Template,
        /// Regular expressions that must match.
        must: Vec<Template>,
        /// Regular expressions that must not.
        must_not: Vec<Template>,
        /// Regular expressions of lines that are none of those, although they look like it.
        harmless: Vec<Template>,
    },
    /// A properties file.
    Settings {
        file: Template,
        /// Key -> value.
        values: TableTemplate,
    },
    /// A directory that no process uses.
    Unused(Template),
}
