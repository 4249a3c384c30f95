//! What is different on a provider's server, for every engine.

use crate::{
    Answer, DatabaseCode, Means,
    backup::durable::make_private_dir,
    self_test::{self, Extras, Observer, Outcome, check},
};
use lockkeeper_core::{cluster::DatabaseSpec, ids::DatabaseName, provider::Provider};

/// Ends the name of an account that is the provider's own. It cannot be locked out, and needs no declaration.
pub const PROVIDERS_ACCOUNT: &str = " of the provider";

/// The kind of a session with which the provider monitors or maintains its server. Nobody else can end it.
pub const PROVIDERS_SESSION: &str = "provider's session";

/// The act of `check` that [`scratch_upgrade`] is.
pub const SCRATCH_UPGRADE: &str = "upgrade a scratch database";

/// Nobody waits for single checks.
struct Unobserved;

impl Observer for Unobserved {}

/// Takes a scratch database through the steps of an upgrade and its rollback. What a provider permits cannot be read from privileges.
///
/// The fencing table's database must exist. The self-test would otherwise create and drop it while other agents look into it.
pub async fn scratch_upgrade(
    provider: Provider,
    name: &DatabaseName,
    spec: &DatabaseSpec,
    means: &Means,
) -> Answer<String> {
    let means = Means { data: means.data.join("self-test"), ..means.clone() };
    make_private_dir(&means.data).map_err(|error| {
        DatabaseCode::BackupPlace.refuse(format!("cannot create {}: {error}", means.data.display()))
    })?;
    // On a thread of its own it goes on to its clean-up, also if nobody waits for it any more.
    let (name, spec, runtime) = (name.clone(), spec.clone(), tokio::runtime::Handle::current());
    let run = move || {
        Ok(runtime.block_on(Box::pin(self_test::database(
            &name,
            &spec,
            &means,
            Extras::default(),
            &Unobserved,
        ))))
    };
    let section = crate::blocking(run).await?;
    let mut failed: Vec<_> = section.checks.iter().filter(|check| check.outcome == Outcome::Failed).collect();
    // What was done outweighs the list of privileges.
    if section.outcome(check::RESTORE) == Some(Outcome::Passed) {
        failed.retain(|failed| failed.name != check::PRIVILEGES);
    }
    match failed.first() {
        None => {
            Ok(format!("on {provider} a scratch database was locked out, backed up, migrated and restored"))
        }
        Some(first) => {
            let code = DatabaseCode::ALL.into_iter().find(|code| code.as_str() == first.code);
            let all: Vec<String> =
                failed.iter().map(|check| format!("{}: {}", check.name, check.text)).collect();
            Err(code.unwrap_or(DatabaseCode::Admin).refuse(format!("on {provider}: {}", all.join("; "))))
        }
    }
}
