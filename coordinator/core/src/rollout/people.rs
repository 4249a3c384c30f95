//! People's certificates and console links. A credential says who somebody is; what they may do is in the log.

use super::{
    command::CommandKind,
    trust::{OperatorRecord, Trust},
};
use crate::{
    identity::Role,
    ids::{ActorName, CredentialId, Digest},
    time::LogTime,
};
use serde::{Deserialize, Serialize};

/// From this feature on the log lists credentials, and `apply` goes by the roles in the log.
pub const CREDENTIALS_FEATURE: u32 = 8;

/// For how many days a permission to renew can be used, counted from the certificate's end if that is later.
pub const RENEWAL_DAYS: u64 = 14;

/// The longest life of a person's certificate: a year between two upgrades, and a month to spare.
pub const CERTIFICATE_DAYS_MAX: u32 = 400;

/// The key of the permission to renew that is for everybody. No person can have this name.
pub(super) const EVERYBODY: &str = "*";

/// What a person shows to get in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CredentialKind {
    Certificate,
    Link,
    /// Known only by its revocation, such as a certificate of an earlier release.
    Unlisted,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    pub kind: CredentialKind,
    /// Whose: a person, or a user of a node's socket.
    pub name: String,
    pub role: Option<Role>,
    pub issued_by: String,
    pub issued: LogTime,
    pub expires: LogTime,
    /// The certificate with which it was obtained.
    pub parent: Option<CredentialId>,
    pub revoked: Option<LogTime>,
}

/// An admin's permission to exchange an expired certificate for a new one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewalPermit {
    pub by: String,
    pub at: LogTime,
}

impl RenewalPermit {
    /// Until when it holds for a certificate that ends at `expires`.
    pub fn until(&self, expires: LogTime) -> LogTime {
        LogTime(self.at.max(expires).0.saturating_add(RENEWAL_DAYS * 24 * 3_600_000))
    }
}

/// Where the certificate behind an approval came from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateOrigin {
    /// Its serial number.
    pub id: CredentialId,
    pub issued_by: String,
    pub issued: LogTime,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeopleCommand {
    /// A person gets a certificate, and has this role from now on.
    Certificate {
        /// Its serial number.
        id: CredentialId,
        name: ActorName,
        role: Role,
        expires: LogTime,
        /// Under which issuing certificate.
        issuer: Digest,
        /// The certificate that the person showed to get it, and its end; none if an admin asks.
        renews: Option<(CredentialId, LogTime)>,
    },
    /// The caller gets a link to the console.
    Link {
        id: CredentialId,
        /// The most that it allows.
        role: Role,
        expires: LogTime,
        /// The caller's certificate; none on a node's socket.
        parent: Option<CredentialId>,
    },
    /// Credentials are revoked; their owner is not.
    Revoke {
        name: String,
        /// Which; none for all links.
        id: Option<CredentialId>,
        reason: String,
    },
    /// People may renew their newest certificate once.
    PermitRenewal {
        /// Who; empty for everybody.
        names: Vec<ActorName>,
    },
}

impl PeopleCommand {
    pub const fn kind(&self) -> CommandKind {
        match self {
            Self::Certificate { .. } => CommandKind::OperatorIssue,
            Self::Link { .. } => CommandKind::LinkIssue,
            Self::Revoke { .. } => CommandKind::CredentialRevoke,
            Self::PermitRenewal { .. } => CommandKind::RenewalPermit,
        }
    }
}

impl Trust {
    fn person(&self, name: &str) -> Option<&OperatorRecord> {
        self.operators.get(&ActorName::new(name).ok()?)
    }

    /// The role that `name` has now; none if the name is revoked. `shown` counts only for whom the log does not list: users of a
    /// node's socket, and the first admin of a group that an earlier release founded.
    pub fn role_of(&self, name: &str, shown: Role) -> Option<Role> {
        match self.person(name) {
            Some(person) => person.role.filter(|_| person.revoked.is_none()),
            None => Some(shown),
        }
    }

