//! Prysm: Lockkeeper makes room, and a person works the installer on each server.

use super::{Asked, Sampled};
use crate::{
    bed::{
        nodes::{Nodes, good},
        server::Server,
    },
    cloud::{Cloud, NEW, SOURCES},
};
use anyhow::{Result, ensure};
use serde_json::json;
use std::path::Path;

const OLD: &str = SOURCES[1];
const PRODUCT: &str = "Prysm Application Suite";
/// The sample has the name that is shown.
const LOGGING: &str = "SynthesisLog";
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

fn installer(asked: &Asked<'_>) -> Result<bool> {
    let (server, program) = (asked.server, format!("/opt/prysm/{NEW}/bin/prysm"));
    if asked.word.is_some() {
        return Ok(true);
    }
    if asked.acts.starts_with("uninstall") {
        server.run(&["sh", &program, "remove"])?;
        return installed(server, OLD).map(|()| true);
    }
    ensure!(asked.acts.starts_with("run the installer"), "nothing should be missing");
    ensure!(server.start_type(LOGGING)? == "disabled", "the log service is in the way");
    let ran = if asked.acts.contains("with the feature") {
        server.run(&["sh", &program, "install", "--database", "--answers", &asked.type_login("prysm")?])
    } else {
        server.run(&["sh", &program, "install"])
    };
    if ran.is_ok() {
        installed(server, NEW)?;
    }
    Ok(ran.is_ok())
}

/// Both nights.
pub fn prysm(wine: Option<&Path>) -> Result<()> {
    let bed = Cloud::start(OLD)?;
    let pages = "administration = \"http://{member.host}:4433/\"\nservices = \"http://{member.host}/macroviewer/service\"\nsupport =";
    let changes = [
        (r"'D:\Prysm'", "'/opt/prysm'"),
        ("\"All services are started\"", r#"'"Synthesis.Cloud": "started", "Prysm-admin": "started"'"#),
        ("support =", pages),
    ];
    let sample = (include_str!("../../../deploy/sample/prysm-chc.toml"), &changes[..]);
    let sampled = Sampled::new(&bed.nodes, wine, sample, PROCESS)?;
    for server in &sampled.servers {
        server.add_site("synthesis-cloud", "http/*:80:,https/*:4433:", "/opt/www")?;
        installed(server, OLD)?;
        server.add_service(LOGGING, "Synthesis Log Service")?;
        server.add_service("Prysm Macro Service", "Macros")?;
    }
    // The checker reads what the host says in the stand-in's own files.
    let judge = |since, version, upgrades| {
        for server in &sampled.servers {
            bed.note(server.host, "logging", &server.start_type(LOGGING)?)?;
            bed.note(server.host, "autostart", &server.kept("/site/synthesis-cloud/serverAutoStart")?)?;
            let (name, _) = ADMINISTRATION[usize::from(version == NEW)];
            ensure!(
                server.kept(&format!("/site/{name}/serverAutoStart"))? == "true",
                "{name} starts at no boot"
            );
        }
        good(bed.judge(since, version, upgrades))
    };
    let site = sampled.start_agents()?;

    let since = Nodes::now()?;
    bed.damage(true)?;
    sampled.failing_night(&site, &installer)?;
    judge(since, OLD, 0)?;

    let since = Nodes::now()?;
    bed.damage(false)?;
    sampled.good_night(&site, &installer)?;
    judge(since, NEW, 1)?;
    drop((site, sampled));
    bed.nodes.passed();
    Ok(())
}
