//! The self-test on MariaDB and MySQL.

use super::bed::*;
use crate::self_test::*;
use lockkeeper_database::self_test::CheckOutcome;
use std::path::PathBuf;

/// Databases, accounts with their locks, and privileges on databases.
fn state(bed: &Bed) -> String {
    bed.server.sql(
        "",
        "show databases; select user, host, coalesce(json_value(priv, '$.account_locked'), '0') from mysql.global_priv order by 1, 2;
         select user, db from mysql.db order by 1, 2",
    )
}

/// These accounts can enter every database, so an ordinary lockout would refuse to begin, or lock them and end their sessions.
#[tokio::test(flavor = "multi_thread")]
async fn two_runs_at_once_pass_and_leave_the_servers_other_accounts_alone() {
    let bed = Bed::new();
    bed.server.sql(
        "",
        "create user monitor@'%' identified by 'monitor-secret'; grant select on *.* to monitor@'%';
         create user loader@'%' identified by 'loader-secret'; grant insert, select on `lk%`.* to loader@'%';
         grant select on appdb.* to loader@'%'",
    );
    let before = state(&bed);
    let mut sessions = ["monitor", "loader", "app", "root"].map(|user| Session::open(&bed, user));
    let during_the_lockout = |check: &str| {
        assert!(check != "backup" || (bed.can_enter("monitor") && bed.can_enter("loader")));
        Then::Continue
    };
    let (one, other) =
        tokio::join!(watched(&bed.spec, PathBuf::new(), during_the_lockout), run(&bed.spec, PathBuf::new()));
    assert_passed(&one.unwrap());
    assert_passed(&other);
    assert!(!sessions.iter_mut().any(Session::was_ended));
    assert_eq!(state(&bed), before);
    a_refusal_is_masked(&bed.spec, PathBuf::new()).await;
    if is_mysql() {
        // As MySQL answers, at random, for an account that does not exist.
        bed.server
            .sql("", "alter user lockkeeper@'%' identified with sha256_password by 'lockkeeper-secret'");
        a_refusal_is_masked(&bed.spec, PathBuf::new()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_withheld_privilege_is_named_with_the_first_check_that_needs_it() {
    let bed = Bed::new();
    let before = state(&bed);
    for (privilege, failed) in [
        ("PROCESS", &["privileges", "end-session"][..]),
        (pick("CONNECTION ADMIN", "CONNECTION_ADMIN"), &["privileges", "end-session"]),
        ("GRANT OPTION", &["privileges", "scratch"]),
        // Nothing is created then.
        ("DROP", &["privileges"]),
    ] {
        let also = if privilege.starts_with("CONNECTION") { ", super" } else { "" };
        bed.server.sql("", &format!("revoke {privilege}{also} on *.* from lockkeeper@'%'"));
        let section = watched(&bed.spec, PathBuf::new(), at("end-session", Then::Interrupt)).await.unwrap();
        assert_eq!(section.missing_privileges, [privilege]);
        assert_eq!(with(&section, CheckOutcome::Failed), failed, "{section:#?}");
        assert_eq!(state(&bed), before, "{privilege}");
        bed.server.sql("", "grant all on *.* to lockkeeper@'%' with grant option");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_early_end_leaves_nothing_and_a_real_lockout_is_kept() {
    let bed = Bed::new();
    nothing_stays_after_an_early_end(&bed.spec, PathBuf::new(), || state(&bed)).await;

    let mut rollout = Rollout::new("c-1");
    rollout.step(&bed.adapter("n1"), "n1", Do::LockOut, token(11)).await;
    let tables =
        ["target", "upgrade_grant", "door", "mark", "audit"].map(|table| format!("select * from {table}_1"));
    let with_fencing = || state(&bed) + &bed.server.sql("lockkeeper", &tables.join("; "));
    nothing_stays_after_an_early_end(&bed.spec, PathBuf::new(), with_fencing).await;
    rollout.step(&bed.adapter("n1"), "n1", Do::Open, token(12)).await;
}
