//! Sets that are restore points of a real pgBackRest, by the program that is shipped.

use super::{
    bed::*,
    copied::{CONTENT, databases, frame},
    trial_server::give_trial_server,
};
use lockkeeper_core::cluster::BackupMethod;
use lockkeeper_database::{Copied, DatabaseAdapter, backup::set::BackupSet};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const PROGRAM: &str = include_str!("../../../../deploy/backups/pgbackrest");

const HARM: &str =
    "update metadata set value = '24' where name = 'schema_version'; delete from record where id > 300";

/// A server that archives its log, with another database and a tablespace.
struct Site {
    bed: Bed,
    /// What stands before a program that the server's user runs on its host.
    as_postgres: Vec<String>,
}

impl Site {
    fn new() -> Self {
        let mut bed = Bed::new();
        let (home, port) = (bed.server.sockets().display().to_string(), bed.server.port);
        // Settings by which a careless restore would write into the live server's own places.
        let settings = format!(
            "[global]\nrepo1-path={home}/repo\nlock-path={home}/lock\nlog-level-file=off\nstart-fast=y\ncompress-type=lz4\n\
             repo1-bundle=y\nrepo1-retention-full=9\nlink-all=y\ndelta=y\n\
             [main]\npg1-path={home}/data\npg1-port={port}\npg1-socket-path={home}\n"
        );
        fs::write(format!("{home}/pgbackrest.conf"), settings).unwrap();
        fs::write(format!("{home}/program"), PROGRAM).unwrap();
        fs::create_dir(format!("{home}/space")).unwrap();
        give_away(bed.server.sockets());
        let push = format!("pgbackrest --config={home}/pgbackrest.conf --stanza=main archive-push %p");
        for statement in [
            "alter system set archive_mode = on",
            // Left over from its time as a delayed standby.
            "alter system set recovery_min_apply_delay = '1h'",
            &format!("alter system set archive_command = '{push}'"),
            &format!("create tablespace space location '{home}/space'"),
            "create database other",
        ] {
            bed.server.sql("postgres", statement);
        }
        bed.server.sql("other", "create table visit (n int) tablespace space");
        let variables = [
            format!("PGHOST={home}"),
            format!("PGPORT={port}"),
            format!("PGBACKREST_CONFIG={home}/pgbackrest.conf"),
        ];
        let as_postgres =
            [["runuser", "-u", "postgres", "--", "env"].map(String::from).as_slice(), &variables].concat();
        let first = lockkeeper_kit::ports::block().to_string();
        let program = [
            "bash",
            &format!("{home}/program"),
            "main",
            "--directory",
            &format!("{home}/points"),
            "--port",
            &first,
        ];
        bed.spec.backup_method =
            BackupMethod::Program([as_postgres.as_slice(), &program.map(String::from)].concat());
        let site = Self { bed, as_postgres };
        site.backrest("stanza-create");
        site.bed.server.restart();
        site
    }

    fn backrest(&self, verb: &str) {
        let mut command = Command::new(&self.as_postgres[0]);
        let ran = command
            .args(&self.as_postgres[1..])
            .args(["pgbackrest", "--stanza=main", verb])
            .output()
            .unwrap();
        assert!(ran.status.success(), "{verb}: {ran:?}");
    }

    /// What `check` says of the program.
    async fn checked(&self) -> Result<String, String> {
        let acts = self.bed.adapter("n1").own_capabilities().await;
        let (_, said) = acts.into_iter().find(|(act, _)| *act == "ask the backup program").unwrap();
        said.map_err(|failure| failure.to_string())
    }

    /// Neither a second server nor a role of a point.
    fn nothing_is_left(&self) {
        let points = self.bed.server.sockets().join("points");
        assert_eq!(fs::read_dir(points).into_iter().flatten().count(), 0);
        assert_eq!(
            self.bed.server.sql("postgres", "select count(*) from pg_roles where rolname ~ '^lk_point'"),
            "0"
        );
    }
}

