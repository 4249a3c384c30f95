//! Stops, creates and starts the application's services.
//!
//! A stopped container is kept, because its successor gets its anonymous volumes from it. It loses its restart policy until it is
//! started again: a daemon that starts would otherwise run it, on whatever schema there is by then.

use super::{LABEL, config::Config, containers, docker, of_services, tool};
use crate::{HostCode, service_state::ServiceState};
use lockkeeper_core::{
    compose::{Container, Project, UP, tagged},
    time::Millis,
};
use serde_json::Value;
use std::{collections::BTreeSet, fs, io, path::Path};

/// What a look at the services is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    All,
    /// Only the one that serves users. The others may wait for its health check.
    Main,
    /// All of them, and the daemon must not be able to start one.
    Stopped,
}

pub(crate) async fn state(project: &Project, wanted: Wanted) -> ServiceState {
    match containers(&project.name).await {
        Ok(all) => state_of(project, &all, wanted),
        Err(why) => ServiceState::Unknown { code: HostCode::ServiceUnknown, why },
    }
}

fn state_of(project: &Project, all: &[Container], wanted: Wanted) -> ServiceState {
    let services = &project.services[..if wanted == Wanted::Main { 1 } else { project.services.len() }];
    let is_own = |one: &&Container| services.iter().any(|service| service == one.service());
    let (once, own): (Vec<_>, Vec<_>) = all.iter().filter(is_own).partition(|one| one.is_one_off);
    let migration = once
        .into_iter()
        .filter(|one| one.aliases.contains(&project.migration_container()) && !one.is_stopped());
    let seen = Vec::from_iter(own.iter().copied().chain(migration));
    let missing =
        Vec::from_iter(services.iter().filter(|service| own.iter().all(|one| one.service() != *service)));
    let each = seen.iter().map(|one| {
        format!("{}{} is {}", one.service(), if one.is_one_off { "'s migration" } else { "" }, one.state)
    });
    let evidence =
        Vec::from_iter(each.chain(missing.iter().map(|service| format!("{service} has no container"))))
            .join(", ");
    let may_start =
        |one: &&Container| wanted == Wanted::Stopped && one.state == "exited" && one.restart == "always";
    // Whether one that is restarted works, only its exits tell.
    let goes_on = |one: &Container| {
        one.runs() || (one.state == "restarting" && (one.service() != project.main() || one.exit_code == 0))
    };
    if seen.iter().all(|one| one.is_stopped() && !may_start(one)) {
        ServiceState::Stopped { evidence }
    } else if missing.is_empty() && seen.iter().all(|one| goes_on(one) && !one.is_one_off) {
        let main = own.iter().find(|one| one.service() == project.main());
        ServiceState::Running {
            version: main.and_then(|one| Some(tagged(&one.image)?.1.to_owned())),
            evidence,
        }
    } else {
        ServiceState::Partly { evidence }
    }
}

/// Removes the container of a migration whose command was killed. `all` are the project's containers.
pub(crate) async fn remove_migration(project: &Project, all: &[Container]) -> Result<(), String> {
    let name = project.migration_container();
    match all.iter().find(|one| one.is_one_off && one.aliases.contains(&name)) {
        Some(left) => docker(["rm", "--force", &left.id]).printed().await.map(drop),
        None => Ok(()),
    }
}

pub(crate) async fn stop(project: &Project, wait: Millis) -> Result<(), String> {
    let all = containers(&project.name).await?;
    remove_migration(project, &all).await?;
    let own = Vec::from_iter(all.iter().filter(|one| one.is_of(project)));
    for command in [&["update", "--restart=no"][..], &["stop"]].into_iter().filter(|_| !own.is_empty()) {
        docker(command.iter().copied().chain(own.iter().map(|one| one.id.as_str())))
            .within(wait)
            .printed()
            .await?;
    }
    Ok(())
}

/// After a stop: the services besides the first that did not end in time, and were killed.
pub(crate) async fn killed(project: &Project) -> Vec<String> {
    /// The status after SIGKILL.
    const KILLED: i64 = 137;
    let own =
        if project.services.len() > 1 { of_services(project).await.unwrap_or_default() } else { Vec::new() };
    let killed = own.iter().filter(|one| one.exit_code == KILLED && one.service() != project.main());
    killed.map(|one| one.service().to_owned()).collect()
}

/// `docker compose up` for these services, which keep the number of their containers.
async fn up(project: &Project, services: &[String], how: &str, wait: Millis) -> Result<(), String> {
    let all = containers(&project.name).await?;
    remove_migration(project, &all).await?;
    let count =
        |service: &String| all.iter().filter(|one| !one.is_one_off && one.service() == service).count();
    let scales = services
        .iter()
        .filter(|service| count(service) > 1)
        .map(|service| format!("--scale={service}={}", count(service)));
    let argv = project
        .command(UP.into_iter().chain([how]))
        .into_iter()
        .chain(scales)
        .chain(services.iter().cloned());
    tool(argv).within(wait).printed().await.map(drop)
}

/// Replaces the containers whose configuration has changed, and starts none. The daemon leaves one alone that has never run.
pub(crate) async fn create(project: &Project, wait: Millis) -> Result<(), String> {
    up(project, &project.services, "--no-start", wait).await
}

