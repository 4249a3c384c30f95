//! Renewal: how a node gets its next certificate, also when the present one has expired. [`renew`] is the node's side;
//! [`Renewal`] is what the group implements; [`renew_service`] puts it on the wire.
//!
//! A person's renewal needs an admin's permission and is committed. For a node nothing is: a certificate with the same name and incarnation gives no right that the old one did not give,
//! and a revocation names both. So a voter answers from what it has applied, and a group that was off for so long that
//! every certificate has expired still comes up.

mod client;
mod error;
mod service;

pub(in crate::pki) use client::accept;
pub use client::{renew, renew_person};
pub use error::RenewError;
pub use service::{RenewServer, RenewService, renew_service};

use lockkeeper_core::identity::Role;
use lockkeeper_core::ids::{ActorName, Incarnation, MemberName};
use lockkeeper_core::rollout::State;
use lockkeeper_core::time::LogTime;
use lockkeeper_proto::transport::{Lifetime, Serial};

use super::authority::Validity;
use super::keys::Keys;
use super::request::CertificateRequest;

/// A node's request. Name and incarnation are those of the certificate it showed.
#[derive(Debug, Clone)]
pub struct RenewAsk {
    pub member: MemberName,
    pub incarnation: Incarnation,
    pub request: CertificateRequest,
}

/// A person's request, with what the certificate says that they showed.
#[derive(Debug, Clone)]
pub struct PersonAsk {
    pub name: ActorName,
    pub role: Role,
    pub serial: Serial,
    /// From when to when it counted.
    pub lifetime: Lifetime,
    /// The key of the next one.
    pub request: CertificateRequest,
}

/// The group's side.
#[tonic::async_trait]
pub trait Renewal: Send + Sync + 'static {
    /// A person's new certificate and its issuers without the root, DER.
    async fn renew_person(&self, ask: PersonAsk) -> Result<Vec<Vec<u8>>, RenewError>;

    /// The new certificate and its issuer without the root, DER. See [`issue`].
    fn renew(&self, ask: &RenewAsk) -> Result<Vec<Vec<u8>>, RenewError>;
}

/// Checks `ask` against the group's `state` and issues with `keys` at `now`.
pub fn issue(state: &State, keys: &Keys, ask: &RenewAsk, now: LogTime) -> Result<Vec<Vec<u8>>, RenewError> {
    let admitted = state.nodes.get(&ask.member).map(|node| node.incarnation);
    let revoked = state.revoked.contains(&(ask.member.clone(), ask.incarnation));
    if admitted != Some(ask.incarnation) || revoked {
        // One that has not applied its own admission yet knows nobody, and must not be taken for a refusal.
        if state.nodes.is_empty() {
            return Err(RenewError::Unavailable("it knows no member yet".to_owned()));
        }
        return Err(RenewError::NotAdmitted { member: ask.member.clone(), incarnation: ask.incarnation });
    }
    let issuing =
        keys.issuing().ok_or_else(|| RenewError::Unavailable("it holds no issuing key".to_owned()))?;
    let issued = issuing
        .issue_node(&ask.request, &ask.member, ask.incarnation, Validity::leaf(now))
        .map_err(RenewError::Pki)?;
    let mut chain = issued.chain;
    chain.extend(keys.cross());
    Ok(chain)
}
