//! Approvals of plans, and which of them count.

use super::{At, with_present_role};
use crate::{
    identity::{Actor, Right},
    ids::{CredentialId, PlanHash},
    plan::PlanPolicy,
    rollout::{
        Cause, limits,
        people::CREDENTIALS_FEATURE,
        rejection::Rejection,
        state::{Approval, State},
    },
};

pub(super) fn approve(
    state: &mut State,
    at: &At<'_>,
    plan: &PlanHash,
    reference: &str,
    credential: Option<&CredentialId>,
) -> Result<(), Rejection> {
    let actor = at.actor(Right::Approve)?;
    if let Some(id) = credential.filter(|id| state.trust.is_revoked(id)) {
        return Err(Rejection::Revoked(Cause::Credential { id: id.clone() }));
    }
    if !state.approvals.contains_key(plan) && state.approvals.len() >= limits::APPROVED_PLANS_MAX {
        return Err(Rejection::Limit(Cause::ApprovedPlans { max: limits::APPROVED_PLANS_MAX }));
    }
    let approval = Approval {
        actor: actor.clone(),
        reference: reference.to_owned(),
        at: at.time,
        credential: credential.cloned(),
        certificate: credential.and_then(|id| state.trust.origin(id)),
    };
    let approvals = state.approvals.entry(plan.clone()).or_default();
    // Signing twice never counts as two people. With another certificate it replaces the first signature.
    match approvals.iter_mut().find(|earlier| earlier.actor.name == actor.name) {
        Some(earlier) if earlier.certificate != approval.certificate => *earlier = approval,
        Some(_) => {}
        None => approvals.push(approval),
    }
    Ok(())
}

/// Refuses a start without enough approvals. Answers those that the rollout keeps.
pub(crate) fn check_approvals(
    state: &State,
    hash: &PlanHash,
    policy: &PlanPolicy,
    starter: &Actor,
) -> Result<Vec<Approval>, Rejection> {
    // First, so that nobody waits for approvals of what they cannot start.
    if !policy.counts(starter) {
        return Err(Rejection::NotAPerson(starter.name.clone()));
    }
    let signed = state.approvals.get(hash).map(Vec::as_slice).unwrap_or_default();
    // A signature does not outlive the trust in who gave it.
    let revoked = |who: &Actor| state.trust.role_of(&who.name, who.role).is_none();
    let counts = |by: &Actor| {
        policy.counts(by) && !revoked(by) && with_present_role(state, by).role.may(Right::Approve)
    };
    let (mut counted, mut doubt) = (Vec::new(), None);
    for approval in signed.iter().filter(|approval| counts(&approval.actor)) {
        match second_certificate(state, approval, starter).filter(|_| policy.four_eyes) {
            Some(rejection) => doubt = Some(rejection),
            None => counted.push(approval.clone()),
        }
    }
    let found = u32::try_from(counted.len()).unwrap_or(u32::MAX);
    if found < policy.approvals {
        return Err(doubt.unwrap_or(Rejection::NotApproved { found, needed: policy.approvals }));
    }
    if policy.four_eyes && (signed.iter().any(|a| a.actor.name == starter.name) || revoked(starter)) {
        return Err(Rejection::FourEyes(starter.name.clone()));
    }
    Ok(if state.floor() < CREDENTIALS_FEATURE { Vec::new() } else { counted })
}

/// An admin could approve in the name of somebody who never notices, because their own certificate still works.
fn second_certificate(state: &State, approval: &Approval, starter: &Actor) -> Option<Rejection> {
    let approver = &approval.actor.name;
    let certificate =
        approval.certificate.as_ref().filter(|c| c.issued_by == starter.name && *approver != starter.name)?;
    let earlier = state.trust.earlier_valid(&certificate.id, state.time)?.clone();
    Some(Rejection::SecondCertificate { approver: approver.clone(), starter: starter.name.clone(), earlier })
}
