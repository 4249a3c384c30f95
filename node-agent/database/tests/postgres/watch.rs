//! Logins that the lockout admits cannot write while the migration runs.

use super::unknown_clients::Session;
use crate::{
    contract::other_writes::{WRITE, Watched},
    engine::*,
};
use lockkeeper_core::{
    cluster::Infrastructure,
    rollout::other_writes::{OtherWrites, WATCH, WATCH_UNTIL_UNLOCK},
};
use lockkeeper_database::DatabaseAdapter;

#[tokio::test(flavor = "multi_thread")]
async fn declared_writers_are_restricted_until_the_unlock_and_get_their_settings_back() {
    let mut bed = Bed::new();
    bed.back_up_by_copy();
    bed.server.sql(
        "postgres",
        "create role job login password 'job-secret' in role appowner;
         create role \"o'dd\" superuser login; alter role \"o'dd\" in database appdb set role appowner",
    );
    for login in ["job", "o'dd"] {
        bed.spec.infrastructure.push(Infrastructure {
            login: login.into(),
            host: "127.0.0.1".into(),
            program: "import".into(),
        });
    }
    let before = (bed.watch_settings(), bed.privileges());
    let mut site = Watched::backed_up(bed, &[WATCH, WATCH_UNTIL_UNLOCK]).await;
    let mut connected = Session::open(&site.bed, "job", "import");
    site.migrate(20, "update metadata set value = '24'").await;
    wait_for("the earlier session to end", || connected.was_ended());
    for (what, index) in [(Do::Close, 20), (Do::LockOut, 30), (Do::Restore, 31), (Do::Open, 32)] {
        for start in ["", "begin read write;", "set role appowner;"] {
            assert!(!site.bed.superuser_runs(&format!("{start}{WRITE}; commit")), "{start} before {what:?}");
        }
        assert!(!site.bed.can_enter("job"), "before {what:?}");
        assert_eq!(site.others(what, index).await, OtherWrites::None);
    }
    // The failed database keeps the site's own.
    assert!(
        !site
            .bed
            .server
            .sql("postgres", "select string_agg(setconfig::text, '') from pg_db_role_setting")
            .contains("read_")
    );
    assert_eq!((site.bed.watch_settings(), site.bed.privileges()), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ordinary_administrator_says_that_it_cannot_watch_superusers() {
    let bed = Bed::new();
    bed.reset_public_schema();
    assert_eq!(bed.adapter("n1").foreign_locks().await.unwrap().unwatched, [""; 0]);
    bed.server.sql(
        "postgres",
        "alter role app in database appdb reset all; alter role lockkeeper nosuperuser createrole createdb;
         grant appowner, pg_read_all_stats, pg_signal_backend to lockkeeper with admin option",
    );
    assert_eq!(bed.adapter("n1").foreign_locks().await.unwrap().unwatched, ["postgres"]);
    let mut site = Watched::migrating(bed, &[WATCH]).await;
    assert!(matches!(site.others(Do::Close, 20).await, OtherWrites::Unknown(_)));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_reliable_counters_the_rows_are_compared() {
    let (bed, mut rollout) = (Bed::new(), Rollout::new("c-1"));
    bed.server.sql("postgres", "alter database appdb set track_counts = off");
    let executor = bed.adapter("n1");
    for (index, (sql, loss)) in (10..).step_by(10).zip([
        ("vacuum freeze", Some(0)),
        ("begin; delete from record; rollback", Some(0)),
        (WRITE, None),
        ("update part set m = 'storm' where id = 1", None),
        ("delete from record where id = 1", None),
        ("select lo_from_bytea(0, 'a picture')", None),
    ]) {
        rollout.step(&executor, "n1", Do::LockOut, token(index)).await;
        rollout.step(&executor, "n1", Do::Open, token(index + 1)).await;
        bed.server.sql("appdb", sql);
        assert_eq!(executor.written_rows(&rollout.inputs).await.unwrap().rows, loss, "{sql}");
    }
    assert_eq!(executor.foreign_locks().await.unwrap().uncounted, None);
    bed.server.sql("appdb", "update pg_class set relpages = 200000 where relname = 'metadata'");
    assert!(executor.foreign_locks().await.unwrap().uncounted.is_some());
}
