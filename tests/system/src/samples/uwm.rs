//! UWM: Lockkeeper installs its packages and patches, upwards and back. The vendor's cmdlets, or a person in the portal, upgrade the
//! databases and configure what was reinstalled. The stand-in starts only if it is patched and configured.

use super::{Asked, Sampled, WITHIN};
use crate::{
    bed::{
        host::Host,
        nodes::{Nodes, good},
        process::wait_for,
        server::Server,
        site::Site,
        tools,
    },
    workspace::{BETWEEN, OLD, Workspace},
};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use std::path::Path;

const SERVERS: [(&str, &str); 2] = [("Management", "http/*:7751:"), ("Personalization", "http/*:7771:")];
const SERVICES: [&str; 5] =
    ["Alerts", "Events Dispatcher", "Scheduler", "Deployment", "Personalization Background"];
const PROPERTY: &str = "ARPCOMMENTS=Managed by IT";
const BY_HAND: (&str, &str) = ("tool = \"cmdlets\"", "tool = \"hand\"");

/// The bed has PostgreSQL, so a command switches its replication, as in cluster files for release 0.3.0.
const BY_SCRIPT: &str = r#"
[parameters.replication]
read  = ["/opt/lockkeeper/replication/sqlserver", "read", "/etc/lockkeeper/replication/{database}"]
ready = ["/opt/lockkeeper/replication/sqlserver", "ready", "/etc/lockkeeper/replication/{database}"]
write = ["/opt/lockkeeper/replication/sqlserver", "{setting.value}", "/etc/lockkeeper/replication/{database}"]
"#;

/// The site's script for the stand-in's databases.
const REPLICATION: &str =
    "#!/bin/sh\nexec /opt/uwm/uwmctl replication \"${2##*/}\" $([ $1 = read ] || echo $1)\n";

fn service(brand: &str, name: &str) -> String {
    format!("{} {name} Service", if name == SERVICES[4] { "AppSense" } else { brand })
}

/// For [`Server::new`].
pub(super) fn process() -> String {
    format!("exec python3 -ISB {} process \"$1\"", tools::standin("uwm", "server.py").display())
}

fn standin(server: &Server<'_>, words: &[&str]) -> Result<()> {
    let program = tools::standin("uwm", "server.py");
    server.run(&[&["python3", "-ISB", tools::path(&program)?], words].concat()).map(drop)
}

/// What an administrator puts on a member: media, scripts and settings.
pub(super) fn prepare(nodes: &Nodes, server: &Server<'_>, instance: &str) -> Result<()> {
    server.run(&["mkdir", "-p", "/etc/uwm/files", "/opt/www", "/opt/lockkeeper/replication"])?;
    server.run(&["cp", "-rT", tools::path(&nodes.store().join("media"))?, "/opt/uwm"])?;
    tools::script(&server.host.directory().join("opt/lockkeeper/replication/sqlserver"), REPLICATION)?;
    standin(server, &["settings", instance])
}

/// Real PowerShell, with the stand-in's module.
pub(super) fn offer_powershell(server: &Server<'_>) -> Result<()> {
    let (modules, program) = (tools::standin("uwm", ""), tools::powershell()?);
    let powershell = format!(
        "#!/bin/sh\nunset SystemRoot\nexport POWERSHELL_TELEMETRY_OPTOUT=1 HOME=/var/lib PSModulePath={}\nexec {} \"$@\"\n",
        modules.display(),
        program.display()
    );
    server.offer("powershell", &powershell)
}

