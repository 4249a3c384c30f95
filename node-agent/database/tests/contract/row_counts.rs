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
