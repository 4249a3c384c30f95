//! The counts by which a migration is compared with its trial.

use crate::engine::*;
use lockkeeper_core::rollout::kept_rows::RowCounts;
use lockkeeper_database::{dispatch::{row_counts::{count}}};

#[tokio::test(flavor = "multi_thread")]
async fn larger_tables_are_counted_up_to_a_limit_and_again_when_they_are_empty() {
    let bed = Bed::new();
    let adapter = bed.adapter("n1");
    let rows = |counts: &RowCounts| ["record", "metadata"].map(|table| counts.get(table).copied());
    assert_eq!(rows(&count(&adapter, bed.spec.engine, None).await.unwrap())[0], Some(500));
    assert!(bed.superuser_runs("insert into record (body) select a.body from record a, record b where b.id < 4"));
    let earlier = RowCounts::from([("record".to_owned(), 500), ("dropped".to_owned(), 500)]);
    assert_eq!(rows(&count(&adapter, bed.spec.engine, Some(&earlier)).await.unwrap()), [Some(1000), None]);
    bed.superuser_runs("delete from part");
    assert!(bed.superuser_runs("delete from record"));
    assert_eq!(count(&adapter, bed.spec.engine, Some(&earlier)).await.unwrap(), [("record".to_owned(), 0)].into());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_changes_the_mark_of_its_table() {
    use lockkeeper_database::DatabaseAdapter as _;
    let bed = Bed::new();
    let adapter = bed.adapter("n1");
    let mark = async || adapter.copier().unwrap().write_marks().await.unwrap().remove("record");
    let (before, began) = (mark().await, std::time::Instant::now());
    // MariaDB's mark is a time in whole seconds.
    while mark().await == before {
        assert!(began.elapsed().as_secs() < 30, "{before:?}");
        assert!(bed.superuser_runs("insert into record (body) select body from record limit 1"));
    }
}
