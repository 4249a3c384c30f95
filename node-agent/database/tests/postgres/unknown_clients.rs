//! Sessions nobody expected, declared infrastructure, superusers, and what the lockout revokes.

use crate::contract::unknown_clients::blocked;
use crate::engine::*;
use lockkeeper_agent::host::Precheck;
use lockkeeper_core::cluster::Infrastructure;
use lockkeeper_database::DatabaseAdapter;
use std::process::{Child, Stdio};

/// A session that stays until it is ended.
pub struct Session(Child);

impl Session {
    pub fn open(bed: &Bed, user: &str, program: &str) -> Self {
        Self::open_at(bed, user, program, Some("127.0.0.1"))
    }

    /// `host`: none for the server's socket.
    fn open_at(bed: &Bed, user: &str, program: &str, host: Option<&str>) -> Self {
        let child = bed
            .server
            .psql(user, "appdb")
            .env("PGAPPNAME", program)
            .args(host.into_iter().flat_map(|host| ["-h", host]))
            .args(["-q", "-c", "select pg_sleep(600)"])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let there = format!(
            "select count(*) from pg_stat_activity where usename = '{user}' and application_name = '{program}'"
        );
        wait_for("the session is there", || bed.server.sql("postgres", &there) != "0");
        Self(child)
    }

    pub fn was_ended(&mut self) -> bool {
        self.0.try_wait().unwrap().is_some()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_node_is_named_and_left_alone() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut forgotten = Session::open(&bed, "app", "old node");
    for what in [Do::Quiet, Do::LockOut, Do::Backup] {
        let told = blocked(&executor, what).await;
        assert_eq!(told.code, "LK5202", "{what:?}");
        for part in ["forgotten-node", "address 127.0.0.1", "program \"old node\"", "login app", "since 20"] {
            assert!(told.text.contains(part), "{part:?} is not in {:?}", told.text);
        }
        assert!(told.remedy.contains("exclude --address"));
    }
    assert!(!forgotten.was_ended());
    assert_eq!(bed.logins(), "app,lockkeeper,postgres,reporting");
    assert!(
        bed.server.sql("postgres", "select count(*) from pg_database where datname = 'lockkeeper'") == "0"
    );
}

/// Two unknown clients, one on the server's own host: only the one whose address a person gave up is ended,
/// and not before it is the only one.
#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_client_is_ended_only_where_its_address_is_given_up() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.permitted.insert("127.0.0.1".parse().unwrap());
    let mut given_up = Session::open(&bed, "app", "old node");
    let console = Session::open_at(&bed, "app", "console", None);
    for what in [Do::Quiet, Do::LockOut] {
        match executor.precheck(&rollout.work("n1", what, token(8))).await {
            Precheck::Blocked(blocked) => assert!(blocked.text.contains("address local"), "{}", blocked.text),
            other => panic!("{what:?}: {other:?}"),
        }
    }
    assert!(!given_up.was_ended());
    // The server would not notice before the statement ends that its client is gone.
    let end =
        "select count(pg_terminate_backend(pid)) from pg_stat_activity where application_name = 'console'";
    wait_for("the console to leave", || bed.server.sql("postgres", end) == "0");
    drop(console);
    rollout.step(&executor, "n1", Do::Quiet, token(8)).await;
    wait_for("it is ended", || given_up.was_ended());
    // One that comes back in between is ended by the lockout.
    let mut again = Session::open(&bed, "app", "old node");
    rollout.step(&executor, "n1", Do::LockOut, token(9)).await;
    wait_for("it is ended again", || again.was_ended());
}

