//! What a restore would lose: never less than was written since the unlock.

use super::bed::*;
use std::process::{Command, Stdio};

/// Locks the database and unlocks it, which records the write counters.
async fn reopened(bed: &Bed, rollout: &mut Rollout, index: u64) {
    let executor = bed.adapter("n1");
    rollout.step(&executor, "n1", Do::LockOut, token(index)).await;
    rollout.step(&executor, "n1", Do::Open, token(index + 1)).await;
}

async fn loss(bed: &Bed, rollout: &mut Rollout, index: u64) -> String {
    rollout.step(&bed.adapter("n1"), "n1", Do::Quiet, token(index)).await.outputs["loss.main"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loss_is_counted_in_old_and_new_tables() {
    let (bed, mut rollout) = (Bed::new(), Rollout::new("c-1"));
    reopened(&bed, &mut rollout, 10).await;
    for (index, (sql, rows)) in (20..).zip([
        ("select count(*) from record", "0"),
        ("create table fresh (id int); insert into fresh select generate_series(1, 1000)", "1000"),
        ("update record set body = 'x' where id <= 10", "1010"),
        ("select lo_from_bytea(0, 'a picture')", "1011"),
        ("vacuum record", "1011"),
    ]) {
        bed.server.sql("appdb", sql);
        assert_eq!(loss(&bed, &mut rollout, index).await, rows, "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_count_that_somebody_took_away_is_no_count() {
    let (bed, mut rollout) = (Bed::new(), Rollout::new("c-1"));
    let write = "create table fresh_{n} (id int); insert into fresh_{n} select generate_series(1, 1000); ";
    for (n, taken) in [
        "drop table part cascade",
        "truncate record",
        "select pg_stat_reset_single_table_counters('metadata'::regclass)",
        "select pg_stat_reset()",
    ]
    .into_iter()
    .enumerate()
    {
        let index = 10 * (n as u64 + 1);
        reopened(&bed, &mut rollout, index).await;
        bed.server.sql("appdb", &(write.replace("{n}", &n.to_string()) + taken));
        assert_eq!(loss(&bed, &mut rollout, index + 2).await, "uncounted", "{taken}");
    }
    // A server process that dies takes all statistics along.
    reopened(&bed, &mut rollout, 90).await;
    let mut victim = bed.server.psql("postgres", "appdb");
    let mut victim = victim.args(["-c", "select pg_sleep(600)"]).stderr(Stdio::null()).spawn().unwrap();
    let asked = "select coalesce(max(pid), 0) from pg_stat_activity where query = 'select pg_sleep(600)'";
    wait_for("the victim", || bed.server.sql("postgres", asked) != "0");
    let pid = bed.server.sql("postgres", asked);
    assert!(Command::new("kill").args(["-9", &pid]).status().unwrap().success());
    victim.wait().unwrap();
    let answers =
        || bed.server.psql("postgres", "appdb").args(["-c", "select 1"]).output().unwrap().status.success();
    wait_for("the server to be back", answers);
    assert_eq!(loss(&bed, &mut rollout, 92).await, "uncounted");
}
