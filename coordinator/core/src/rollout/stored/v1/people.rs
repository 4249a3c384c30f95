//! Frozen structs of commands about people's credentials, format 1; never edited after release.

use super::command::text;
use crate::{
    ids::{CredentialId, Digest},
    rollout::{people::PeopleCommand, stored::StoredError},
    time::LogTime,
};
use serde::{Deserialize, Serialize};

/// The order of the variants is part of the format.
#[derive(Serialize, Deserialize)]
pub(super) enum PeopleV1 {
    Certificate {
        id: String,
        name: String,
        role: String,
        expires: u64,
        issuer: String,
        renews: Option<(String, u64)>,
    },
    Link {
        id: String,
        role: String,
        expires: u64,
        parent: Option<String>,
    },
    Revoke {
        name: String,
        id: Option<String>,
        reason: String,
    },
    PermitRenewal {
        names: Vec<String>,
    },
}

impl PeopleV1 {
    pub(super) fn of(command: PeopleCommand) -> Self {
        match command {
            PeopleCommand::Certificate { id, name, role, expires, issuer, renews } => Self::Certificate {
                id: id.0,
                name: name.into(),
                role: role.to_string(),
                expires: expires.0,
                issuer: issuer.0,
                renews: renews.map(|(id, end)| (id.0, end.0)),
            },
            PeopleCommand::Link { id, role, expires, parent } => Self::Link {
                id: id.0,
                role: role.to_string(),
                expires: expires.0,
                parent: parent.map(|id| id.0),
            },
            PeopleCommand::Revoke { name, id, reason } => {
                Self::Revoke { name, id: id.map(|id| id.0), reason }
            }
            PeopleCommand::PermitRenewal { names } => {
                Self::PermitRenewal { names: names.into_iter().map(String::from).collect() }
            }
        }
    }

    pub(super) fn thaw(self) -> Result<PeopleCommand, StoredError> {
        Ok(match self {
            Self::Certificate { id, name, role, expires, issuer, renews } => PeopleCommand::Certificate {
                id: CredentialId(id),
                name: text("operator name", &name)?,
                role: text("role", &role)?,
                expires: LogTime(expires),
                issuer: Digest(issuer),
                renews: renews.map(|(id, end)| (CredentialId(id), LogTime(end))),
            },
            Self::Link { id, role, expires, parent } => PeopleCommand::Link {
                id: CredentialId(id),
                role: text("role", &role)?,
                expires: LogTime(expires),
                parent: parent.map(CredentialId),
            },
            Self::Revoke { name, id, reason } => {
                PeopleCommand::Revoke { name, id: id.map(CredentialId), reason }
            }
            Self::PermitRenewal { names } => PeopleCommand::PermitRenewal {
                names: names.iter().map(|name| text("operator name", name)).collect::<Result<_, _>>()?,
            },
        })
    }
}