/// Three servers with the old release, patched and configured, and the sample's parameters with these `changes`.
pub(super) fn installed<'a>(
    bed: &'a Workspace,
    wine: Option<&'a Path>,
    instance: &str,
    changes: &[(&str, &str)],
) -> Result<Sampled<'a>> {
    let properties = format!("properties = [{PROPERTY:?}]\ninstance = {instance:?}");
    let own = [
        (r"D:\Media\UWM", "/opt/uwm"),
        (r"C:\ProgramData\Lockkeeper\uwm.ps1", "/etc/uwm/uwm.ps1"),
        ("properties = []", properties.as_str()),
    ];
    let changes = [&own[..], changes].concat();
    let sample = (include_str!("../../../../deploy/sample/uwm.toml"), &changes[..]);
    let mut sampled = Sampled::new(&bed.nodes, wine, sample, &process())?;
    sampled.file += BY_SCRIPT;
    let media = bed.nodes.store().join("media");
    standin(&sampled.servers[0], &["media", tools::path(&media)?, if wine.is_some() { "real" } else { "" }])?;
    for server in &sampled.servers {
        prepare(&bed.nodes, server, instance)?;
        if !sampled.file.contains(BY_HAND.1) {
            offer_powershell(server)?;
        }
        let root = if server.wine.is_some() { r"C:\Program Files\AppSense\Web Site" } else { "/opt/www" };
        for (name, bindings) in SERVERS {
            let package = format!("/opt/uwm/{OLD}/Software/Products/{name}Server64");
            let (patch, transform) = (format!("PATCH={package}.msp"), format!("TRANSFORMS=:{instance}"));
            let mut properties = vec![patch.as_str(), PROPERTY];
            if !instance.is_empty() {
                properties.extend([transform.as_str(), "MSINEWINSTANCE=1"]);
            }
            server.install(&format!("{package}.msi"), &properties)?;
            server.add_site(name, bindings, root)?;
        }
        for name in SERVICES.map(|name| service("AppSense", name)) {
            server.add_service(&name, &name)?;
        }
        standin(server, &["portal"])?;
        server.merge(&json!({ "eager": true }))?;
    }
    // The site starts one service only when it needs it. The packages want a restart; with Wine, only its installer says so.
    sampled.servers[2].merge(&json!({
        "service": { service("AppSense", "Alerts"): { "start": "demand" } },
        "msi": { "ends": if wine.is_some() { 0 } else { 3010 } },
    }))?;
    Ok(sampled)
}

/// The release that a host serves to users, if it is healthy.
pub(super) fn served(host: &Host) -> Result<String> {
    host.run(WITHIN, &["curl", "-sSf", "-m", "60", "http://127.0.0.1:7771/"])?.ok()
}

/// Every server serves this release, with the start types that it had.
pub(super) fn all_serve(sampled: &Sampled<'_>, release: &str) -> Result<()> {
    for (at, server) in sampled.servers.iter().enumerate() {
        // Wine's packages have no services.
        let brand = if release == OLD || server.wine.is_some() { "AppSense" } else { "Ivanti" };
        let types =
            SERVICES.map(|name| server.start_type(&service(brand, name)).unwrap_or_default()).join(" ");
        let first = if at == 2 { "demand" } else { "auto" };
        let sites = server.kept("/site/Management/serverAutoStart")?;
        ensure!(types == format!("{first} auto auto auto auto") && sites == "true", "{types}, {sites}");
        ensure!(served(server.host)? == release, "{} does not serve {release}", server.host.name());
    }
    Ok(())
}

/// Checks show their instructions while they run. They have to pass without help.
fn nobody(asked: &Asked<'_>) -> Result<bool> {
    ensure!(asked.word.is_none() && asked.shown.is_empty(), "a person is needed");
    Ok(true)
}

fn portal(asked: &Asked<'_>) -> Result<bool> {
    if asked.acts.contains("configure --done") {
        standin(asked.server, &["portal"])?;
        asked.server.lockkeeper(&["windows", "configure", "--done"])?;
    }
    if asked.shown.is_empty() {
        return Ok(true);
    }
    let database = asked.acts.split_once("select ").and_then(|(_, rest)| rest.split(' ').next());
    let database = database.context("no database is named")?.replace('-', "_");
    let installed = asked.server.run(&["ls", "/etc/uwm/files"])?;
    ensure!(installed.matches(BETWEEN).count() == 2, "the portal is not the new one: {installed}");
    let (program, login) = (format!("/opt/uwm/{BETWEEN}/bin/uwm"), asked.type_login("uwm")?);
    Ok(asked.server.run(&["sh", &program, "update", "--database", &database, "--answers", &login]).is_ok())
}

