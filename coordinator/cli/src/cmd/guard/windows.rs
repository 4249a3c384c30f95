//! `lockkeeper guard` on Windows: a guarded service is one that depends on the guard's own.

use super::{Command, InstalledGuard, show};
use crate::{
    cmd::agent::managed,
    error::CliError,
    exit::Exit,
    node::{guard_service, service},
    out,
};
use guard_service::NAME;
use lockkeeper_adapters::{HostCode, windows::services};

async fn key(name: &str) -> Result<String, CliError> {
    let unknown = || HostCode::PartUnknown.failure(format!("there is no service {name:?}"));
    Ok(services::key(name).await?.ok_or_else(unknown)?)
}

/// Every guarded service of this host.
pub fn standing() -> Vec<InstalledGuard> {
    let guarded = |unit| InstalledGuard {
        unit,
        file: "DependOnService".into(),
        program: NAME.to_owned(),
        works: true,
        outdated: false,
        guard: None,
    };
    services::dependents(NAME).into_iter().map(guarded).collect()
}

pub(super) async fn run(command: Command) -> Result<Exit, CliError> {
    match command {
        Command::Enable { unit, config } => {
            let key = key(&unit).await?;
            guard_service::install(&config).map_err(managed)?;
            services::set_depends_on(&key, NAME, true)?;
            out::say(&format!("the boot guard runs before each start of {key}"));
        }
        Command::Disable { unit } => {
            let key = key(&unit).await?;
            services::set_depends_on(&key, NAME, false)?;
            if standing().is_empty() && services::key(NAME).await?.is_some() {
                service::remove(NAME).await.map_err(managed)?;
            }
            out::say(&format!("no boot guard runs before {key}"));
        }
        Command::Update => {}
        Command::Show { json } => return show(&standing(), json),
    }
    Ok(Exit::Done)
}
