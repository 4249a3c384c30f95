//! The migration's login: what it can do, what is left of it afterwards, and which operations are refused.

use super::bed::*;
use crate::contract::{cycle::upgrade, fence::open_grant};
use lockkeeper_agent::host::Postcheck;
use lockkeeper_database::DatabaseAdapter;
use secrecy::ExposeSecret;

/// The attempt's password, which only the migrating node has.
async fn password(bed: &Bed, rollout: &Rollout) -> String {
    let values =
        bed.adapter("n2").migration_values(&rollout.work("n2", Do::CreateLogin, token(20))).await.unwrap();
    values["credential.password"].expose_secret().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_migration_has_its_database_and_cannot_unlock() {
    let bed = Bed::new();
    // An underscore in a grant would stand for any letter.
    bed.server.sql("", "create database app_b; create database appXb");
    let mut spec = bed.spec.clone();
    spec.name = "app_b".into();
    let (executor, migrator) = (bed.adapter_for("n1", spec.clone()), bed.adapter_for("n2", spec));
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&migrator, "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    let password = password(&bed, &rollout).await;
    let tries = |sql: &str| {
        let mut client = bed.server.client("lk_main_1_20", "");
        client.env("MYSQL_PWD", &password).args(["-e", sql]).output().unwrap().status.success()
    };
    assert!(tries("create table app_b.t (n int); drop table app_b.t"));
    for forbidden in [
        "alter user app@'%' account unlock",
        "create user friend",
        "create table appXb.t (n int)",
        "select * from lockkeeper.door_1",
        "select * from mysql.global_priv",
    ] {
        assert!(!tries(forbidden), "{forbidden}");
    }
    // Only the migrating node has the password: the fencing table and the server's log have the verifier at most.
    assert!(!bed.server.log().contains(&password));
}

/// Views and routines act as who made them, and break when that account goes.
#[tokio::test(flavor = "multi_thread")]
async fn an_account_that_views_act_as_is_kept_and_locked() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = open_grant(&bed, 20).await;
    let password = password(&bed, &rollout).await;
    let mut tool = bed.server.client("lk_main_1_20", "appdb");
    tool.env("MYSQL_PWD", &password).args(["-e", "create view young as select count(*) from record"]);
    assert!(tool.output().unwrap().status.success());
    // A schema that cannot be read does not keep the grant open; it is told and leaves no verdict.
    rollout.inputs.insert("schema.main.query".into(), "select nothing".into());
    let closed = rollout.step(&executor, "n1", Do::Close, token(20)).await;
    assert!(closed.evidence.contains("kept, cannot log in"), "{}", closed.evidence);
    assert!(closed.evidence.contains("the schema cannot be read"), "{}", closed.evidence);
    assert!(closed.outputs.is_empty());
    assert!(!tool.output().unwrap().status.success());
    rollout.step(&executor, "n1", Do::Open, token(30)).await;
    let read =
        bed.server.client("reporting", "appdb").args(["-NBe", "select * from young"]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&read.stdout).trim(), "500");
    assert_eq!(bed.logins(), "app,lockkeeper,other,reporting,root");
}

/// An event goes on without a session of whoever made it.
#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_the_migration_leaves_keeps_the_grant_from_being_proven_closed() {
    let bed = Bed::with(&["--event-scheduler=ON"]);
    let executor = bed.adapter("n1");
    let rollout = open_grant(&bed, 20).await;
    let mut tool = bed.server.client("lk_main_1_20", "appdb");
    tool.env("MYSQL_PWD", password(&bed, &rollout).await);
    tool.args(["-e", "create event late on schedule every 1 day do delete from record"]);
    assert!(tool.output().unwrap().status.success());
    let work = rollout.work("n1", Do::Close, token(20));
    executor.perform(&work).await.unwrap();
    let after = format!("{:?}", executor.postcheck(&work).await);
    assert!(after.contains("LK5202") && after.contains("event appdb.late"), "{after}");
    bed.server.sql("appdb", "drop event late");
    assert!(matches!(executor.postcheck(&work).await, Postcheck::Proven(_)));
}

/// What the upgrade needs outside its database comes from a role, which must not be able to lift the lockout.
#[tokio::test(flavor = "multi_thread")]
async fn the_owners_role_is_the_migrations_too() {
    let bed = Bed::new();
    bed.server.sql(
        "",
        "create role upgrader with admin lockkeeper@'%'; grant select on elsewhere.* to upgrader; create table elsewhere.t (n int)",
    );
    let mut spec = bed.spec.clone();
    spec.owner = "upgrader".into();
    let executor = bed.adapter_for("n1", spec);
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    bed.server.sql("", "grant create user on *.* to upgrader");
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await, "LK5214");
    bed.server.sql("", "revoke create user on *.* from upgrader");
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    let mut tool = bed.server.client("lk_main_1_20", "elsewhere");
    tool.env("MYSQL_PWD", password(&bed, &rollout).await);
    assert!(tool.args(["-e", "select * from t"]).output().unwrap().status.success());
    upgrade(&bed.adapter("n2"), &rollout.work("n2", Do::CreateLogin, token(20))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_temporary_login_requires_tls_if_the_application_does() {
    let bed = Bed::new();
    bed.server.sql("", "alter user app@'%' require ssl");
    let (executor, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1").granted("n2", token(20)));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    assert_eq!(bed.server.sql("", "select ssl_type from mysql.user where user = 'lk_main_1_20'"), "ANY");
}
