//! Who may call what: from the proven identity of a connection to an actor with a role.

use lockkeeper_core::{
    identity::{Actor, Right, Role},
    ids::CredentialId,
    plan::PlanPolicy,
    rollout::{Rejection, trust::Trust},
};
use lockkeeper_proto::transport::{PeerIdentity, coded_status, peer, peer_info};
use tonic::{Code, Request, Status};

/// Who is who on the local socket, by the kernel's word.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LocalRights {
    /// Users that are administrators: root, and the user the agent runs as (who can read its keys anyway).
    pub admins: Vec<u32>,
    /// The group that the socket was given, whose members are operators; none if it was given none.
    pub operators: Option<u32>,
}

/// The actor behind a request, if its role carries `right`.
pub fn actor<T>(
    request: &Request<T>,
    right: Right,
    trust: &Trust,
    local: &LocalRights,
    via: &str,
) -> Result<Actor, Status> {
    // Put there by the console of this agent, which has looked at the person's pass. No caller can.
    if let Some(actor) = request.extensions().get::<Actor>() {
        return allowed(actor.clone(), right);
    }
    let (name, role) = match peer(request)? {
        PeerIdentity::Operator { name, role, .. } => {
            let role =
                trust.role_of(name.as_str(), *role).ok_or_else(|| refused(name.as_str(), "none", right))?;
            (name.to_string(), role)
        }
        PeerIdentity::Unix { uid, .. } if local.admins.contains(uid) => (format!("uid:{uid}"), Role::Admin),
        // The socket lets in root, its owner and its group, so this one is in the group. The caller's `gid`
        // would not tell: it is the primary group, which `usermod -aG` leaves as it was.
        PeerIdentity::Unix { uid, .. } if local.operators.is_some() => (format!("uid:{uid}"), Role::Operator),
        PeerIdentity::Unix { uid, .. } => return Err(refused(&format!("uid:{uid}"), "none", right)),
        // Agents relay what they cannot answer themselves, such as a plan, which only the leader can make.
        PeerIdentity::Node { name, .. } => (format!("node:{name}"), Role::Viewer),
        PeerIdentity::Joining => return Err(refused("a joining machine", "none", right)),
        PeerIdentity::Guest => return Err(refused("a browser without certificate", "none", right)),
    };
    allowed(Actor { name, role, via: via.to_owned() }, right)
}

/// The link or certificate behind a request; none on the local socket.
pub fn credential<T>(request: &Request<T>) -> Option<CredentialId> {
    let certificate = || Some(peer_info(request).ok()?.certificate.as_ref()?.0.id());
    request.extensions().get::<CredentialId>().cloned().or_else(certificate)
}

fn allowed(actor: Actor, right: Right) -> Result<Actor, Status> {
    if actor.role.may(right) { Ok(actor) } else { Err(refused(&actor.name, actor.role.as_str(), right)) }
}

/// Refuses an approval that would not count, so that nobody takes it for one.
pub fn counts(actor: &Actor, policy: &PlanPolicy) -> Result<(), Status> {
    if policy.counts(actor) {
        return Ok(());
    }
    let rejection = Rejection::NotAPerson(actor.name.clone());
    let text = format!("{}: {rejection}", rejection.code());
    Err(coded_status(Code::FailedPrecondition, rejection.code(), text))
}

fn refused(who: &str, role: &str, right: Right) -> Status {
    let needs = match right {
        Right::Read => "viewer or admin",
        Right::Operate => "operator or admin",
        Right::Approve => "approver or admin",
        Right::Administer => "admin",
    };
    let text = format!("LK3027: {who} has the role {role}; this call needs {needs}");
    coded_status(Code::PermissionDenied, "LK3027", text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_proto::transport::PeerInfo;

    fn role(uid: u32, operators: Option<u32>) -> Option<Role> {
        let mut request = Request::new(());
        let identity = PeerIdentity::Unix { uid, gid: 1000, pid: None };
        request.extensions_mut().insert(PeerInfo { identity, address: None, certificate: None });
        let local = LocalRights { admins: vec![0], operators };
        actor(&request, Right::Read, &Trust::default(), &local, "n1").ok().map(|actor| actor.role)
    }

    #[test]
    fn whom_the_socket_lets_in_by_its_group_is_an_operator() {
        assert_eq!(role(0, Some(990)), Some(Role::Admin));
        assert_eq!(role(1000, Some(990)), Some(Role::Operator));
        // Without a group of its own the socket has that of its owner, whose members are nobody here.
        assert_eq!(role(1000, None), None);
    }
}
