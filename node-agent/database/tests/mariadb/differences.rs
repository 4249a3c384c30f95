//! Views of the application's own account, and differences of a copy that cannot be classified.

use super::{bed::*, damage::put, schemas::all_the_way};
use lockkeeper_database::DatabaseAdapter;
use std::path::PathBuf;

fn with_views() -> Bed {
    let bed = Bed::new();
    let sql =
        "create view own as select id from record; create view calling as select twice(id) as n from record";
    assert!(bed.server.client("app", "appdb").args(["-e", sql]).status().unwrap().success());
    bed
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_that_its_definer_could_not_make_again_is_found_by_check() {
    let bed = with_views();
    bed.server.sql("", "revoke execute on appdb.* from app@'%'");
    let acts = bed.adapter("n1").capabilities().await;
    let codes: Vec<String> = acts.into_iter().filter_map(|(_, seen)| Some(seen.err()?.code)).collect();
    assert_eq!(codes, ["LK5228"]);
    bed.server.sql("", "grant execute on appdb.* to app@'%'");
    all_the_way(&bed).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unclassified_difference_blocks_until_it_is_accepted_and_no_other_one_is() {
    let mut bed = with_views();
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    let done = rollout.step(&bed.adapter("n1"), "n1", Do::Backup, token(12)).await;
    let set = PathBuf::from(&done.outputs["backup.main.set"]);
    let views = std::fs::read_to_string(set.join("views.sql")).unwrap();
    let changed = |from: &str, to: &str| {
        assert!(views.contains(from), "{views}");
        put(&set, "views.sql", views.replace(from, to).as_bytes(), |_| {})
    };
    let mut refused = async |bed: &Bed, digest| {
        rollout.inputs.insert("backup.main.digest".to_owned(), digest);
        offered(&act_refused(&bed.adapter("n1"), &rollout.work("n1", Do::Prove, token(13))).await)
    };
    assert_eq!(
        refused(&bed, changed("DEFINER=`app`", "DEFINER=`reporting`")).await,
        [""; 0],
        "a definer is content"
    );

    bed.spec.accept_differences = refused(&bed, changed("> 400", ">= 401")).await;
    assert!(
        matches!(&bed.spec.accept_differences[..], [entry] if entry.starts_with("view recent: definition #"))
    );
    let other = refused(&bed, changed("> 400", "> 1")).await;
    assert!(other.len() == 1 && other != bed.spec.accept_differences, "{other:?}");

    rollout.inputs.insert("backup.main.digest".to_owned(), changed("> 400", ">= 401"));
    let executor = bed.adapter("n1");
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    bed.server.sql("appdb", "drop view own; delete from part");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    // The restore does not depend on what the cluster file accepts by then.
    bed.spec.accept_differences.clear();
    rollout.step(&bed.adapter("n1"), "n1", Do::Restore, token(33)).await;
    let definer = "select definer, (select count(*) from appdb.part) from information_schema.views where table_name = 'own'";
    assert_eq!(bed.server.sql("", definer), "app@%\t50");
}
