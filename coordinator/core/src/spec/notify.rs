//! Whom to tell of what, without being asked.

use super::cluster::SecretRef;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NoticeKind {
    Halt,
    /// A step is held back: by the maintenance window, changed facts, missing agents.
    Hold,
    /// Something waits for a person's answer.
    Gate,
    /// A temporary change has stayed unreverted for long.
    #[serde(rename = "owed-age")]
    ChangeAge,
    Done,
    /// Sent by `lockkeeper notify test` to every target, whatever its `on`.
    Test,
}

impl NoticeKind {
    pub const WORDS: [(&'static str, NoticeKind); 5] = [
        ("halt", NoticeKind::Halt),
        ("hold", NoticeKind::Hold),
        ("gate", NoticeKind::Gate),
        ("owed-age", NoticeKind::ChangeAge),
        ("done", NoticeKind::Done),
    ];

    /// The word used in the cluster file and in notices.
    pub const fn as_str(self) -> &'static str {
        match self {
            NoticeKind::Halt => "halt",
            NoticeKind::Hold => "hold",
            NoticeKind::Gate => "gate",
            NoticeKind::ChangeAge => "owed-age",
            NoticeKind::Done => "done",
            NoticeKind::Test => "test",
        }
    }
}

impl fmt::Display for NoticeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// One `[[notify]]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notify {
    pub on: BTreeSet<NoticeKind>,
    pub to: Receiver,
    #[serde(default, skip_serializing_if = "NoticeRoute::is_default")]
    pub route: NoticeRoute,
}

/// How a webhook or mail server is reached. The default is directly, trusting the host's CAs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoticeRoute {
    /// A PEM file with the CA, or with the server's own certificate, that is trusted instead of the host's CAs.
    pub ca: Option<String>,
    /// The URL of an HTTP proxy, or a reference to a secret that holds one.
    pub proxy: Option<String>,
}

impl NoticeRoute {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Who takes notices, on or from the host that leads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Receiver {
    /// Program and arguments; the notice comes on its standard input.
    Run(Vec<String>),
    /// A URL that the notice is posted to as JSON, or a reference to a secret that holds one.
    Webhook(String),
    Chat(Chat),
    Mail(Mail),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ChatFormat {
    /// An incoming web hook of Slack, or of a chat that takes the same.
    Slack,
    /// A web hook of Microsoft Teams that posts cards.
    Teams,
    Matrix,
}

impl ChatFormat {
    pub const WORDS: [(&'static str, ChatFormat); 3] =
        [("slack", ChatFormat::Slack), ("teams", ChatFormat::Teams), ("matrix", ChatFormat::Matrix)];
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chat {
    pub format: ChatFormat,
    /// A URL, or a reference to a secret that holds one.
    pub address: String,
    /// A reference to the token that `Authorization` holds, for Matrix.
    pub token: Option<SecretRef>,
}

/// Mailboxes, and the server that takes mail for them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mail {
    pub to: Vec<String>,
    pub from: String,
    /// `host:port`.
    pub server: String,
    /// Name, and a reference to the password, where the server wants them.
    pub login: Option<(String, SecretRef)>,
    /// As configured; [`Mail::tls_mode`] supplies the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<MailTls>,
}

impl Mail {
    /// The encryption to use. A password or a CA implies a verified server.
    pub fn tls_mode(&self, route: &NoticeRoute) -> MailTls {
        match self.tls {
            Some(mode) => mode,
            None if self.server.ends_with(":465") => MailTls::Implicit,
            None if self.login.is_some() || route.ca.is_some() => MailTls::Starttls,
            None => MailTls::Opportunistic,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MailTls {
    /// STARTTLS if offered, with any certificate: whoever can forge one can also remove the offer.
    Opportunistic,
    /// STARTTLS is required.
    Starttls,
    /// TLS from the first byte.
    Implicit,
    None,
}

impl MailTls {
    pub const WORDS: [(&'static str, MailTls); 4] = [
        ("opportunistic", MailTls::Opportunistic),
        ("starttls", MailTls::Starttls),
        ("implicit", MailTls::Implicit),
        ("none", MailTls::None),
    ];

    pub const fn verifies(self) -> bool {
        matches!(self, MailTls::Starttls | MailTls::Implicit)
    }
}

impl Receiver {
    /// Whether it gets words instead of JSON. Releases before 0.2.0 know no such receivers.
    pub const fn is_for_reading(&self) -> bool {
        match self {
            Receiver::Run(_) | Receiver::Webhook(_) => false,
            Receiver::Chat(_) | Receiver::Mail(_) => true,
        }
    }
}

impl fmt::Display for Receiver {
    /// An address may let everybody who knows it write there, so it is not shown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Receiver::Run(argv) => f.pad(argv.first().map_or("", String::as_str)),
            Receiver::Webhook(_) => f.pad("webhook"),
            Receiver::Chat(_) => f.pad("chat"),
            Receiver::Mail(_) => f.pad("mail"),
        }
    }
}
