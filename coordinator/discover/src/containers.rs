//! An application that Docker Compose runs. Each service stands for a unit, so that all else is found as on any other site.

use super::{
    DiscoveredSite,
    application::{Application, file_name},
    draft::{Basis, Draft, list, literal},
    kernel::{HeldSocket, SocketRole},
    survey::{Survey, Unit},
};
use lockkeeper_core::{
    compose::{Container, FIRST_START, Project, tagged},
    login::{self, Login},
    path::lies_in,
};
use lockkeeper_setup::Family;
use std::collections::BTreeSet;

/// Programs between the application and its database.
const POOLERS: [&str; 4] = ["pgbouncer", "pgpool", "proxysql", "maxscale"];
/// Programs between users and the application.
const PROXIES: [&str; 6] = ["nginx", "haproxy", "traefik", "caddy", "envoy", "varnishd"];

fn runs_any(container: &Container, programs: &[&str]) -> bool {
    container.programs.iter().any(|program| programs.contains(&program.as_str()))
}

fn may_be_application(container: &Container) -> bool {
    container.runs() && Family::of_container(container).is_none() && !runs_any(container, &POOLERS)
}

fn logins(container: &Container) -> Vec<Login> {
    let variables =
        String::from_iter(container.environment.iter().map(|(name, value)| format!("{name}={value}\n")));
    [&variables]
        .into_iter()
        .chain(container.files.iter().map(|(_, text)| text))
        .flat_map(|text| login::find(text))
        .collect()
}

/// Whether it is another service of the same application: by its image, its release or its database.
fn goes_with(container: &Container, main: &Container) -> bool {
    let (own, other) = (tagged(&container.image), tagged(&main.image));
    let is_same_release = own
        .zip(other)
        .is_some_and(|((name, tag), (other, its))| name == other || (tag == its && tag.contains('.')));
    let database =
        |one: &Container| Vec::from_iter(logins(one).into_iter().map(|login| (login.user, login.database)));
    container.image == main.image
        || is_same_release
        || database(container).iter().any(|own| database(main).contains(own))
}

fn unit_of(container: &Container) -> Unit {
    let words =
        ["docker", "run", &container.image].map(str::to_owned).into_iter().chain(container.command.clone());
    Unit {
        id: container.host(),
        is_loaded: true,
        is_active: container.runs(),
        words: words.collect(),
        environment: container.environment.clone(),
        ..Unit::default()
    }
}

/// Where it is reached from this host: at its published ports, or else by its name.
fn sockets(container: &Container) -> impl Iterator<Item = HeldSocket> {
    let published = container.published.iter().map(|(address, port, _)| (address.clone(), *port));
    let on_host = container.addresses == ["127.0.0.1"];
    let is_reached_inside =
        container.published.is_empty() && (on_host || Family::of_container(container).is_none());
    let inner = container
        .listens
        .iter()
        .filter(move |_| is_reached_inside)
        .map(move |port| (if on_host { "0.0.0.0".to_owned() } else { container.host() }, *port));
    let server = container.programs.iter().find(|program| Family::of_program(program).is_some());
    let program = server.or(container.programs.first()).cloned().unwrap_or_default();
    published.chain(inner).map(move |local| HeldSocket {
        role: SocketRole::Listens(local),
        unit: container.host(),
        program: program.clone(),
    })
}

impl Unit {
    /// Whether it starts this project.
    fn launches(&self, project: &Project) -> bool {
        let mut words = self.words.iter().flat_map(|word| word.split([' ', '=']));
        let is_compose = words.clone().any(|word| ["compose", "docker-compose"].contains(&file_name(word)));
        is_compose
            && (self.directory == project.directory || words.any(|word| lies_in(word, &project.directory)))
    }
}

impl Survey {
    /// Adds the containers of Compose's projects, with a unit for each service.
    pub fn add_containers(&mut self, all: Vec<Container>) {
        for one in all.into_iter().filter(|one| !one.is_one_off) {
            if self.unit(&one.host()).is_none() {
                self.units.push(unit_of(&one));
            }
            self.sockets.extend(sockets(&one));
            self.containers.push(one);
        }
    }

    /// A container of the service that a unit stands for.
    pub fn container(&self, unit: &str) -> Option<&Container> {
        self.containers.iter().find(|one| one.host() == unit)
    }

