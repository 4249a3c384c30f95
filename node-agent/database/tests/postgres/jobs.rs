//! A dump by several jobs is a directory. It leads back as a file does, and is refused when anything in it is otherwise.

use super::{
    bed::*,
    copied::{CONTENT, databases},
    versions::{blocked, without_superuser},
};
use lockkeeper_database::DatabaseAdapter;
use std::{
    fs,
    path::{Path, PathBuf},
};

fn bed() -> Bed {
    let mut bed = Bed::new();
    bed.spec.jobs = Some(3);
    bed
}

/// The largest table's rows in a set.
fn rows(set: &Path) -> PathBuf {
    let files = fs::read_dir(set.join("database.dump")).unwrap().map(|entry| entry.unwrap().path());
    let tables = files.filter(|file| file.to_string_lossy().ends_with(".dat.gz"));
    tables.max_by_key(|file| file.metadata().unwrap().len()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_by_several_jobs_leads_back() {
    let bed = bed();
    bed.server.sql("appdb", "select lo_from_bytea(4711, 'a large object')");
    let before = bed.server.sql("appdb", CONTENT);
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    assert!(rows(Path::new(&done.outputs["backup.main.set"])).is_file());
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    bed.server.sql("appdb", "delete from record where id > 300; select lo_unlink(4711)");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    for (step, index) in [(Do::Quiet, 31), (Do::LockOut, 32), (Do::Restore, 33), (Do::Open, 34)] {
        rollout.step(&executor, "n1", step, token(index)).await;
    }
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
    assert_eq!(bed.server.sql("appdb", "select encode(lo_get(4711), 'escape')"), "a large object");
    assert_eq!(databases(&bed), "appdb,appdb_failed_set-7");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_change_inside_a_dumps_directory_is_refused() {
    let (bed, mut rollout) = (bed(), Rollout::new("c-1"));
    let executor = bed.adapter("n1");
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    let file = rows(Path::new(&done.outputs["backup.main.set"]));
    let (whole, other) = (fs::read(&file).unwrap(), file.with_extension("xz"));
    let prove = rollout.work("n1", Do::Prove, token(13));
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    fs::write(&file, flipped).unwrap();
    assert_eq!(act_refused(&executor, &prove).await.code, "LK5236", "another byte");
    fs::remove_file(&file).unwrap();
    assert_eq!(act_refused(&executor, &prove).await.code, "LK5235", "a table less");
    fs::write(&other, &whole).unwrap();
    assert_eq!(act_refused(&executor, &prove).await.code, "LK5236", "another name");
    fs::rename(&other, &file).unwrap();
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn more_jobs_than_the_server_has_sessions_for_are_found_by_day() {
    let mut bed = bed();
    without_superuser(&bed);
    let limits = [
        ("alter role lockkeeper connection limit 16", "alter role lockkeeper connection limit -1"),
        ("alter database appdb connection limit 16", "alter database appdb connection limit -1"),
        ("alter system set max_connections = 19", "alter system reset max_connections"),
    ];
    for (set, reset) in limits {
        bed.server.sql("postgres", set);
        bed.server.restart();
        bed.spec.jobs = Some(15);
        let adapter = bed.adapter("n1");
        let [failure] = blocked(&adapter).await.try_into().unwrap();
        let trial = adapter.copier().unwrap().copy(None, &|_| {}).await.err().unwrap();
        assert_eq!([failure.code.as_str(), trial.code.as_str()], ["LK5228"; 2], "{set}");
        bed.spec.jobs = Some(3);
        assert_eq!(blocked(&bed.adapter("n1")).await, [], "{set}");
        bed.server.sql("postgres", reset);
    }
    let left = fs::read_dir(bed.home().join("n1/run/work")).unwrap().map(|entry| entry.unwrap().path());
    let left: Vec<_> = left.filter(|path| path.extension().is_none_or(|kind| kind != "lock")).collect();
    assert!(left.is_empty(), "{left:?} stay");
}
