//! `lockkeeper windows`: the steps of a server with IIS, as commands that profiles can name.

mod args;
mod report;

pub use args::Args;

use super::{Scene, home};
use crate::{
    dialog::{self, Dialog},
    error::CliError,
    exit::Exit,
    files::read_text,
    out,
};
use args::{Command, Install, Named, Programs, Wanted};
use lockkeeper_adapters::{
    HostCode,
    service::ServiceState,
    windows::{
        installer::{BUSY, Order, Outcome, Products, RESTART},
        parts::{Names, Parts},
        ports, roots, start_types,
    },
};
use lockkeeper_agent::host::Failure;
use std::path::Path;

/// Below the agent's data: the installer's logs, and the note of a product that is removed for a moment.
const WORK: &str = "installer";
const DISABLED: &str = "disabled";

impl From<Failure> for CliError {
    fn from(failure: Failure) -> Self {
        CliError::Host(failure)
    }
}

impl From<Named> for Names {
    fn from(Named { sites, applications, services, if_there }: Named) -> Self {
        Self { sites, applications, services, if_there }
    }
}

pub async fn run(scene: &Scene, args: Args) -> Result<Exit, CliError> {
    let data = match home::data(scene, &args.config)? {
        Ok(data) => data,
        Err(exit) => return Ok(exit),
    };
    match args.command {
        Command::Report { output } => return report::run(output.as_deref()).await,
        Command::Status { named, is } => return status(named.into(), is).await,
        Command::Start { named, release, renamed_in, new_sites } => {
            let names = Names::from(named);
            let is_renamed = renamed_in.is_some() && release >= renamed_in;
            start(&if is_renamed { Names { sites: new_sites, ..names } } else { names }).await?;
        }
        Command::Stop { named, by_hand } => {
            let asked = if by_hand { Dialog::at(&data).ask(&dialog::question()?).await } else { Ok(()) };
            // Also what a dialog has left that failed.
            let stopped = async { Names::from(named).find().await?.stop().await }.await;
            asked.and(stopped.map_err(CliError::Host))?;
        }
        Command::StartType { named, stops, value } => {
            start_type(&Names::from(named).find().await?, stops, value.as_deref()).await?;
        }
        Command::AutoStart { named, value } => {
            let parts = Names::from(named).find().await?;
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
            let names = Names { sites, ..Names::default() };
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
        Command::Installed(programs) => out::data(&products(&programs, &data.join(WORK)).installed().await?)?,
        Command::Install(args) => install(args, &data).await?,
    }
    Ok(Exit::Done)
}

fn products<'a>(programs: &'a Programs, work: &'a Path) -> Products<'a> {
    Products { names: &programs.products, known: &programs.known, work }
}

/// Whether all of them are stopped, and what was seen.
async fn is_stopped(parts: &Parts) -> Result<(bool, String), Failure> {
    match parts.state().await {
        ServiceState::Stopped { evidence } => Ok((true, evidence)),
        ServiceState::Running { evidence, .. } | ServiceState::Partly { evidence } => Ok((false, evidence)),
        ServiceState::Unknown { code, why } => Err(code.failure(why)),
    }
}

async fn status(names: Names, wanted: Option<Wanted>) -> Result<Exit, CliError> {
    let if_there = names.if_there || matches!(wanted, Some(Wanted::Absent));
    let parts = Names { if_there, ..names }.find().await?;
    let (is_so, seen) = match wanted {
        Some(Wanted::Present) => (!parts.told().is_empty(), parts.told()),
        Some(Wanted::Absent) => (parts.told().is_empty(), parts.told()),
        Some(Wanted::Stopped) => is_stopped(&parts).await?,
        None => is_stopped(&parts).await.map(|(stopped, seen)| (!stopped, seen))?,
    };
    out::data(if seen.is_empty() { "none of them exists" } else { &seen })?;
    Ok(if is_so { Exit::Done } else { Exit::Blocked })
}

async fn start(names: &Names) -> Result<(), Failure> {
    let parts = names.find().await?;
    // It would count as started, and users would meet nothing.
    if parts.told().is_empty() || parts.sites.is_empty() && !names.sites.is_empty() {
        return Err(
            HostCode::PartUnknown.failure(format!("there is nothing to start, no site of {:?}", names.sites))
        );
    }
    parts.start().await
}

async fn start_type(parts: &Parts, stops: bool, value: Option<&str>) -> Result<(), CliError> {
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

async fn install(args: Install, data: &Path) -> Result<(), CliError> {
    let (work, names) = (data.join(WORK), Names::from(args.named));
    let order =
        Order { release: &args.release, media: &args.media, products: products(&args.programs, &work) };
    if args.check {
        order.check().await?;
        return out::data(&names.find().await?.told());
    }
    let question = args.by_hand.then(dialog::question).transpose()?;
    // After a removal that was broken off they are not there, and the package decides.
    let before = async { start_types::read(&names.find().await?).await }.await.ok();
    // Packages and dialogs start what they have made, and make it start at every boot.
    let hold = async || {
        let parts = names.find().await?;
        parts.stop().await?;
        match &before {
            Some(before) => start_types::write(&parts, before).await,
            None => Ok(()),
        }
    };
    let outcome = order.install().await?;
    if outcome == Outcome::Busy {
        out::say("another installation is running; nothing was done");
        std::process::exit(BUSY);
    }
    hold().await?;
    if let Some(question) = question {
        let asked = Dialog::at(data).ask(&question).await;
        asked.and(hold().await.map_err(CliError::Host))?;
    }
    if outcome == Outcome::Restart {
        out::say("installed; the installer requires a reboot");
        std::process::exit(RESTART);
    }
    Ok(())
}
