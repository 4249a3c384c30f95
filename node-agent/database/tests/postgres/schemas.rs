//! Schemas as applications have them go through backup, proof, a broken upgrade and the restore. What counts is what
//! PostgreSQL's own programs say before and after.
//!
//! `LOCKKEEPER_SCHEMAS=DIR tests/quick database/postgres real_applications` takes every `*.sql` of a directory. A file is loaded by the
//! application's login; a line `-- admin: STATEMENT` is for a superuser, before.

use super::bed::*;
use crate::dump_oracle::{DumpOracle, all_come_back, applications, schemas};
use lockkeeper_database::{DatabaseAdapter, engines::postgres::Postgres};
use std::path::{Path, PathBuf};

impl Bed {
    /// Loads a file by the application's login, which acts as the owner of the database; its statements for a superuser before.
    fn load(&self, file: &Path) {
        let sql = std::fs::read_to_string(file).unwrap();
        for statement in sql.lines().filter_map(|line| line.strip_prefix("-- admin: ")) {
            self.server.sql("appdb", statement);
        }
        let mut psql = self.server.psql("app", "appdb");
        psql.args(["-q", "-v", "ON_ERROR_STOP=1", "-c", "set role appowner", "-f", file.to_str().unwrap()]);
        let output = psql.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        // What it wrote is in the server's counters afterwards.
        self.server.sql("appdb", "select 1");
    }

    /// Notes how the application's database reads.
    pub fn dump_oracle(&self) -> DumpOracle {
        DumpOracle::new(
            "postgres",
            format!("{}:{}", self.server.sockets().display(), self.server.port),
            self.home(),
        )
    }
}

/// A rollout that ends with a restore: what verification and restore reported. Panics if anything is refused.
pub async fn restored_rollout(bed: &Bed, member: impl Fn(&str) -> Postgres) -> [String; 2] {
    let executor = member("n1");
    for (act, seen) in executor.capabilities().await {
        assert!(seen.is_ok(), "check: {act}: {seen:?}");
    }
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(11)).await;
    rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    let proven = rollout.step(&executor, "n1", Do::Prove, token(13)).await.evidence;
    rollout.step(&member("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    let broken = "create schema half_done create table done (id int); drop table if exists t cascade";
    bed.server.sql(&bed.spec.name, broken);
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    rollout.step(&executor, "n1", Do::Quiet, token(31)).await;
    rollout.step(&executor, "n1", Do::LockOut, token(32)).await;
    let restored = rollout.step(&executor, "n1", Do::Restore, token(33)).await.evidence;
    rollout.step(&executor, "n1", Do::Open, token(34)).await;
    [proven, restored]
}

/// Takes one schema through a rollout that ends with a restore, and returns the oracle's verdict. Panics if
/// anything is refused.
async fn survives(file: PathBuf) -> Result<String, String> {
    let bed = Bed::empty();
    // Passwords are shown elsewhere. Here they would be half of the work of a build that is not optimised.
    bed.server.admits("local all all trust\nhost all all 127.0.0.1/32 trust");
    bed.load(&file);
    let oracle = bed.dump_oracle();
    let before = fingerprint(&bed).await;
    restored_rollout(&bed, |member| bed.adapter(member)).await;
    assert_eq!(fingerprint(&bed).await, before, "the restore changed the fingerprint");
    oracle.same()
}

async fn fingerprint(bed: &Bed) -> String {
    bed.adapter("n1").facts("").await.unwrap().schema
}

#[tokio::test(flavor = "multi_thread")]
async fn the_fingerprint_changes_with_the_structure_only() {
    let bed = Bed::empty();
    for (statement, changes) in [
        ("create table f (id int, name varchar(10)) partition by list (id)", true),
        ("alter table f alter name type varchar(20)", true),
        ("create index on f (name)", true),
        ("create function one() returns int language sql as 'select 1'", true),
        ("create or replace function one() returns int language sql as 'select 2'", true),
        ("create table f1 partition of f for values in (1); insert into f values (1, 'a'); analyze f", false),
        ("grant select on f to public; alter database appdb set search_path = pg_catalog", false),
    ] {
        let before = fingerprint(&bed).await;
        bed.server.sql("appdb", statement);
        assert_eq!(fingerprint(&bed).await != before, changes, "{statement}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_schema_comes_back_from_a_broken_upgrade() {
    let ours = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/postgres/schemas");
    all_come_back(schemas(&ours), survives).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_applications_come_back_from_a_broken_upgrade() {
    all_come_back(applications("postgres"), survives).await;
}

#[test]
fn the_oracle_notices_every_damage() {
    let bed = Bed::new();
    bed.server.sql("appdb", super::damage::MORE);
    let oracle = bed.dump_oracle();
    assert_eq!(oracle.same().map(|said| said[..4].to_owned()), Ok("same".into()));
    let blind = oracle.blind_to(&super::damage::DAMAGES, |damage| {
        bed.server.sql("appdb", damage);
    });
    assert!(blind.is_empty(), "not noticed: {blind:#?}");
}