    fn project(&self, name: &str) -> impl Iterator<Item = &Container> + use<'_> {
        let name = name.to_owned();
        self.containers.iter().filter(move |one| one.project.name == name)
    }

    /// The database server in a container that has this port of the host.
    pub fn server_at(&self, port: u16) -> Option<&Container> {
        let has_port = |one: &&Container| {
            sockets(one).any(|socket| matches!(socket.role, SocketRole::Listens((_, own)) if own == port))
        };
        self.containers.iter().filter(|one| Family::of_container(one).is_some()).find(has_port)
    }
}

/// The application's unit. `named` is `--unit`, which may be empty, or name a Compose project or the unit that starts one.
pub fn application_unit(hosts: &[Survey], named: &str) -> Result<String, String> {
    let name = named.trim_end_matches(".service");
    let is_any = ["", "docker"].contains(&name);
    let mut found = Vec::new();
    for host in hosts {
        let unit = host.unit(named).filter(|unit| unit.is_active && !is_any);
        for one in host.containers.iter().filter(|one| may_be_application(one)) {
            let is_named = match unit {
                Some(unit) => unit.launches(&one.project),
                None => one.project.name == name || one.host() == name,
            };
            let has_login = !logins(one).is_empty();
            let has_server =
                host.project(&one.project.name).any(|other| Family::of_container(other).is_some());
            if is_named || (is_any && (has_login || has_server)) {
                found.push((
                    (
                        !has_login,
                        runs_any(one, &PROXIES) && !has_login,
                        one.published.is_empty(),
                        one.listens.is_empty(),
                    ),
                    one,
                ));
            }
        }
    }
    found.sort_by_key(|(rank, _)| *rank);
    // A project that is only the database of another has no login.
    let has_login = found.first().is_some_and(|((lacks, ..), _)| !lacks);
    let likely = found.iter().filter(|((lacks, ..), _)| !lacks || !has_login);
    let projects = Vec::from_iter(BTreeSet::from_iter(likely.map(|(_, one)| one.project.name.as_str())));
    match (found.first(), projects.as_slice()) {
        (Some((_, one)), [_]) => Ok(one.host()),
        (Some(_), _) => Err(format!(
            "several Compose projects use a database: {}; name one with --unit",
            projects.join(", ")
        )),
        (None, _) if is_any => Err(format!(
            "no Compose project with a database was seen running; name the application's systemd service with --unit{}",
            super::site::unread(hosts)
        )),
        (None, _) => Ok(named.to_owned()),
    }
}

impl<'a> Application<'a> {
    /// The application's services on a host, the one that serves users first.
    pub(super) fn services_on<'h>(main: &Container, host: &'h Survey) -> Vec<&'h str> {
        let own = host
            .project(&main.project.name)
            .filter(|one| one.host() == main.host() || (may_be_application(one) && goes_with(one, main)));
        let mut units = Vec::from_iter(own.filter_map(|one| Some(host.unit(&one.host())?.id.as_str())));
        units.sort_by_key(|unit| (*unit != main.host(), *unit));
        units.dedup();
        units
    }

    /// The database server that it reaches by this name in its own project.
    pub(super) fn server_named(&self, name: &str) -> Option<&'a Container> {
        let mut others = self.host.project(&self.composed?.project.name);
        others
            .find(|one| Family::of_container(one).is_some() && one.aliases.iter().any(|alias| alias == name))
    }
}

