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
    /// How often they are tried.
    pub interval: Template,
    /// How long after SIGTERM until SIGKILL.
    pub stop_wait: Template,
    /// File its output is appended to.
    pub log: Template,
    /// Of an upgrade: whether it stays in service instead.
    pub stays: Template,
}

/// Proofs that must hold for a while.
#[derive(Debug, Clone, PartialEq)]
pub struct ProofTemplate {
    /// All that apply must pass.
    pub probes: Vec<Alternative<ProbeTemplate>>,
    /// They must pass without a break for this long.
    pub settle: Template,
    /// How often they are tried.
    pub interval: Template,
    /// Past it the member failed.
    pub within: Template,
}

/// A probe.
#[derive(Debug, Clone, PartialEq)]
pub enum ProbeTemplate {
    /// An HTTP answer.
    Http {
        /// The URL.
        url: Template,
        /// Expected status.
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
    /// A TCP connect.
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
        /// Expected value.
        equals: Template,
    },
    /// A command.
    Command {
        /// What to run.
        command: CommandTemplate,
        /// Text stdout must contain.
        contains: Template,
    },
    /// A log.
    Log {
        /// The file.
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
        /// The file.
        file: Template,
        /// Key -> value.
        values: TableTemplate,
    },
    /// A directory that no process uses.
    Unused(Template),
}
