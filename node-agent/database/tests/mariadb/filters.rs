//! A restore on a server with a binary log, whose replica gets only a part of that.

use super::{
    bed::*,
    contract::{CONTENT, HALF_A_MIGRATION},
};
use crate::contract::carry::Upgraded;

/// Options of the primary and of the replica.
type Filter = (&'static [&'static str], &'static [&'static str]);

const ON_THE_PRIMARY: Filter = (&["--binlog-do-db=appdb"], &[]);
const BY_DATABASE: Filter = (&[], &["--replicate-do-db=appdb"]);
const BY_TABLE: Filter = (&[], &["--replicate-wild-do-table=appdb.%"]);

struct Pair {
    bed: Bed,
    replica: Server,
}

impl Pair {
    fn new((primary, replica): Filter) -> Self {
        let bed = Bed::with(&[&["--log-bin=bin", "--server-id=1"], primary].concat());
        // With the same accounts and rows.
        let replica = Bed::with(&[&["--server-id=2"], replica].concat()).server;
        bed.server.sql("", "flush binary logs");
        let logs = bed.server.sql("", "show binary logs");
        let file = logs.lines().last().unwrap().split('\t').next().unwrap();
        let link = format!(
            "master_host = '127.0.0.1', master_port = {}, master_user = 'lockkeeper', master_password = 'lockkeeper-secret', \
             master_log_file = '{file}', master_log_pos = 4; start replica",
            bed.server.port
        );
        let mysql = format!(
            "change replication source to get_source_public_key = 1, {}",
            link.replace("master_", "source_")
        );
        replica.sql("", &pick(format!("change master to {link}"), mysql));
        wait_for("it is connected", || bed.server.sql("", "show processlist").contains("Binlog Dump"));
        Self { bed, replica }
    }

    async fn failed(&self) -> Rollout {
        let mut rollout = Rollout::new("c-1");
        for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
            rollout.step(&self.bed.adapter("n1"), "n1", what, token(index)).await;
        }
        self.bed.server.sql("appdb", HALF_A_MIGRATION);
        rollout
    }

    /// After a write that follows the restore, both servers have the same tables, rows and programs.
    fn is_equal(&self) {
        self.bed.server.sql("appdb", "insert into record (body) values (' afterwards ')");
        wait_for("the replica has that row", || {
            let status = self.replica.sql("", "show replica status");
            assert!(!status.contains("\tYes\tNo\t"), "it has stopped: {status}");
            self.replica
                .try_sql("appdb", "select count(*) from record where body = 'afterwards'")
                .is_ok_and(|rows| rows == "1")
        });
        for query in [
            CONTENT,
            "show tables",
            "select @@character_set_database",
            "select trigger_name from information_schema.triggers where trigger_schema = database()",
        ] {
            assert_eq!(self.replica.sql("appdb", query), self.bed.server.sql("appdb", query), "{query}");
        }
    }

    /// The migration's rows are in the first failed database, which has nothing else. An attempt that was cut off can leave an empty one before it.
    fn keeps_failed_rows(&self) {
        let failed = self.bed.databases("appdb\\_\\_failed");
        let failed =
            failed.split(',').find(|name| !self.bed.server.sql(name, "show tables").is_empty()).unwrap();
        let rows =
            "select (select count(*) from part), (select count(*) from record), (select count(*) from added)";
        assert_eq!(self.bed.server.sql(failed, rows), "10\t500\t0");
        assert_eq!(self.bed.server.sql(failed, "show tables like 'lk%'"), "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filtered_replica_equals_the_primary_after_a_restore() {
    for filter in [ON_THE_PRIMARY, BY_DATABASE, BY_TABLE] {
        let pair = Pair::new(filter);
        let before = pair.bed.server.sql("appdb", CONTENT);
        let mut rollout = pair.failed().await;
        for (what, index) in [(Do::Restore, 30), (Do::Open, 31)] {
            rollout.step(&pair.bed.adapter("n1"), "n1", what, token(index)).await;
        }
        assert_eq!(pair.bed.server.sql("appdb", CONTENT), before);
        pair.is_equal();
        pair.keeps_failed_rows();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_gets_the_later_writes_that_a_rollback_keeps() {
    const NONE: Filter = (&[], &[]);
    for filter in [NONE, BY_DATABASE] {
        let Pair { bed, replica } = Pair::new(filter);
        let migration =
            "update metadata set value = '26'; alter table record add tag int; create table added (n int)";
        let mut site = Upgraded::by(bed, migration).await;
        site.bed.as_application(
            "insert into record (body) values ('new'); update record set body = 'edited' where id = 200;
             delete from part where id = 7; insert into added values (1)",
        );
        let rows = "select id, body, at from record order by id; select * from part order by id";
        let written = site.read(rows);
        assert_eq!(site.roll_back().await.kept, 3);
        assert_eq!(site.read(rows), written);
        let pair = Pair { bed: site.bed, replica };
        pair.is_equal();
        assert_eq!(pair.replica.sql("appdb", rows), pair.bed.server.sql("appdb", rows));
        assert_eq!(pair.replica.sql("", "show databases like 'lk_preview%'"), "");
    }
}

/// A provider's administrator may not keep a statement out of the log.
#[tokio::test(flavor = "multi_thread")]
async fn it_does_so_wherever_the_attempts_are_cut_off_and_with_fewer_privileges() {
    for (filter, can_hide) in [(ON_THE_PRIMARY, true), (BY_TABLE, false)] {
        let pair = Pair::new(filter);
        let (before, executor) = (pair.bed.server.sql("appdb", CONTENT), pair.bed.adapter("n1"));
        let mut rollout = pair.failed().await;
        if !can_hide {
            let privileges = pick("binlog admin", "SYSTEM_VARIABLES_ADMIN, SESSION_VARIABLES_ADMIN");
            let trusting = "set sql_log_bin = 0; set global log_bin_trust_function_creators = 1";
            pair.bed
                .server
                .sql("", &format!("{trusting}; revoke super, {privileges} on *.* from lockkeeper@'%'"));
        }
        // Each attempt gets a little further. Every other one has a new token.
        let mut attempt = 60;
        while !dies_after(
            &executor,
            &rollout.work("n1", Do::Restore, token(attempt / 2)),
            (attempt as u32 - 59) * 12,
        )
        .await
        {
            attempt += 1;
        }
        assert!(attempt > 63, "it was hardly cut off");
        for (what, index) in [(Do::Restore, attempt / 2), (Do::Open, attempt)] {
            rollout.step(&executor, "n1", what, token(index)).await;
        }
        assert_eq!(pair.bed.server.sql("appdb", CONTENT), before);
        pair.is_equal();
        pair.keeps_failed_rows();
    }
}
