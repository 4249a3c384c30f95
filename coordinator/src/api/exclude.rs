//! What a person wants to go on without, as a command. Whoever answers is not gone, whatever the person believes.

use super::{Api, answer::bad, asked::reasoned, claim};
use crate::planning;
use lockkeeper_core::{
    ids::{BalancerName, MemberName},
    rollout::{Cause, Command, Rejection},
};
use lockkeeper_proto::{pb::OperatorExcludeRequest, port::Group as _};
use tonic::Status;

/// The command, or why it is not even proposed.
pub(super) async fn exclusion(
    api: &Api,
    r: OperatorExcludeRequest,
) -> Result<Result<Command, Rejection>, Status> {
    let reason = reasoned(r.reason)?;
    let state = api.group.follow().borrow().state.clone();
    Ok(Ok(match (r.member.as_str(), r.address.as_str(), r.balancer.as_str()) {
        ("", "", "") if !r.instance.is_empty() => Command::ExcludeInstance { instance: r.instance, reason },
        _ if !r.instance.is_empty() => {
            return Err(bad("instance", "give it without a member, an address or a balancer"));
        }
        (member, "", "") => {
            let member: MemberName = member.parse().map_err(|e| bad("member", e))?;
            // Of one that is left out already it is believed: its agent may be unable to stop the application.
            let is_new = !state.excluded.contains_key(&member);
            if r.powered_off && is_new && claim::answers(api, &member).await {
                let reason = "its agent answers, so its host is not off; without --powered-off the agent stops \
                              the application by itself";
                return Ok(Err(Rejection::CannotExclude { member, reason: Cause::Text(reason.to_owned()) }));
            }
            Command::Exclude { member, reason, powered_off: r.powered_off }
        }
        ("", address, "") => {
            Command::PermitAddress { address: address.parse().map_err(|e| bad("address", e))?, reason }
        }
        ("", "", balancer) => {
            let balancer: BalancerName = balancer.parse().map_err(|e| bad("balancer", e))?;
            if let Some(member) = planning::reaches(api, &state, &balancer).await {
                // It would go on to send users to members that are stopped.
                let reason = format!("{member} can still reach it; continue with lockkeeper retry");
                return Ok(Err(Rejection::CannotLeaveOut { balancer, reason: Cause::Text(reason) }));
            }
            Command::ExcludeBalancer { balancer, reason }
        }
        (_, _, _) => return Err(bad("address", "give exactly one of a member, an address or a balancer")),
    }))
}
