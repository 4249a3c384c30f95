//! What a restore does to standbys and replication slots.

use super::{bed::*, copied::CONTENT, versions::blocked};
use lockkeeper_core::{cluster::BackupMethod, plan::StepValue, rollout::files::GOES_BACK};
use lockkeeper_kit::managed::IdleSession;

const FAILED: &str = "appdb_failed_set-7";

/// Goes as far as a failed migration.
async fn failed(bed: &Bed) -> Rollout {
    let mut rollout = Rollout::new("c-1");
    for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&bed.adapter("n1"), "n1", what, token(index)).await;
    }
    bed.server.sql("appdb", "delete from record where id > 300");
    rollout.inputs.insert(GOES_BACK.to_owned(), String::new());
    rollout
}

/// What the restore says that it has not brought back.
async fn restore(bed: &Bed, rollout: &mut Rollout, index: u64) -> String {
    let done = rollout.step(&bed.adapter("n1"), "n1", Do::Restore, token(index)).await;
    done.outputs[&StepValue::NotRestored.of(&main_database())].clone()
}

/// Counts the sessions of [`reader`].
const READERS: &str = "select count(*) from pg_stat_activity where application_name = 'reader'";

/// An idle session in the application's database, which is in the way of nothing that the standby replays.
fn reader(standby: &Server) -> IdleSession {
    let mut psql = standby.psql("postgres", "appdb");
    psql.env("PGAPPNAME", "reader");
    let session = IdleSession::of(psql);
    wait_for("the reader is there", || standby.sql("postgres", READERS) == "1");
    session
}

/// Waits for the only standby.
fn catches_up(bed: &Bed) {
    let end = bed.server.sql("postgres", "select pg_current_wal_flush_lsn()");
    let has_replayed = format!("select replay_lsn >= '{end}' from pg_stat_replication");
    wait_for("the standby has replayed", || bed.server.sql("postgres", &has_replayed) == "t");
}

fn rows_of_failed(bed: &Bed) -> String {
    bed.server.sql("postgres", &format!("alter database \"{FAILED}\" allow_connections true"));
    bed.server.sql(FAILED, "select count(*) from record")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_is_not_listed_and_was_cut_off_ends_its_sessions_in_the_failed_database() {
    for method in [BackupMethod::Copy, BackupMethod::Dump] {
        let mut bed = Bed::new();
        bed.spec.backup_method = method;
        // All that shows of it.
        bed.server.admits(
            "host all all 127.0.0.1/32 scram-sha-256\nhost replication postgres 192.0.2.0/24 scram-sha-256",
        );
        let (before, standby) = (bed.server.sql("appdb", CONTENT), Server::standby_of(&bed.server));
        let _reader = reader(&standby);
        let source = |statement: &str| {
            standby.sql("postgres", &format!("alter system {statement}"));
            standby.sql("postgres", "select pg_reload_conf()");
        };
        let link = standby.sql("postgres", "select quote_literal(current_setting('primary_conninfo'))");
        source("set primary_conninfo = ''");
        wait_for("it is cut off", || {
            bed.server.sql("postgres", "select count(*) from pg_stat_replication") == "0"
        });
        bed.server.sql("postgres", "alter system set wal_keep_size = '1GB'");
        bed.server.sql("postgres", "select pg_reload_conf()");

        let mut rollout = failed(&bed).await;
        // Each attempt gets a little further.
        let mut attempt = 30;
        while !dies_after(
            &bed.adapter("n1"),
            &rollout.work("n1", Do::Restore, token(attempt)),
            (attempt as u32 - 29) * 30,
        )
        .await
        {
            attempt += 1;
        }
        assert_eq!(restore(&bed, &mut rollout, attempt).await, "");
        source(&format!("set primary_conninfo = {link}"));
        catches_up(&bed);
        wait_for("the reader's session has ended", || standby.sql("postgres", READERS) == "0");
        assert_eq!([standby.sql("appdb", CONTENT), bed.server.sql("appdb", CONTENT)], [before.as_str(); 2]);
        assert_eq!([rows_of_failed(&bed), bed.databases("lk")], ["300", ""]);
    }
}

/// The failed database cannot be dropped then.
#[tokio::test(flavor = "multi_thread")]
async fn with_a_logical_slot_standbys_must_be_listed_and_the_slot_is_named() {
    let mut bed = Bed::new();
    bed.spec.backup_method = BackupMethod::Copy;
    let standby = Server::standby_of(&bed.server);
    catches_up(&bed);
    assert_eq!(blocked(&bed.adapter("n1")).await, []);
    bed.server.sql("appdb", "select pg_create_logical_replication_slot('search', 'pgoutput')");
    let codes = Vec::from_iter(blocked(&bed.adapter("n1")).await.into_iter().map(|failure| failure.code));
    assert_eq!(codes, ["LK5228"]);
    bed.spec.instances.push(format!("127.0.0.1:{}", standby.port));
    assert_eq!(blocked(&bed.adapter("n1")).await, []);

    let mut rollout = failed(&bed).await;
    let _reader = reader(&standby);
    let missing = restore(&bed, &mut rollout, 30).await;
    assert!(
        missing.contains("search") && missing.contains(FAILED) && missing.lines().count() == 1,
        "{missing}"
    );
    wait_for("the reader's session has ended", || standby.sql("postgres", READERS) == "0");
    assert_eq!(bed.server.sql("postgres", "select database from pg_replication_slots"), FAILED);
}
