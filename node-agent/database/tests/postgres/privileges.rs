//! Who may connect to the database is restored as it was, whatever that was, and whoever locked it.

use super::bed::*;
use crate::contract::cycle::upgrade;
use lockkeeper_agent::host::{Postcheck, Precheck};
use lockkeeper_database::DatabaseAdapter;

/// Logins that may enter now, of those that a test makes.
fn inside(bed: &Bed, logins: &[&str]) -> Vec<String> {
    let may = logins.iter().filter(|login| bed.can_enter(login)).map(|login| (*login).to_owned()).collect();
    let there = format!("select count(*) from pg_stat_activity where usename in ('{}')", logins.join("', '"));
    wait_for("they have left", || bed.server.sql("postgres", &there) == "0");
    may
}

#[tokio::test(flavor = "multi_thread")]
async fn privileges_of_every_kind_come_back() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    bed.server.sql(
        "postgres",
        "create role desk login password 'desk-secret'; create role \"night's \"\"shift\"\"\" login;
         create role staff; create role clerk login password 'clerk-secret' in role staff",
    );
    let logins = ["app", "reporting", "desk", "clerk"];
    let mut at = 100;
    for statements in [
        "select 1",
        "revoke connect on database appdb from public",
        "grant connect, temporary on database appdb to staff; grant create on database appdb to \"night's \"\"shift\"\"\"",
        "grant connect on database appdb to desk with grant option; grant connect on database appdb to app with grant option",
        "set role desk; grant connect on database appdb to reporting with grant option; reset role; set role reporting;
         grant connect on database appdb to staff; grant connect on database appdb to \"night's \"\"shift\"\"\"",
        "revoke all on database appdb from appowner",
        "revoke all on database appdb from public",
        "alter database appdb is_template true",
    ] {
        bed.server.sql("postgres", statements);
        let before = (bed.privileges(), inside(&bed, &logins));
        let mut rollout = Rollout::new("c-1").granted("n2", token(at + 5));
        rollout.step(&executor, "n1", Do::LockOut, token(at)).await;
        assert_eq!(inside(&bed, &logins), Vec::<String>::new(), "{statements}");
        rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(at + 5)).await;
        rollout.step(&executor, "n1", Do::Admit, token(at + 5)).await;
        let work = rollout.work("n2", Do::CreateLogin, token(at + 5));
        bed.adapter("n2").migration_values(&work).await.unwrap();
        rollout.step(&executor, "n1", Do::Close, token(at + 5)).await;
        let opened = rollout.step(&executor, "n1", Do::Open, token(at + 9)).await;
        assert_eq!(opened.read_back, rollout.captured, "{statements}");
        assert_eq!((bed.privileges(), inside(&bed, &logins)), before, "{statements}");
        at += 20;
    }
}

/// A privilege for each of a thousand logins is more than the log takes; the fencing table keeps it.
#[tokio::test(flavor = "multi_thread")]
async fn however_many_may_connect_the_log_gets_a_short_text() {
    let bed = Bed::new();
    bed.server.sql(
        "postgres",
        "revoke connect on database appdb from public;
         do $$ begin for n in 1..500 loop
             execute format('create role %1$I login; grant connect on database appdb to %1$I', 'quite_a_long_login_name_' || n);
         end loop; end $$",
    );
    let before = bed.privileges();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    assert!(rollout.captured.as_ref().unwrap().len() < 100, "{:?}", rollout.captured);
    let may = "select count(*) from pg_roles where rolcanlogin and not rolsuper and has_database_privilege(oid, 'appdb', 'connect')";
    assert_eq!(bed.server.sql("postgres", may), "0");
    // The same rollout locks again, and a late undo finds what an earlier one restored.
    let captured = rollout.captured.clone();
    rollout.step(&executor, "n1", Do::LockOut, token(15)).await;
    assert_eq!(rollout.captured, captured);
    for at in [16, 17] {
        let opened = rollout.step(&executor, "n1", Do::Open, token(at)).await;
        assert_eq!(opened.read_back, captured);
        assert_eq!(bed.privileges(), before);
    }
}

