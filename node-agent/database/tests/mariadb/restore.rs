//! Rollback after the point of no return: the verified backup is restored, the failed tables are kept, the fencing table
//! continues, and only this rollout's backup is ever restored. Also the same procedure by hand.

use crate::contract::{
    cycle::upgrade,
    restore::{half_way, plan, touched},
};
use crate::engine::*;
use lockkeeper_agent::host::{Postcheck, Precheck};
use lockkeeper_core::plan::action::DatabaseAction;
use lockkeeper_database::{DatabaseAdapter, dispatch::by_hand};
use serde_json::Value;
use std::{
    path::PathBuf,
    process::{Command, Stdio},
};

fn tables(bed: &Bed, database: &str) -> String {
    let tables = "select group_concat(table_name order by table_name) from information_schema.tables where table_schema = ";
    bed.server.sql("", &format!("{tables}'{database}'"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_touched_database_is_what_it_was_and_the_failed_tables_are_kept() {
    let (bed, mut rollout, set, before) = touched().await;
    let executor = bed.adapter("n1");
    rollout.step(&executor, "n1", Do::Quiet, token(31)).await;
    rollout.step(&executor, "n1", Do::LockOut, token(32)).await;
    let done = rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert!(done.evidence.contains("kept in appdb__failed_1_33"), "{}", done.evidence);
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
    assert_eq!(bed.server.sql("appdb", "select @@character_set_database"), "utf8mb4");
    assert_eq!(tables(&bed, "appdb"), "metadata,part,recent,record,ticket");
    assert_eq!(
        bed.server
            .sql("appdb", "insert into record (body) values (' a '); select body from record where id > 500"),
        "a"
    );
    bed.server.sql("appdb", "delete from record where body = 'a'");
    assert_eq!(bed.databases("appdb"), "appdb,appdb__failed_1_33");
    assert_eq!(tables(&bed, "appdb__failed_1_33"), "added,metadata,part,record,ticket");
    assert_eq!(bed.server.sql("appdb__failed_1_33", SCHEMA), "24");
    let left = std::fs::read_to_string(set.with_file_name("set-7.appdb__failed_1_33").join("structure.sql"))
        .unwrap();
    for kept in ["VIEW `half`", "FUNCTION `twice`", "from `lost`"] {
        assert!(left.contains(kept), "{kept}: {left}");
    }
    assert!(!bed.can_enter("app"), "the door is still shut");
    // The stored token was raised: an executor that slept through it can neither unlock nor restore.
    for what in [Do::Open, Do::Restore] {
        let stale = act_refused(&executor, &rollout.work("n1", what, token(32))).await;
        assert_eq!(stale.code, "LK5201", "{what:?}");
    }
    rollout.step(&executor, "n1", Do::Open, token(34)).await;
    assert!(bed.can_enter("app") && bed.can_enter("reporting"));
    assert_eq!(executor.facts(SCHEMA).await.unwrap().schema, "23");
}

/// A foreign key of another database follows a table that moves.
#[tokio::test(flavor = "multi_thread")]
async fn foreign_keys_of_other_databases_refer_to_what_was_restored() {
    let (bed, mut rollout, _set, _before) = touched().await;
    bed.server.sql(
        "elsewhere",
        "create table note (id int primary key, record bigint, part int, other bigint, foreign key (record) references appdb.record (id),
             constraint of_part foreign key (part) references appdb.part (id) on delete cascade on update no action,
             constraint both_of foreign key (other) references appdb.record (id) on delete set null);
         insert into note values (1, 7, 7, 7)",
    );
    // The server makes indexes of keys anew, in another place of its list.
    let described = || {
        let text = bed.server.sql("elsewhere", "show create table note").replace(',', "");
        let mut lines: Vec<String> = text.split("\\n").map(str::to_owned).collect();
        lines.sort();
        lines
    };
    let before = described();
    let executor = bed.adapter("n1");
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert_eq!(described(), before);
    bed.server.sql("appdb", "delete from part where id = 7");
    assert_eq!(bed.server.sql("elsewhere", "select count(*) from note"), "0");
    bed.server.sql("", "drop database appdb__failed_1_33");
}

/// Between two attempts: the backup is restored, and another node migrates it, with no unlock in between.
#[tokio::test(flavor = "multi_thread")]
async fn a_restored_database_is_upgraded_by_another_migrating_node() {
    let (bed, mut rollout, _set, _before) = touched().await;
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n3"));
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    rollout = rollout.granted("n3", token(40));
    rollout.inputs.insert("schema.main.query".into(), SCHEMA.into());
    rollout.step(&migrator, "n3", Do::CreateLogin, token(40)).await;
    rollout.step(&executor, "n1", Do::Admit, token(40)).await;
    upgrade(&migrator, &rollout.work("n3", Do::CreateLogin, token(40))).await;
    let closed = rollout.step(&executor, "n1", Do::Close, token(40)).await;
    assert_eq!(closed.outputs["judge.main"], "26");
    assert!(!bed.can_enter("app"), "the door was shut all the time");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_was_cut_anywhere_is_finished_by_its_repetition() {
    let (bed, mut rollout, _set, before) = touched().await;
    let executor = bed.adapter("n1");
    let mut cut = 0;
    for (at, polls) in (1..=12).map(|n| n * 8).enumerate() {
        let at = token(50 + at as u64);
        bed.server.sql("appdb", "update metadata set value = '25' where name = 'schema_version'");
        cut += u32::from(!dies_after(&executor, &rollout.work("n1", Do::Restore, at), polls).await);
        // What the dead agent had running ends with it.
        wait_for("its sessions to end", || {
            let ours = "select count(*) from information_schema.processlist where user = 'lockkeeper'";
            bed.server.sql("", ours) == "0"
        });
        rollout.step(&executor, "n1", Do::Restore, at).await;
        assert_eq!(bed.server.sql("appdb", CONTENT), before, "after {polls} polls");
        assert_eq!(bed.databases("lk\\\\_"), "", "after {polls} polls");
    }
    assert!(cut > 8, "only {cut} restores were cut, so the test says little");
}

/// The next lockout reports whether the application wrote after the unlock.
#[tokio::test(flavor = "multi_thread")]
async fn writes_since_the_unlock_are_noticed() {
    let (bed, mut rollout, _set, _before) = touched().await;
    let executor = bed.adapter("n1");
    rollout.step(&executor, "n1", Do::Open, token(31)).await;
    let none = rollout.clone().step(&executor, "n1", Do::Quiet, token(32)).await;
    assert_eq!(none.outputs["loss.main"], "0");
    bed.server.sql("appdb", "insert into record (body) values ('new')");
    let some = rollout.step(&executor, "n1", Do::Quiet, token(33)).await;
    assert_eq!(some.outputs["loss.main"], "uncounted");
}

/// Pastes a line of the sheet into a shell where the password is known. Those with `#` are for the reader.
pub fn paste(bed: &Bed, line: &str) {
    if line.starts_with('#') {
        return;
    }
    let mut shell = Command::new("sh");
    shell
        .args(["-c", line])
        .env_clear()
        .env(
            "PATH",
            mysql_programs()
                .map_or("/usr/bin:/bin".to_owned(), |bin| format!("{}:/usr/bin:/bin", bin.display())),
        )
        .env("HOME", bed.home());
    let output = shell.stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
}

/// No adapter acts after the migration broke: what `emergency show` prints is enough.
#[tokio::test(flavor = "multi_thread")]
async fn the_lines_of_the_sheet_alone_bring_a_touched_database_back() {
    let (bed, rollout, set, before) = half_way().await;
    // As the first lines say.
    std::fs::write(bed.home().join(".lockkeeper.cnf"), "[client]\npassword=\"lockkeeper-secret\"\n").unwrap();
    let plan = plan(&bed.spec);
    for line in by_hand::lock_out_migration(&plan, &main_database(), token(20)) {
        paste(&bed, &line);
    }
    assert!(!bed.logins().contains("lk_"), "the holder is out");
    let manifest: Value = serde_json::from_slice(&std::fs::read(set.join("manifest.json")).unwrap()).unwrap();
    for mut line in by_hand::restore(&plan, &main_database(), set.to_str().unwrap()) {
        // What the lines leave to the reader, from where they say.
        for word in ["CHARSET", "COLLATION"] {
            line = line.replace(word, manifest["make"][word.to_lowercase()].as_str().unwrap());
        }
        paste(&bed, &line);
    }
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
    assert_eq!(bed.server.sql("appdb", "select @@character_set_database"), "utf8mb4");
    assert_eq!(tables(&bed, "appdb"), "metadata,part,recent,record,ticket");
    assert_eq!(tables(&bed, "appdb__failed"), "added,metadata,part,record,ticket");
    assert!(!bed.can_enter("app"), "the door is still shut");
    for line in by_hand::open(&plan, &main_database(), rollout.captured.as_deref()) {
        paste(&bed, &line);
    }
    assert!(bed.can_enter("app") && bed.can_enter("reporting"));
    let name = main_database();
    let backup = DatabaseAction { database: name.clone(), set: "set-7".into() };
    for lines in
        [by_hand::sessions(&plan, &name), by_hand::backup(&plan, &backup), by_hand::lock_out(&plan, &name)]
    {
        // What is left to the reader has a word in capitals.
        let whole = lines.iter().filter(|line| !line.contains("LOGIN") && !line.contains("kill ID"));
        assert!(whole.map(|line| paste(&bed, line)).count() > 3, "{lines:?}");
    }
    let own = std::fs::read_to_string(bed.home().join("backups/set-7-by-hand/database.sql")).unwrap();
    assert!(own.contains("-- Dump completed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn said_again_a_restore_is_done_once() {
    let (bed, mut rollout, _set, before) = touched().await;
    let executor = bed.adapter("n1");
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    let work = rollout.work("n1", Do::Restore, token(33));
    executor.perform(&work).await.unwrap();
    assert!(matches!(executor.precheck(&work).await, Precheck::AlreadyDone(_)));
    assert!(matches!(executor.postcheck(&work).await, Postcheck::Proven(_)));
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
    assert_eq!(bed.databases("appdb"), "appdb,appdb__failed_1_33");
}

/// Agents are updated while a rollout is under way.
#[tokio::test(flavor = "multi_thread")]
async fn a_proof_of_0_2_0_still_leads_back() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    let file = PathBuf::from(&done.outputs["backup.main.set"]).join("proof.json");
    let mut proof: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    // What that release wrote for this very database.
    proof["content"] = "6d0278c894d7fdf0c5835f2df55d5871".into();
    assert!(proof.as_object_mut().unwrap().remove("reprinted").is_some());
    std::fs::write(&file, serde_json::to_vec(&proof).unwrap()).unwrap();
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    bed.server.sql("appdb", "delete from part");
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert_eq!(bed.server.sql("appdb", "select count(*) from part"), "50");
}
