//! Profisee: a person removes and makes instances with Configuration Manager, and Lockkeeper says when and where.

use super::{Asked, Course, Sampled};
use crate::{
    bed::{
        DB,
        nodes::{Nodes, good},
        server::Server,
    },
    master_data::{MasterData, NEW, OLD},
};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::{fs, path::Path};

const CONTROL: &str = "/opt/profisee/profiseectl";
const SITE: &str = "Default Web Site";

/// What Windows has of an instance: of this release, started by the dialog, or nothing.
fn instance(server: &Server<'_>, release: Option<&str>) -> Result<()> {
    let service = |release| format!("Profisee {release} (Profisee)");
    [OLD, NEW].into_iter().try_for_each(|release| server.remove_service(&service(release)))?;
    let made = |part: Value| release.map(|_| part);
    server.merge(&json!({
        "apppool": { "Profisee": made(json!({ "runs": true, "autoStart": "true" })) },
        "app": {
            format!("{SITE}/Profisee"): made(json!({ "pool": "Profisee" })),
            format!("{SITE}/Profisee/rest"): made(json!({ "pool": "Profisee" })),
        },
    }))?;
    release.map_or(Ok(()), |release| server.add_service(&service(release), "Profisee"))
}

/// The release whose instance a server has.
fn installed(server: &Server<'_>) -> Option<&'static str> {
    let instance = fs::read_to_string(server.host.directory().join("etc/profisee/instance")).ok()?;
    [OLD, NEW].into_iter().find(|release| instance.contains(&format!("version={release}\n")))
}

/// A person who presses exactly the buttons that the instructions name, in the release that they name.
fn configuration_manager(asked: &Asked<'_>) -> Result<bool> {
    let server = asked.server;
    let upgrades = asked.acts.contains("must be ticked");
    let answers = if upgrades { asked.type_login("profisee")? } else { "/etc/profisee/answers".to_owned() };
    let press = |release: &str, button: &[&str]| {
        let program = format!("/opt/profisee/{release}/bin/profisee");
        server.run(&[&["sh", &program, "--answers", &answers], button].concat())
    };
    if asked.word == Some("subscribers") {
        press(NEW, &["subscribers"])?;
    }
    let mut release = OLD;
    for line in asked.acts.split("; ") {
        let opens = |release: &&str| line.starts_with(&format!("Configuration Manager of {release}:"));
        release = [OLD, NEW].into_iter().find(opens).unwrap_or(release);
        let is_absent = line.contains("if there is one") && installed(server) != Some(release);
        let button: &[&str] = match line {
            _ if line.starts_with("change nothing") && installed(server) == Some(OLD) => break,
            _ if line.contains("Remove this Instance") && !is_absent => &["remove"],
            _ if line.contains("Add to a cluster") => &["join"],
            _ if line.contains("Select Databases") && upgrades => &["create", "--upgrade"],
            _ if line.contains("Select Databases") => &["create"],
            _ => continue,
        };
        let pressed = press(release, button);
        instance(server, installed(server))?;
        if pressed.is_err() && upgrades {
            return Ok(false);
        }
        pressed?;
    }
    Ok(true)
}

pub fn profisee(wine: Option<&Path>, course: Course) -> Result<()> {
    let bed = MasterData::start()?;
    let store = bed.nodes.store();
    let changes = [
        ("https://{member.name}.example.com", "http://{member.host}"),
        (r"C:\Program Files\Profisee\Master Data Maestro Server", "/opt/profisee"),
    ];
    // The stand-in's script would make an instance that nobody was asked for.
    let process = format!(
        "[ \"$1\" = stop ] || {CONTROL} made \"$(cat /opt/profisee/current/VERSION)\" {DB}:5432/profisee\nexec {CONTROL} \"$1\""
    );
    let sample = (include_str!("../../../../deploy/sample/profisee.toml"), &changes[..]);
    let sampled = Sampled::new(&bed.nodes, wine, sample, &process)?;
    for server in &sampled.servers {
        server.add_site(SITE, "https/*:443:", "/opt/www")?;
        server.merge(
            &json!({ "site": { SITE: { "others": true } }, "apppool": { SITE: { "others": true } } }),
        )?;
        instance(server, Some(OLD))?;
    }
    let site = sampled.start_agents()?;

    if course == Course::Whole {
        let since = Nodes::now()?;
        bed.damage(true)?;
        sampled.failing_rollout(&site, &configuration_manager)?;
        good(bed.verify(since, OLD, 0))?;
    }

    let since = Nodes::now()?;
    bed.damage(false)?;
    sampled.good_rollout(&site, &configuration_manager)?;
    good(bed.verify(since, NEW, 1))?;
    let attachment = store.join(NEW).join("Attachments/contract.pdf");
    ensure!(attachment.exists(), "{} is missing", attachment.display());

    let since = Nodes::now()?;
    sampled.rollback_after_completion(&site, &configuration_manager)?;
    good(bed.verify(since, OLD, 0))?;
    for server in &sampled.servers {
        let told = server.run(&["cat", "/etc/windows.json.told"])?;
        ensure!(!told.contains(&format!("name:{SITE}")), "the site of others was touched: {told}");
    }
    drop((site, sampled));
    bed.nodes.passed();
    Ok(())
}
