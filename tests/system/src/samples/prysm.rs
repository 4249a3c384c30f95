//! Prysm: Lockkeeper makes room, and a person works the installer on each server.

use super::{Asked, Course, Sampled};
use crate::{
    bed::{
        nodes::{Nodes, good},
        server::Server,
    },
    cloud::{Cloud, NEW, SOURCES},
};
use anyhow::{Result, ensure};
use serde_json::json;
use std::{cell::Cell, path::Path};

const OLD: &str = SOURCES[1];
const PRODUCT: &str = "Prysm Application Suite";
/// The sample has the name that is shown.
const LOGGING: &str = "SynthesisLog";
/// One of the services that hold a copy of the data.
const CACHE: &str = "Redis";
/// The name and the bindings of the administration's site in each release.
const ADMINISTRATION: [(&str, &str); 2] =
    [("synthesis-admin", "https/*:4434:"), ("Prysm-admin", "https/*:4433:")];

/// The old site listens where IIS says.
const PROCESS: &str = r#"jq -r '.site["synthesis-cloud"].bindings | split(":")[-2]' /etc/windows.json >/etc/prysm/cloud-port
exec /opt/prysm/prysmctl "$1""#;

/// The installer gives the site another name and port, and starts it. Whether it starts by itself stays as it was.
fn installed(server: &Server<'_>, release: &str) -> Result<()> {
    let is_new = usize::from(release == NEW);
    let ((was, _), (name, bindings)) = (ADMINISTRATION[1 - is_new], ADMINISTRATION[is_new]);
    let starts = server.kept(&format!("/site/{was}/serverAutoStart")).unwrap_or_else(|_| "true".to_owned());
    server.add_site(name, bindings, "/opt/www")?;
    server.merge(&json!({
        "site": { was: null, name: { "serverAutoStart": starts } },
        "apppool": { was: null },
        "app": { format!("{was}/"): null },
    }))?;
    server.list_program(PRODUCT, &format!("{release}.118"))
}

/// Selects the features that the instructions name, and enters the login that is shown, or else the usual one.
fn installer(asked: &Asked<'_>) -> Result<bool> {
    let (server, program) = (asked.server, format!("/opt/prysm/{NEW}/bin/prysm"));
    if asked.acts.starts_with("uninstall") {
        if server.run(&["cat", "/etc/prysm/installed"])?.trim() == NEW {
            server.run(&["sh", &program, "remove"])?;
            installed(server, OLD)?;
        }
        return server.list_program(PRODUCT, &format!("{OLD}.118")).map(|()| true);
    }
    if !asked.acts.starts_with("run ") {
        ensure!(asked.word.is_some(), "nothing should be missing");
        return Ok(true);
    }
    ensure!(server.start_type(LOGGING)? == "disabled", "the log service is in the way");
    server.lockkeeper(&["windows", "status", "--is", "stopped", "--services", CACHE])?;
    let only = [("only the feature for main", "database"), ("only the feature for licensing", "licensing")];
    let features = match only.into_iter().find(|(words, _)| asked.acts.contains(words)) {
        Some((_, feature)) => vec![feature],
        None => vec!["database", "servers"],
    };
    let typed = asked.shown.contains("login: ").then(|| asked.type_login("prysm")).transpose()?;
    let login = typed.as_deref().unwrap_or("/etc/prysm/answers");
    let setup = ["sh", &program, "setup", "--answers", login, "--features"];
    if server.run(&[&setup[..], &features].concat()).is_err() {
        return Ok(false);
    }
    if features.contains(&"servers") {
        installed(server, NEW)?;
    }
    server.list_program(PRODUCT, &format!("{NEW}.118")).map(|()| true)
}

/// Takes the sample through a course. The upgrade that fails does so in the second database.
pub fn prysm(wine: Option<&Path>, course: Course) -> Result<()> {
    let bed = Cloud::with_licensing(OLD)?;
    let pages = "administration = \"http://{member.host}:4433/\"\nsupport =";
    let changes = [
        (r"'D:\Prysm'", "'/opt/prysm'"),
        ("\"All services are started\"", r#"'"Synthesis.Cloud": "started", "Prysm-admin": "started"'"#),
        ("support =", pages),
    ];
    let sample = (include_str!("../../../../deploy/sample/prysm-chc.toml"), &changes[..]);
    let sampled = Sampled::new(&bed.nodes, wine, sample, PROCESS)?;
    for server in &sampled.servers {
        server.add_site("synthesis-cloud", "http/*:80:,https/*:4433:", "/opt/www")?;
        installed(server, OLD)?;
        server.add_service(LOGGING, "Synthesis Log Service")?;
        server.add_service("Prysm Macro Service", "Macros")?;
        server.add_service(CACHE, CACHE)?;
        server.merge(&json!({ "eager": true }))?;
    }
    // The checker reads what the host says in the stand-in's own files.
    let verify = |since, version, upgrades| {
        for server in &sampled.servers {
            bed.note(server.host, "logging", &server.start_type(LOGGING)?)?;
            bed.note(server.host, "autostart", &server.kept("/site/synthesis-cloud/serverAutoStart")?)?;
            let (name, _) = ADMINISTRATION[usize::from(version == NEW)];
            ensure!(
                server.kept(&format!("/site/{name}/serverAutoStart"))? == "true",
                "{name} starts at no boot"
            );
        }
        good(bed.verify(since, version, upgrades))
    };
    let damage =
        |is: bool| bed.nodes.postgres.ask("licensing", &format!("update product set damaged = {is}"));
    let site = sampled.start_agents()?;

    if course == Course::Whole {
        let since = Nodes::now()?;
        damage(true)?;
        sampled.failing_rollout(&site, &installer)?;
        verify(since, OLD, 1)?;
    }

    let since = Nodes::now()?;
    damage(false)?;
    let licensed = Cell::new(false);
    sampled.good_rollout(&site, &|asked| {
        licensed.set(licensed.get() || asked.word == Some("licences"));
        installer(asked)
    })?;
    ensure!(licensed.get(), "nobody was asked to apply the licences");
    verify(since, NEW, 2)?;

    sampled.rollback_after_completion(&site, &installer)?;
    for server in &sampled.servers {
        ensure!(server.run(&["curl", "-sSf", "-m", "60", "http://127.0.0.1/"])? == OLD);
        ensure!(server.start_type(LOGGING)? == "auto");
        ensure!(server.kept("/site/synthesis-cloud/bindings")?.ends_with(":4433:"));
        ensure!(server.kept("/site/synthesis-admin/serverAutoStart")? == "true");
    }
    drop((site, sampled));
    bed.nodes.passed();
    Ok(())
}
