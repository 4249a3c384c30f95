//! Accounts that use other databases of the server too: they go on there, and have everything back afterwards.

use super::{bed::*, restore::paste};
use crate::contract::restore::plan;
use lockkeeper_database::{DatabaseAdapter, dispatch::by_hand};
use std::process::Stdio;

impl Bed {
    /// Whether an account may say something.
    fn may(&self, user: &str, sql: &str) -> bool {
        self.server.client(user, "").args(["-e", sql]).output().unwrap().status.success()
    }

    /// What the server says that somebody may do.
    fn grants(&self, who: &str) -> String {
        self.server.sql("", &format!("show grants for {who}"))
    }
}

/// Privileges of every kind, on the database, on what is in it, by a role and for everybody.
const SHARED: &str = "
    create table elsewhere.t (n int);
    create procedure report() select 1;
    create table gone (n int);
    create role clerk; grant insert on appdb.part to clerk;
    create user web@'%' identified by 'web-secret';
    grant clerk to web@'%';
    grant select, insert on elsewhere.* to web@'%';
    grant select, show view on appdb.* to web@'%' with grant option;
    grant update (body), select (id, body) on appdb.record to web@'%';
    grant delete on appdb.gone to web@'%';
    grant execute on procedure appdb.report to web@'%';
    grant select on appdb.metadata to public";

