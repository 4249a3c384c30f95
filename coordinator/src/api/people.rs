//! People's certificates at the API. None leaves this agent before the log has it.

use super::{
    Api,
    answer::{applied, bad, group_status},
    asked::reasoned,
};
use crate::pki::{
    CertificateRequest, Validity,
    renew::{PersonAsk, RenewError},
};
use lockkeeper_core::{
    identity::{Actor, Role},
    ids::{ActorName, CredentialId},
    rollout::{
        Command, TrustCommand,
        people::{CERTIFICATE_DAYS_MAX, CREDENTIALS_FEATURE, PeopleCommand},
    },
    time::LogTime,
};
use lockkeeper_proto::{
    pb::{
        OperatorIssueReply, OperatorIssueRequest, OperatorPermitRenewalRequest,
        OperatorRevokeCredentialRequest,
    },
    port::Group as _,
};
use tonic::Status;

const DAY_MS: u64 = 24 * 3_600_000;

/// A certificate that is to be issued.
struct Order {
    name: ActorName,
    role: Role,
    request: CertificateRequest,
    /// None for the default.
    days: Option<u64>,
    renews: Option<(CredentialId, LogTime)>,
}

impl Api {
    /// False while an agent of 0.2.0 or older is in the group.
    pub(super) fn lists_credentials(&self) -> bool {
        self.group.follow().borrow().state.floor() >= CREDENTIALS_FEATURE
    }

    pub(super) async fn issue(
        &self,
        by: Actor,
        span: tracing::Span,
        asked: OperatorIssueRequest,
    ) -> Result<OperatorIssueReply, Status> {
        if asked.days > CERTIFICATE_DAYS_MAX {
            return Err(bad("days", format!("at most {CERTIFICATE_DAYS_MAX}")));
        }
        let order = Order {
            name: asked.name.parse().map_err(|e| bad("name", e))?,
            role: asked.role.parse().map_err(|e| bad("role", e))?,
            request: CertificateRequest::from_der(&asked.csr).map_err(|e| bad("csr", e))?,
            days: (asked.days > 0).then_some(asked.days.into()),
            renews: None,
        };
        let (_, addresses) = self.token_parts()?;
        let chain = self.certify(by, span, order).await?;
        Ok(OperatorIssueReply { chain, roots: self.keys.roots(), addresses })
    }

    /// A new certificate for as many days as the one shown, with the role that the log has.
    pub(super) async fn renew_person(&self, ask: PersonAsk) -> Result<Vec<Vec<u8>>, RenewError> {
        let unavailable = |status: Status| RenewError::Unavailable(status.message().to_owned());
        let view = self.group.read().await.map_err(|e| unavailable(group_status(&e)))?;
        let PersonAsk { name, role, serial, lifetime, request } = ask;
        let (trust, shown) = (&view.state.trust, (serial.id(), LogTime(lifetime.not_after_ms)));
        trust
            .may_renew(name.as_str(), &shown, LogTime(self.clock.wall_ms()))
            .map_err(RenewError::NotPermitted)?;
        let role = trust.role_of(name.as_str(), role).ok_or(RenewError::NotPermitted("it is revoked"))?;
        let days = lifetime.not_after_ms.saturating_sub(lifetime.not_before_ms) / DAY_MS;
        let days = Some(days.clamp(1, CERTIFICATE_DAYS_MAX.into()));
        let by = Actor { name: name.to_string(), role, via: self.me.to_string() };
        let order = Order { name, role, request, days, renews: Some(shown) };
        let mut chain = self.certify(by, tracing::Span::current(), order).await.map_err(unavailable)?;
        chain.extend(self.keys.cross());
        Ok(chain)
    }

    async fn certify(&self, by: Actor, span: tracing::Span, order: Order) -> Result<Vec<Vec<u8>>, Status> {
        let Order { name, role, request, days, renews } = order;
        let (issuing, now) = (self.issues()?, LogTime(self.clock.wall_ms()));
        let validity = days.map_or(Validity::leaf(now), |days| Validity::days(now, days));
        let issued = issuing.issue_operator(&request, &name, role, validity).map_err(|e| bad("csr", e))?;
        let (id, expires, issuer) = (issued.serial.id(), issued.validity.not_after, issuing.digest());
        // Not the caller's request id: a repeated one is answered without an entry, and this is another certificate.
        let request_id = id.to_string();
        let command = if self.lists_credentials() || days.is_some() {
            TrustCommand::People(PeopleCommand::Certificate {
                id,
                name: name.clone(),
                role,
                expires,
                issuer,
                renews,
            })
        } else {
            TrustCommand::OperatorIssue { name: name.clone(), role, expires, issuer }
        };
        applied(self.change(request_id, by.clone(), span, Command::Trust(command)).await?)?;
        tracing::info!(by = %by.name, operator = %name, %role, "operator certificate issued");
        Ok(issued.chain)
    }
}

pub(super) fn revocation(asked: OperatorRevokeCredentialRequest) -> Result<Command, Status> {
    let OperatorRevokeCredentialRequest { name, id, reason, .. } = asked;
    if name.strip_prefix("uid:").is_none_or(|uid| uid.parse::<u32>().is_err()) {
        name.parse::<ActorName>().map_err(|e| bad("name", e))?;
    }
    if !(matches!(id.len(), 0 | 32) && id.bytes().all(|byte| byte.is_ascii_hexdigit())) {
        return Err(bad("id", "32 hex digits are needed"));
    }
    let id = (!id.is_empty()).then(|| CredentialId(id.to_ascii_lowercase()));
    Ok(Command::Trust(TrustCommand::People(PeopleCommand::Revoke { name, id, reason: reasoned(reason)? })))
}

pub(super) fn renewal_permit(asked: &OperatorPermitRenewalRequest) -> Result<Command, Status> {
    if asked.all != asked.names.is_empty() {
        return Err(bad("names", "either names or all is needed"));
    }
    let names =
        asked.names.iter().map(|name| name.parse()).collect::<Result<_, _>>().map_err(|e| bad("names", e))?;
    Ok(Command::Trust(TrustCommand::People(PeopleCommand::PermitRenewal { names })))
}
