//! The self-test, with an administrator who is no superuser.

use super::bed::*;
use crate::self_test::*;
use lockkeeper_core::cluster::BackupMethod;
use lockkeeper_database::self_test::CheckOutcome;

/// With the privileges and the lines of `pg_hba.conf` that the manual asks for.
fn bed() -> Bed {
    let bed = Bed::new();
    let option = if major() >= 16 { " with admin option" } else { "" };
    bed.server.sql(
        "postgres",
        &format!(
            "alter role lockkeeper nosuperuser createrole createdb;
             create role lockkeeper_temporary;
             grant appowner, lockkeeper_temporary, pg_read_all_stats, pg_signal_backend to lockkeeper{option}"
        ),
    );
    bed.server.admits(
        "host all lockkeeper 127.0.0.1/32 scram-sha-256\nhost samerole +lockkeeper_temporary 127.0.0.1/32 scram-sha-256",
    );
    bed
}

/// Databases with their privileges, roles, and memberships.
fn state(bed: &Bed) -> String {
    bed.server.sql(
        "postgres",
        "select concat_ws(' ', datname, datacl, datistemplate) from pg_database
         union all select concat_ws(' ', rolname, rolcanlogin) from pg_roles
         union all select concat_ws(' ', roleid::regrole, member::regrole) from pg_auth_members order by 1",
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn two_runs_at_once_pass_with_either_backup_method_and_leave_nothing() {
    let bed = bed();
    let before = state(&bed);
    let by_copy =
        lockkeeper_core::cluster::DatabaseSpec { backup_method: BackupMethod::Copy, ..bed.spec.clone() };
    let (dumped, copied) = tokio::join!(run(&bed.spec, bin()), run(&by_copy, bin()));
    assert_passed(&dumped);
    assert_passed(&copied);
    assert!(dumped.version.starts_with(&format!("{}.", major())), "{}", dumped.version);
    assert_eq!(state(&bed), before);
    a_refusal_is_masked(&bed.spec, bin()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_withheld_privilege_is_named_with_the_first_check_that_needs_it() {
    let bed = bed();
    for (privilege, take, give, needed_by) in [
        ("CREATEROLE", "alter role lockkeeper nocreaterole", "alter role lockkeeper createrole", "scratch"),
        ("CREATEDB", "alter role lockkeeper nocreatedb", "alter role lockkeeper createdb", "scratch"),
        ("pg_signal_backend", "revoke pg_signal_backend from lockkeeper", "select", "end-session"),
    ] {
        bed.server.sql("postgres", take);
        let before = state(&bed);
        let section = watched(&bed.spec, bin(), at("end-session", Then::Interrupt)).await.unwrap();
        assert_eq!(section.missing_privileges, [privilege]);
        assert_eq!(with(&section, CheckOutcome::Failed), ["privileges", needed_by], "{section:#?}");
        assert_eq!(state(&bed), before, "{privilege}");
        bed.server.sql("postgres", give);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_early_end_leaves_nothing_and_a_real_lockout_is_kept() {
    let bed = bed();
    nothing_stays_after_an_early_end(&bed.spec, bin(), || state(&bed)).await;

    let mut rollout = Rollout::new("c-1");
    rollout.step(&bed.adapter("n1"), "n1", Do::LockOut, token(11)).await;
    let tables =
        ["target", "upgrade_grant", "door", "mark", "audit"].map(|table| format!("table ledger_1.{table}"));
    let with_fencing = || state(&bed) + &bed.server.sql("lockkeeper", &tables.join("; "));
    nothing_stays_after_an_early_end(&bed.spec, bin(), with_fencing).await;
    rollout.step(&bed.adapter("n1"), "n1", Do::Open, token(12)).await;
}
