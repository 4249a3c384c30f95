//! UWM: Lockkeeper installs its packages, upwards and back, and a person updates each database in the portal.

use super::{Asked, Sampled};
use crate::{
    bed::{
        nodes::{Nodes, good},
        tools, wine,
    },
    workspace::{BETWEEN, OLD, Workspace},
};
use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use std::{fs, path::Path};

const SERVERS: [&str; 2] = ["Management", "Personalization"];
const SERVICES: [&str; 5] =
    ["Alerts", "Events Dispatcher", "Scheduler", "Deployment", "Personalization Background"];

/// What starts is the release whose packages are installed, and it must be one.
const PROCESS: &str = r#"if [ "$1" = start ]; then
  release=$(ls /etc/uwm/files | cut -d- -f1 | uniq -d)
  [ -n "$release" ] && [ "$(ls /etc/uwm/files | wc -l)" = 2 ] || { ls /etc/uwm/files >&2; exit 1; }
  echo "$release" >/etc/uwm/installed
fi
exec /opt/uwm/uwmctl "$1""#;

/// `deploy/replication/sqlserver` for the stand-in's databases.
const REPLICATION: &str =
    "#!/bin/sh\nexec /opt/uwm/uwmctl replication \"${2##*/}\" $([ $1 = read ] || echo $1)\n";

fn service(name: &str) -> String {
    format!("AppSense {name} Service")
}

/// The packages of both servers, for both releases. Only Wine needs real ones.
fn media(directory: &Path, real: bool) -> Result<()> {
    for (at, release) in [OLD, BETWEEN].into_iter().enumerate() {
        fs::create_dir_all(directory.join(release))?;
        for (nth, server) in SERVERS.into_iter().enumerate() {
            let package = directory.join(release).join(format!("{server}Server64.msi"));
            let said = json!({
                "code": format!("{{A0000000-0000-4000-8000-0000000000{nth}{at}}}"),
                "family": format!("B0000000-0000-4000-8000-00000000000{nth}"),
                "DisplayName": format!("AppSense {server} Server {release}"),
                "DisplayVersion": format!("{release}.620"),
                "puts": format!("/etc/uwm/files/{release}-{server}"),
            });
            fs::write(package.with_added_extension("json"), said.to_string())?;
            if real { wine::package(&package)? } else { fs::write(&package, "")? }
        }
    }
    Ok(())
}

fn portal(asked: &Asked<'_>) -> Result<bool> {
    let database = asked.acts.split_once("select ").and_then(|(_, rest)| rest.split(' ').next());
    let database = database.context("no database is named")?.replace('-', "_");
    let installed = asked.server.run(&["ls", "/etc/uwm/files"])?;
    ensure!(installed.matches(BETWEEN).count() == 2, "the portal is not the new one: {installed}");
    let (program, login) = (format!("/opt/uwm/{BETWEEN}/bin/uwm"), asked.type_login("uwm")?);
    Ok(asked.server.run(&["sh", &program, "update", "--database", &database, "--answers", &login]).is_ok())
}

/// Both nights.
pub fn uwm(wine: Option<&Path>) -> Result<()> {
    let bed = Workspace::start()?;
    let sample = (include_str!("../../../deploy/sample/uwm.toml"), &[(r"D:\Media\UWM", "/opt/uwm")][..]);
    let sampled = Sampled::new(&bed.nodes, wine, sample, PROCESS)?;
    let packages = bed.nodes.store().join("media");
    media(&packages, wine.is_some())?;
    for server in &sampled.servers {
        server.run(&["mkdir", "-p", "/etc/uwm/files", "/opt/www", "/opt/lockkeeper/replication"])?;
        server.run(&["cp", "-rT", tools::path(&packages)?, "/opt/uwm"])?;
        tools::script(&server.host.directory().join("opt/lockkeeper/replication/sqlserver"), REPLICATION)?;
        let root = if server.wine.is_some() { r"C:\Program Files\AppSense\Web Site" } else { "/opt/www" };
        for (name, bindings) in SERVERS.into_iter().zip(["http/*:7751:", "http/*:7771:"]) {
            server.install(&format!("/opt/uwm/{OLD}/{name}Server64.msi"))?;
            server.add_site(name, bindings, root)?;
        }
        SERVICES.into_iter().try_for_each(|name| server.add_service(&service(name), &service(name)))?;
    }
    // The site starts one service only when it needs it.
    let last = &sampled.servers[2];
    last.merge(&json!({ "service": { service("Alerts"): { "start": "demand" } } }))?;
    // The packages want a restart. Where there is Wine, only its installer says so.
    last.merge(&json!({ "msi": { "ends": if wine.is_some() { 0 } else { 3010 } } }))?;
    let as_before = || {
        sampled.servers.iter().try_for_each(|server| {
            let types = SERVICES.map(|name| server.start_type(&service(name)).unwrap_or_default()).join(" ");
            let first = if server.host.name() == last.host.name() { "demand" } else { "auto" };
            let sites = server.kept("/site/Management/serverAutoStart")?;
            ensure!(types == format!("{first} auto auto auto auto") && sites == "true", "{types}, {sites}");
            Ok(())
        })
    };
    let site = sampled.start_agents()?;

    let since = Nodes::now()?;
    bed.damage("management", true)?;
    sampled.failing_night(&site, &portal)?;
    good(bed.judge(since, OLD, 0))?;
    as_before()?;

    let since = Nodes::now()?;
    bed.damage("management", false)?;
    let told = sampled.good_night(&site, &portal)?;
    ensure!(told.contains("exited with status 3010"), "nobody is told to restart a server");
    good(bed.judge(since, BETWEEN, 4))?;
    as_before()?;
    drop((site, sampled));
    bed.nodes.passed();
    Ok(())
}
