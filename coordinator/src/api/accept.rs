//! `guard accept`: the agent reads the release and the schemas itself, so that a client cannot name others.

use super::{
    Api,
    answer::group_status,
    asked::reasoned,
    plans::{observed_by, precondition},
};
use crate::planning;
use lockkeeper_core::{guard::drift::present, preflight::code::NOT_ACCEPTED, rollout::Command};
use lockkeeper_proto::port::Group as _;
use tonic::Status;

pub(super) async fn acceptance(api: &Api, reason: String) -> Result<Command, Status> {
    let reason = reasoned(reason)?;
    let view = api.group.read().await.map_err(|e| group_status(&e))?;
    let (config, profile) = observed_by(&view.state)?;
    let looks = planning::look(api, &view.state, &config, &profile, None).await;
    let (version, schemas) = present(&view.state, &looks).map_err(|why| precondition(NOT_ACCEPTED, why))?;
    Ok(Command::AcceptSchema { version, schemas, reason })
}
