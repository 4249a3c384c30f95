//! The application is a superuser, as when it uses the `root` account of the usual container image.

use super::trial;
use crate::{contract::other_writes::Watched, engine::*, self_test};
use lockkeeper_core::rollout::other_writes::{OtherWrites, WATCH, WATCH_UNTIL_UNLOCK};
use lockkeeper_database::DatabaseAdapter;

fn bed() -> Bed {
    let mut bed = Bed::new();
    bed.server.sql(
        "appdb",
        "revoke all on appdb.* from app@'%'; grant all on *.* to app@'%' with grant option;
         create user app@localhost identified by 'app-secret'; grant all on *.* to app@localhost with grant option;
         create definer = app@'%' procedure purge_all() delete from appdb.part",
    );
    (bed.spec.access.application, bed.spec.access.accept_sysadmin) = ("app".into(), "a test".into());
    bed
}

async fn unmet(bed: &Bed) -> Vec<String> {
    let seen = bed.adapter("n1").capabilities().await;
    seen.into_iter().filter_map(|(_, seen)| seen.err()).map(|refusal| refusal.code.to_string()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_pass_only_with_both_keys() {
    let mut bed = bed();
    assert_eq!(unmet(&bed).await, [""; 0]);
    self_test::assert_passed(&self_test::run(&bed.spec, Default::default()).await);
    bed.spec.access.accept_sysadmin.clear();
    assert!(unmet(&bed).await.contains(&"LK5209".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn it_is_locked_out_until_the_backup_is_restored() {
    let mut site = Watched::backed_up(bed(), &[WATCH, WATCH_UNTIL_UNLOCK]).await;
    site.migrate(20, "update metadata set value = '24'; create table elsewhere.added (id int)").await;
    for (what, index) in [(Do::Close, 20), (Do::LockOut, 30), (Do::Restore, 31), (Do::Open, 32)] {
        assert!(!site.bed.can_enter("app"), "before {what:?}");
        assert_eq!(site.others(what, index).await, OtherWrites::None, "{what:?}");
    }
    assert!(site.bed.can_enter("app"));
    assert_eq!(site.bed.server.sql("appdb", SCHEMA), "23");
}

#[tokio::test(flavor = "multi_thread")]
async fn it_owns_what_the_migration_made() {
    let mut site = Watched::backed_up(bed(), &[]).await;
    site.migrate(20, "create view more as select 1").await;
    site.step(Do::Close, 20).await;
    site.step(Do::Open, 21).await;
    let definer = "select definer from information_schema.views where table_name = 'more'";
    assert_eq!(site.bed.server.sql("", definer), "app@%");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trial_does_not_become_it() {
    let bed = bed();
    let copy = trial::copied(&bed.adapter("n1"), None).await.unwrap();
    trial::tool(&*copy, &["appdb", "-e", "alter table record add note text"]).await.unwrap();
    assert!(trial::tool(&*copy, &["appdb", "-e", "create table elsewhere.added (id int)"]).await.is_err());
    let _refused_or_on_the_copy = trial::tool(&*copy, &["appdb", "-e", "call purge_all()"]).await;
    assert_eq!(bed.server.sql("appdb", "select count(*) from part"), "50");
}