    /// What is left of a role that `name` used or lent earlier.
    pub fn role_within(&self, name: &str, earlier: Role) -> Option<Role> {
        self.role_of(name, earlier).map(|now| now.shared_with(earlier))
    }

    pub fn is_revoked(&self, id: &CredentialId) -> bool {
        self.credentials.get(id).is_some_and(|credential| credential.revoked.is_some())
    }

    /// The certificate `id`, or the one with which the link `id` was made, if the log lists it.
    pub fn origin(&self, id: &CredentialId) -> Option<CertificateOrigin> {
        let link = self.credentials.get(id).filter(|credential| credential.kind == CredentialKind::Link);
        let id = link.map_or(Some(id), |link| link.parent.as_ref())?;
        let found = self.credentials.get(id).filter(|found| found.kind == CredentialKind::Certificate)?;
        Some(CertificateOrigin { id: id.clone(), issued_by: found.issued_by.clone(), issued: found.issued })
    }

    fn certificates_of<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = (&'a CredentialId, &'a Credential)> {
        self.credentials
            .iter()
            .filter(move |(_, one)| one.kind == CredentialKind::Certificate && one.name == name)
    }

    /// Whether no certificate of its owner was issued after this one.
    pub(super) fn is_newest(&self, certificate: &Credential) -> bool {
        certificate.kind == CredentialKind::Certificate
            && self.person(&certificate.name).is_some_and(|person| person.expires == certificate.expires)
    }

    /// An earlier certificate of the owner of `id` that still works, so that the owner need not know of `id`.
    pub(super) fn earlier_valid(&self, id: &CredentialId, now: LogTime) -> Option<&CredentialId> {
        let this = self.credentials.get(id)?;
        let same_renewal = |other_id: &CredentialId, other: &Credential| {
            this.parent.as_ref().is_some_and(|parent| parent == other_id || other.parent == this.parent)
        };
        self.certificates_of(&this.name)
            .filter(|(other_id, other)| *other_id != id && !same_renewal(other_id, other))
            .find(|(_, other)| other.issued <= this.issued && other.expires > now && other.revoked.is_none())
            .map(|(other_id, _)| other_id)
    }

    fn permit_of(&self, name: &str) -> Option<&RenewalPermit> {
        [name, EVERYBODY].into_iter().filter_map(|key| self.renewals.get(key)).max_by_key(|permit| permit.at)
    }

    /// Until when the newest certificate of `name` may be renewed; none without an unused permission.
    pub fn renewable_until(&self, name: &str) -> Option<LogTime> {
        let (person, permit) = (self.person(name)?, self.permit_of(name)?);
        let used = self.certificates_of(name).any(|(_, certificate)| certificate.issued > permit.at);
        (!used && person.revoked.is_none()).then(|| permit.until(person.expires))
    }

    /// The permission by which the certificate `id` of `name`, which ends at `expires`, may be renewed `now`; else why not.
    pub fn may_renew(
        &self,
        name: &str,
        (id, expires): &(CredentialId, LogTime),
        now: LogTime,
    ) -> Result<&RenewalPermit, &'static str> {
        let (person, listed) = (self.person(name), self.credentials.get(id));
        if self.is_revoked(id) || person.is_some_and(|person| person.revoked.is_some()) {
            return Err("it is revoked");
        }
        let newest = match listed {
            Some(listed) => self.is_newest(listed),
            // Certificates have whole seconds.
            None => person.is_none_or(|person| person.expires.0 / 1000 == expires.0 / 1000),
        };
        // The answer to an earlier request may have been lost.
        let repeats = self.certificates_of(name).any(|(_, next)| {
            next.parent.as_ref() == Some(id) && self.is_newest(next) && next.revoked.is_none()
        });
        if !newest && !repeats {
            return Err("a newer one was issued; use that, or ask for lockkeeper operator create");
        }
        self.permit_of(name)
            .filter(|permit| {
                now < permit.until(*expires) && listed.is_none_or(|listed| listed.issued <= permit.at)
            })
            .ok_or("no admin has permitted it")
    }
}