impl DiscoveredSite<'_> {
    /// The names of the services that units stand for.
    pub(super) fn service_names<'u>(&self, units: &[&'u str]) -> Vec<&'u str> {
        units
            .iter()
            .map(|unit| lockkeeper_core::compose::service_at(unit).map_or(*unit, |(_, service)| service))
            .collect()
    }

    /// Writes `release`, and returns the installed version.
    pub(super) fn project(&self, draft: &mut Draft, main: &Container) -> String {
        let (project, source) = (&main.project, "the labels of its container");
        draft.table("parameters.release");
        draft.observed("kind", literal("compose"), source);
        match tagged(&main.image) {
            Some((name, _)) => draft.observed("image", literal(name), "its container"),
            None => {
                let name = main.image.split('@').next().unwrap_or_default();
                let what = "the image's name; first make the project run it as NAME:TAG, without a digest";
                draft.ask("image", literal(tagged(name).map_or(name, |(name, _)| name)), what);
            }
        }
        draft.observed("project", literal(&project.name), source);
        draft.observed("directory", literal(&project.directory), source);
        draft.observed("files", list(&project.files), source);
        if !project.env_files.is_empty() {
            draft.observed("env_files", list(&project.env_files), source);
        }
        let why =
            "the service with the database login, and those that share its image, its tag or that login";
        draft.observed("services", list(self.service_names(self.units_of(self.first()))), why);
        self.project_notes(draft, main);
        tagged(&main.image).map(|(_, tag)| tag.to_owned()).unwrap_or_default()
    }

    fn project_notes(&self, draft: &mut Draft, main: &Container) {
        let Project { name, directory, files, .. } = &main.project;
        for member in self.members() {
            if member
                .project(name)
                .filter(|one| one.host() == main.host())
                .any(|one| (&one.project.directory, &one.project.files) != (directory, files))
            {
                draft.notes.push(format!(
                    "a container of {name} on {} was made from other files than {}; members need the same paths",
                    self.name(member),
                    files.join(", ")
                ));
            }
        }
        if let Some((_, tag)) =
            tagged(&main.image).filter(|(_, tag)| !tag.contains(|c: char| c.is_ascii_digit()))
        {
            draft.notes.push(format!(
                "the tag {tag} names no version, and any docker compose pull may upgrade without a backup; first write the tag of the version that runs"
            ));
        }
        let mounts = Vec::from_iter(main.mounts.iter().map(|mount| mount.target.as_str()));
        if !mounts.is_empty() {
            draft.notes.push(format!(
                "the volumes at {} are the site's data: upgrades keep them, and trials do not write to them",
                mounts.join(", ")
            ));
        }
        if let Some(mount) = mounts.iter().find(|mount| lies_in(&main.directory, mount)) {
            draft.notes.push(format!(
                "{} works in the volume at {mount}; if its program is there, and the image does not replace that when it starts, a new tag upgrades nothing",
                main.service()
            ));
        }
        for host in self.hosts {
            let others = host
                .containers
                .iter()
                .filter(|one| one.runs() && !self.units_of(host).contains(&one.host().as_str()));
            for one in others {
                let (service, host) = (one.service(), self.name(host));
                if let Some(proxy) = PROXIES.iter().find(|proxy| runs_any(one, &[proxy])) {
                    draft.notes.push(format!(
                        "{proxy} runs in the container of {service} on {host}. It cannot hold requests, so they fail during an upgrade unless an nginx or HAProxy of the host stands before it"
                    ));
                } else if runs_any(one, &["watchtower"]) {
                    draft.notes.push(format!("Watchtower runs on {host}: keep it from the application's containers, which it would upgrade without a backup"));
                }
            }
        }
    }

    /// Most images migrate when they start. Some projects have a service that does it first, and exits.
    pub(super) fn migration_in_project(&self, draft: &mut Draft, main: &Container) {
        let once = self.first().project(&main.project.name).find(|one| {
            one.is_stopped()
                && one.image == main.image
                && !one.command.is_empty()
                && one.command != main.command
        });
        let once = once.and_then(|one| {
            Some((one.service(), Application::new(self.first(), self.first().unit(&one.host())?).start()?))
        });
        if let Some((service, command)) = once {
            return draft.guess(
                "command",
                list(command),
                format!("the command of the service {service}, which has exited"),
            );
        }
        let why = "the container migrates when it starts; if it does not, give the vendor's command, as it follows the image in docker run";
        draft.guess("command", list([FIRST_START]), why);
        let (key, address) = match self.health().and_then(|health| health.inside(main)) {
            Some(found) => found,
            None => {
                return draft.ask(
                    "until",
                    literal(format!("http://{}:PORT/", main.host())),
                    "a URL that answers once the first start has migrated",
                );
            }
        };
        draft.put(Basis::Chosen, key, literal(address), "the first start is stopped once this answers");
    }

    /// The units that start the project at a boot, unless it has the database. They can have the usual boot guard.
    pub(super) fn launcher<'h>(&self, member: &'h Survey) -> Option<&'h Unit> {
        let project = &self.application.composed?.project;
        let has_server = member.project(&project.name).any(|one| Family::of_container(one).is_some());
        member.units.iter().find(|unit| {
            unit.is_enabled && unit.launches(project) && !has_server && self.members().count() > 1
        })
    }
}
