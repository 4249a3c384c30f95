//! Sessions nobody expected, declared infrastructure, administrators, events, and what the lockout revokes.

use super::bed::*;
use crate::contract::unknown_clients::blocked;
use lockkeeper_core::cluster::Infrastructure;
use lockkeeper_database::DatabaseAdapter;

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_node_is_named_and_left_alone_until_its_address_is_given_up() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut forgotten = Session::open(&bed, "app");
    for what in [Do::Quiet, Do::LockOut, Do::Backup] {
        let told = blocked(&executor, what).await;
        assert_eq!(told.code, "LK5202", "{what:?}");
        for part in ["forgotten-node", "address 127.0.0.1", "program \"mysql\"", "login app", "in Query for"]
        {
            assert!(told.text.contains(part), "{part:?} is not in {:?}", told.text);
        }
        assert!(told.remedy.contains("exclude --address"));
    }
    assert!(!forgotten.was_ended());
    assert_eq!(bed.logins(), "app,lockkeeper,other,reporting,root");
    assert_eq!(bed.databases("lockkeeper"), "");

    let mut rollout = Rollout::new("c-1");
    rollout.permitted.insert("127.0.0.1".parse().unwrap());
    rollout.step(&executor, "n1", Do::Quiet, token(8)).await;
    wait_for("it is ended", || forgotten.was_ended());
    // One that comes back in between is ended by the lockout.
    let mut again = Session::open(&bed, "app");
    rollout.step(&executor, "n1", Do::LockOut, token(9)).await;
    wait_for("it is ended again", || again.was_ended());
}

/// A server that looks names up tells names; a person gives up an address.
#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_told_as_an_address() {
    let bed = Bed::with(&["--skip-name-resolve=0"]);
    let _forgotten = Session::open(&bed, "app");
    let told = blocked(&bed.adapter("n1"), Do::Quiet).await;
    assert!(told.text.contains("address 127.0.0.1"), "{}", told.text);
}