#[tokio::test(flavor = "multi_thread")]
async fn an_account_goes_on_in_other_databases_during_the_lockout() {
    let bed = Bed::new();
    bed.server.sql("appdb", SHARED);
    let who = ["web@'%'", "clerk", "public", "other@'%'", "app@'%'"];
    let before = who.map(|who| bed.grants(who));
    let executor = bed.adapter("n1");
    // It works in another database all the time.
    let mut billing = bed.server.client("web", "elsewhere");
    let hold = "select get_lock('end of month', 0), sleep(600)";
    let mut holds = bed
        .server
        .client("root", "")
        .args(["-e", hold])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    wait_for("its work is held up", || bed.server.sql("", "select is_used_lock('end of month')") != "NULL");
    let wrote = "start transaction; insert into t values (5); select get_lock('end of month', 600); commit";
    let mut billing = billing.args(["-e", wrote]).stdout(Stdio::null()).spawn().unwrap();
    let there = "select count(*) from information_schema.processlist where user = 'web' and info like 'select get_lock%'";
    wait_for("it works there", || bed.server.sql("", there) == "1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::Quiet, token(11)).await;
    // Its transaction might hold a write in this database, so the lockout waits for its end.
    for attempt in [12, 13] {
        let refused = act_refused(&executor, &rollout.work("n1", Do::LockOut, token(attempt))).await;
        assert!(refused.code == "LK5226" && refused.text.contains("of web in elsewhere"), "{refused}");
    }
    bed.server.sql("", &format!("kill {}", bed.server.sql("", "select is_used_lock('end of month')")));
    holds.wait().unwrap();
    assert!(billing.wait().unwrap().success(), "it was ended");
    assert_eq!(bed.server.sql("elsewhere", "select * from t"), "5");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    assert!(bed.may("web", "insert into elsewhere.t values (1); select * from elsewhere.t"));
    for here in [
        "select * from appdb.record",
        "set role clerk; insert into appdb.part values (77, 1)",
        "call appdb.report()",
        "use appdb",
    ] {
        assert!(!bed.may("web", here), "{here}");
    }
    assert!(
        !bed.may("other", "select * from appdb.metadata") && bed.may("other", "select * from elsewhere.t")
    );
    assert!(bed.logins().ends_with("lockkeeper,other,root,web"), "{}", bed.logins());
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    // What the upgrade drops takes its privileges along, or keeps them for the next of its name.
    bed.server.sql("appdb", "drop procedure report; drop table gone");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    let opened = rollout.step(&executor, "n1", Do::Open, token(30)).await;
    assert_eq!(opened.read_back, rollout.captured);
    let report = "\nGRANT EXECUTE ON PROCEDURE `appdb`.`report` TO `web`@`%`";
    assert_eq!(sorted(&bed.grants(who[0])), sorted(&before[0].replace(report, "")));
    for (who, before) in who.iter().zip(&before).skip(1) {
        assert_eq!(sorted(&bed.grants(who)), sorted(before), "{who}");
    }
    assert!(
        bed.may("web", "select * from appdb.record; set role clerk; insert into appdb.part values (77, 1)")
    );
}

/// The same for the same privileges: the server tells lines and columns in any order.
fn sorted(lines: &str) -> Vec<Vec<&str>> {
    let mut lines: Vec<Vec<&str>> = lines
        .lines()
        .map(|line| {
            let mut words: Vec<&str> = line.split([' ', ',', '(', ')']).collect();
            words.sort_unstable();
            words
        })
        .collect();
    lines.sort_unstable();
    lines
}

/// Every act is cut somewhere, and done again.
#[tokio::test(flavor = "multi_thread")]
async fn privileges_survive_a_crash_in_the_middle_of_taking_and_giving() {
    let bed = Bed::new();
    bed.server.sql("appdb", SHARED);
    let before = bed.grants("web@'%'");
    let executor = bed.adapter("n1");
    let mut cut = 0;
    for (round, polls) in (1..=8).map(|n| n * 9).enumerate() {
        let at = 40 + 10 * round as u64;
        let mut rollout = Rollout::new("c-1");
        for (what, index) in [(Do::LockOut, at), (Do::Open, at + 5)] {
            cut += u32::from(!dies_after(&executor, &rollout.work("n1", what, token(index)), polls).await);
            wait_for("its sessions to end", || {
                let ours = "select count(*) from information_schema.processlist where user = 'lockkeeper'";
                bed.server.sql("", ours) == "0"
            });
            rollout.step(&executor, "n1", what, token(index + 1)).await;
            assert_eq!(
                bed.may("web", "select * from appdb.record"),
                what == Do::Open,
                "{what:?} after {polls} polls"
            );
        }
        assert_eq!(sorted(&bed.grants("web@'%'")), sorted(&before), "after {polls} polls");
    }
    assert!(cut > 6, "only {cut} acts were cut, so the test says little");
}

/// Without any agent, what `emergency show` prints is enough.
#[tokio::test(flavor = "multi_thread")]
async fn the_lines_of_the_sheet_give_privileges_back() {
    let bed = Bed::new();
    bed.server.sql("appdb", SHARED);
    let before = bed.grants("web@'%'");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    assert_ne!(sorted(&bed.grants("web@'%'")), sorted(&before));
    std::fs::write(bed.home().join(".lockkeeper.cnf"), "[client]\npassword=\"lockkeeper-secret\"\n").unwrap();
    for line in by_hand::open(&plan(&bed.spec), &main_database(), rollout.captured.as_deref()) {
        paste(&bed, &line);
    }
    assert_eq!(sorted(&bed.grants("web@'%'")), sorted(&before));
    assert!(bed.can_enter("app"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_repairs_of_doctor_end_an_attempt_and_a_lockout() {
    let bed = Bed::new();
    bed.server.sql("appdb", SHARED);
    let (grants, logins, executor) = (bed.grants("web@'%'"), bed.logins(), bed.adapter("n1"));
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    std::fs::write(bed.home().join(".lockkeeper.cnf"), "[client]\npassword=\"lockkeeper-secret\"\n").unwrap();
    paste(&bed, &executor.servers().await.unwrap().lockouts[0].logins["lk_main_1_20"]);
    let lockout = executor.servers().await.unwrap().lockouts.remove(0);
    assert!(lockout.logins.is_empty() && lockout.ended.is_none(), "{lockout:?}");
    paste(&bed, &lockout.unlock);
    assert_eq!(executor.servers().await.unwrap().lockouts, []);
    assert_eq!(sorted(&bed.grants("web@'%'")), sorted(&grants));
    assert_eq!(bed.logins(), logins);
}

/// Earlier builds locked accounts, whatever else they used: such a lockout can be lifted.
#[tokio::test(flavor = "multi_thread")]
async fn a_lockout_by_an_earlier_build_is_lifted() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    assert_eq!(rollout.captured.as_deref(), Some(r#"{"logins":["app@%","reporting@%"]}"#));
    // As it is then: locked, and with something else to do.
    bed.server.sql("", "grant select on elsewhere.* to app@'%'; drop table if exists lockkeeper.taken_1");
    assert!(!bed.logins().contains("app"));
    rollout.step(&executor, "n1", Do::LockOut, token(15)).await;
    let opened = rollout.step(&executor, "n1", Do::Open, token(20)).await;
    assert_eq!(opened.read_back, rollout.captured);
    assert!(bed.can_enter("app") && bed.can_enter("reporting"));
}

/// An account with privileges on every database could only be locked out of all of them.
#[tokio::test(flavor = "multi_thread")]
async fn who_is_let_in_by_privileges_on_several_databases_is_named_by_day() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    bed.server
        .sql("", "create table elsewhere.t (n int); create user report@'%' identified by 'report-secret'");
    for wide in ["grant select, insert on *.* to report@'%'", "grant select on `%`.* to report@'%'"] {
        bed.server.sql("", wide);
        let acts = executor.capabilities().await;
        let (_, seen) = acts.iter().find(|(act, _)| *act == "lock out all clients").unwrap();
        let told = seen.clone().unwrap_err();
        assert!(told.code == "LK5209" && told.text.contains("report@%"), "{wide}: {told}");
        assert_eq!(
            refused(&executor, &Rollout::new("c-1").work("n1", Do::LockOut, token(9))).await,
            "LK5209"
        );
        bed.server.sql("", "revoke all privileges, grant option from report@'%'");
    }
    assert!(bed.logins().contains("report"));
    // Where there is nothing else to use, a lock harms nobody.
    bed.server.sql("", "grant select on *.* to report@'%'; drop database elsewhere");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::LockOut, token(9)).await;
    assert!(rollout.captured.as_deref().unwrap().contains(r#""report@%""#));
    rollout.step(&executor, "n1", Do::Open, token(10)).await;
    assert!(bed.can_enter("report"));
}

/// A view acts with the privileges of who made it, also for the upgrade.
#[tokio::test(flavor = "multi_thread")]
async fn who_a_view_acts_as_keeps_its_privileges_and_is_locked() {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "grant select on elsewhere.* to app@'%'; create definer = app@'%' view theirs as select * from part",
    );
    let executor = bed.adapter("n1");
    let acts = executor.capabilities().await;
    let (_, seen) = acts.iter().find(|(act, _)| *act == "lock out all clients").unwrap();
    assert!(seen.as_ref().unwrap().ends_with("have them as definer: app@%"), "{seen:?}");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    assert!(!bed.logins().contains("app"));
    assert_eq!(bed.server.sql("appdb", "select count(*) from theirs"), "50");
    rollout.step(&executor, "n1", Do::Open, token(15)).await;
    assert!(bed.can_enter("app"));
}

/// Dropping a routine drops the privileges on it, and a restore drops every routine.
#[tokio::test(flavor = "multi_thread")]
async fn privileges_on_routines_come_back_with_a_restore() {
    let bed = Bed::new();
    bed.server.sql("appdb", SHARED);
    bed.server.sql("appdb", "grant execute on function twice to reporting@'%'; grant execute on procedure report to app@'%' with grant option");
    let who = ["web@'%'", "clerk", "public", "reporting@'%'", "app@'%'"];
    let before = who.map(|who| bed.grants(who));
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    bed.server.sql("appdb", "drop procedure report; update metadata set value = '24'");
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert!(!bed.may("web", "call appdb.report()"), "nobody may run it before the door is open");
    rollout.step(&executor, "n1", Do::Open, token(34)).await;
    for (who, before) in who.iter().zip(&before) {
        assert_eq!(sorted(&bed.grants(who)), sorted(before), "{who}");
    }
    assert!(bed.may("web", "call appdb.report()"));
}