/// A lockout as an earlier build made it: logins are disabled, and the fencing table and the log say so.
#[tokio::test(flavor = "multi_thread")]
async fn a_lockout_by_an_older_build_is_lifted() {
    let bed = Bed::new();
    let (executor, before) = (bed.adapter("n1"), (bed.logins(), bed.privileges()));
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::Open, token(13)).await;
    let captured = r#"{"logins":["app","reporting"]}"#;
    let lockout = |index: u32| {
        bed.server.sql("postgres", "alter role app nologin; alter role reporting nologin");
        let row = format!("update ledger_1.door set state = 'shut', idx = {index}, captured = '{captured}'");
        bed.server.sql("lockkeeper", &row);
    };
    lockout(14);
    rollout.captured = Some(captured.to_owned());
    // The agents were replaced in the middle: a grant goes on behind it.
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    upgrade(&bed.adapter("n2"), &rollout.work("n2", Do::CreateLogin, token(20))).await;
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    assert!(!bed.can_enter("app"));
    let opened = rollout.step(&executor, "n1", Do::Open, token(30)).await;
    assert_eq!(opened.read_back.as_deref(), Some(captured));
    assert_eq!((bed.logins(), bed.privileges()), before);
    assert!(bed.can_enter("app") && bed.can_enter("reporting"));
    // This build locks it once more, as before a restore; the log keeps what was captured first.
    lockout(34);
    let work = rollout.work("n1", Do::LockOut, token(35));
    assert!(matches!(executor.precheck(&work).await, Precheck::Ready { .. }));
    executor.perform(&work).await.unwrap();
    assert!(matches!(executor.postcheck(&work).await, Postcheck::Proven(_)));
    let opened = rollout.step(&executor, "n1", Do::Open, token(36)).await;
    assert_eq!(opened.read_back.as_deref(), Some(captured));
    assert_eq!((bed.logins(), bed.privileges()), before);
}

/// An upgrade's tool is the owner, and some grant privileges on the database; so do people.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_given_during_a_lockout_lets_nobody_in_and_is_not_lost() {
    let bed = Bed::new();
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
    bed.server.sql(
        "postgres",
        "revoke connect on database appdb from public; grant connect on database appdb to app",
    );
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&migrator, "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    let work = rollout.work("n2", Do::CreateLogin, token(20));
    let grant = "set role appowner; grant connect on database appdb to reporting, app";
    bed.server.sql("postgres", grant);
    assert!(bed.can_enter("app"));
    let inside = "select count(*) from pg_stat_activity where usename = 'app'";
    wait_for("it has left", || bed.server.sql("postgres", inside) == "0");
    migrator.watch(&work).await.unwrap();
    assert!(!bed.can_enter("app") && !bed.can_enter("reporting"));
    // The last moment before the grant is closed counts as well.
    bed.server.sql("postgres", grant);
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    assert!(!bed.can_enter("app") && !bed.can_enter("reporting"));
    let opened = rollout.step(&executor, "n1", Do::Open, token(30)).await;
    assert_eq!(opened.read_back, rollout.captured);
    assert!(bed.can_enter("app") && bed.can_enter("reporting"));
}

/// A privilege reaches the members of a role: a declared tool whose members would come in with it is kept out, too.
#[tokio::test(flavor = "multi_thread")]
async fn nobody_follows_a_declared_login_through_the_lockout() {
    let bed = Bed::new();
    bed.server.sql("postgres", "create role friend login password 'friend-secret' in role reporting");
    let mut spec = bed.spec.clone();
    spec.infrastructure.push(lockkeeper_core::cluster::Infrastructure {
        login: "reporting".into(),
        host: String::new(),
        program: String::new(),
    });
    let executor = bed.adapter_for("n1", spec);
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    assert!(!bed.can_enter("friend") && !bed.can_enter("reporting"));
    rollout.step(&executor, "n1", Do::Open, token(15)).await;
    assert!(bed.can_enter("friend") && bed.can_enter("reporting"));
}

/// A full log is the server's harm as well.
#[tokio::test(flavor = "multi_thread")]
async fn the_servers_log_gets_no_warning() {
    let bed = Bed::new();
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::Quiet, token(12)).await;
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&migrator, "n2", Do::CreateLogin, token(20)).await;
    for (what, index) in [(Do::Admit, 20), (Do::Close, 20), (Do::Open, 30)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    let log = std::fs::read_to_string(bed.server.sockets().join("log")).unwrap();
    let warnings: Vec<&str> = log.lines().filter(|line| line.contains("WARNING")).collect();
    assert_eq!(warnings, Vec::<&str>::new());
}