/// The upgrade of the first database fails half-way, and the operator rolls back.
pub(super) fn fail_and_roll_back(
    bed: &Workspace,
    sampled: &Sampled<'_>,
    site: &Site,
    person: super::Person<'_>,
) -> Result<()> {
    bed.damage("management", true)?;
    sampled.begin(site)?;
    let halted = sampled.follow(site, person, "halted")?;
    let reasons = ["management: Upgrade Failed", "the dialog says Failed"];
    ensure!(
        reasons.iter().any(|reason| halted.contains(reason)),
        "it has halted for another reason: {halted}"
    );
    site.told(sampled, WITHIN, &["lockkeeper rollback"])?;
    wait_for("the migration attempt to end (LK3016)", WITHIN, || {
        site.operator(sampled, &["restore", "--reason", "it cannot be converted"]).map(Some)
    })?;
    sampled.follow(site, person, "restored")?;
    site.ends(sampled, WITHIN, "restored")?;
    bed.damage("management", false)
}

/// A failed upgrade and its rollback, then an upgrade and the rollback after it.
fn there_and_back(bed: &Workspace, sampled: &Sampled<'_>, person: super::Person<'_>) -> Result<()> {
    let site = sampled.start_agents()?;

    let since = Nodes::now()?;
    fail_and_roll_back(bed, sampled, &site, person)?;
    good(bed.verify(since, OLD, 0))?;
    all_serve(sampled, OLD)?;

    let since = Nodes::now()?;
    let told = sampled.good_rollout(&site, person)?;
    ensure!(told.contains("exited with status 3010"), "nobody is told to restart a server");
    good(bed.verify(since, BETWEEN, 4))?;
    all_serve(sampled, BETWEEN)?;

    sampled.rollback_after_completion(&site, person)?;
    all_serve(sampled, OLD)
}

/// The sample as it is: by the cmdlets.
pub fn uwm(wine: Option<&Path>) -> Result<()> {
    let bed = Workspace::start()?;
    there_and_back(&bed, &installed(&bed, wine, "", &[])?, &nobody)?;
    bed.nodes.passed();
    Ok(())
}

/// A release whose status pages fail is rolled back unasked, although replication is back and a server runs. Then a good one.
pub fn uwm_unattended() -> Result<()> {
    let bed = Workspace::start()?;
    let mut sampled =
        installed(&bed, None, "", &[BY_HAND, ("background =", "within = \"30s\"\nbackground =")])?;
    // On SQL Server the state of replication is in system tables, whose rows do not count.
    sampled.file =
        sampled.file.replace("on_failure = \"halt\"\n", "") + "[trial]\nexempt_tables = [\"replication\"]\n";
    let site = sampled.start_agents()?;
    let break_release = |release: &str| {
        let mut files = bed.nodes.members.iter().map(|host| host.directory().join("etc/uwm/broken"));
        files.try_for_each(|file| std::fs::write(file, release))
    };

    let since = Nodes::now()?;
    break_release(BETWEEN)?;
    sampled.begin(&site)?;
    let rollout: Value = serde_json::from_str(&sampled.follow(&site, &portal, "restored")?)?;
    let failed = rollout["steps"].as_array().into_iter().flatten().filter(|step| step["state"] == "failed");
    ensure!(failed.map(|step| &step["action"]).eq(["prove"]), "it went back for another reason: {rollout}");
    site.ends(&sampled, WITHIN, "restored")?;
    good(bed.verify(since, OLD, 4))?;
    all_serve(&sampled, OLD)?;

    let since = Nodes::now()?;
    break_release("")?;
    sampled.good_rollout(&site, &portal)?;
    for host in &bed.nodes.members {
        wait_for("the background service to write", WITHIN, || {
            Ok(bed.nodes.happened(host, "write", Nodes::now()? - 2.0)?.then_some(()))
        })?;
    }
    good(bed.verify(since, BETWEEN, 4))?;
    all_serve(&sampled, BETWEEN)?;
    drop((site, sampled));
    bed.nodes.passed();
    Ok(())
}

/// A named instance beside a default one, with a person in the portal.
pub fn uwm_named_instance() -> Result<()> {
    let bed = Workspace::start()?;
    let sampled = installed(&bed, None, "Blue", &[BY_HAND])?;
    let default = "AppSense Management Server 8.5";
    sampled.servers.iter().try_for_each(|server| server.list_program(default, "8.5.100"))?;
    there_and_back(&bed, &sampled, &portal)?;
    for server in &sampled.servers {
        ensure!(server.kept(&format!("/program/{default}/DisplayVersion"))? == "8.5.100");
    }
    drop(sampled);
    bed.nodes.passed();
    Ok(())
}
