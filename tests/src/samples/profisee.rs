//! Profisee: a person removes and makes instances with Configuration Manager, and Lockkeeper says when and where.

use super::{Asked, Sampled};
use crate::{
    bed::{
        DB,
        nodes::{Nodes, good},
        server::Server,
        tools,
    },
    master_data::{MasterData, NEW, OLD},
};
use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use std::path::Path;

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

fn configuration_manager(asked: &Asked<'_>) -> Result<bool> {
    let server = asked.server;
    match asked.word {
        Some("subscribers") => {
            drop(server.run(&["sh", &format!("/opt/profisee/{NEW}/bin/profisee"), "subscribers"])?)
        }
        Some("alone") => drop(server.run(&["sh", "/opt/profisee/current/bin/profisee", "alone"])?),
        Some(word) => {
            server.run(&[CONTROL, "configure"])?;
            instance(server, word.strip_prefix("configured-"))?;
        }
        None if asked.acts.contains("must be ticked") => {
            let ran = server.run(&[CONTROL, "upgrade", NEW, &asked.type_login("profisee")?]);
            return instance(server, Some(NEW)).map(|()| ran.is_ok());
        }
        None if asked.acts.ends_with("Remove this Instance; Exit") => {
            server.run(&[CONTROL, "remove", "/opt/profisee/current"])?;
            instance(server, None)?;
        }
        None => bail!("nothing should be missing"),
    }
    Ok(true)
}

/// Both nights.
pub fn profisee(wine: Option<&Path>) -> Result<()> {
    let bed = MasterData::start()?;
    let store = bed.nodes.store();
    let changes = [
        ("https://{member.name}.example.com", "http://{member.host}"),
        (r"C:\Program Files\Profisee\Master Data Maestro Server", "/opt/profisee"),
        (r"{release}\Configuration\LogFiles\", "/var/log/profisee/"),
        (r"\\files\Profisee\", &format!("{}/", tools::path(&store)?)),
        (r"\Attachments", "/Attachments"),
    ];
    // The stand-in's script would make an instance that nobody was asked for.
    let process = format!(
        "[ \"$1\" = stop ] || {CONTROL} made \"$(cat /opt/profisee/current/VERSION)\" {DB}:5432/profisee\nexec {CONTROL} \"$1\""
    );
    let sample = (include_str!("../../../deploy/sample/profisee.toml"), &changes[..]);
    let sampled = Sampled::new(&bed.nodes, wine, sample, &process)?;
    for server in &sampled.servers {
        server.add_site(SITE, "https/*:443:", "/opt/www")?;
        server.merge(
            &json!({ "site": { SITE: { "others": true } }, "apppool": { SITE: { "others": true } } }),
        )?;
        instance(server, Some(OLD))?;
    }
    let site = sampled.start_agents()?;

    let since = Nodes::now()?;
    bed.damage(true)?;
    sampled.failing_night(&site, &configuration_manager)?;
    good(bed.judge(since, OLD, 0))?;

    let since = Nodes::now()?;
    bed.damage(false)?;
    sampled.good_night(&site, &configuration_manager)?;
    good(bed.judge(since, NEW, 1))?;
    let attachment = store.join(NEW).join("Attachments/contract.pdf");
    ensure!(attachment.exists(), "{} is missing", attachment.display());
    for server in &sampled.servers {
        let told = server.run(&["cat", "/etc/windows.json.told"])?;
        ensure!(!told.contains(&format!("name:{SITE}")), "the site of others was touched: {told}");
    }
    drop((site, sampled));
    bed.nodes.passed();
    Ok(())
}
