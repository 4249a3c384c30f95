//! Writes that the tables' times do not show, and writes of admitted accounts beside the migration's.

use crate::{
    contract::other_writes::{WRITE, Watched},
    engine::*,
};
use lockkeeper_core::rollout::other_writes::{OtherWrites, WATCH};
use lockkeeper_database::DatabaseAdapter;

#[tokio::test(flavor = "multi_thread")]
async fn tables_of_other_engines_are_compared_by_content() {
    let bed = Bed::new();
    let engines = [pick("Aria", "MyISAM"), "MEMORY", "CSV"];
    for engine in engines {
        bed.server.sql("appdb", &format!("create table t_{engine} (n int not null) engine = {engine}; insert into t_{engine} values (5)"));
    }
    let mut site = Watched::backed_up(bed, &[]).await;
    site.migrate(20, &format!("update t_{} set n = n * 100", engines[0])).await;
    assert_ne!(site.step(Do::Close, 20).await.outputs["judge.main"], "23");
    let executor = site.bed.adapter("n1");
    for (index, engine) in (30..).step_by(2).zip(engines) {
        site.step(Do::Open, index).await;
        assert_eq!(executor.written_rows(&site.rollout.inputs).await.unwrap().rows, Some(0), "{engine}");
        site.bed.server.sql("appdb", &format!("update t_{engine} set n = n + 1"));
        assert_eq!(site.step(Do::LockOut, index + 1).await.outputs["loss.main"], "uncounted", "{engine}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_admitted_account_is_noticed_whatever_statement_it_writes_with() {
    let bed = Bed::new();
    bed.server.sql("appdb", &format!("create procedure import() {WRITE}; create table log (n int)"));
    bed.server.sql(
        "appdb",
        &format!("delimiter //\ncreate function imported() returns int begin {WRITE}; return 1; end"),
    );
    let mut site = Watched::backed_up(bed, &[WATCH]).await;
    let prepared = format!("prepare job from \"{WRITE}\"; execute job");
    for (index, (sql, writes)) in (20..).step_by(10).zip([
        ("select body, count(*) from record group by 1 order by 2; show global status", false),
        ("call import()", true),
        ("select imported()", true),
        (prepared.as_str(), true),
        ("truncate log", true),
    ]) {
        // The record belongs to a rollout, and keeps the first write.
        site.rollout.id.0 += u64::from(writes);
        site.migrate(index, "update metadata set value = value + 1").await;
        site.bed.server.sql("appdb", sql);
        assert_eq!(matches!(site.others(Do::Close, index).await, OtherWrites::Seen(_)), writes, "{sql}");
    }
}
