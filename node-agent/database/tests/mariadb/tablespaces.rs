//! Backups whose large tables are copied as files.

use super::{
    bed::*,
    damage::{MORE, damages, put},
    disks::SmallDisk,
    schemas::dump_oracle,
};
use lockkeeper_core::{
    cluster::BackupMethod,
    observe::COPY_TABLESPACES,
    plan::{
        StepValue,
        trial::{BackupChoice, LARGE_TABLE},
    },
    rollout::files::GOES_BACK,
};
use lockkeeper_database::{DatabaseAdapter as _, backup::set::BackupSet, engines::mariadb::MariaDb};
use std::{
    path::{Path, PathBuf},
    process::Stdio,
};

const COPY: &str = "lk_copy_main_1_12";

/// A table of about 30 MB that got a column by an instant ALTER.
const LARGE: &str = "
    create table large (id int auto_increment primary key, record bigint, body text, foreign key (record) references record (id));
    insert into large (record, body) select 1 + seq mod 50, repeat(md5(seq), 30) from seq_1_to_22000;
    alter table large add added int default 7 after id";

const BY_INDEX: &str = "select count(*) from large force index (record) where record > 0";

/// The size of an empty table's file. With it every table is copied, and all rows of small ones are compared.
const EMPTY: u64 = 65_536;

/// Locks the database, and takes and verifies its backup.
async fn backed_up(executor: &MariaDb) -> (Rollout, BackupSet) {
    let mut rollout = Rollout::new("c-1");
    rollout.step(executor, "n1", Do::LockOut, token(11)).await;
    let done = rollout.step(executor, "n1", Do::Backup, token(12)).await;
    rollout.step(executor, "n1", Do::Prove, token(13)).await;
    (rollout, BackupSet::open(&PathBuf::from(&done.outputs["backup.main.set"])).unwrap().unwrap())
}

fn dumped_bytes(set: &BackupSet) -> u64 {
    set.manifest.files["tables.sql"].bytes
}

