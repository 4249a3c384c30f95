//! A trial rolls its copy back as a rollback would the live database.

use crate::engine::*;
use lockkeeper_core::plan::trial::KeptWrites;
use lockkeeper_database::{BeforeMigration, Copied, DatabaseAdapter as _};

const TABLES: &str = "create table price (id int primary key, amount int); insert into price values (1, 5), (2, 7)";
const MIGRATION: &str = "alter table record add note text; create table tag (id int); update price set amount = amount * 100";
const LATER: &str = "insert into record (body, note) values ('later', 'new'); update record set body = 'edited' where id = 1";

#[tokio::test(flavor = "multi_thread")]
async fn the_restored_copy_has_the_old_schema_and_the_later_writes() {
    let bed = Bed::new();
    bed.as_application(TABLES);
    let live = || bed.server.sql("appdb", "select count(*), max(id) from record");
    let (before, adapter) = (live(), bed.adapter("n1"));
    let Copied::Ready(copy) = adapter.copier().unwrap().copy(None, &|_| {}).await.unwrap() else { panic!("no copy was made") };
    copy.outline().await.unwrap();
    let tables = BeforeMigration::read(&*copy, &bed.home().join("record")).await.unwrap();
    through_relay(&*copy, MIGRATION).await.unwrap();
    copy.outline().await.unwrap();
    let record = tables.record(&*copy, SCHEMA).await.unwrap();
    through_relay(&*copy, LATER).await.unwrap();
    copy.write_marks().await.unwrap();

    let (carried, kept) = copy.rolled_back(Some(&record)).await.unwrap();
    assert_eq!(kept, KeptWrites { rows: 2, no_place: vec!["price".into(), "tag".into()], more_tables: 0 });
    let later = "select count(*) from record where body in ('later', 'edited')";
    assert_eq!(through_relay(&*carried, later).await.unwrap(), "2");
    assert!(through_relay(&*carried, "select note from record").await.is_err());
    // The carried row's number is not given out again.
    through_relay(&*carried, "insert into record (body) values ('by the old release')").await.unwrap();

    let (plain, _) = carried.rolled_back(None).await.unwrap();
    assert_eq!(through_relay(&*plain, later).await.unwrap(), "0");
    assert_eq!(bed.databases("lk_trial").lines().count(), 1);
    drop((copy, carried, plain));
    adapter.copier().unwrap().clean().await.unwrap();
    assert_eq!((live(), bed.databases("lk_trial")), (before, String::new()));
}