#[tokio::test(flavor = "multi_thread")]
async fn who_can_write_is_read_from_the_privileges() {
    let bed = Bed::new();
    // A column privilege, a routine that acts as its maker, a role that is not the default one, a pattern.
    bed.server.sql(
        "appdb",
        "create user column_wise@'%' identified by 'column_wise-secret'; grant update (body) on record to column_wise@'%';
         create user sneak@'%' identified by 'sneak-secret'; create procedure behind() delete from record where id < 0;
         grant execute on procedure behind to sneak@'%';
         create role keeper; grant insert on appdb.* to keeper;
         create user switcher@'%' identified by 'switcher-secret'; grant select on appdb.metadata to switcher@'%';
         grant keeper to switcher@'%';
         create user pattern@'%' identified by 'pattern-secret'; grant delete on `app%`.* to pattern@'%';
         create user runner@'%' identified by 'runner-secret'; grant select, execute on *.* to runner@'%'",
    );
    let executor = bed.adapter("n1");
    for user in ["column_wise", "sneak", "switcher", "pattern", "runner"] {
        let _session = Session::open(&bed, user);
        let told = blocked(&executor, Do::Quiet).await;
        assert!(told.text.contains(&format!("login {user}")), "{user}: {}", told.text);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn declared_infrastructure_is_tolerated_only_as_declared() {
    let bed = Bed::new();
    let declare = |login: &str, host: &str, program: &str| Infrastructure {
        login: login.into(),
        host: host.into(),
        program: program.into(),
    };
    let mut spec = bed.spec.clone();
    spec.infrastructure.push(declare("reporting", "", ""));
    spec.infrastructure.push(declare("app", "127.0.0.1", "mysql"));
    let executor = bed.adapter_for("n1", spec.clone());
    let (mut monitor, mut agent) = (Session::open(&bed, "reporting"), Session::open(&bed, "app"));
    let mut rollout = Rollout::new("c-1");
    let lockout = rollout.step(&executor, "n1", Do::LockOut, token(9)).await;
    assert_eq!(rollout.captured.as_deref(), Some(r#"{"logins":[]}"#));
    assert!(lockout.evidence.contains("reporting@% (declared, verified read-only)"), "{}", lockout.evidence);
    assert!(
        lockout.evidence.contains("app@% (declared with host and program, can write)"),
        "{}",
        lockout.evidence
    );
    assert!(!monitor.was_ended() && !agent.was_ended());
    // The same login as another program is no infrastructure.
    spec.infrastructure[2].program = "agent".into();
    let work = Rollout::new("c-1").work("n1", Do::LockOut, token(10));
    bed.adapter_for("n1", spec).perform(&work).await.unwrap();
    wait_for("the other program is ended", || agent.was_ended());
    assert!(!monitor.was_ended());
}

/// Without `performance_schema` nobody knows what a session calls itself.
#[tokio::test(flavor = "multi_thread")]
async fn a_declared_writer_whose_program_is_not_told_is_an_unknown_client() {
    let bed = Bed::with(&["--performance-schema=0"]);
    let mut spec = bed.spec.clone();
    spec.infrastructure.push(Infrastructure {
        login: "app".into(),
        host: "127.0.0.1".into(),
        program: "mysql".into(),
    });
    let _agent = Session::open(&bed, "app");
    let told = blocked(&bed.adapter_for("n1", spec), Do::Quiet).await;
    assert!(told.text.contains("login app"), "{}", told.text);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undeclared_administrator_blocks_the_lockout() {
    let bed = Bed::new();
    let mut spec = bed.spec.clone();
    spec.infrastructure.clear();
    let executor = bed.adapter_for("n1", spec);
    let told = blocked(&executor, Do::LockOut).await;
    assert_eq!(told.code, "LK5209");
    assert!(told.text.contains("root@localhost"), "{}", told.text);
    let failure = act_refused(&executor, &Rollout::new("c-1").work("n1", Do::LockOut, token(9))).await;
    assert_eq!(failure.code, "LK5209");
    assert_eq!(bed.logins(), "app,lockkeeper,other,reporting,root");
}

/// The scheduler writes without a session.
#[tokio::test(flavor = "multi_thread")]
async fn an_event_is_an_unknown_client_while_the_scheduler_runs() {
    let bed = Bed::with(&["--event-scheduler=ON"]);
    // Also from another database, as whoever may write here.
    bed.server.sql(
        "elsewhere",
        "create definer = app@'%' event nightly on schedule every 1 day do delete from appdb.record",
    );
    let executor = bed.adapter("n1");
    for what in [Do::Quiet, Do::LockOut, Do::Backup] {
        let told = blocked(&executor, what).await;
        assert_eq!(told.code, "LK5202", "{what:?}");
        assert!(told.text.contains("event elsewhere.nightly"), "{}", told.text);
    }
    bed.server.sql("", "set global event_scheduler = off");
    Rollout::new("c-1").step(&executor, "n1", Do::LockOut, token(9)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_appears_after_the_lockout_is_ended_and_halts() {
    let bed = Bed::new();
    let mut spec = bed.spec.clone();
    // Its account stays, but its session is not the declared one.
    spec.infrastructure.push(Infrastructure {
        login: "reporting".into(),
        host: "10.0.0.1".into(),
        program: String::new(),
    });
    let executor = bed.adapter_for("n1", spec);
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    let mut intruder = Session::open(&bed, "reporting");
    let failure = act_refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await;
    assert_eq!(failure.code, "LK5211");
    assert!(failure.text.contains("login reporting"), "{failure}");
    wait_for("the intruder is ended", || intruder.was_ended());
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;

    // And during the migration.
    let work = rollout.work("n2", Do::CreateLogin, token(20));
    executor.watch(&work).await.unwrap();
    let mut again = Session::open(&bed, "reporting");
    let refusal = executor.watch(&work).await.unwrap_err();
    assert!(refusal.code.is_breach() && refusal.text.contains("login reporting"), "{refusal}");
    wait_for("the intruder is ended again", || again.was_ended());
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_accounts_to_capture_are_refused_before_anything_changes() {
    let bed = Bed::new();
    let accounts = (1..=200).map(|n| format!("quite_a_long_login_name_{n}")).collect::<Vec<_>>().join(", ");
    bed.server.sql("", &format!("create user {accounts}; grant select on appdb.* to {accounts}"));
    let executor = bed.adapter("n1");
    let work = Rollout::new("c-1").work("n1", Do::LockOut, token(9));
    assert_eq!(refused(&executor, &work).await, "LK5210");
    assert_eq!(act_refused(&executor, &work).await.code, "LK5210");
    let locked = "select count(*) from mysql.global_priv where user like 'quite%' and json_value(priv, '$.account_locked')";
    assert_eq!(bed.server.sql("", locked), "0");
}

/// The server lists it under the trigger's definer.
#[tokio::test(flavor = "multi_thread")]
async fn a_migration_inside_a_trigger_of_the_application_is_no_unknown_client() {
    use crate::{contract::other_writes::Watched, engine::client};
    use lockkeeper_core::rollout::other_writes::{OtherWrites, WATCH};

    for definer in ["app@'%'", "app@'10.0.0.5'"] {
        let bed = Bed::new();
        bed.server.sql(
            "appdb",
            &format!(
                "create user app@'10.0.0.5' identified by 'app-secret'; grant all on appdb.* to app@'10.0.0.5';
                 create definer = {definer} trigger slow before update on part for each row set @slept = sleep(600)"
            ),
        );
        let mut site = Watched::migrating(bed, &[WATCH]).await;
        let create_login = site.rollout.work("n2", Do::CreateLogin, token(20));
        let login = credential(&site.bed.adapter("n2"), &create_login).await;
        let mut tool =
            client(&login, "update part set record = 1").stderr(std::process::Stdio::null()).spawn().unwrap();
        let sleeping = "select count(*) from information_schema.processlist where state = 'User sleep'";
        wait_for("the trigger runs", || site.bed.server.sql("", sleeping) == "1");
        site.bed.adapter("n2").watch(&create_login).await.unwrap();
        assert!(tool.try_wait().unwrap().is_none(), "{definer}");
        assert_eq!(site.others(Do::Close, 20).await, OtherWrites::None, "{definer}");
        assert!(!tool.wait().unwrap().success(), "closing the attempt ends it");
    }
}
