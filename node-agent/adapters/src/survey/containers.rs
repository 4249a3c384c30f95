//! The containers of Compose's projects: what runs in them, and the settings that are mounted into them.

use super::reader::Reader;
use crate::{
    balancer::sockets,
    compose::{self, docker},
    exec::launch::Identity,
    spawn::census::Running,
};
use lockkeeper_core::{compose::Container, path::lies_in};
use lockkeeper_discover::{Subject, Survey, Unknown};
use lockkeeper_setup::Family;
use std::fs;

/// Those of Kubernetes' agents.
const KUBERNETES: [&str; 4] = ["kubelet", "k3s", "k0s", "rke2"];
/// How many names of a mounted directory are tried.
const NAMES_MAX: usize = 30;
const SETTINGS: [&str; 9] = ["ini", "conf", "toml", "yaml", "yml", "json", "properties", "php", "env"];

/// `configs` are files that a person has named.
fn complete(one: &mut Container, processes: &[Running], configs: &[String]) {
    let namespace = |pid: u32| fs::read_link(format!("/proc/{pid}/ns/mnt")).ok();
    let Some(its) = namespace(one.pid) else { return };
    let own =
        Vec::from_iter(processes.iter().filter(|process| namespace(process.pid).as_ref() == Some(&its)));
    one.programs = own.iter().map(|process| process.name().to_owned()).collect();
    let held = Vec::from_iter(own.iter().flat_map(|process| process.open_files()).map(|(file, _)| file));
    let listening =
        sockets::of_process(&one.pid.to_string()).unwrap_or_default().into_iter().filter(|socket| {
            socket.listens
                && !socket.local.ip().is_loopback()
                && held.contains(&format!("socket:[{}]", socket.inode))
        });
    one.listens = listening.map(|socket| socket.local.port()).collect();
    if Family::of_container(one).is_some() {
        return;
    }
    // Its files are read as it would read them, so that its links lead to no secret of the host.
    let uid =
        own.iter().map(|process| process.uid).rfind(|uid| *uid != 0).unwrap_or(super::application::NOBODY);
    let mut reader = Reader {
        account: Identity { uid, gid: uid, groups: Vec::new() },
        trusts_paths: true,
        unknown: Vec::new(),
    };
    let mut paths = Vec::from_iter(
        configs.iter().filter(|file| one.mounts.iter().any(|mount| lies_in(file, &mount.source))).cloned(),
    );
    for mount in one.mounts.iter().filter(|mount| mount.volume.is_empty()) {
        let names = reader.names(&mount.source).into_iter().flatten();
        let settings =
            names.filter(|name| name.rsplit_once('.').is_some_and(|(_, end)| SETTINGS.contains(&end)));
        paths.extend(
            [mount.source.clone()]
                .into_iter()
                .chain(settings.take(NAMES_MAX).map(|name| format!("{}/{name}", mount.source))),
        );
    }
    paths.dedup();
    let has_login = |(path, text): &(String, String)| {
        configs.contains(path) || !lockkeeper_core::login::find(text).is_empty()
    };
    one.files = paths
        .into_iter()
        .filter_map(|path| reader.text(&path).map(|text| (path, text)))
        .filter(has_login)
        .collect();
}

/// Adds them to the survey, and says which containers are out of Lockkeeper's reach.
pub(super) async fn observe(survey: &mut Survey, processes: &[Running], configs: &[String]) {
    let runs = |is_it: &dyn Fn(&Running) -> bool| processes.iter().any(is_it);
    let has_daemon = runs(&|one| one.name() == "dockerd" && one.uid == 0)
        || std::path::Path::new(lockkeeper_database::shared::containers::SOCKET).exists();
    let in_swarm = has_daemon
        && docker(["ps", "--quiet", "--filter=label=com.docker.swarm.service.id"])
            .printed()
            .await
            .is_ok_and(|ids| !ids.is_empty());
    let unsupported = [
        (runs(&|one| KUBERNETES.contains(&one.name())), "Kubernetes"),
        (in_swarm, "Docker Swarm"),
        (
            runs(&|one| ["dockerd", "rootlesskit", "conmon"].contains(&one.name()) && one.uid != 0),
            "a rootless engine",
        ),
    ];
    for (_, what) in unsupported.into_iter().filter(|(is_there, _)| *is_there) {
        survey.unknown.push(Unknown {
            subject: Subject::Containers,
            why: format!("{what} runs some, and is not supported"),
        });
    }
    if !has_daemon {
        return;
    }
    let mut all = survey.take(Subject::Containers, compose::containers("").await).unwrap_or_default();
    if !all.is_empty() && docker(["compose", "version"]).succeeds().await != Ok(true) {
        survey.take::<()>(
            Subject::Containers,
            Err("root has no `docker compose`; install Compose 2 or later as a plugin".to_owned()),
        );
        return;
    }
    all.iter_mut().filter(|one| one.runs()).for_each(|one| complete(one, processes, configs));
    survey.add_containers(all);
}
