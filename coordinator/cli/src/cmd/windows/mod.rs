//! `lockkeeper windows`: the steps of a server with IIS, as commands that profiles can name.

mod args;
mod install;
mod remote;
mod report;

pub use args::Args;

use super::{Context, home};
use crate::{
    dialog::{self, Dialog},
    error::CliError,
    exit::Exit,
    files::read_text,
    out,
};
use args::{Command, Named, Wanted};
use lockkeeper_adapters::{
    HostCode,
    service::ServiceState,
    windows::{
        notes::Notes,
        parts::{PartNames, PresentParts},
        ports, roots, start_types,
    },
};
use lockkeeper_agent::host::Failure;
use std::path::Path;

/// Below the agent's data: the installer's logs, and the notes of installations.
const WORK: &str = "installer";
const DISABLED: &str = "disabled";

impl From<Failure> for CliError {
    fn from(failure: Failure) -> Self {
        CliError::Host(failure)
    }
}

impl From<Named> for PartNames {
    fn from(Named { sites, applications, services, if_there }: Named) -> Self {
        Self { sites, applications, services, if_there }
    }
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let data = match home::data(context, &args.config)? {
        Ok(data) => data,
        Err(exit) => return Ok(exit),
    };
    execute(args.command, &data).await
}

async fn execute(command: Command, data: &Path) -> Result<Exit, CliError> {
    let work = data.join(WORK);
    let notes = Notes(&work);
    match command {
        Command::Report { output } => return report::run(output.as_deref()).await,
        Command::Status { named, is } => return status(named.into(), is).await,
        Command::Start { named, release, renamed_in, new_sites } => {
            let names = PartNames::from(named);
            let is_renamed = renamed_in.is_some() && release >= renamed_in;
            start(&if is_renamed { PartNames { sites: new_sites, ..names } } else { names }).await?;
        }
        Command::Stop { named, by_hand } => {
            let asked = if by_hand { Dialog::at(data).ask(&dialog::question()?).await } else { Ok(()) };
            // Also what a dialog has left that failed.
            let stopped = async { PartNames::from(named).find().await?.stop().await }.await;
            asked.and(stopped.map_err(CliError::Host))?;
        }
        Command::StartType { named, stops, value } => {
            start_type(&PartNames::from(named).find().await?, stops, value.as_deref()).await?;
        }
        Command::AutoStart { named, value } => {
            let parts = PartNames::from(named).find().await?;
            match value {
                Some(value) => start_types::write(&parts, &value).await?,
                None => out::data(start_types::as_iis(&start_types::read(&parts).await?))?,
            }
        }
        Command::Port { site, among, port: Some(port) } => ports::write(&site, &among, port).await?,
        Command::Port { site, among, port: None } => {
            out::data(&ports::read(&site, &among).await?.to_string())?
        }
        Command::PortFree { but, port } => ports::free(port, &but).await?,
        Command::Root { sites, within } => {
            let names = PartNames { sites, ..PartNames::default() };
            for site in names.find().await?.sites {
                out::data(&roots::own(&site, &within).await?)?;
            }
        }
        Command::OfflinePage { application, page, value } => match value.as_deref() {
            None => out::data(if roots::is_offline(&application).await? { "on" } else { "off" })?,
            Some("on") => {
                let page = page.map(|page| read_text(&page)).transpose()?;
                roots::set_offline(&application, Some(page.as_deref().unwrap_or(roots::PAGE))).await?;
            }
            Some(_) => roots::set_offline(&application, None).await?,
        },
        Command::Installed { programs, is } => {
            let installed = install::products(&programs, notes).installed().await?;
            out::data(&installed)?;
            if is.is_some_and(|wanted| wanted != installed) {
                return Ok(Exit::Blocked);
            }
        }
        Command::Install(args) => install::install(*args, data, notes).await?,
        Command::Configure(args) => return install::configure(args, notes).await,
        Command::Uninstall { programs, check } => {
            return install::uninstall(install::products(&programs, notes), check).await;
        }
        Command::On { host, until_configured, words } => {
            let command = remote::parse(&words)?;
            if until_configured && notes.configured().exists() {
                return Box::pin(execute(command, data)).await;
            }
            return remote::run(&host, &words).await;
        }
        Command::Encoded { word } => {
            return Box::pin(execute(remote::parse(&remote::decode(&word)?)?, data)).await;
        }
    }
    Ok(Exit::Done)
}

/// Whether all of them are stopped, and what was seen.
async fn is_stopped(parts: &PresentParts) -> Result<(bool, String), Failure> {
    match parts.state().await {
        ServiceState::Stopped { evidence } => Ok((true, evidence)),
        ServiceState::Running { evidence, .. } | ServiceState::Partly { evidence } => Ok((false, evidence)),
        ServiceState::Unknown { code, why } => Err(code.failure(why)),
    }
}

/// Whether all run that `start` would start, and what was seen.
async fn is_started(parts: &PresentParts) -> Result<(bool, String), Failure> {
    let enabled = parts.enabled().await?;
    if enabled.told().is_empty() && !parts.told().is_empty() {
        return Ok((true, format!("disabled: {}", parts.told())));
    }
    match enabled.state().await {
        ServiceState::Running { evidence, .. } => Ok((!enabled.is_web_server_stopped().await, evidence)),
        ServiceState::Stopped { evidence } | ServiceState::Partly { evidence } => Ok((false, evidence)),
        ServiceState::Unknown { code, why } => Err(code.failure(why)),
    }
}

async fn status(names: PartNames, wanted: Option<Wanted>) -> Result<Exit, CliError> {
    let if_there = names.if_there || matches!(wanted, Some(Wanted::Absent));
    let parts = PartNames { if_there, ..names }.find().await?;
    let (is_so, seen) = match wanted {
        Some(Wanted::Present) => (!parts.told().is_empty(), parts.told()),
        Some(Wanted::Absent) => (parts.told().is_empty(), parts.told()),
        Some(Wanted::Stopped) => is_stopped(&parts).await?,
        Some(Wanted::Started) => is_started(&parts).await?,
        None => is_stopped(&parts).await.map(|(stopped, seen)| (!stopped, seen))?,
    };
    out::data(if seen.is_empty() { "none of them exists" } else { &seen })?;
    Ok(if is_so { Exit::Done } else { Exit::Blocked })
}

async fn start(names: &PartNames) -> Result<(), Failure> {
    let parts = names.find().await?;
    // It would count as started, and users would meet nothing.
    if parts.told().is_empty() || parts.sites.is_empty() && !names.sites.is_empty() {
        return Err(
            HostCode::PartUnknown.failure(format!("there is nothing to start, no site of {:?}", names.sites))
        );
    }
    parts.start().await
}

async fn start_type(parts: &PresentParts, stops: bool, value: Option<&str>) -> Result<(), CliError> {
    let Some(value) = value else {
        let now = start_types::read(parts).await?;
        let runs = stops && now == DISABLED && !is_stopped(parts).await?.0;
        return out::data(if runs { "running" } else { &now });
    };
    // What was read while a disabled service ran is given back as its start type.
    let value = if stops && value == "running" { DISABLED } else { value };
    start_types::write(parts, value).await?;
    if stops && value == DISABLED {
        parts.stop().await?;
    }
    Ok(())
}