fn table_id(bed: &Bed, name: &str) -> String {
    bed.server
        .sql("", &format!("select table_id from information_schema.innodb_sys_tables where name = '{name}'"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_moves_the_copy_in_also_after_a_restart_of_the_server() {
    let mut bed = Bed::new().by_files(LARGE_TABLE);
    bed.server.sql("appdb", &format!("{MORE}; {LARGE}; delete from large where id > 15000"));
    let (oracle, executor) = (dump_oracle(&bed), bed.adapter("n1"));
    let (mut rollout, set) = backed_up(&executor).await;
    assert!(dumped_bytes(&set) < 100_000);
    let programs = format!("select count(*) from information_schema.events where event_schema = '{COPY}'");
    assert_eq!(bed.server.sql("", &programs), "0");
    let copied = table_id(&bed, &format!("{COPY}/large"));
    bed.server.sql("appdb", "drop table large; drop sequence ticket; delete from record where id > 300");
    bed.server.stop();
    bed.server.restart();
    executor.check_set(&set).await.unwrap();
    rollout.inputs.insert(GOES_BACK.to_owned(), String::new());
    rollout.step(&executor, "n1", Do::Restore, token(30)).await;
    rollout.step(&executor, "n1", Do::Open, token(31)).await;
    assert_eq!([table_id(&bed, "appdb/large"), bed.databases("lk")], [copied, String::new()]);
    assert_eq!(bed.server.sql("appdb", BY_INDEX), "15000");
    oracle.same().unwrap();
}

/// An old snapshot keeps the server from removing deleted rows. It then imports the table with its index marked as corrupt.
#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_the_server_imports_with_a_warning_is_dumped_instead() {
    let bed = Bed::new().by_files(EMPTY);
    bed.server.sql("appdb", &format!("{LARGE}; create table elsewhere.t (id int)"));
    let snapshot = "start transaction with consistent snapshot; select sleep(600)";
    let mut reader =
        bed.server.client("other", "elsewhere").args(["-e", snapshot]).stdout(Stdio::null()).spawn().unwrap();
    let sleeping = "select count(*) from information_schema.processlist where info like 'select sleep%'";
    wait_for("the snapshot is taken", || bed.server.sql("", sleeping) == "1");
    bed.server.sql("appdb", "delete from large where id > 15000");
    let executor = bed.adapter("n1");
    let (mut rollout, set) = backed_up(&executor).await;
    reader.kill().unwrap();
    reader.wait().unwrap();
    assert_eq!(bed.databases("lk"), COPY);
    rollout.inputs.insert(GOES_BACK.to_owned(), String::new());
    rollout.step(&executor, "n1", Do::Restore, token(30)).await;
    assert_eq!(bed.server.sql("appdb", BY_INDEX), "15000", "the dump has {} bytes", dumped_bytes(&set));
}

#[tokio::test(flavor = "multi_thread")]
async fn whatever_the_copy_lost_or_changed_is_found() {
    let bed = Bed::new().by_files(EMPTY);
    bed.server.sql("appdb", MORE);
    let executor = bed.adapter("n1");
    for (index, (damage, told)) in (100..).zip(damages()) {
        let mut rollout = Rollout::new("c-1");
        let done = rollout.step(&executor, "n1", Do::Backup, token(index)).await;
        assert_eq!(bed.databases("lk"), format!("lk_copy_main_1_{index}"), "only one copy is kept");
        let set = PathBuf::from(&done.outputs["backup.main.set"]);
        let views = std::fs::read(set.join("views.sql")).unwrap();
        let damaged =
            [&views, b"\nset foreign_key_checks = 0;\n".as_slice(), damage.as_bytes(), b";\n"].concat();
        rollout.inputs.insert("backup.main.digest".to_owned(), put(&set, "views.sql", &damaged, |_| {}));
        let refused = act_refused(&executor, &rollout.work("n1", Do::Prove, token(index))).await;
        assert!(refused.code == "LK5222" && refused.text.contains(told), "{damage}: {refused}");
        std::fs::remove_dir_all(set).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_refuses_a_changed_large_table_and_takes_a_changed_small_one_from_the_dump() {
    for (damage, code) in [
        ("update large set added = 8 where id = 11000", Some("LK5222")),
        ("truncate large", Some("LK5221")),
        ("update record set body = 'other' where id = 250", None),
    ] {
        // `large` is beyond what is compared.
        let bed = Bed::new().by_files(200_000);
        bed.server.sql("appdb", LARGE);
        let (oracle, executor) = (dump_oracle(&bed), bed.adapter("n1"));
        let (mut rollout, set) = backed_up(&executor).await;
        assert_eq!(set.proof().unwrap().unwrap().reprinted.sampled, ["large"]);
        bed.server.sql(COPY, damage);
        assert_eq!(executor.check_set(&set).await.err().map(|refusal| refusal.code.as_str()), code);
        rollout.inputs.insert(GOES_BACK.to_owned(), String::new());
        match code {
            Some(code) => assert_eq!(
                act_refused(&executor, &rollout.work("n1", Do::Restore, token(30))).await.code,
                code
            ),
            None => drop(rollout.step(&executor, "n1", Do::Restore, token(30)).await),
        }
        rollout.step(&executor, "n1", Do::Open, token(31)).await;
        oracle.same().unwrap();
        executor.forget_set(&rollout.work("n1", Do::Backup, token(32)), &set).await.unwrap();
        assert_eq!(bed.databases("lk"), "");
    }
}

/// Its first and last rows are as before, and so is its schema's version.
#[tokio::test(flavor = "multi_thread")]
async fn a_migration_that_wrote_into_a_large_table_has_not_left_the_database_as_it_was() {
    let bed = Bed::new().by_files(0);
    let executor = bed.adapter("n1");
    let mut rollout = backed_up(&executor).await.0.granted("n2", token(20));
    for (value, text) in
        [(StepValue::SchemaQuery, SCHEMA), (StepValue::SchemaBefore, "23"), (StepValue::SchemaAfter, "24")]
    {
        rollout.inputs.insert(value.of(&main_database()), text.to_owned());
    }
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    bed.server.sql("appdb", "update record set body = 'other' where id = 250");
    let done = rollout.step(&executor, "n1", Do::Close, token(20)).await;
    assert_ne!(done.outputs["judge.main"], "23");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_step_is_finished_by_a_later_attempt_wherever_it_was_cut_off() {
    let bed = Bed::new().by_files(0);
    let (oracle, executor, mut rollout) = (dump_oracle(&bed), bed.adapter("n1"), Rollout::new("c-1"));
    rollout.step(&executor, "n1", Do::LockOut, token(11)).await;
    let mut attempt = 12;
    for (what, goes_back) in
        [(Do::Backup, false), (Do::Prove, false), (Do::Restore, false), (Do::Restore, true)]
    {
        if what == Do::Restore {
            bed.server.sql("appdb", "delete from record where id > 300; drop view recent");
        }
        rollout.inputs.extend(goes_back.then(|| (GOES_BACK.to_owned(), String::new())));
        // Each attempt gets a little further.
        let first = attempt;
        while !dies_after(
            &executor,
            &rollout.work("n1", what, token(attempt)),
            (attempt - first + 1) as u32 * 12,
        )
        .await
        {
            attempt += 1;
        }
        assert!(attempt > first + 3, "{what:?} was hardly cut off");
        rollout.step(&executor, "n1", what, token(attempt)).await;
        attempt += 1;
    }
    rollout.step(&executor, "n1", Do::Open, token(attempt)).await;
    oracle.same().unwrap();
    assert_eq!(bed.databases("lk"), "");
}

/// The tables come from a scratch database, or in a rollback from the copy. The next attempt has the same token or a later one.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_died_after_its_move_leaves_no_empty_database() {
    for (goes_back, next, kept) in [(false, 30, COPY), (true, 30, ""), (true, 31, "")] {
        let bed = Bed::new().by_files(0);
        let (oracle, executor) = (dump_oracle(&bed), bed.adapter("n1"));
        let (mut rollout, _set) = backed_up(&executor).await;
        bed.server.sql("appdb", "delete from record where id > 300");
        rollout.inputs.extend(goes_back.then(|| (GOES_BACK.to_owned(), String::new())));
        let aside =
            "select count(*) from information_schema.tables where table_schema = 'appdb__failed_1_30'";
        let moved = || bed.server.sql("", aside) != "0";
        assert!(!dies_when(&executor, &rollout.work("n1", Do::Restore, token(30)), moved).await);
        assert_ne!(bed.databases("lk"), kept, "it died too late");
        rollout.step(&executor, "n1", Do::Restore, token(next)).await;
        assert_eq!(bed.databases("lk"), kept, "goes back: {goes_back}, token {next}");
        rollout.step(&executor, "n1", Do::Open, token(32)).await;
        oracle.same().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_ends_before_the_disk_is_full_and_passes_once_there_is_room() {
    let disk = SmallDisk::new();
    lockkeeper_kit::mariadb::create(None, disk.path());
    let bed = Bed::with(&[&format!("--datadir={}/data", disk.path().display())]).by_files(LARGE_TABLE);
    bed.server.sql("appdb", LARGE);
    let file = std::fs::metadata(disk.path().join("data/appdb/large.ibd")).unwrap().len();
    let (executor, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1"));
    disk.leave(file / 2);
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Backup, token(12))).await.code, "LK5224");
    // There is room for the file, but not for the empty tables too.
    disk.leave(file + 100_000);
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Backup, token(13))).await.code, "LK5224");
    assert_eq!([bed.databases("lk"), bed.server.sql("appdb", BY_INDEX)], ["", "22000"]);
    disk.leave(file * 10);
    rollout.step(&executor, "n1", Do::Backup, token(14)).await;
    rollout.step(&executor, "n1", Do::Prove, token(15)).await;
    assert_eq!(bed.databases("lk"), "lk_copy_main_1_14");
}

async fn shows_that_it_can(bed: &Bed) -> bool {
    let acts = bed.adapter("n1").own_capabilities().await;
    acts.iter().any(|(act, seen)| *act == COPY_TABLESPACES && seen.is_ok())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trial_chooses_files_for_a_large_database_and_keeps_a_dump_that_brings_it_back() {
    let mut bed = Bed::new();
    assert_eq!((choice(&bed.adapter("n1")).await, shows_that_it_can(&bed).await), (None, false));
    bed.spec.backup_method = BackupMethod::Auto;
    assert!(shows_that_it_can(&bed).await);
    let bed = bed.by_files(LARGE_TABLE);
    assert!(matches!(choice(&bed.adapter("n1")).await, Some(BackupChoice::Dump { .. })), "it is small");
    bed.server.sql("appdb", LARGE);
    let oracle = dump_oracle(&bed);
    let Some(BackupChoice::Tablespaces { dump, tables }) = choice(&bed.adapter("n1")).await else {
        panic!("it is large")
    };
    assert!(tables.copied > 20_000_000 && tables.dumped < 1_000_000, "{tables:?}");

    bed.server.sql("", "drop database appdb; create database appdb character set utf8mb4");
    for name in ["tables.sql", "programs.sql", "views.sql"] {
        let file = std::fs::File::open(Path::new(&dump).join(name)).unwrap();
        assert!(bed.server.client("root", "appdb").stdin(file).status().unwrap().success());
    }
    oracle.same().unwrap();
    assert_eq!(bed.databases("lk"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn everything_is_dumped_where_a_copy_would_do_harm() {
    let foreign_key = "create table elsewhere.t (id int primary key);
                       create table tied (id int, foreign key (id) references elsewhere.t (id))";
    let many = String::from_iter((0..200).map(|n| format!("create table t{n} (id int);")));
    for (options, statements) in [
        (&["--log-bin=log", "--server-id=1"][..], "do 1"),
        (&["--version=10.11.7-MariaDB"], "do 1"),
        (&[], foreign_key),
        (&[], &many),
    ] {
        let bed = Bed::with(options).by_files(0);
        bed.server.sql("appdb", statements);
        assert!(!shows_that_it_can(&bed).await, "{options:?} {statements}");
        backed_up(&bed.adapter("n1")).await;
        assert_eq!(bed.databases("lk"), "");
    }
}

/// `mariadb-backup` follows the redo log, in which an import is not.
#[tokio::test(flavor = "multi_thread")]
async fn everything_is_dumped_while_a_physical_backup_runs() {
    let bed = Bed::new().by_files(0);
    let mut client = bed.server.client("root", "");
    let mut backup = client.args(["-e", "backup stage start; select sleep(600)"]).spawn().unwrap();
    let sleeping = "select count(*) from information_schema.processlist where info like 'select sleep%'";
    wait_for("the backup has begun", || bed.server.sql("", sleeping) == "1");
    let (_, set) = backed_up(&bed.adapter("n1")).await;
    backup.kill().unwrap();
    backup.wait().unwrap();
    assert_eq!((set.manifest.copy(), bed.databases("lk")), (None, String::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn check_finds_a_disk_that_has_filled_since_the_trial() {
    let disk = SmallDisk::new();
    lockkeeper_kit::mariadb::create(None, disk.path());
    let bed = Bed::with(&[&format!("--datadir={}/data", disk.path().display())]).by_files(LARGE_TABLE);
    bed.server.sql("appdb", &format!("{LARGE}; analyze table large"));
    let codes = async || {
        let acts = bed.adapter("n1").own_capabilities().await;
        Vec::from_iter(acts.into_iter().filter_map(|(_, seen)| Some(seen.err()?.code)))
    };
    disk.leave(500_000_000);
    assert_eq!(codes().await, [""; 0]);
    disk.leave(15_000_000);
    assert_eq!(codes().await, ["LK5224"]);
}
