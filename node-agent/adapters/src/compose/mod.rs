//! Asks Docker's daemon about containers, and Compose about a project's files.

pub(crate) mod clients;
pub(crate) mod config;
pub(crate) mod exits;
pub mod services;

use crate::spawn::{Tool, blocking::unit_mark};
use lockkeeper_core::compose::{Container, Mount, Project};
use serde_json::Value;
use std::collections::BTreeMap;

/// Begins the labels that Compose gives a container.
const LABEL: &str = "com.docker.compose.";

/// Docker's programs find their plugins and the registries' logins in root's home directory.
pub(crate) fn environment() -> BTreeMap<String, String> {
    let mut all = unit_mark();
    all.insert("HOME".to_owned(), "/root".to_owned());
    all
}

/// A command that begins with `docker`.
pub(crate) fn tool(argv: impl IntoIterator<Item = impl Into<String>>) -> Tool {
    environment().into_iter().fold(Tool::new(argv), |tool, (name, value)| tool.env(&name, value))
}

pub(crate) fn docker<'a>(arguments: impl IntoIterator<Item = &'a str>) -> Tool {
    tool(["docker"].into_iter().chain(arguments))
}

/// Waits for such a question in code that may block.
pub(crate) fn wait<T: Send>(work: impl Future<Output = Result<T, String>> + Send) -> std::io::Result<T> {
    crate::spawn::blocking::wait_for(async { Ok(work.await) })?.map_err(std::io::Error::other)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// From an answer of `docker inspect`.
fn container(found: &Value) -> Container {
    let (config, host) = (&found["Config"], &found["HostConfig"]);
    let label = |name: &str| text(&config["Labels"][format!("{LABEL}{name}")]);
    let paths = |name| label(name).split_terminator(',').map(str::to_owned).collect();
    let mount = |one: &Value| Mount {
        source: text(&one["Source"]),
        target: text(&one["Destination"]),
        volume: text(&one["Name"]),
    };
    let mut mounts = Vec::from_iter(items(&found["Mounts"]).map(mount).filter(|one| !one.source.is_empty()));
    // An outer one is mounted first.
    mounts.sort_by(|one, other| one.target.cmp(&other.target));
    let ports = found["NetworkSettings"]["Ports"].as_object().into_iter().flatten();
    let published = ports.flat_map(|(inner, outer)| {
        items(outer).filter_map(move |outer| {
            Some((
                text(&outer["HostIp"]),
                text(&outer["HostPort"]).parse().ok()?,
                inner.strip_suffix("/tcp")?.parse().ok()?,
            ))
        })
    });
    let networks = found["NetworkSettings"]["Networks"].as_object().into_iter().flat_map(|all| all.values());
    let names = [
        label("service"),
        text(&found["Name"]).trim_start_matches('/').to_owned(),
        text(&config["Hostname"]),
    ];
    Container {
        id: text(&found["Id"]),
        project: Project {
            name: label("project"),
            directory: label("project.working_dir"),
            files: paths("project.config_files"),
            env_files: paths("project.environment_file"),
            services: vec![label("service")],
        },
        is_one_off: label("oneoff") == "True",
        image: text(&config["Image"]),
        image_id: text(&found["Image"]).trim_start_matches("sha256:").to_owned(),
        state: text(&found["State"]["Status"]),
        restart: Some(text(&host["RestartPolicy"]["Name"]))
            .filter(|name| !name.is_empty())
            .unwrap_or("no".to_owned()),
        restarts: found["RestartCount"].as_u64().and_then(|count| count.try_into().ok()).unwrap_or_default(),
        exit_code: found["State"]["ExitCode"].as_i64().unwrap_or_default(),
        pid: found["State"]["Pid"].as_u64().and_then(|pid| pid.try_into().ok()).unwrap_or_default(),
        environment: crate::systemd::environment::assignments(items(&config["Env"]).map(text).collect()),
        command: items(&config["Cmd"]).map(text).collect(),
        directory: text(&config["WorkingDir"]),
        mounts,
        published: published.collect(),
        aliases: networks.flat_map(|network| items(&network["Aliases"]).map(text)).chain(names).collect(),
        addresses: lockkeeper_database::shared::containers::addresses(found),
        ..Container::default()
    }
}

/// The containers of a project, also those that do not run; with an empty name, those of all projects.
pub(crate) async fn containers(project: &str) -> Result<Vec<Container>, String> {
    let filter =
        format!("--filter=label={LABEL}project{}{project}", if project.is_empty() { "" } else { "=" });
    let ids = docker(["ps", "--all", "--quiet", "--no-trunc", &filter]).printed().await?;
    if ids.trim().is_empty() {
        return Ok(Vec::new());
    }
    // It fails if one has been removed meanwhile, and still describes the others.
    let inspect = docker(["container", "inspect"].into_iter().chain(ids.lines()));
    let result = inspect.result().await?;
    let found: Vec<Value> = serde_json::from_slice(result.stdout.as_bytes()).unwrap_or_default();
    if found.is_empty() && docker(["ps", "--all", "--quiet", "--no-trunc", &filter]).printed().await? == ids {
        return Err(inspect.failure(&result));
    }
    let mut all = Vec::from_iter(found.iter().map(container));
    all.sort_by_key(Container::host);
    Ok(all)
}

/// The containers of the application's services.
pub(crate) async fn of_services(project: &Project) -> Result<Vec<Container>, String> {
    let mut all = containers(&project.name).await?;
    all.retain(|one| one.is_of(project));
    Ok(all)
}

/// A container of the service that serves users.
pub(crate) async fn main_container(project: &Project) -> Result<Container, String> {
    let own = of_services(project).await?.into_iter().find(|one| one.service() == project.main());
    own.ok_or_else(|| {
        format!("the service {} of the project {} has no container", project.main(), project.name)
    })
}

/// The ID of an image on this host, without the algorithm.
pub(crate) async fn image_id(image: &str) -> Result<String, String> {
    let id = docker(["image", "inspect", "--format={{.Id}}", image]).printed().await?;
    Ok(id.trim().trim_start_matches("sha256:").to_owned())
}
