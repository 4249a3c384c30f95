//! Triggers and routines whose dump names the live database.

use super::bed::*;
use lockkeeper_database::DatabaseAdapter;

/// As a modelling tool writes a trigger, in a database whose character set was changed later.
const NAMED: &str = "
    alter database appdb character set latin1;
    create trigger `appdb`.`part_BEFORE_INSERT` before insert on `appdb`.`part` for each row set new.id = new.id;
    create procedure old() select 1;
    alter database appdb character set utf8mb4";

const PROGRAMS: &str = "show create database appdb; show create procedure old;
    select trigger_name, database_collation, action_statement from information_schema.triggers where trigger_schema = 'appdb' order by 1";

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_that_names_its_database_is_proven_without_touching_it_and_restored() {
    let bed = Bed::new();
    bed.server.sql("appdb", NAMED);
    let (before, adapter) = (bed.server.sql("appdb", PROGRAMS), bed.adapter("n1"));
    bed.server.sql("", "set global log_output = 'TABLE', general_log = 1");
    for (act, done) in adapter.capabilities().await {
        assert!(done.is_ok(), "{act}: {done:?}");
    }
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&adapter, "n1", Do::Backup, token(12)).await;
    rollout.step(&adapter, "n1", Do::Prove, token(13)).await;
    let touched =
        "select argument from mysql.general_log where argument regexp '^(alter database|/.*trigger) `appdb`'";
    assert_eq!(bed.server.sql("", touched), "");
    rollout.step(&adapter, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&adapter, "n1", Do::Admit, token(20)).await;
    bed.server.sql("appdb", "drop trigger part_BEFORE_INSERT; drop procedure old");
    rollout.step(&adapter, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    for (what, index) in [(Do::Quiet, 31), (Do::LockOut, 32), (Do::Restore, 33)] {
        rollout.step(&adapter, "n1", what, token(index)).await;
    }
    assert_eq!(bed.server.sql("appdb", PROGRAMS), before);
}
