//! What the attempt of a grant left: a version that reads as before is told as such only when nothing was written that stayed.

use super::bed::*;
use lockkeeper_database::DatabaseAdapter;
use secrecy::ExposeSecret;

/// A rollout whose grant is open, with what an agent knows of the plan.
pub async fn granted() -> (Bed, Rollout) {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "set role appowner; create table prices (id bigint generated always as identity primary key, amount int);
         insert into prices (amount) values (500); select lo_from_bytea(0, 'a picture')",
    );
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    for (what, value) in [("query", SCHEMA), ("before", "23"), ("after", "26")] {
        rollout.inputs.insert(format!("schema.main.{what}"), value.to_owned());
    }
    for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    grant(&bed, &mut rollout, 20).await;
    (bed, rollout)
}

async fn grant(bed: &Bed, rollout: &mut Rollout, index: u64) {
    *rollout = std::mem::replace(rollout, Rollout::new("c-1")).granted("n2", token(index));
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(index)).await;
    rollout.step(&bed.adapter("n1"), "n1", Do::Admit, token(index)).await;
}

/// What a vendor's tool says to the server before it ends with a failure.
async fn tool(bed: &Bed, rollout: &Rollout, index: u64, sql: &str) {
    let values =
        bed.adapter("n2").migration_values(&rollout.work("n2", Do::CreateLogin, token(index))).await.unwrap();
    let user = values["credential.user"].expose_secret().to_owned();
    let mut psql = bed.server.psql(&user, "appdb");
    psql.env("PGPASSWORD", values["credential.password"].expose_secret()).args([
        "-v",
        "ON_ERROR_STOP=1",
        "-c",
        sql,
    ]);
    let output = psql.output().unwrap();
    assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
}

async fn closed(bed: &Bed, rollout: &mut Rollout, index: u64) -> (String, String) {
    let closed = rollout.step(&bed.adapter("n1"), "n1", Do::Close, token(index)).await;
    (closed.outputs["judge.main"].clone(), closed.evidence)
}

/// One rollout, one grant after another: each attempt leaves nothing that stays.
#[tokio::test(flavor = "multi_thread")]
async fn who_wrote_nothing_that_stayed_left_the_database_untouched() {
    let (bed, mut rollout) = granted().await;
    let harmless = [
        ("select count(*) from prices", "nothing was written"),
        ("begin; update prices set amount = amount * 100; rollback", "was rolled back"),
        (
            "begin; insert into metadata values ('a', 'b'); create table t (id int); truncate record; rollback",
            "was rolled back",
        ),
        (
            "update prices set amount = amount + 1; analyze prices; update prices set amount = amount - 1",
            "the verified backup",
        ),
    ];
    for (index, (sql, why)) in (20..).zip(harmless) {
        if index > 20 {
            grant(&bed, &mut rollout, index).await;
        }
        tool(&bed, &rollout, index, sql).await;
        let (verdict, evidence) = closed(&bed, &mut rollout, index).await;
        assert_eq!(verdict, "23", "{sql}: {evidence}");
        assert!(evidence.contains(why), "{sql}: {evidence}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_step_that_was_committed_is_seen_and_the_set_brings_the_old_rows_back() {
    let (bed, mut rollout) = granted().await;
    tool(&bed, &rollout, 20, "update prices set amount = amount * 100").await;
    let (verdict, _) = closed(&bed, &mut rollout, 20).await;
    assert!(
        verdict.starts_with("23 as before, but its content differs from the verified backup"),
        "{verdict}"
    );
    // A second grant that does nothing does not make it untouched.
    grant(&bed, &mut rollout, 25).await;
    assert_ne!(closed(&bed, &mut rollout, 25).await.0, "23");
    rollout.grants.clear();
    rollout.step(&bed.adapter("n1"), "n1", Do::Restore, token(33)).await;
    assert_eq!(bed.server.sql("appdb", "select amount from prices"), "500");
    // From here on the restored database is what counts.
    grant(&bed, &mut rollout, 40).await;
    let (verdict, evidence) = closed(&bed, &mut rollout, 40).await;
    assert_eq!(verdict, "23");
    assert!(evidence.contains("nothing was written"), "{evidence}");
}

/// Everything that changes a database without a counted row, or takes the count along.
#[tokio::test(flavor = "multi_thread")]
async fn changes_that_no_row_counter_shows_are_seen() {
    let (bed, mut rollout) = granted().await;
    // Each is undone by hand, so that the next one is checked by itself.
    let changes = [
        (
            "truncate record",
            "insert into record (id, body) overriding system value select n, 'row ' || n from generate_series(1, 500) n",
        ),
        ("select setval('prices_id_seq', 5000)", "select setval('prices_id_seq', 1)"),
        ("comment on table prices is 'half way'", "comment on table prices is null"),
        (
            "create table added (id int); drop view recent",
            "drop table added; create view recent as select * from record where id > 400; grant select on recent to reporting",
        ),
        (
            "select lo_put((select max(oid) from pg_largeobject_metadata), 0, 'b')",
            "select lo_put((select max(oid) from pg_largeobject_metadata), 0, 'a')",
        ),
        ("alter database appdb set work_mem = '6MB'", "alter database appdb set work_mem = '5MB'"),
    ];
    for (index, (sql, undo)) in (20..).zip(changes) {
        if index > 20 {
            grant(&bed, &mut rollout, index).await;
        }
        tool(&bed, &rollout, index, sql).await;
        let (verdict, evidence) = closed(&bed, &mut rollout, index).await;
        assert!(verdict.contains("differs from the verified backup"), "{sql}: {verdict}, {evidence}");
        bed.server.sql("appdb", &format!("set role appowner; {undo}"));
    }
}

/// A crash and a reset begin the counters anew: what they say then proves nothing, and the content decides.
#[tokio::test(flavor = "multi_thread")]
async fn counters_that_began_anew_prove_nothing() {
    let (bed, mut rollout) = granted().await;
    tool(&bed, &rollout, 20, "update prices set amount = amount * 100").await;
    bed.server.sql("appdb", "select pg_stat_reset()");
    assert!(closed(&bed, &mut rollout, 20).await.0.contains("differs from"));
    bed.server.sql("appdb", "update prices set amount = 500");
    grant(&bed, &mut rollout, 21).await;
    let (verdict, evidence) = closed(&bed, &mut rollout, 21).await;
    assert_eq!(verdict, "23");
    assert!(evidence.contains("equals the verified backup"), "{evidence}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_counts_without_the_blanks_around_it_and_a_first_start_by_its_end() {
    let (bed, mut rollout) = granted().await;
    tool(&bed, &rollout, 20, "update metadata set value = '26' where name = 'schema_version'").await;
    rollout.inputs.insert("schema.main.after".to_owned(), "26 ".to_owned());
    assert_eq!(closed(&bed, &mut rollout, 20).await.0, "26 ");
    rollout.inputs.insert("schema.main.unended".to_owned(), "true".to_owned());
    assert!(closed(&bed, &mut rollout, 20).await.0.contains("not seen to finish"));
}
