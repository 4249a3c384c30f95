//! Check, trial, a broken migration, its restore and an upgrade, on the major version that `LOCKKEEPER_POSTGRES` names.
//! `tests/run database-versions` runs them on each. What only newer servers have is left out on older ones.

use super::{bed::*, schemas::restored_rollout};
use crate::contract::cycle::upgrade;
use async_trait::async_trait;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{cluster::BackupMethod, plan::trial::BackupChoice};
use lockkeeper_database::{
    Copied, DatabaseAdapter, Means, ProgramEnd, ProgramRun, Programs, engines::postgres::Postgres,
};
use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

fn as_application(bed: &Bed, sql: &str) {
    let mut psql = bed.server.psql("app", "appdb");
    let output =
        psql.args(["-q", "-v", "ON_ERROR_STOP=1", "-c", "set role appowner", "-c", sql]).output().unwrap();
    assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Leaves the administrator the rights that docs/how-to/databases.md names for a managed server.
pub fn without_superuser(bed: &Bed) {
    let option = if major() >= 16 { "with admin option" } else { "" };
    let rights = format!(
        "alter role lockkeeper nosuperuser createrole createdb;
         grant appowner, pg_read_all_stats, pg_signal_backend to lockkeeper {option};
         alter role app in database appdb reset all"
    );
    bed.server.sql("postgres", &rights);
}

/// What `check` finds wrong.
pub async fn blocked(adapter: &Postgres) -> Vec<Failure> {
    let entered = adapter.enter_as_upgrader().await;
    let acts = adapter.capabilities().await.into_iter().map(|(_, seen)| seen);
    acts.chain(entered).filter_map(Result::err).collect()
}

async fn all_the_way(bed: &Bed) {
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
    assert_eq!(blocked(&executor).await, []);
    let copier = executor.copier().unwrap();
    assert!(matches!(copier.copy(None, &|_| {}).await.unwrap(), Copied::Ready(_)));
    copier.clean().await.unwrap();

    let oracle = bed.dump_oracle();
    restored_rollout(bed, |member| bed.adapter(member)).await;
    oracle.same().unwrap();

    let mut rollout = Rollout::new("c-1").granted("n2", token(60));
    rollout.id.0 += 1;
    for (what, index) in [(Do::LockOut, 51), (Do::Backup, 52), (Do::Prove, 53)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    rollout.step(&migrator, "n2", Do::CreateLogin, token(60)).await;
    rollout.step(&executor, "n1", Do::Admit, token(60)).await;
    upgrade(&migrator, &rollout.work("n2", Do::CreateLogin, token(60))).await;
    rollout.step(&executor, "n1", Do::Close, token(60)).await;
    rollout.step(&executor, "n1", Do::Open, token(65)).await;
    assert_eq!(executor.query_value(SCHEMA).await.unwrap(), "26");
    assert!(bed.can_enter("app"));
}

async fn with_every_feature(method: BackupMethod, superuser: bool) {
    let mut bed = Bed::new();
    if method == BackupMethod::Copy {
        bed.back_up_by_copy();
    }
    let (major, lines) = (major(), include_str!("versions.sql").lines().skip(1));
    for (number, (since, sql)) in lines.map(|line| line.split_once(' ').unwrap()).enumerate() {
        if major >= since.parse().unwrap() {
            as_application(&bed, &format!("create schema s{number}; set search_path = s{number}; {sql}"));
        }
    }
    if !superuser {
        bed.reset_public_schema();
        without_superuser(&bed);
    }
    all_the_way(&bed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dump_with_a_superuser() {
    with_every_feature(BackupMethod::Dump, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dump_without_a_superuser() {
    with_every_feature(BackupMethod::Dump, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_with_a_superuser() {
    with_every_feature(BackupMethod::Copy, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_without_a_superuser() {
    with_every_feature(BackupMethod::Copy, false).await;
}

/// Before version 15, a server that may have standbys or base backups cannot copy safely.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_is_refused_or_not_chosen_where_the_log_would_not_carry_it() {
    let mut bed = Bed::new();
    bed.spec.backup_method = BackupMethod::Auto;
    assert_eq!(matches!(choice(&bed.adapter("n1")).await, Some(BackupChoice::Copy { .. })), major() >= 15);
    bed.spec.backup_method = BackupMethod::Copy;
    let codes = Vec::from_iter(blocked(&bed.adapter("n1")).await.into_iter().map(|failure| failure.code));
    assert_eq!(codes, vec!["LK5228"; usize::from(major() < 15)]);
}

/// Runs the statements that the refusals of `check` print, until it has none.
async fn follow_the_advice(bed: &Bed) {
    for _ in 0..3 {
        let Some(failure) = blocked(&bed.adapter("n1")).await.into_iter().next() else { return };
        assert_eq!(failure.code, "LK5217", "{failure}");
        bed.server.sql("postgres", failure.text.split_once(" run: ").expect(&failure.text).1);
    }
    panic!("the advice does not help");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rights_that_check_prints_are_enough() {
    let bed = Bed::new();
    bed.reset_public_schema();
    bed.server.sql("postgres", "alter role lockkeeper nosuperuser");
    assert_ne!(blocked(&bed.adapter("n1")).await, []);
    follow_the_advice(&bed).await;
    all_the_way(&bed).await;
}

/// Before 15 the schema `public` of a new database belongs to a superuser, and from 15 on to the database's owner.
#[tokio::test(flavor = "multi_thread")]
async fn privileges_on_public_that_a_dump_cannot_restore_are_found_by_check() {
    let mut bed = Bed::new();
    bed.server.sql("appdb", "grant usage on schema public to reporting");
    without_superuser(&bed);
    bed.spec.backup_method = BackupMethod::Dump;
    let codes: Vec<String> =
        blocked(&bed.adapter("n1")).await.into_iter().map(|failure| failure.code).collect();
    assert_eq!(codes, if major() < 15 { vec!["LK5222"] } else { vec![] });
    bed.back_up_by_copy();
    all_the_way(&bed).await;
}

/// From 16 on CREATEROLE is not enough to give another role its setting back.
#[tokio::test(flavor = "multi_thread")]
async fn a_setting_that_a_restore_could_not_give_back_is_found_by_check() {
    let mut bed = Bed::new();
    bed.back_up_by_copy();
    without_superuser(&bed);
    bed.server.sql("postgres", "alter role reporting in database appdb set statement_timeout = '5s'");
    assert_eq!(blocked(&bed.adapter("n1")).await.len(), usize::from(major() >= 16));
    follow_the_advice(&bed).await;
    all_the_way(&bed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_its_foreign_key_would_refuse_is_told_from_one_that_fits() {
    let bed = Bed::new();
    // Equal only by the key's own operator.
    bed.server.sql(
        "appdb",
        "create schema types; grant usage on schema types to public; create extension citext schema types",
    );
    as_application(
        &bed,
        "create table person (name types.citext primary key); create table pet (owner types.citext references person);
         insert into person values ('Ada'); insert into pet values ('ADA')",
    );
    assert_eq!(blocked(&bed.adapter("n1")).await, []);
    let unfit = if major() >= 18 {
        as_application(&bed, include_str!("versions.sql").lines().last().unwrap().split_once(' ').unwrap().1);
        "insert into stay values ('[1,2)', '[2026-02-20,2026-03-02)')"
    } else {
        "insert into pet values ('Bea')"
    };
    bed.server.sql("appdb", &format!("set session_replication_role = replica; {unfit}"));
    let codes: Vec<String> =
        blocked(&bed.adapter("n1")).await.into_iter().map(|failure| failure.code).collect();
    assert_eq!(codes, ["LK5228"]);
}

/// From 17 on a trigger can run at each login. Before, the same site has none.
#[tokio::test(flavor = "multi_thread")]
async fn lockkeepers_logins_fire_no_login_trigger() {
    let bed = Bed::new();
    as_application(&bed, "create table logins (who text)");
    if major() >= 17 {
        // The test's own looks are not noted.
        let trigger = "
            create function note_login() returns event_trigger security definer language plpgsql as $$ begin
                if session_user <> 'postgres' then insert into public.logins values (session_user); end if; end $$;
            create event trigger note_login on login execute function note_login()";
        bed.server.sql("appdb", trigger);
    }
    all_the_way(&bed).await;
    let ours = "select count(*) from logins where who = 'lockkeeper' or who ~ '^lk_main_0_'";
    assert_eq!(bed.server.sql("appdb", ours), "0");
    assert_eq!(
        bed.server.sql("appdb", "select count(*) from logins where who = 'app'"),
        u8::from(major() >= 17).to_string()
    );
}

/// Notes which programs run, and lets them claim a version.
struct Claiming {
    version: u32,
    ran: Mutex<Vec<PathBuf>>,
}

#[async_trait]
impl Programs for Claiming {
    async fn run(&self, mut run: ProgramRun) -> Result<ProgramEnd, String> {
        let program = PathBuf::from(&run.argv[0]);
        self.ran.lock().unwrap().push(program.clone());
        if run.argv[1] == "--version" {
            let stdout = format!("pg_restore (PostgreSQL) {}.1\n", self.version);
            return Ok(ProgramEnd { status: Some(0), stdout, stderr: String::new() });
        }
        run.argv[0] = bin().join(program.file_name().unwrap()).display().to_string();
        Direct.run(run).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_programs_of_the_servers_version_are_taken_and_too_new_ones_are_refused() {
    let bed = Bed::new();
    let check = async |directory: &str, version| {
        let programs = Arc::new(Claiming { version, ran: Mutex::default() });
        let means = Means { bin: directory.into(), programs: programs.clone(), ..bed.means("n1") };
        let acts = Postgres::new(main_database(), bed.spec.clone(), means).own_capabilities().await;
        let codes: Vec<String> = acts.into_iter().filter_map(|(_, seen)| Some(seen.err()?.code)).collect();
        let mut directories: Vec<PathBuf> =
            programs.ran.lock().unwrap().iter().map(|ran| ran.parent().unwrap().into()).collect();
        directories.dedup();
        (codes, directories)
    };
    let debians = PathBuf::from(format!("/usr/lib/postgresql/{}/bin", major()));
    let usual = if debians.exists() { debians } else { PathBuf::new() };
    assert_eq!(check("", major()).await, (vec![], vec![usual]));
    assert_eq!(check("/opt/pg", major()).await, (vec![], vec![Path::new("/opt/pg").into()]));
    assert_eq!(check("/opt/pg", 18).await.0, vec!["LK5220"; usize::from(major() < 17)]);
}
