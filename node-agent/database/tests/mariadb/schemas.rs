//! A schema goes all the way: copied for a trial, saved, proven, broken by an upgrade, and restored; the server's own dump reads the same before and
//! after. `LOCKKEEPER_SCHEMAS=DIR tests/quick database/mariadb real_applications` does it with every `.sql` file of a directory.

use super::bed::*;
use crate::dump_oracle::{DumpOracle, all_come_back, applications, schemas};
use lockkeeper_core::rollout::files::GOES_BACK;
use lockkeeper_database::{Copied, DatabaseAdapter};
use regex::bytes::Regex;
use secrecy::ExposeSecret;
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

/// What the first line of a statement for a superuser begins with; it is said before the others.
const ADMIN: &str = "-- admin: ";

/// The same for one that is said after the others.
const ADMIN_LAST: &str = "-- admin, last: ";

/// The directory of our own schemas for the server that is tested.
pub fn ours() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/mariadb").join(pick("schemas", "schemas/mysql"))
}

/// Notes how the application's database reads.
pub fn dump_oracle(bed: &Bed) -> DumpOracle {
    DumpOracle::new(engine(), bed.server.socket().display().to_string(), bed.home())
}

/// Fills the application's database with a file alone, by the application's account.
pub fn fill(bed: &Bed, file: &Path) {
    let text = fs::read_to_string(file).unwrap();
    for statement in text.lines().filter_map(|line| line.strip_prefix(ADMIN)) {
        bed.server.sql("", statement);
    }
    bed.server.sql("", "drop database appdb; create database appdb character set utf8mb4");
    // A dump names whoever made its views and routines.
    let own = Regex::new(r"DEFINER=`root`@`localhost`")
        .unwrap()
        .replace_all(&fs::read(file).unwrap(), b"")
        .into_owned();
    let loaded = bed.home().join("schema.sql");
    fs::write(&loaded, own).unwrap();
    if is_mysql() {
        // Icinga DB sets innodb_strict_mode.
        bed.server.sql("", "grant session_variables_admin on *.* to app");
    }
    let output = bed.server.client("app", "appdb").stdin(File::open(loaded).unwrap()).output().unwrap();
    assert!(output.status.success(), "{}: {}", file.display(), String::from_utf8_lossy(&output.stderr));
    for statement in text.lines().filter_map(|line| line.strip_prefix(ADMIN_LAST)) {
        bed.server.sql("appdb", statement);
    }
}

/// Drops and changes whatever it can, with the migration's login.
async fn vandalise(bed: &Bed, rollout: &Rollout) {
    let values =
        bed.adapter("n2").migration_values(&rollout.work("n2", Do::CreateLogin, token(20))).await.unwrap();
    let everything = "
        select concat('delete from `', replace(table_name, '`', '``'), '`;') from information_schema.tables
            where table_schema = 'appdb' and table_type not in ('VIEW', 'SEQUENCE')
        union all select concat('alter table `', replace(table_name, '`', '``'), '` add column broken int;') from information_schema.tables
            where table_schema = 'appdb' and table_type not in ('VIEW', 'SEQUENCE')
        union all select concat('drop view `', replace(table_name, '`', '``'), '`;') from information_schema.views where table_schema = 'appdb'
        union all select concat('drop sequence `', table_name, '`;') from information_schema.tables
            where table_schema = 'appdb' and table_type = 'SEQUENCE'
        union all select concat('drop ', routine_type, ' `', routine_name, '`;') from information_schema.routines where routine_schema = 'appdb'";
    let statements = format!(
        "set foreign_key_checks = 0; create table half_done (n int);\n{}",
        bed.server.sql("", everything)
    );
    let mut client = bed.server.client("lk_main_1_20", "appdb");
    client.env("MYSQL_PWD", values["credential.password"].expose_secret());
    // Not every kind of table takes every change.
    client.args(["--force", "-e", &statements]).output().unwrap();
    assert!(bed.server.sql("appdb", "show tables").contains("half_done"), "the upgrade did nothing");
}

/// Whether a schema comes back: the oracle's verdict, or what was refused.
async fn comes_back(file: PathBuf) -> Result<String, String> {
    let bed = Bed::new();
    fill(&bed, &file);
    all_the_way(&bed).await
}