/// A rollout up to a migration that broke; returns where its backup is.
async fn broken(site: &Site, rollout: &mut Rollout) -> PathBuf {
    let (bed, executor) = (&site.bed, site.bed.adapter("n1"));
    rollout.step(&executor, "n1", Do::LockOut, token(11)).await;
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    let proven = rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    assert!(
        proven.evidence.contains("not restored") && proven.evidence.contains("are in the repository"),
        "{proven:?}"
    );
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    bed.server.sql("appdb", HARM);
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    PathBuf::from(&done.outputs["backup.main.set"])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_point_of_pgbackrest_leads_one_database_back() {
    let site = Site::new();
    let (bed, executor) = (&site.bed, site.bed.adapter("n1"));
    assert!(site.checked().await.is_err_and(|why| why.contains("has no backup of this server")));
    site.backrest("backup");
    // Only the server's log has these.
    bed.server.sql("appdb", "insert into record (body) select 'today ' || n from generate_series(1, 40) n");
    bed.server.sql("appdb", "set role appowner; create unlogged table cache (n int)");
    let said = site.checked().await.unwrap();
    assert!(
        said.contains("has disk space") && said.contains("unlogged table public.cache is restored empty"),
        "{said}"
    );

    // A sequence comes back as after a crash: further on, and never behind.
    let rows = CONTENT.replace("last_value", "last_value >= 540");
    let (before, outside) = (bed.server.sql("appdb", &rows), frame(bed));
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    let set = broken(&site, &mut rollout).await;
    // The nightly backup has run since, and the other application went on.
    site.backrest("backup");
    bed.server.sql("other", "insert into visit values (1)");
    for round in [30, 40] {
        rollout.step(&executor, "n1", Do::Quiet, token(round + 1)).await;
        rollout.step(&executor, "n1", Do::LockOut, token(round + 2)).await;
        let done = rollout.step(&executor, "n1", Do::Restore, token(round + 3)).await;
        assert!(done.evidence.contains("unlogged table public.cache"), "{}", done.evidence);
        assert_eq!(bed.server.sql("appdb", &rows), before);
        assert!(!bed.can_enter("app"), "the door is still shut");
        rollout.step(&executor, "n1", Do::Open, token(round + 4)).await;
        assert_eq!(frame(bed), outside);
        assert!(bed.can_enter("app"));
        site.nothing_is_left();
        bed.server.sql("appdb", HARM);
    }
    assert_eq!(databases(bed), "appdb,appdb_failed_set-7,appdb_failed_set-7_2");
    assert_eq!(bed.server.sql("other", "select count(*) from visit"), "1");
    let set = BackupSet::open(&set).unwrap().unwrap();
    executor.forget_set(&rollout.work("n1", Do::Backup, token(50)), &set).await.unwrap();
}

/// Files of the archive whose names begin like this.
fn archived(directory: &Path, segment: &str) -> Vec<PathBuf> {
    let found = walkdir::WalkDir::new(directory).into_iter().map(|entry| entry.unwrap().into_path());
    found.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with(segment)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_point_that_would_not_come_back_is_refused_before_the_upgrade() {
    let site = Site::new();
    let (bed, executor) = (&site.bed, site.bed.adapter("n1"));
    site.backrest("backup");
    bed.server.sql("other", "insert into visit values (1)");
    let segment = bed.server.sql("postgres", "select pg_walfile_name(pg_switch_wal())");
    let repository = bed.server.sockets().join("repo/archive");
    let is_archived = format!("select last_archived_wal >= '{segment}' from pg_stat_archiver");
    wait_for("the segment is archived", || bed.server.sql("postgres", &is_archived) == "t");
    archived(&repository, &segment).iter().for_each(|file| fs::remove_file(file).unwrap());
    assert!(site.checked().await.is_err_and(|why| why.contains("take another backup")), "by day");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    let refused = act_refused(&executor, &rollout.work("n1", Do::Prove, token(13))).await;
    assert!(refused.code == "LK5220" && refused.text.contains("take another backup"), "{refused}");

    let place = bed.server.sockets().join("later");
    fs::create_dir(&place).unwrap();
    give_away(&place);
    bed.server.sql("postgres", &format!("create tablespace later location '{}'", place.display()));
    assert!(site.checked().await.is_err_and(|why| why.contains("tablespace later is newer than backup")));
}

/// The trial runs the whole restore. A program is not trusted to have opened what it was asked for.
#[tokio::test(flavor = "multi_thread")]
async fn a_trial_comes_back_from_a_point_and_finds_a_program_that_opens_another_moment() {
    let mut site = Site::new();
    let member = site.bed.adapter("n2");
    let (trial_server, apart) = (give_trial_server(&mut site.bed), site.bed.adapter("n2"));
    let bed = &site.bed;
    // The standby below is on the same host, and would want the same directory for it.
    bed.server.sql("other", "drop table visit");
    bed.server.sql("postgres", "drop tablespace space");
    site.backrest("backup");
    bed.server.sql("appdb", "insert into record (body) values ('today')");
    // After a failover the command may lead to a standby.
    let standby = Server::standby_of(&bed.server);
    let BackupMethod::Program(command) = &bed.spec.backup_method else { panic!("it has one") };
    let there = |word: &String| match word.split_once('=') {
        Some(("PGHOST", _)) => format!("PGHOST={}", standby.sockets().display()),
        Some(("PGPORT", _)) => format!("PGPORT={}", standby.port),
        _ => word.clone(),
    };
    let ran = Command::new(&command[0]).args(command[1..].iter().map(there)).arg("check").output().unwrap();
    assert!(
        !ran.status.success() && String::from_utf8_lossy(&ran.stderr).contains("is a standby"),
        "{ran:?}"
    );
    drop(standby);

    let copier = member.copier().unwrap();
    for (copier, server) in [(copier, &bed.server), (apart.copier().unwrap(), &trial_server)] {
        let Copied::Ready(copy) = copier.copy(Some(50), &|_| {}).await.unwrap() else { panic!("no copy") };
        assert_eq!(copy.value("select count(*) from record").await.unwrap(), "501");
        assert_eq!(
            server.sql("postgres", "select count(*) from pg_database where datname ~ '^lk_trial'"),
            "1"
        );
        drop(copy);
        copier.clean().await.unwrap();
        site.nothing_is_left();
    }

    let target = "--type=name --target=\"$name\" --target-timeline=$((16#${segment:0:8}))";
    assert!(PROGRAM.contains(target));
    fs::write(bed.server.sockets().join("program"), PROGRAM.replace(target, "--type=immediate")).unwrap();
    let refused = copier.copy(None, &|_| {}).await.err().unwrap().to_string();
    assert!(refused.contains("LK5222") && refused.contains("is not at restore point"), "{refused}");
    site.nothing_is_left();
    assert_eq!(databases(bed), "appdb");
}
