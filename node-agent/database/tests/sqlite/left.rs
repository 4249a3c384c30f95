//! What the attempt of a grant left: a version that reads as before is told as such only when the content is as well.

use super::bed::*;

#[tokio::test]
async fn only_who_wrote_nothing_that_stayed_left_the_file_untouched() {
    let bed = Bed::new();
    let adapter = bed.adapter();
    let mut rollout = Rollout::new("c-1");
    for (what, value) in [("query", SCHEMA), ("before", "1"), ("after", "2")] {
        rollout.inputs.insert(format!("schema.main.{what}"), value.to_owned());
    }
    for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&adapter, "n1", what, token(index)).await;
    }
    for (index, sql, untouched) in [
        (20, "begin", true),
        (21, "begin; delete from record; rollback", true),
        (22, "update record set body = body || '00'", false),
        (23, "begin", false),
    ] {
        rollout = rollout.granted("n2", token(index));
        let admitted = rollout.step(&adapter, "n1", Do::Admit, token(index)).await;
        let mut tool = SqlProcess::open(admitted.outputs["database.main.path"].as_ref());
        sql.split("; ").for_each(|one| tool.run(one));
        drop(tool);
        let left = rollout.step(&adapter, "n1", Do::Close, token(index)).await.outputs["judge.main"].clone();
        assert_eq!(left == "1", untouched, "{sql}: {left}");
        assert!(left.starts_with('1'), "{left}");
    }
}
