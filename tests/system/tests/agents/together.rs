//! One tool that migrates two databases of a real MariaDB server.

use crate::no_query::{stands, tool};
use anyhow::{Result, ensure};
use lockkeeper_tests::{
    kills::rollout::{apply, plan},
    maria::MariaSite,
};
use std::fs;

const AUDIT: &str = "create database audit; grant all on audit.* to app@'%'; use audit;
    create table schema_version (version int); insert into schema_version values (1);
    create table log (what text); insert into log values ('kept')";
const AUDIT_ONLY: &str = "alter table audit.log change what event text";
const BOTH: &str = "alter table audit.log change what event text; update audit.schema_version set version = 2; \
    create view audit.events as select event from audit.log; update appdb.schema_version set version = 2";

fn upgrade(site: &MariaSite, ends: &str) -> Result<()> {
    plan(&site.group, &["--to", "2.0"])?;
    apply(&site.group)?;
    stands(site, ends).map(drop)
}

#[test]
fn declared_databases_are_migrated_together_and_others_are_not_written() -> Result<()> {
    let site = MariaSite::start()?;
    site.sql(AUDIT)?;
    let old = || {
        site.sql("select what, a.version, m.version from audit.log, audit.schema_version a, appdb.schema_version m")
    };
    let file = site.path().join("cluster.toml");
    let text = fs::read_to_string(&file)?.replace("on_failure = \"halt\"", "");
    let set = |text: &str| {
        fs::write(&file, text)?;
        site.group.must(&["cluster", "apply", &file.display().to_string()])
    };
    set(&text)?;
    tool(&site, BOTH, 0)?;
    upgrade(&site, "restored")?;
    ensure!(old()? == "kept\t1\t1");

    let main =
        text.find("[databases.main]").zip(text.find("[parameters]")).map_or("", |(from, to)| &text[from..to]);
    set(&format!("{text}\n{}", main.replace(".main]", ".second]").replace("appdb", "audit")))?;
    // Only the second database shows that the migration had begun.
    tool(&site, AUDIT_ONLY, 1)?;
    upgrade(&site, "restored")?;
    ensure!(old()? == "kept\t1\t1");

    tool(&site, BOTH, 0)?;
    let trials = site.group.json(&["trial", "--to", "2.0", "--json"])?["trials"].take();
    ensure!(trials["main"]["report"]["start"] == "healthy", "{trials:#}");
    let changes = trials["second"]["report"]["changes"].as_array().cloned().unwrap_or_default();
    ensure!(changes.iter().any(|change| change["name"] == "log.event"), "{trials:#}");
    ensure!(old()? == "kept\t1\t1");
    upgrade(&site, "completed")?;
    ensure!(site.sql("select event, version from audit.events, audit.schema_version")? == "kept\t2");

    site.group.must(&["rollback", "--yes"])?;
    stands(&site, "restored")?;
    ensure!(old()? == "kept\t1\t1");
    ensure!(site.sql("select count(*) from mysql.user where user like 'lk\\_%'")? == "0");
    Ok(())
}
