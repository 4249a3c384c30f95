//! Issues and revokes people's certificates and console links.

use super::{At, trust::record_operator};
use crate::{
    identity::Right,
    ids::{ActorName, CredentialId},
    rollout::{
        Cause, limits,
        people::{Credential, CredentialKind, EVERYBODY, PeopleCommand, RenewalPermit},
        rejection::Rejection,
        state::State,
        trust::Trust,
    },
    time::LogTime,
};
use std::collections::BTreeSet;

pub(super) fn change(state: &mut State, at: &At<'_>, command: &PeopleCommand) -> Result<(), Rejection> {
    let caller = at.actor(Right::Read)?;
    let forbidden = || Rejection::Forbidden { actor: caller.name.clone(), role: caller.role.to_string() };
    let unlisted = Credential {
        kind: CredentialKind::Unlisted,
        name: caller.name.clone(),
        role: None,
        issued_by: caller.name.clone(),
        issued: at.time,
        expires: at.time,
        parent: None,
        revoked: None,
    };
    match command {
        PeopleCommand::Certificate { id, name, role, expires, issuer, renews } => {
            let issued_by = match renews {
                None => at.actor(Right::Administer)?.name.clone(),
                Some(_)
                    if caller.name != name.as_str()
                        || state.trust.role_of(&caller.name, caller.role) != Some(*role) =>
                {
                    return Err(forbidden());
                }
                Some(old) => {
                    state.trust.may_renew(name.as_str(), old, at.time).map_err(|_| forbidden())?.by.clone()
                }
            };
            check_space(&state.trust, id, at.time)?;
            record_operator(state, at, name, *role, *expires, issuer)?;
            let (kind, name) = (CredentialKind::Certificate, name.to_string());
            let parent = renews.as_ref().map(|(old, _)| old.clone());
            let new = Credential {
                kind,
                name,
                role: Some(*role),
                issued_by,
                expires: *expires,
                parent,
                ..unlisted
            };
            insert(&mut state.trust, id, new);
        }
        PeopleCommand::Link { id, role, expires, parent } => {
            if caller.role.shared_with(*role) != *role
                || parent.as_ref().is_some_and(|id| state.trust.is_revoked(id))
            {
                return Err(forbidden());
            }
            check_space(&state.trust, id, at.time)?;
            let (kind, parent) = (CredentialKind::Link, parent.clone());
            let own =
                |one: &&Credential| one.kind == kind && one.name == caller.name && one.expires > at.time;
            if state.trust.credentials.values().filter(own).count() >= limits::LINKS_MAX {
                return Err(Rejection::Limit(Cause::Links { max: limits::LINKS_MAX }));
            }
            insert(
                &mut state.trust,
                id,
                Credential { kind, role: Some(*role), expires: *expires, parent, ..unlisted },
            );
        }
        PeopleCommand::Revoke { name, id, reason } => {
            at.decider(if *name == caller.name { Right::Read } else { Right::Administer }, reason)?;
            if let Some(id) = id {
                match state.trust.credentials.get(id) {
                    Some(listed) if listed.name == *name => {}
                    Some(listed) => {
                        return Err(Rejection::InUse(Cause::CredentialOf {
                            id: id.clone(),
                            name: listed.name.clone(),
                        }));
                    }
                    None => {
                        at.actor(Right::Administer)?;
                        check_space(&state.trust, id, at.time)?;
                        let (name, revoked) = (name.clone(), Some(at.time));
                        insert(
                            &mut state.trust,
                            id,
                            Credential { name, issued_by: String::new(), revoked, ..unlisted },
                        );
                    }
                }
            }
            revoke(state, at.time, name, id.as_ref());
        }
        PeopleCommand::PermitRenewal { names } => permit_renewal(&mut state.trust, at, names)?,
    }
    Ok(())
}

/// Revoked certificates are kept after their end, because an expired one can still ask for its renewal.
fn is_kept(trust: &Trust, credential: &Credential, now: LogTime) -> bool {
    credential.expires > now
        || trust.is_newest(credential)
        || (credential.revoked.is_some() && credential.kind != CredentialKind::Link)
}

fn check_space(trust: &Trust, id: &CredentialId, now: LogTime) -> Result<(), Rejection> {
    if trust.credentials.contains_key(id) {
        return Err(Rejection::InUse(Cause::Credential { id: id.clone() }));
    }
    if trust.credentials.values().filter(|one| is_kept(trust, one, now)).count() >= limits::CREDENTIALS_MAX {
        return Err(Rejection::Limit(Cause::Credentials { max: limits::CREDENTIALS_MAX }));
    }
    Ok(())
}

fn insert(trust: &mut Trust, id: &CredentialId, new: Credential) {
    let mut credentials = std::mem::take(&mut trust.credentials);
    credentials.retain(|_, old| is_kept(trust, old, new.issued));
    credentials.insert(id.clone(), new);
    trust.credentials = credentials;
}

/// With a certificate end the links made with it, and with either the approvals that no rollout has used yet.
fn revoke(state: &mut State, now: LogTime, name: &str, id: Option<&CredentialId>) {
    let mut ended = BTreeSet::new();
    for (own, credential) in state.trust.credentials.iter_mut().filter(|(_, one)| one.name == name) {
        let follows =
            credential.kind == CredentialKind::Link && (id.is_none() || credential.parent.as_ref() == id);
        if follows || id == Some(own) {
            credential.revoked.get_or_insert(now);
            ended.insert(own);
        }
    }
    state.approvals.retain(|_, approvals| {
        approvals.retain(|approval| {
            let certificate = approval.certificate.as_ref().map(|certificate| &certificate.id);
            !approval.credential.iter().chain(certificate).any(|id| ended.contains(id))
        });
        !approvals.is_empty()
    });
}

fn permit_renewal(trust: &mut Trust, at: &At<'_>, names: &[ActorName]) -> Result<(), Rejection> {
    let permit = RenewalPermit { by: at.actor(Right::Administer)?.name.clone(), at: at.time };
    if let Some(name) =
        names.iter().find(|name| trust.operators.get(*name).is_some_and(|o| o.revoked.is_some()))
    {
        return Err(Rejection::Revoked(Cause::Operator { name: name.clone() }));
    }
    let mut renewals = trust.renewals.clone();
    renewals.extend(names.iter().map(|name| (name.to_string(), permit.clone())));
    if names.is_empty() {
        renewals = [(EVERYBODY.to_owned(), permit)].into();
    }
    if renewals.len() > limits::OPERATORS_MAX {
        return Err(Rejection::Limit(Cause::Operators { max: limits::OPERATORS_MAX }));
    }
    trust.renewals = renewals;
    Ok(())
}
