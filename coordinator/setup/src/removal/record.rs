//! The lines of `/etc/lockkeeper/setup-changes`: what setup changed on a host, and how far a removal has come.

use crate::{Family, HoldTarget};
use serde::{Deserialize, Serialize};

/// One line of the record, or the same thing as a host has it now.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RecordEntry {
    /// The record began before anything was set up, so what it lacks is not setup's.
    Complete,
    /// A file in `/etc/lockkeeper/secrets`.
    Secret(String),
    /// `agent.toml`.
    Settings,
    /// The agent's unit in `/etc/systemd/system`.
    Unit,
    /// The program in `/usr/local/bin`.
    Program,
    /// The package, `deb` or `rpm`.
    Package(String),
    /// The system group `lockkeeper`.
    Group,
    /// The boot guard of a unit.
    Guard(String),
    /// An upstream of nginx that includes Lockkeeper's file.
    Upstream(String),
    /// The lines that hold requests.
    Hold(HoldTarget),
    /// A line in `pg_hba.conf` of the server with this port.
    Rule(u16, String),
    /// The last line of that file had no end before setup added to it.
    LineEnd(u16),
    /// The login `lockkeeper` on the server with this port.
    Login(Family, u16),
    /// The same on the server in the container that this name leads to.
    ServiceLogin(Family, String),
    RemovalBegun,
    /// It needs the database no more, so the login may be gone.
    DatabaseDone,
    /// It leaves the login and its access rules.
    LoginStays,
    /// It leaves this on a database server.
    Kept(String),
}

impl RecordEntry {
    /// None for a comment, and for what this release does not know.
    pub fn parse(line: &str) -> Option<Self> {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        let text = || (!rest.is_empty()).then(|| rest.to_owned());
        Some(match word {
            "complete" => Self::Complete,
            "secret" => Self::Secret(text()?),
            "settings" => Self::Settings,
            "unit" => Self::Unit,
            "program" => Self::Program,
            "package" => Self::Package(text()?),
            "group" => Self::Group,
            "guard" => Self::Guard(text()?),
            "upstream" => Self::Upstream(text()?),
            "hold" => Self::Hold(serde_json::from_slice(rest.as_bytes()).ok()?),
            "rule" => {
                let (port, rule) = rest.split_once(' ')?;
                Self::Rule(port.parse().ok()?, rule.to_owned())
            }
            "line-end" => Self::LineEnd(rest.parse().ok()?),
            "login" | "service-login" => {
                let (engine, place) = rest.split_once(' ')?;
                let dialect =
                    [Family::Postgres, Family::Mysql].into_iter().find(|one| one.as_str() == engine)?;
                if word == "login" {
                    Self::Login(dialect, place.parse().ok()?)
                } else {
                    Self::ServiceLogin(dialect, place.to_owned())
                }
            }
            "removal-begun" => Self::RemovalBegun,
            "removal-database-done" => Self::DatabaseDone,
            "removal-login-stays" => Self::LoginStays,
            "removal-kept" => Self::Kept(text()?),
            _ => return None,
        })
    }

    /// The reverse of [`Self::parse`].
    pub fn line(&self) -> String {
        match self {
            Self::Complete => "complete".to_owned(),
            Self::Secret(name) => format!("secret {name}"),
            Self::Settings => "settings".to_owned(),
            Self::Unit => "unit".to_owned(),
            Self::Program => "program".to_owned(),
            Self::Package(kind) => format!("package {kind}"),
            Self::Group => "group".to_owned(),
            Self::Guard(unit) => format!("guard {unit}"),
            Self::Upstream(name) => format!("upstream {name}"),
            Self::Hold(target) => format!("hold {}", serde_json::json!(target)),
            Self::Rule(port, rule) => format!("rule {port} {rule}"),
            Self::LineEnd(port) => format!("line-end {port}"),
            Self::Login(dialect, port) => format!("login {} {port}", dialect.as_str()),
            Self::ServiceLogin(dialect, service) => format!("service-login {} {service}", dialect.as_str()),
            Self::RemovalBegun => "removal-begun".to_owned(),
            Self::DatabaseDone => "removal-database-done".to_owned(),
            Self::LoginStays => "removal-login-stays".to_owned(),
            Self::Kept(text) => format!("removal-kept {text}"),
        }
    }

    pub fn describe(&self) -> String {
        match self {
            Self::Secret(name) => format!("/etc/lockkeeper/secrets/{name}"),
            Self::Settings => "/etc/lockkeeper/agent.toml".to_owned(),
            Self::Unit => "/etc/systemd/system/lockkeeper.service".to_owned(),
            Self::Program => "/usr/local/bin/lockkeeper".to_owned(),
            Self::Package(kind) => format!("the {kind} package lockkeeper"),
            Self::Group => "the system group lockkeeper".to_owned(),
            Self::Guard(unit) => format!("the boot guard of {unit}"),
            Self::Upstream(name) => format!("Lockkeeper's file in the nginx upstream {name}"),
            Self::Hold(target) => format!("the lines that hold requests in {target}"),
            Self::Rule(_, rule) => format!("the line `{rule}` of pg_hba.conf"),
            Self::Login(..) | Self::ServiceLogin(..) => "the database login lockkeeper".to_owned(),
            Self::Kept(text) => text.clone(),
            Self::Complete
            | Self::LineEnd(_)
            | Self::RemovalBegun
            | Self::DatabaseDone
            | Self::LoginStays => self.line(),
        }
    }

    /// Whether it is part of Lockkeeper's own installation, which goes last.
    pub(super) const fn is_installation(&self) -> bool {
        matches!(
            self,
            Self::Secret(_) | Self::Settings | Self::Unit | Self::Program | Self::Package(_) | Self::Group
        )
    }

    /// Whether it is on the database server.
    pub(super) const fn is_access(&self) -> bool {
        matches!(self, Self::Rule(..) | Self::Login(..) | Self::ServiceLogin(..))
    }
}