/// The same with every table that can be copied as a file.
async fn comes_back_by_files(file: PathBuf) -> Result<String, String> {
    let bed = Bed::with(&["--table-definition-cache=4000"]).by_files(0);
    fill(&bed, &file);
    all_the_way(&bed).await
}

/// The same of what a bed holds.
pub async fn all_the_way(bed: &Bed) -> Result<String, String> {
    let oracle = dump_oracle(bed);
    let executor = bed.adapter("n1");
    let invokers = "select routine_name from information_schema.routines
        where routine_schema = 'appdb' and routine_type = 'FUNCTION' and security_type = 'INVOKER'";
    for (act, seen) in executor.capabilities().await {
        // A warning, which ulogd's views earn.
        if seen.as_ref().is_err_and(|failure| failure.code == "LK5242")
            && !bed.server.sql("", invokers).trim().is_empty()
        {
            continue;
        }
        seen.map_err(|failure| format!("check, {act}: {failure}"))?;
    }
    let fingerprint = executor.facts("").await.unwrap().schema;
    let copier = executor.copier().unwrap();
    let copied = copier.copy(None, &|_| {}).await.map_err(|refusal| format!("trial: {refusal}"))?;
    if let Copied::NotApart(why) = &copied {
        return Err(format!("trial: {why}"));
    }
    drop(copied);
    copier.clean().await.unwrap();
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    for (what, index) in [(Do::Quiet, 10), (Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.try_step(&executor, "n1", what, token(index)).await?;
    }
    rollout.try_step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await?;
    rollout.try_step(&executor, "n1", Do::Admit, token(20)).await?;
    vandalise(bed, &rollout).await;
    for (what, index) in [(Do::Close, 20), (Do::Restore, 33)] {
        rollout.try_step(&executor, "n1", what, token(index)).await?;
    }
    // That restore has copied the server's copy, as before a second attempt at the migration. A rollback moves it.
    let copy = bed.databases("lk\\_copy");
    if !copy.is_empty() {
        rollout.inputs.insert(GOES_BACK.to_owned(), String::new());
        rollout.try_step(&executor, "n1", Do::Restore, token(34)).await?;
        assert_eq!(bed.databases("lk\\_copy"), "", "the copy was not moved");
    }
    rollout.try_step(&executor, "n1", Do::Open, token(35)).await?;
    assert_eq!(executor.facts("").await.unwrap().schema, fingerprint, "the restore changed the fingerprint");
    oracle.same().map(|same| if copy.is_empty() { same } else { format!("{same}, by files") })
}

#[tokio::test(flavor = "multi_thread")]
async fn every_schema_comes_back_as_it_was() {
    all_come_back(schemas(&ours()), comes_back).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_applications_come_back_as_they_were() {
    all_come_back(applications(engine()), comes_back).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_applications_and_our_schemas_come_back_from_tablespaces() {
    all_come_back([schemas(&ours()), applications(engine())].concat(), comes_back_by_files).await;
}

#[test]
fn the_oracle_notices_every_damage() {
    let bed = Bed::new();
    bed.server.sql("appdb", super::damage::MORE);
    let oracle = dump_oracle(&bed);
    assert_eq!(oracle.same().map(|said| said[..4].to_owned()), Ok("same".into()));
    let mut damages = vec!["revoke execute on procedure report from web@'%'"];
    let planted = super::damage::damages();
    damages.extend(planted.iter().map(|(damage, _)| damage.as_str()));
    let blind = oracle.blind_to(&damages, |damage| {
        bed.server.sql("appdb", &format!("set foreign_key_checks = 0; {damage}"));
    });
    assert!(blind.is_empty(), "not noticed: {blind:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_fingerprint_follows_tables_and_ignores_rows() {
    let bed = Bed::new();
    let fingerprint = async || bed.adapter("n1").facts("").await.unwrap().schema;
    for (statement, changes) in [
        ("create table f (id int auto_increment primary key, name varchar(10))", true),
        ("alter table f modify name varchar(20)", true),
        ("create index by_name on f (name)", true),
        ("insert into f (name) values ('a'); analyze table f", false),
    ] {
        let before = fingerprint().await;
        bed.server.sql("appdb", statement);
        assert_eq!(fingerprint().await != before, changes, "{statement}");
    }
}
