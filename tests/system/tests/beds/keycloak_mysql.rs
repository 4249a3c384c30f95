//! A real Keycloak cluster on MySQL 8.4, by the sample profile and with people at work.

use anyhow::{Result, ensure};
use lockkeeper_tests::{
    bed::site::{Ground as _, OLA, Site},
    keycloak::{NEW, OLD, mysql::KeycloakOnMySql},
};
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(1800);
const ACCOUNTS: usize = 10;

/// Fails a migration after its tenth change set.
const BREAK: &str = "delimiter //
    create trigger keycloak.no_room before insert on keycloak.DATABASECHANGELOG for each row
    if (select count(*) from DATABASECHANGELOG where deployment_id = new.deployment_id) >= 10 then
        signal sqlstate 'HY000' set message_text = 'No space left on device';
    end if //";

/// Lays a configuration with a value that the new release refuses over the file `$0`.
const MISCONFIGURE: &str = "{ cat $0; echo proxy-headers=edge; } >/run/broken.conf && chmod 644 /run/broken.conf && mount --bind /run/broken.conf $0";

/// What a migration changes.
const STRUCTURE: &str = "
    checksum table keycloak.DATABASECHANGELOG, keycloak.MIGRATION_MODEL;
    select table_name, column_name, column_type, collation_name from information_schema.columns where table_schema = 'keycloak' order by 1, 2;
    select table_name, index_name, column_name from information_schema.statistics where table_schema = 'keycloak' order by 1, 2, 3";

const LOGINS: &str = "select user, host, account_locked from mysql.user order by 1, 2";

#[test]
fn keycloak_on_mysql_is_tried_rolled_back_and_upgraded() -> Result<()> {
    let bed = KeycloakOnMySql::start()?;
    let mut site = Site::start(&bed, env!("CARGO_BIN_EXE_otlp-receiver"))?;
    let ask = |sql| bed.mysql.ask(sql);
    let change_sets = || ask("select count(*) from keycloak.DATABASECHANGELOG");
    let (structure, logins) = (ask(STRUCTURE)?, ask(LOGINS)?);

    let file = format!("/opt/keycloak/{NEW}/conf/keycloak.conf");
    let trial = |change: &str, code| {
        for member in bed.hosts() {
            member.run(WITHIN, &["sh", "-c", change, &file])?.ok()?;
        }
        let tried = bed.hosts()[0].run(WITHIN, &site.argv(OLA, &["trial", "--to", NEW]))?;
        ensure!(tried.code == code, "{tried:?}");
        Ok(site.json(&bed, 0, &["trial", "--json"])?["trials"]["main"]["report"].take())
    };
    let broken = trial(MISCONFIGURE, 3)?;
    ensure!(broken["errors"].to_string().contains("proxy-headers"), "{broken:#}");
    let sound = trial("umount $0", 0)?;
    ensure!(sound["start"] == "healthy", "{sound:#}");
    ensure!(ask(STRUCTURE)? == structure && ask(LOGINS)? == logins, "the trial changed production");
    println!(
        "MySQL {}: trial passed, production unchanged at {} change sets",
        ask("select version()")?,
        change_sets()?
    );

    ask(BREAK)?;
    let kept = bed.with_people("broken", ACCOUNTS, || {
        site.begin(&bed)?;
        site.told(&bed, WITHIN, &["may be partly migrated", "lockkeeper rollback"])?;
        ensure!(ask(STRUCTURE)? != structure, "the migration failed before it changed anything");
        ensure!(site.as_person(&bed, 0, OLA, &["retry"])?.code == 4, "a retry is refused");
        println!("broken migration: halted at {} change sets", change_sets()?);
        site.operator(&bed, &["restore", "--reason", "the disk is full"])?;
        site.ends(&bed, WITHIN, "restored")
    })?;
    ensure!(ask(STRUCTURE)? == structure && ask(LOGINS)? == logins && bed.versions()? == [OLD; 3]);
    println!(
        "rollback: {OLD} on all nodes, {} change sets, all {kept} acknowledged accounts kept",
        change_sets()?
    );

    ask("drop trigger keycloak.no_room")?;
    let kept = bed.with_people("good", ACCOUNTS, || {
        site.begin(&bed)?;
        site.ends(&bed, WITHIN, "completed")
    })?;
    ensure!(
        ask("select version from keycloak.MIGRATION_MODEL order by update_time")? == format!("{OLD}\n{NEW}")
    );
    let twice =
        ask("select id from keycloak.DATABASECHANGELOG group by id, author, filename having count(*) > 1")?;
    ensure!(twice.is_empty(), "applied twice: {twice}");
    ensure!(ask(LOGINS)? == logins && bed.versions()? == [NEW; 3]);
    println!(
        "upgrade: {NEW} on all nodes, {} change sets, all {kept} acknowledged accounts kept",
        change_sets()?
    );
    site.stop_agents()?;
    bed.passed();
    Ok(())
}
