//! Observes a host, for `discover` and `check`. It needs root, writes no file and starts no program of the application. Each
//! observation is a value, or else the reason why it is unknown.

mod application;
mod containers;
mod files;
mod network;
mod reader;
pub mod sql;

pub use network::{probe, resolve};

use crate::files::tree::walker;
use crate::{
    balancer::running,
    files::matching,
    release::packages::owner,
    spawn::{Tool, census},
    systemd::{self, inventory},
};
use lockkeeper_core::{
    compose::{Container, Project},
    observe::{Overlooked, SiteQuery},
    time::Millis,
};
use lockkeeper_discover::{Subject, Survey, names_to_compare, overlooked, unexplained};
use std::{fs, path::Path};

/// For all that `check` observes.
const WITHIN: Millis = Millis::from_secs(10);

/// The tools of which `discover` says that they are missing.
const PROGRAMS: [&str; 6] = ["docker", "pg_dump", "mariadb", "mariadb-dump", "mysqldump", "nft"];

/// Units, sockets and balancers, and the processes behind them. `also` is a unit that systemd may not have loaded.
async fn host(also: Option<&str>) -> (Survey, Vec<census::Running>) {
    let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let mut survey = Survey { hostname, ..Survey::default() };
    survey.addresses = survey.take(Subject::Addresses, network::addresses().await).unwrap_or_default();
    let units = inventory::units(also).await.map_err(|failure| failure.message());
    survey.units = survey.take(Subject::Units, units).unwrap_or_default();
    // On a thread, because a host may have very many processes.
    let seen = tokio::task::spawn_blocking(|| {
        let processes = census::all()?;
        Ok((network::sockets(&processes)?, processes))
    });
    let seen = seen.await.unwrap_or_else(|error| Err(std::io::Error::other(error)));
    let (sockets, processes) =
        survey.take(Subject::Sockets, seen.map_err(|error| error.to_string())).unwrap_or_default();
    survey.sockets = sockets;
    for (kind, proxy) in running::proxies(&processes).await {
        let proxy = survey.take(Subject::Proxy(kind), proxy);
        survey.proxies.extend(proxy);
    }
    (survey, processes)
}

/// The host, and the application if `unit` runs there. `configs` are files that a person has named.
pub async fn site(unit: &str, configs: &[String]) -> Survey {
    let (mut survey, processes) = host(Some(unit).filter(|unit| !unit.is_empty())).await;
    survey.programs.extend(PROGRAMS.into_iter().filter(|name| Tool::find(name).is_some()).map(str::to_owned));
    survey.unit_files = survey.take(Subject::Units, container_units()).unwrap_or_default();
    survey.pages = pages(survey.document_roots());
    for (directory, _) in survey.pages.clone() {
        package(&mut survey, &format!("{directory}/index.php")).await;
    }
    if let Some(unit) = survey.unit(unit).filter(|unit| unit.is_active).cloned() {
        application::observe(&mut survey, unit, &processes, configs).await;
    }
    containers::observe(&mut survey, &processes, configs).await;
    survey
}

/// Adds the packages behind a file, and returns the configuration files of its owner.
async fn package(survey: &mut Survey, file: &str) -> Vec<String> {
    let Some(owner) = survey.take(Subject::Package(file.to_owned()), owner::of(file).await).flatten() else {
        return Vec::new();
    };
    survey.packages.push(owner.packages);
    owner.configuration
}

/// Path and text of the unit files that may name an image.
fn container_units() -> Result<Vec<(String, String)>, String> {
    let places = ["/etc/systemd/system", "/etc/containers/systemd"].map(std::path::Path::new);
    let all = places.into_iter().filter(|place| place.exists()).flat_map(walker);
    let all: Vec<_> = all.collect::<Result<_, _>>().map_err(|error| error.to_string())?;
    let files = all.into_iter().filter(|entry| entry.file_type().is_file()).map(walkdir::DirEntry::into_path);
    let is_unit = |file: &std::path::PathBuf| {
        file.extension().is_some_and(|end| ["service", "conf", "container"].iter().any(|known| end == *known))
    };
    let read = |file: std::path::PathBuf| match fs::read(&file) {
        Ok(text) => Ok((file.display().to_string(), String::from_utf8_lossy(&text).into_owned())),
        Err(error) => Err(format!("{}: {error}", file.display())),
    };
    let mut texts: Vec<_> = files.filter(is_unit).map(read).collect::<Result<_, _>>()?;
    texts.retain(|(_, text)| ["\nImage=", "podman ", "docker "].iter().any(|sign| text.contains(sign)));
    Ok(texts)
}

/// The served directories that have an `index.php`, or else those of their subdirectories that do.
fn pages(roots: Vec<(String, String)>) -> Vec<(String, String)> {
    let mut all: Vec<(String, String)> = Vec::new();
    for (root, prefix) in roots {
        let below = |index: &Path| {
            let name = index.parent()?.file_name()?.to_str()?;
            Some((format!("{root}/{name}"), format!("{}/{name}", prefix.trim_end_matches('/'))))
        };
        let found = match Path::new(&root).join("index.php").is_file() {
            true => vec![(root.clone(), prefix.clone())],
            false => {
                matching(Path::new(&root), "*/index.php").iter().filter_map(|index| below(index)).collect()
            }
        };
        for page in found {
            if all.len() < 20 && all.iter().all(|(known, _)| *known != page.0) {
                all.push(page);
            }
        }
    }
    all
}

/// What this host shows that the cluster file does not explain. Only root sees other accounts' sockets.
pub(crate) async fn compare(file: &SiteQuery) -> (Vec<String>, Vec<Overlooked>) {
    let observed = async {
        if let Some(project) = &file.project {
            return match program_in_volume(project).await {
                Ok(found) => (Vec::new(), Vec::from_iter(found)),
                Err(why) => (
                    vec![format!("it is unknown where the containers have their program: {why}")],
                    Vec::new(),
                ),
            };
        }
        if !systemd::is_running() || !lockkeeper_platform::process::is_root() {
            return Default::default();
        }
        let (mut survey, _) = host(None).await;
        let names = names_to_compare(&survey, file);
        survey.absorb(resolve(names).await);
        (unexplained(&survey, file), overlooked(&survey, file))
    };
    let late = |_| {
        (
            vec![format!("it is unknown what else runs here: the observation took more than {WITHIN}")],
            Vec::new(),
        )
    };
    tokio::time::timeout(WITHIN.into(), Box::pin(observed)).await.unwrap_or_else(late)
}

async fn program_in_volume(project: &Project) -> Result<Option<Overlooked>, String> {
    let containers = crate::compose::of_services(project).await?;
    let mut scripts = containers.iter().flat_map(Container::scripts_in_volume);
    let found = scripts.find(|(_, on_host)| fs::symlink_metadata(on_host).is_ok());
    Ok(found.map(|(program, _)| Overlooked::ProgramInVolume { program }))
}
