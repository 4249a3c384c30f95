//! Locks of other migration tools on a real server: held by a session that may live, left by one that is gone, absent.

use super::bed::*;
use lockkeeper_core::observe::{ForeignLocks, Life, Tool};
use lockkeeper_database::DatabaseAdapter;

/// As Liquibase makes it in MariaDB: the flag is a bit.
const LIQUIBASE: &str = "
    create table DATABASECHANGELOGLOCK (ID int primary key, LOCKED bit(1) not null, LOCKGRANTED datetime, LOCKEDBY varchar(255));
    insert into DATABASECHANGELOGLOCK values (1, b'1', '2026-01-01 10:00:00', 'web1 (10.0.0.5)')";

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_is_told_with_what_releases_it() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    assert_eq!(executor.foreign_locks().await.unwrap(), ForeignLocks::default());
    bed.server.sql("appdb", LIQUIBASE);
    {
        let _writer = Session::open(&bed, "app");
        let seen = executor.foreign_locks().await.unwrap();
        assert_eq!((seen.locks.len(), seen.writers.len()), (1, 1), "{seen:?}");
        assert_eq!((seen.locks[0].tool, seen.locks[0].life), (Tool::Liquibase, Life::Unknown));
    }
    bed.server.sql("", "kill user app");
    let there = "select count(*) from information_schema.processlist where user = 'app'";
    wait_for("the writer is gone", || bed.server.sql("", there) == "0");
    let seen = executor.foreign_locks().await.unwrap();
    let [lock] = seen.locks.as_slice() else { panic!("{seen:?}") };
    assert_eq!((lock.life, lock.held_by.as_str()), (Life::Dead, "web1 (10.0.0.5)"));
    // What a person is told to run works here, and leaves no lock.
    bed.server.sql("appdb", &lock.sql.join(" "));
    assert_eq!(executor.foreign_locks().await.unwrap().locks, []);
}
