//! The holder: what it can do, what is left of it afterwards, and which acts are refused.

use super::{bed::*, cycle::upgrade};
use lockkeeper_agent::host::{Postcheck, Precheck};
use lockkeeper_database::DatabaseAdapter;
use secrecy::ExposeSecret;

async fn open_grant(bed: &Bed, index: u64) -> Rollout {
    let mut rollout = Rollout::new("c-1").granted("n2", token(index));
    rollout.step(&bed.adapter("n1"), "n1", Do::Shut, token(index - 6)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::Mint, token(index)).await;
    rollout.step(&bed.adapter("n1"), "n1", Do::Admit, token(index)).await;
    rollout
}

/// The password of the grant, as only the holder's host has it.
async fn password(bed: &Bed, rollout: &Rollout) -> String {
    let values = bed.adapter("n2").holder_values(&rollout.work("n2", Do::Mint, token(20))).await.unwrap();
    values["credential.password"].expose_secret().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_holder_has_its_database_and_cannot_open_the_door() {
    let bed = Bed::new();
    // An underscore in a grant would stand for any letter.
    bed.server.sql("", "create database app_b; create database appXb");
    let mut spec = bed.spec.clone();
    spec.name = "app_b".into();
    let (executor, holder) = (bed.adapter_for("n1", spec.clone()), bed.adapter_for("n2", spec));
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::Shut, token(14)).await;
    rollout.step(&holder, "n2", Do::Mint, token(20)).await;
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
    // The secret is nowhere but on the holder's host: the ledger and the server's log have the verifier at most.
    assert!(!bed.server.log().contains(&password));
}

#[tokio::test(flavor = "multi_thread")]
async fn stale_tokens_are_refused_at_every_act() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = open_grant(&bed, 20).await;
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    let mut next = Rollout::new("c-1").granted("n3", token(40));
    next.step(&bed.adapter("n3"), "n3", Do::Mint, token(40)).await;
    next.step(&executor, "n1", Do::Admit, token(40)).await;
    let before = bed.logins();
    for (what, at, code) in [
        (Do::Shut, 14, "LK5201"),
        (Do::Admit, 20, "LK5207"),
        (Do::Close, 20, "LK5201"),
        (Do::Open, 30, "LK5201"),
    ] {
        let work = rollout.work("n1", what, token(at));
        assert_eq!(refused(&executor, &work).await, code, "{what:?}");
        assert_eq!(act_refused(&executor, &work).await.code, code, "{what:?}");
        assert!(!matches!(executor.postcheck(&work).await, Postcheck::Proven(_)), "{what:?}");
    }
    // Nor may the door open while the grant is open, whatever the token.
    let work = next.work("n1", Do::Open, token(90));
    assert_eq!(refused(&executor, &work).await, "LK5206");
    assert_eq!(act_refused(&executor, &work).await.code, "LK5206");
    assert_eq!(bed.logins(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grant_closed_before_it_opened_never_opens() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::Shut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::Mint, token(20)).await;
    // Somebody else's account of that name is left alone.
    bed.server.sql("", "create user lk_main_1_20@'%' identified by 'lk_main_1_20-secret'");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    let work = rollout.work("n1", Do::Admit, token(20));
    assert_eq!(refused(&executor, &work).await, "LK5207");
    assert_eq!(act_refused(&executor, &work).await.code, "LK5207");
    assert!(bed.logins().contains("lk_main_1_20"));
    assert!(!bed.can_enter("lk_main_1_20"), "it has no right in the database");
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
async fn an_event_that_the_holder_leaves_keeps_the_grant_from_being_proven_closed() {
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

#[tokio::test(flavor = "multi_thread")]
async fn a_prepared_transaction_of_the_holder_keeps_the_grant_closing() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = open_grant(&bed, 20).await;
    let mut tool = bed.server.client("lk_main_1_20", "appdb");
    tool.env("MYSQL_PWD", password(&bed, &rollout).await);
    let half =
        "xa start 'left'; update record set body = 'half' where id = 1; xa end 'left'; xa prepare 'left'";
    assert!(tool.args(["-e", half]).output().unwrap().status.success());
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Close, token(20))).await.code, "LK5203");
    // Its account is locked all the same, and no further grant opens.
    assert!(!bed.logins().contains("lk_"));
    let mut next = Rollout::new("c-1").granted("n3", token(40));
    next.step(&bed.adapter("n3"), "n3", Do::Mint, token(40)).await;
    assert_eq!(act_refused(&executor, &next.work("n1", Do::Admit, token(40))).await.code, "LK5203");
    bed.server.sql("", "xa rollback 'left'");
    assert_eq!(refused(&executor, &next.work("n1", Do::Admit, token(40))).await, "LK5206");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    next.step(&executor, "n1", Do::Admit, token(40)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_a_grant_is_refused() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    // Without a verifier, with a plain password in its place, without a shut door, by the holder itself.
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await, "LK5212");
    rollout.inputs.insert("grant.main.verifier".into(), "hunter2".into());
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await, "LK5212");
    rollout.step(&bed.adapter("n2"), "n2", Do::Mint, token(20)).await;
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await, "LK5208");
    rollout.step(&executor, "n1", Do::Shut, token(14)).await;
    assert_eq!(refused(&executor, &rollout.work("n2", Do::Admit, token(20))).await, "LK5233");
    // An account of that name that is not ours.
    bed.server.sql("", "create user lk_main_1_20@'%'");
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await.code, "LK5213");
    bed.server.sql("", "drop user lk_main_1_20@'%'");
    // Somebody made an account after the door was shut.
    bed.server.sql("", "create user friend; grant insert on appdb.record to friend");
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await.code, "LK5234");
    bed.server.sql("", "drop user friend");
    // On a host without the secret there are no values for the tool.
    let failure =
        bed.adapter("n4").holder_values(&rollout.work("n4", Do::Mint, token(20))).await.unwrap_err();
    assert_eq!(failure.code, "LK5232");
    assert!(matches!(
        executor.precheck(&rollout.work("n1", Do::Admit, token(20))).await,
        Precheck::Ready { .. }
    ));
}

/// What the upgrade needs beside its database is given by a role, which must not open the door.
#[tokio::test(flavor = "multi_thread")]
async fn the_owners_role_is_the_holders_too() {
    let bed = Bed::new();
    bed.server.sql(
        "",
        "create role upgrader with admin lockkeeper@'%'; grant select on elsewhere.* to upgrader; create table elsewhere.t (n int)",
    );
    let mut spec = bed.spec.clone();
    spec.owner = "upgrader".into();
    let executor = bed.adapter_for("n1", spec);
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::Shut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::Mint, token(20)).await;
    bed.server.sql("", "grant create user on *.* to upgrader");
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await, "LK5214");
    bed.server.sql("", "revoke create user on *.* from upgrader");
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    let mut tool = bed.server.client("lk_main_1_20", "elsewhere");
    tool.env("MYSQL_PWD", password(&bed, &rollout).await);
    assert!(tool.args(["-e", "select * from t"]).output().unwrap().status.success());
    upgrade(&bed.adapter("n2"), &rollout.work("n2", Do::Mint, token(20))).await;
}
