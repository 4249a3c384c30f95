//! On a provider's server, `check` runs the self-test.

use super::{CheckOutcome, Extras, Observer, Run, check, server::Reachable};
use crate::{
    Answer, DatabaseAdapter, DatabaseCode, Means,
    acts::LoginAdapter,
    shared::{blocking, durable::make_private_dir},
};
use lockkeeper_core::provider::Provider;
use std::ops::ControlFlow;

/// The act of `check` that [`scratch_upgrade`] is.
pub const SCRATCH_UPGRADE: &str = "upgrade a scratch database";

/// Nobody waits for single checks.
struct Unobserved;

impl Observer for Unobserved {}

/// Takes a scratch database through the steps of an upgrade and its rollback. What a provider permits cannot be read from privileges.
///
/// The fencing table's database must exist. The self-test would otherwise create and drop it while other agents look into it.
pub async fn scratch_upgrade<E: Default + 'static>(
    provider: Provider,
    adapter: &LoginAdapter<E>,
) -> Answer<String>
where
    LoginAdapter<E>: DatabaseAdapter + Reachable,
{
    let LoginAdapter { name, spec, means, .. } = adapter;
    let means = Means { data: means.data.join("self-test"), ..means.clone() };
    make_private_dir(&means.data).map_err(|error| {
        DatabaseCode::BackupPlace.refuse(format!("cannot create {}: {error}", means.data.display()))
    })?;
    // On a thread of its own it goes on to its clean-up, also if nobody waits for it any more.
    let (name, spec, runtime) = (name.clone(), spec.clone(), tokio::runtime::Handle::current());
    let run = move || {
        Ok(runtime.block_on(Box::pin(async {
            match Run::begin(&name, &spec, &means, &Unobserved).await {
                ControlFlow::Continue(run) => run.on_server::<E>(Extras::default()).await,
                ControlFlow::Break(section) => section,
            }
        })))
    };
    let section = blocking(run).await?;
    let mut failed: Vec<_> =
        section.checks.iter().filter(|check| check.outcome == CheckOutcome::Failed).collect();
    // What was done outweighs the list of privileges.
    if section.outcome(check::RESTORE) == Some(CheckOutcome::Passed) {
        failed.retain(|failed| failed.name != check::PRIVILEGES);
    }
    match failed.first() {
        None => {
            Ok(format!("on {provider} a scratch database was locked out, backed up, migrated and restored"))
        }
        Some(first) => {
            let code = DatabaseCode::leading(&first.code);
            let all: Vec<String> =
                failed.iter().map(|check| format!("{}: {}", check.name, check.text)).collect();
            Err(code.unwrap_or(DatabaseCode::Admin).refuse(format!("on {provider}: {}", all.join("; "))))
        }
    }
}
