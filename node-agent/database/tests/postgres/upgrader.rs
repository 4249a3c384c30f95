//! The login of an upgrade: what it finds, how many sessions it may have, and whether the server lets it in at all.

use super::bed::*;
use crate::contract::cycle::upgrade;
use lockkeeper_database::DatabaseAdapter;
use secrecy::ExposeSecret;

/// Opens a migration attempt, and returns the server's answer to its login.
async fn as_upgrader(bed: &Bed, migrator: &dyn DatabaseAdapter, index: u64, sql: &str) -> String {
    let mut rollout = Rollout::new("c-1").granted("n2", token(index));
    let executor = bed.adapter("n1");
    rollout.step(&executor, "n1", Do::LockOut, token(index - 6)).await;
    rollout.step(migrator, "n2", Do::CreateLogin, token(index)).await;
    rollout.step(&executor, "n1", Do::Admit, token(index)).await;
    let values = migrator.migration_values(&rollout.work("n2", Do::CreateLogin, token(index))).await.unwrap();
    let value = |key: &str| values[&format!("credential.{key}")].expose_secret().to_owned();
    let mut psql = bed.server.psql(&value("user"), &value("database"));
    psql.env("PGPASSWORD", value("password")).args(["-Atq", "-h", &value("host"), "-c", sql]);
    let output = psql.output().unwrap();
    assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
    rollout.step(&executor, "n1", Do::Close, token(index)).await;
    rollout.step(&executor, "n1", Do::Open, token(index + 5)).await;
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn it_finds_the_tables_where_the_application_has_them() {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "create schema \"App Schema\" authorization appowner; alter table record set schema \"App Schema\";
         alter role app in database appdb reset search_path; alter role app set search_path = \"App Schema\", public;
         alter role app set application_name = 'it''s the app'; alter role app in database appdb set work_mem = '7MB'",
    );
    let asked = "select count(*) || ' ' || current_setting('work_mem') || ' ' || current_setting('search_path') || ' ' || current_user from record";
    let migrator = bed.adapter("n2");
    assert_eq!(as_upgrader(&bed, &migrator, 20, asked).await, r#"500 7MB "App Schema", public appowner"#);
    // A schema that is called as the login is.
    bed.server.sql(
        "appdb",
        "alter role app reset search_path; create schema app authorization appowner; alter table \"App Schema\".record set schema app",
    );
    assert_eq!(as_upgrader(&bed, &migrator, 40, asked).await, "500 7MB app, public appowner");
    let left = "select count(*) from pg_db_role_setting s where not exists (select from pg_roles r where r.oid = s.setrole) and s.setrole <> 0";
    assert_eq!(bed.server.sql("postgres", left), "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn it_may_have_as_many_sessions_as_the_cluster_file_says() {
    let bed = Bed::new();
    let limit = "select rolconnlimit from pg_roles where rolname = session_user";
    assert_eq!(as_upgrader(&bed, &bed.adapter("n2"), 20, limit).await, "100");
    let mut spec = bed.spec.clone();
    spec.access.upgrade_connections = Some(250);
    let mut rollout = Rollout::new("c-1").granted("n2", token(40));
    let executor = bed.adapter_for("n1", spec);
    rollout.step(&executor, "n1", Do::LockOut, token(34)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(40)).await;
    let admitted = rollout.step(&executor, "n1", Do::Admit, token(40)).await;
    assert!(admitted.evidence.contains("at most 250 sessions"), "{}", admitted.evidence);
    upgrade(&bed.adapter("n2"), &rollout.work("n2", Do::CreateLogin, token(40))).await;
}

/// What `check` asks of every member that may upgrade.
#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_names_its_users_is_found_by_day() {
    let bed = Bed::new();
    let adapter = bed.adapter("n2");
    bed.server.sql("postgres", "create role lockkeeper_temporary");
    let roles = "select string_agg(rolname, ',' order by rolname) from pg_roles";
    let before = (bed.server.sql("postgres", roles), bed.privileges());
    let told = adapter.enter_as_upgrader().await.unwrap().unwrap();
    assert!(told.contains("can connect") && told.contains("with the settings of app"), "{told}");
    let untouched = "select datacl is null from pg_database where datname = 'appdb'";
    assert_eq!(bed.server.sql("postgres", untouched), "t");

    let named = "host all lockkeeper 127.0.0.1/32 scram-sha-256\nhost appdb app 127.0.0.1/32 scram-sha-256";
    bed.server.admits(named);
    let failure = adapter.enter_as_upgrader().await.unwrap().unwrap_err();
    assert_eq!(failure.code, "LK5217");
    assert!(
        failure.text.contains("no pg_hba.conf entry for host \"127.0.0.1\", user \"lk_main_0_"),
        "{failure}"
    );
    let line = failure.text.split('`').nth(1).unwrap();
    assert_eq!(line, "host  \"appdb\"  +lockkeeper_temporary  127.0.0.1/32  scram-sha-256");
    bed.server.admits(&format!("{line}\n{named}"));
    assert!(adapter.enter_as_upgrader().await.unwrap().unwrap().contains("can connect"));

    // Copies are databases of other names, also for an agent that makes none by day.
    bed.server.admits("host appdb,postgres,lockkeeper all 127.0.0.1/32 scram-sha-256");
    let acts = adapter.own_capabilities().await;
    let (_, rights) = acts.iter().find(|(act, _)| *act == "rights of the login").unwrap();
    let line = rights.as_ref().unwrap_err().text.split('`').nth(1).unwrap();
    assert_eq!(line, "host  all  \"lockkeeper\"  127.0.0.1/32  scram-sha-256");
    bed.server.admits(&format!("host appdb all 127.0.0.1/32 scram-sha-256\n{line}"));
    assert!(adapter.own_capabilities().await.iter().all(|(_, seen)| seen.is_ok()));

    // Where not everybody may connect, the trial needs a privilege of its own, and leaves none.
    bed.server.sql("postgres", "revoke connect on database appdb from public");
    let privileges = bed.privileges();
    adapter.enter_as_upgrader().await.unwrap().unwrap();
    assert_eq!(bed.privileges(), privileges);
    bed.server.sql("postgres", "grant connect on database appdb to public");
    assert_eq!((bed.server.sql("postgres", roles), bed.privileges()), before);
}

/// A database may belong to somebody else than its tables.
#[tokio::test(flavor = "multi_thread")]
async fn a_login_that_could_change_no_table_is_found_by_day() {
    let bed = Bed::new();
    bed.server.sql("postgres", "create role steward; alter database appdb owner to steward");
    let entered = async |owner: &str| {
        let spec = lockkeeper_core::cluster::DatabaseSpec { owner: owner.into(), ..bed.spec.clone() };
        bed.adapter_for("n2", spec).enter_as_upgrader().await.unwrap()
    };
    let refused = entered("").await.unwrap_err();
    assert!(refused.code == "LK5228" && refused.text.contains("belong to appowner"), "{refused}");
    entered("appowner").await.unwrap();
    bed.server.sql("appdb", "create table public.audit (id int)");
    let told = entered("appowner").await.unwrap();
    assert!(told.contains("cannot change what belongs to postgres"), "{told}");
}

/// What psql does with the temporary login in a database.
async fn in_database(bed: &Bed, rollout: &Rollout, database: &str, sql: &str) -> bool {
    let values =
        bed.adapter("n2").migration_values(&rollout.work("n2", Do::CreateLogin, token(20))).await.unwrap();
    let value = |key: &str| values[&format!("credential.{key}")].expose_secret().to_owned();
    let mut psql = bed.server.psql(&value("user"), database);
    psql.env("PGPASSWORD", value("password")).args(["-h", &value("host"), "-c", sql]);
    psql.output().unwrap().status.success()
}

#[tokio::test(flavor = "multi_thread")]
async fn it_writes_to_another_database_only_if_that_admits_it_too() {
    const WRITE: &str = "begin read write; insert into log values (1); commit";
    let bed = Bed::new();
    bed.server.sql("postgres", "create database audit owner appowner");
    bed.server.sql("audit", "set role appowner; create table log (n int)");
    bed.server.sql("postgres", "create table log (n int); alter table log owner to appowner");
    let audit = bed.adapter_for(
        "n1",
        lockkeeper_core::cluster::DatabaseSpec { name: "audit".into(), ..bed.spec.clone() },
    );
    let (main, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1").granted("n2", token(20)));
    rollout.step(&main, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&main, "n1", Do::Admit, token(20)).await;
    assert!(!in_database(&bed, &rollout, "audit", WRITE).await);
    assert!(in_database(&bed, &rollout, "postgres", "select from pg_database").await);
    assert!(!in_database(&bed, &rollout, "postgres", "insert into log values (1)").await);

    rollout.step(&audit, "n1", Do::LockOut, token(15)).await;
    rollout.step(&audit, "n1", Do::Admit, token(20)).await;
    assert!(in_database(&bed, &rollout, "audit", WRITE).await);
    assert!(in_database(&bed, &rollout, "appdb", "create table added (n int)").await);
    for adapter in [&audit, &main] {
        rollout.step(adapter, "n1", Do::Close, token(20)).await;
    }
    assert_eq!(
        bed.server
            .sql("audit", "select count(*), (select count(*) from pg_roles where rolname ~ '^lk_') from log"),
        "1|0"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_line_for_their_group_admits_the_logins_of_a_trial_and_of_a_migration() {
    let (_, certificate, key) = crate::certificates::certificates();
    let bed = Bed::encrypted(&certificate, &key);
    bed.server.sql("postgres", "create role lockkeeper_temporary");
    bed.server.admits(
        "hostssl all lockkeeper 127.0.0.1/32 scram-sha-256\nhostssl appdb,sameuser +lockkeeper_temporary 127.0.0.1/32 scram-sha-256",
    );
    let copy = super::relay::copied(&bed).await;
    assert!(super::relay::tool(&*copy, "select session_user").await.unwrap().starts_with("lk_trial_"));
    let (executor, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1").granted("n2", token(20)));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    upgrade(&bed.adapter("n2"), &rollout.work("n2", Do::CreateLogin, token(20))).await;
}
