//! `lockkeeper windows report`: everything that an agent asks of a server and that changes nothing, with the answers.

use crate::{
    error::CliError,
    exit::Exit,
    files::{Existing, write_text},
    out,
    version::VERSION,
};
use lockkeeper_adapters::{
    isolation::{self, Isolation},
    windows::{iis, parts::PartNames, programs, start_types},
};
use lockkeeper_agent::{
    host::Failure,
    platform::{MachineFact, signals},
};
use lockkeeper_platform::{fs as system, process};
use std::{fs, io, path::Path};

/// Every Windows has it.
const SOME_SERVICE: &str = "EventLog";

/// The lines of an answer, or why there is none.
type Answer = Result<Vec<String>, String>;

fn answer(lines: Result<Vec<String>, Failure>) -> Answer {
    lines.map_err(|failure| failure.to_string())
}

fn rights() -> Answer {
    let name = process::user_name();
    if process::is_root() {
        Ok(vec![name])
    } else {
        Err(format!("{name} is not an administrator, or not elevated"))
    }
}

/// Only whether each is there: a report is sent to others.
fn identity() -> Answer {
    let read =
        signals(Path::new("/"), &[MachineFact::Smbios, MachineFact::MachineId, MachineFact::Macs].into());
    let all = [
        ("SMBIOS UUID", read.smbios.is_some()),
        ("machine id", read.machine_id.is_some()),
        ("network cards", !read.macs.is_empty()),
    ];
    let told = all.map(|(what, is)| format!("{what}: {}", if is { "read" } else { "not there" }));
    if read.smbios.is_some() || !read.macs.is_empty() { Ok(told.into()) } else { Err(told.join(", ")) }
}

async fn services() -> Result<Vec<String>, Failure> {
    let parts = PartNames { services: vec![SOME_SERVICE.to_owned()], ..PartNames::default() }.find().await?;
    Ok(vec![format!("{}: {}", super::is_stopped(&parts).await?.1, start_types::read(&parts).await?)])
}

async fn web_server() -> Result<Vec<String>, Failure> {
    let sites = iis::sites().await?.into_iter().map(|site| {
        let ports: Vec<u16> = site.bindings.iter().map(|binding| binding.port).collect();
        format!("site {:?}: {}, ports {ports:?}", site.name, site.state)
    });
    let applications = iis::applications().await?.into_iter();
    Ok(sites
        .chain(applications.map(|one| format!("application {:?}: pool {:?}", one.name, one.pool)))
        .collect())
}

async fn installed() -> Result<Vec<String>, Failure> {
    let mut all: Vec<_> =
        programs::all().await?.iter().map(|one| format!("{:?}: {}", one.name, one.version)).collect();
    all.sort();
    Ok(all)
}

/// Switches a link from one directory to another, as a release is switched.
fn switch(within: &Path) -> io::Result<()> {
    let (link, next) = (within.join("current"), within.join("next"));
    for (release, name) in [("old", &link), ("new", &next)] {
        fs::create_dir(within.join(release))?;
        fs::write(within.join(release).join("release"), release)?;
        system::symlink(within.join(release), name)?;
    }
    system::replace_link(&next, &link)?;
    let behind = fs::read_to_string(link.join("release"))?;
    system::remove_link(&link)?;
    if behind == "new" { Ok(()) } else { Err(io::Error::other("it still leads to the old directory")) }
}

fn links() -> Answer {
    let within = std::env::temp_dir().join(format!("lockkeeper-{}", uuid::Uuid::now_v7()));
    let tried = fs::create_dir(&within).and_then(|()| switch(&within).and(fs::remove_dir_all(&within)));
    tried.map(|()| Vec::new()).map_err(|error| error.to_string())
}

pub async fn run(output: Option<&Path>) -> Result<Exit, CliError> {
    let firewall =
        isolation::check(&Isolation::default()).await.map(|()| vec![isolation::CHECKED.to_owned()]);
    let answers = [
        ("rights", rights()),
        ("identity of the machine", identity()),
        ("service manager", answer(services().await)),
        ("IIS", answer(web_server().await)),
        ("installed programs", answer(installed().await)),
        ("link to a release", links()),
        ("filters of an isolation", answer(firewall)),
    ];
    let mut lines = vec![format!("lockkeeper {VERSION}")];
    for (what, answer) in &answers {
        lines.push(format!("{:<7}{what}", if answer.is_ok() { "ok" } else { "FAILED" }));
        let said = answer.as_deref().unwrap_or_else(std::slice::from_ref);
        lines.extend(said.iter().map(|line| format!("         {line}")));
    }
    let text = lines.join("\n") + "\n";
    out::data(&text)?;
    if let Some(path) = output {
        write_text(path, &text, crate::files::PRIVATE, Existing::Replace)?;
    }
    Ok(if answers.iter().all(|(_, answer)| answer.is_ok()) { Exit::Done } else { Exit::Changes })
}