/// Starts all services, or only the first with those that it depends on.
pub async fn start(project: &Project, only_main: bool, wait: Millis) -> Result<(), String> {
    let (config, mut due) = (Config::of(project).await?, BTreeSet::from([project.main()]));
    for _ in &project.services {
        let needed = due
            .iter()
            .filter_map(|name| config.services.get(*name))
            .flat_map(|service| service.depends_on.keys());
        due.extend(Vec::from_iter(needed.map(String::as_str)));
    }
    let services = Vec::from_iter(
        project.services.iter().filter(|name| !only_main || due.contains(name.as_str())).cloned(),
    );
    for one in
        of_services(project).await?.iter().filter(|one| services.iter().any(|name| name == one.service()))
    {
        let service = config.service(one.service())?;
        // One of another image is about to be replaced.
        if one.restart == "no" && service.policy() != "no" && one.image == service.image {
            docker(["update", &format!("--restart={}", service.policy()), &one.id]).printed().await?;
        }
    }
    up(project, &services, "--detach", wait).await
}

/// The daemon's data directory.
pub async fn data_root() -> Result<String, String> {
    Ok(docker(["info", "--format={{.DockerRootDir}}"]).printed().await?.trim().to_owned())
}

/// While the daemon is not running: takes the restart policy from the application's containers, in its data directory. It has no
/// other way to be told before it starts them. `before` is called before each change. Blocks.
pub fn hold_back(data_root: &Path, project: &Project, before: impl Fn() -> io::Result<()>) -> io::Result<()> {
    let read = |file: &Path| -> Option<Value> { serde_json::from_slice(&fs::read(file).ok()?).ok() };
    for entry in fs::read_dir(data_root.join("containers"))? {
        let directory = entry?.path();
        let file = directory.join("hostconfig.json");
        // The daemon loads no container without these.
        let Some((config, mut host)) = read(&directory.join("config.v2.json")).zip(read(&file)) else {
            continue;
        };
        let label = |name: &str| &config["Config"]["Labels"][format!("{LABEL}{name}")];
        let is_own = *label("project") == *project.name
            && project.services.iter().any(|service| *label("service") == **service);
        let would_start = match host["RestartPolicy"]["Name"].as_str() {
            Some("always") => true,
            Some("unless-stopped" | "on-failure") => config["HasBeenManuallyStopped"] != true,
            _ => false,
        };
        if is_own && would_start && config["HasBeenStartedBefore"] != false {
            before()?;
            host["RestartPolicy"] = serde_json::json!({ "Name": "no", "MaximumRetryCount": 0 });
            let new = file.with_extension("lockkeeper-new");
            fs::copy(&file, &new)?;
            fs::write(&new, host.to_string())?;
            lockkeeper_platform::fs::sync_file(&new)?;
            lockkeeper_platform::fs::rename(&new, &file)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn project(services: &[&str]) -> Project {
        Project {
            name: "shop".into(),
            services: services.iter().map(|name| (*name).into()).collect(),
            ..Project::default()
        }
    }

    fn container(service: &str, state: &str, restart: &str) -> Container {
        Container {
            project: project(&[service]),
            image: "shop:1".into(),
            state: state.into(),
            restart: restart.into(),
            ..Container::default()
        }
    }

    #[test]
    fn a_container_that_the_daemon_would_start_is_not_stopped() {
        let seen = |all: &[Container], wanted| match state_of(&project(&["web", "job"]), all, wanted) {
            ServiceState::Running { version, .. } => version.unwrap(),
            ServiceState::Stopped { .. } => "stopped".into(),
            _ => "partly".into(),
        };
        let (web, db) = (container("web", "running", "always"), container("db", "running", "always"));
        assert_eq!(seen(&[web.clone(), container("job", "running", "no")], Wanted::All), "1");
        assert_eq!(
            [Wanted::All, Wanted::Main].map(|wanted| seen(std::slice::from_ref(&web), wanted)),
            ["partly", "1"]
        );
        let crashed = |service| Container { exit_code: 1, ..container(service, "restarting", "always") };
        assert_eq!(seen(&[crashed("web")], Wanted::Main), "partly");
        assert_eq!(seen(&[web.clone(), crashed("job")], Wanted::All), "1");
        for (state, restart, wanted) in
            [("exited", "always", "partly"), ("exited", "no", "stopped"), ("created", "always", "stopped")]
        {
            assert_eq!(seen(&[container("web", state, restart), db.clone()], Wanted::Stopped), wanted);
        }
        let migration =
            Container { is_one_off: true, aliases: vec!["shop-lockkeeper-migration".into()], ..web };
        assert_eq!(seen(&[container("web", "exited", "no"), migration], Wanted::Stopped), "partly");
    }

    #[test]
    fn only_the_applications_containers_are_held_back() {
        let root = tempfile::tempdir().unwrap();
        let all = [
            ("shop", "web", "always", true),
            ("shop", "db", "always", false),
            ("other", "web", "always", false),
            ("shop", "web", "unless-stopped", true),
        ];
        let directory = |nth: usize| root.path().join(format!("containers/{nth}"));
        for (nth, (project, service, policy, was_stopped)) in all.iter().enumerate() {
            let labels =
                json!({ "com.docker.compose.project": project, "com.docker.compose.service": service });
            let config = json!({ "Config": { "Labels": labels }, "HasBeenManuallyStopped": was_stopped });
            fs::create_dir_all(directory(nth)).unwrap();
            fs::write(directory(nth).join("config.v2.json"), config.to_string()).unwrap();
            fs::write(
                directory(nth).join("hostconfig.json"),
                json!({ "RestartPolicy": { "Name": policy }, "Memory": 7 }).to_string(),
            )
            .unwrap();
        }
        hold_back(root.path(), &project(&["web"]), || Ok(())).unwrap();
        let host = |nth| {
            serde_json::from_slice::<Value>(&fs::read(directory(nth).join("hostconfig.json")).unwrap())
                .unwrap()
        };
        assert_eq!(
            [0, 1, 2, 3].map(|nth| host(nth)["RestartPolicy"]["Name"].clone()),
            ["no", "always", "always", "unless-stopped"]
        );
        assert_eq!(host(0)["Memory"], 7);
    }
}