#[tokio::test(flavor = "multi_thread")]
async fn who_can_write_is_read_from_the_catalog() {
    let bed = Bed::new();
    // A column privilege, a definer function, a role to switch to without inheriting: each makes a writer.
    bed.server.sql(
        "appdb",
        "grant update (body) on record to reporting;
         create role sneak login password 'sneak-secret';
         create function behind() returns void language sql security definer as 'delete from record where false';
         alter function behind() owner to appowner; revoke execute on function behind() from public;
         grant execute on function behind() to sneak;
         create role switcher login noinherit password 'switcher-secret' in role appowner",
    );
    let executor = bed.adapter("n1");
    for user in ["reporting", "sneak", "switcher"] {
        let _session = Session::open(&bed, user, "x");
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
    spec.infrastructure.push(declare("app", "127.0.0.1", "agent"));
    let executor = bed.adapter_for("n1", spec.clone());
    let mut monitor = Session::open(&bed, "reporting", "exporter");
    let mut agent = Session::open(&bed, "app", "agent");
    let mut rollout = Rollout::new("c-1");
    let lockout = rollout.step(&executor, "n1", Do::LockOut, token(9)).await;
    assert_eq!(rollout.captured.as_deref(), Some(TAKEN));
    assert!(bed.can_enter("reporting") && bed.can_enter("app"), "a tool that stays may also come back");
    assert!(lockout.evidence.contains("reporting (declared, verified read-only)"), "{}", lockout.evidence);
    assert!(
        lockout.evidence.contains("app (declared with host and program, can write)"),
        "{}",
        lockout.evidence
    );
    assert!(!monitor.was_ended() && !agent.was_ended());
    // The same login from another program is no infrastructure.
    let mut other = Session::open(&bed, "app", "something else");
    let work = Rollout::new("c-1").work("n1", Do::LockOut, token(9));
    executor.perform(&work).await.unwrap();
    wait_for("the other program is ended", || other.was_ended());
    assert!(!agent.was_ended());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undeclared_superuser_blocks_the_lockout() {
    let bed = Bed::new();
    let mut spec = bed.spec.clone();
    spec.infrastructure.clear();
    let executor = bed.adapter_for("n1", spec);
    let told = blocked(&executor, Do::LockOut).await;
    assert_eq!(told.code, "LK5209");
    assert!(told.text.contains("postgres"), "{}", told.text);
    let failure = act_refused(&executor, &Rollout::new("c-1").work("n1", Do::LockOut, token(9))).await;
    assert_eq!(failure.code, "LK5209");
    assert_eq!(bed.logins(), "app,lockkeeper,postgres,reporting");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_appears_after_the_lockout_is_ended_and_halts() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    // A superuser whose login stays, but whose session is not the declared one.
    let mut intruder = Session::open_as_superuser(&bed, "night script");
    let failure = act_refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await;
    assert_eq!(failure.code, "LK5211");
    assert!(failure.text.contains("night script"), "{failure}");
    wait_for("the intruder is ended", || intruder.was_ended());
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
}

/// A migration takes an hour; the lockout is checked throughout.
#[tokio::test(flavor = "multi_thread")]
async fn who_comes_in_during_the_upgrade_is_ended_and_told() {
    let bed = Bed::new();
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&migrator, "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    let work = rollout.work("n2", Do::CreateLogin, token(20));
    migrator.watch(&work).await.unwrap();
    let mut intruder = Session::open_as_superuser(&bed, "night script");
    let refusal = migrator.watch(&work).await.unwrap_err();
    assert!(refusal.code.is_breach() && refusal.text.contains("night script"), "{refusal}");
    wait_for("the intruder is ended", || intruder.was_ended());
    // Its client hears of that before the server takes it off the list.
    let there = "select count(*) from pg_stat_activity where application_name = 'night script'";
    wait_for("the intruder is gone", || bed.server.sql("postgres", there) == "0");
    migrator.watch(&work).await.unwrap();
    // Somebody gets in by the migration's own privileges, which cannot be revoked without stopping it.
    bed.server.sql("postgres", "grant lk_main_1_20 to reporting");
    let refusal = migrator.watch(&work).await.unwrap_err();
    assert!(refusal.code.is_breach() && refusal.text.contains("reporting can log in"), "{refusal}");

    // An agent that was overtaken while it slept ends no session: that is now up to its successor.
    bed.server.sql("postgres", "revoke lk_main_1_20 from reporting");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    let mut rollout = rollout.granted("n3", token(30));
    rollout.step(&bed.adapter("n3"), "n3", Do::CreateLogin, token(30)).await;
    rollout.step(&executor, "n1", Do::Admit, token(30)).await;
    let mut other = Session::open_as_superuser(&bed, "somebody");
    let refusal = migrator.watch(&work).await.unwrap_err();
    assert!(!refusal.code.is_breach(), "{refusal}");
    assert!(!other.was_ended());
}

impl Session {
    fn open_as_superuser(bed: &Bed, program: &str) -> Self {
        let child = bed
            .server
            .psql("postgres", "appdb")
            .env("PGAPPNAME", program)
            .args(["-q", "-c", "select pg_sleep(600)"])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let there = format!("select count(*) from pg_stat_activity where application_name = '{program}'");
        wait_for("the session is there", || bed.server.sql("postgres", &there) != "0");
        Self(child)
    }
}
