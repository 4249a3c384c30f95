//! What can go wrong on the command line itself. Each variant has a code and a page in `deploy/errors/`; errors of
//! the layers below keep their own codes.

use crate::{exit::Exit, node::NodeError, systemd::UnitError};
use lockkeeper_agent::{host::Failure, identity::IdentityError};
use lockkeeper_coordinator::pki::{PkiError, TokenError, enrol::EnrolError};
use lockkeeper_core::{
    decode::NotText,
    ids::{ClusterId, MemberName},
    output,
};
use lockkeeper_proto::transport::TransportError;
use std::{borrow::Cow, io, path::PathBuf, time::Duration};

#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// Nothing says where the cluster is.
    #[error("no cluster found on this machine: no agent socket at {}, no context in {}", socket.display(), contexts.display())]
    NoWay { socket: PathBuf, contexts: PathBuf },
    /// The context's certificate has ended, and was not renewed.
    #[error(
        "the certificate of {name} expired {ago} ago ({why}); as root on any node, run: lockkeeper operator renew {name}"
    )]
    Expired {
        name: String,
        /// For people.
        ago: String,
        why: String,
    },
    /// The log has no such person, certificate or link.
    #[error("{0}")]
    NotListed(String),
    #[error("cannot start the trial: {0}")]
    LocalTrial(String),
    #[error("cannot start the self-test: {0}")]
    SelfTest(String),
    #[error("{} holds contexts of several clusters: {names}", contexts.display())]
    Ambiguous { contexts: PathBuf, names: String },
    #[error("there is no context {name}: {} does not exist", path.display())]
    NoContext { name: String, path: PathBuf },
    /// No agent gave an answer.
    #[error("cannot {what}: {}{}", tried.join("; "), open(*seen_by))]
    NoAnswer {
        what: &'static str,
        /// Each way with its reason.
        tried: Vec<String>,
        /// Code of the last reason, for the remedy.
        last: Option<String>,
        /// Whether an agent that was asked merely said nothing.
        silent: bool,
        /// For a change that may have been made all the same: the command that shows it.
        seen_by: Option<&'static str>,
    },
    /// An agent answered with an error.
    #[error("cannot {what}: {text}")]
    Answered { what: &'static str, code: Option<String>, text: String },
    #[error("the agent's answer to {what:?} cannot be read: {reason}")]
    BadAnswer { what: &'static str, reason: String },
    #[error("cannot read {}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A file in another encoding, or no text at all.
    #[error("{}: {why}", path.display())]
    NotText {
        path: PathBuf,
        /// What it is, or where.
        why: NotText,
    },
    #[error("cannot write {}", path.display())]
    Write {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{} already exists with different content", path.display())]
    Exists { path: PathBuf },
    /// A file larger than any honest one.
    #[error("{} has more than {limit} bytes", path.display())]
    TooLarge { path: PathBuf, limit: u64 },
    #[error("cannot ask for confirmation without a terminal; nothing was changed")]
    NeedsYes,
    #[error("not confirmed: nothing was changed")]
    Declined,
    #[error("{0:?} is neither a known error code nor a step number")]
    UnknownCode(String),
    #[error("there has been no rollout yet")]
    NoRollout,
    #[error("{whose} has no step {step}; it has the steps 1 to {last}")]
    NoStep { whose: String, step: u32, last: u32 },
    #[error("no agent has answered for {} s; the rollout continues without this command", silence.as_secs())]
    LostSight { silence: Duration },
    #[error("this user has no home directory, so there is no place for contexts")]
    NoHome,
    #[error("cannot write the output")]
    Output(#[source] io::Error),
    #[error("cannot {action}")]
    Start {
        action: &'static str,
        #[source]
        source: io::Error,
    },
    #[error("{} says this node is {settings}, the command line says {given}", path.display())]
    OtherName {
        path: PathBuf,
        /// Its name there.
        settings: MemberName,
        /// Its name on the command line or in the token.
        given: MemberName,
    },
    /// Something on this machine.
    #[error("{}", output::plain(&.0.message()))]
    Host(Failure),
    #[error("this needs --context with the certificate of an approver of cluster {cluster}: {why}")]
    NoApprover { cluster: ClusterId, why: String },
    #[error("{text}")]
    Quarantined { code: &'static str, text: String },
    /// Clones on which nothing may be rehearsed, or nothing was.
    #[error("cannot rehearse on these clones: {0}")]
    Clones(String),
    #[error("{text}")]
    Setup {
        code: &'static str,
        /// Host, what was tried and what was found; one line for each host.
        text: String,
    },
    #[error("there is no log store at {}", path.display())]
    NoStore { path: PathBuf },
    #[error("the log store {} cannot be read: {reason}", path.display())]
    StoreUnread { path: PathBuf, reason: String },
    /// The survivors named are not what this node knows.
    #[error("{0}")]
    NotASurvivor(String),
    /// Another survivor has, or may have, the longer log.
    #[error("{0}")]
    LongerLog(String),
    #[error("the survivors still form a quorum: no recovery is needed")]
    StillQuorum,
    #[error("cannot recover: {0}")]
    CannotRecover(String),
    /// The audit's chain is broken, or two do not fit together.
    #[error("the audit log of {whose} failed verification: {text}")]
    Audit {
        /// An agent, a file or a data directory.
        whose: String,
        code: &'static str,
        /// Where and how.
        text: String,
    },
    /// A record is not one, or playing it gives something else.
    #[error("{whose}: {text}")]
    Record {
        /// An agent, a file or a data directory.
        whose: String,
        code: &'static str,
        /// What and where.
        text: String,
    },
    #[error("cannot read the store in {}: {reason}", path.display())]
    Data { path: PathBuf, reason: String },
    /// No step waits for a person here, or another one does already.
    #[error("{0}")]
    NotAsked(&'static str),
    #[error("the manual step was reported as failed: {0}")]
    FailedByHand(String),
    #[error(transparent)]
    Unit(#[from] UnitError),
    /// The agent was restarted and does not take part in the group.
    #[error("{0}")]
    NotBack(String),
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error(transparent)]
    Enrol(#[from] EnrolError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Node(Box<NodeError>),
    #[error(transparent)]
    Transport(#[from] TransportError),
}

impl CliError {
    /// The code under which it is explained; of the layer it comes from if that has one.
    pub fn code(&self) -> Cow<'_, str> {
        Cow::Borrowed(match self {
            CliError::NoWay { .. } => "LK7001",
            CliError::Expired { .. } => "LK7024",
            CliError::NotListed(_) => "LK7025",
            CliError::LocalTrial(_) => "LK7031",
            CliError::SelfTest(_) => "LK7035",
            CliError::Ambiguous { .. } => "LK7002",
            CliError::NoContext { .. } => "LK7003",
            CliError::NoAnswer { .. } => "LK7004",
            CliError::Answered { code, .. } => code.as_deref().unwrap_or("LK7005"),
            CliError::BadAnswer { .. } => "LK7006",
            CliError::Read { .. } => "LK7007",
            CliError::NotText { .. } => "LK7030",
            CliError::Write { .. } => "LK7008",
            CliError::Exists { .. } => "LK7009",
            CliError::TooLarge { .. } => "LK7010",
            CliError::NeedsYes => "LK7011",
            CliError::Declined => "LK7012",
            CliError::UnknownCode(_) => "LK7013",
            CliError::NoRollout => "LK7014",
            CliError::NoStep { .. } => "LK7015",
            CliError::LostSight { .. } => "LK7016",
            CliError::NoHome => "LK7017",
            CliError::Output(_) => "LK7018",
            CliError::Start { .. } => "LK7019",
            CliError::OtherName { .. } => "LK7021",
            CliError::Host(failure) => return Cow::Borrowed(failure.code.as_str()),
            CliError::NoApprover { .. } => "LK7022",
            CliError::Quarantined { code, .. } => *code,
            CliError::Clones(_) => "LK7023",
            CliError::Setup { code, .. } => code,
            CliError::NoStore { .. } => "LK7401",
            CliError::StoreUnread { .. } => "LK7402",
            CliError::NotASurvivor(_) => "LK7403",
            CliError::LongerLog(_) => "LK7404",
            CliError::StillQuorum => "LK7405",
            CliError::CannotRecover(_) => "LK7406",
            CliError::Audit { code, .. } | CliError::Record { code, .. } => code,
            CliError::Data { .. } => "LK3608",
            CliError::NotAsked(_) => "LK7451",
            CliError::FailedByHand(_) => "LK7452",
            CliError::Unit(error) => error.code(),
            CliError::NotBack(_) => "LK7449",
            CliError::Pki(error) => error.code(),
            CliError::Token(error) => error.code(),
            CliError::Enrol(error) => error.code(),
            CliError::Transport(error) => error.code(),
            CliError::Identity(error) => error.code(),
            // Its messages begin with their codes, those of the layers below included.
            CliError::Node(error) => {
                return Cow::Owned(code_in(&error.to_string()).unwrap_or("LK7019").to_owned());
            }
        })
    }

    /// The code whose page says what to do: behind a connection that failed it is the connection's.
    pub fn advice(&self) -> Cow<'_, str> {
        match self {
            CliError::NoAnswer { last: Some(code), .. } => Cow::Borrowed(code),
            other => other.code(),
        }
    }

    pub fn exit(&self) -> Exit {
        match self {
            CliError::NeedsYes => Exit::Usage,
            CliError::NoApprover { .. } | CliError::Quarantined { .. } | CliError::Clones(_) => Exit::Blocked,
            CliError::Answered { code: Some(code), .. }
                if code == lockkeeper_core::preflight::rollback::NOT_READY =>
            {
                Exit::Blocked
            }
            // A decision of the group, not a breakage: the same as a rejected command.
            CliError::Answered { code: Some(code), .. } if code.starts_with("LK30") => Exit::Rejected,
            // The agent stands in quarantine: a person, or a peer, has to say something first.
            CliError::Answered { code: Some(code), .. }
                if matches!(code.as_str(), "LK6207" | "LK6212" | "LK6215") =>
            {
                Exit::Blocked
            }
            CliError::Enrol(
                EnrolError::UnknownToken
                | EnrolError::ExpiredToken
                | EnrolError::UsedToken
                | EnrolError::OtherMember
                | EnrolError::OtherCluster,
            ) => Exit::Rejected,
            _ => Exit::Error,
        }
    }
}

impl From<NodeError> for CliError {
    // Boxed, because it is by far the largest.
    fn from(error: NodeError) -> Self {
        CliError::Node(Box::new(error))
    }
}

/// What is left open about a change without an answer.
fn open(seen_by: Option<&'static str>) -> String {
    seen_by.map(|command| format!("; it may have been done anyway: {command}")).unwrap_or_default()
}

/// The code a message begins with.
fn code_in(message: &str) -> Option<&str> {
    let (code, _) = message.split_once(": ")?;
    (code.len() == 6 && code.starts_with("LK")).then_some(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_failure_of_a_program_is_told_with_its_output() {
        let failure =
            Failure::new("LK5002", "nginx -t exited with status 1").with_output("unknown directive");
        for told in [CliError::Host(failure.clone()).to_string(), NodeError::Host(failure).to_string()] {
            assert!(told.ends_with("status 1; output: unknown directive"), "{told}");
        }
    }
}
