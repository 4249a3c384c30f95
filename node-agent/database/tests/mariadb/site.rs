//! Servers as sites have them: old tables, clusters, rules for passwords.

use super::{bed::*, damage::put, schemas::fill};
use lockkeeper_database::DatabaseAdapter;
use std::{
    io::{Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    path::Path,
};

/// What `check` says of one act.
async fn checked(bed: &Bed, act: &str) -> Result<String, String> {
    let acts = bed.adapter("n1").capabilities().await;
    let found = acts.iter().find(|(name, _)| *name == act);
    let (_, seen) = found.unwrap_or_else(|| panic!("{act} is not in {acts:?}"));
    seen.clone().map_err(|failure| failure.to_string())
}

/// Tables from before MariaDB 10.1 keep moments in another format, which a copy does not have.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_in_another_format_on_disk_is_equal_if_its_values_are() {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "set global mysql56_temporal_format = off;
         create table old (id int primary key, at datetime, seen timestamp null default '2020-01-01', length time(2)) comment = 'time /* mariadb-5.3 */';
         set global mysql56_temporal_format = on;
         insert into old values (1, '2026-01-01 12:00:00', '2026-01-01 12:00:00', '-10:00:00.5'), (2, null, null, null)",
    );
    assert!(bed.server.sql("appdb", "show create table old").contains("datetime /* mariadb-5.3 */"));
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    let set = Path::new(&done.outputs["backup.main.set"]);
    // A value that differs is found all the same.
    let whole = std::fs::read(set.join("views.sql")).unwrap();
    let digest = "backup.main.digest".to_owned();
    for damage in ["set at = '2026-01-01 12:00:01'", "set length = '-10:00:00.51'", "set seen = null"] {
        let damaged =
            [whole.as_slice(), format!("\nupdate old {damage} where id = 1;\n").as_bytes()].concat();
        rollout.inputs.insert(digest.clone(), put(set, "views.sql", &damaged, |_| {}));
        let refused = act_refused(&executor, &rollout.work("n1", Do::Prove, token(13))).await;
        assert!(refused.code == "LK5222" && refused.text.contains("old: live has"), "{damage}: {refused}");
    }
    rollout.inputs.insert(digest, put(set, "views.sql", &whole, |_| {}));
    let proof = rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    assert!(proof.evidence.contains("by value"), "{}", proof.evidence);
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    let before = bed.server.sql("appdb", "select * from old");
    bed.server.sql("appdb", "update old set at = null");
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert_eq!(bed.server.sql("appdb", "select * from old"), before);
}

/// What a dump cannot give back is refused by day.
#[tokio::test(flavor = "multi_thread")]
async fn history_by_numbers_of_transactions_is_refused_by_day() {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "create table counted (id int, a bigint unsigned generated always as row start, b bigint unsigned generated always as row end,
             period for system_time (a, b)) engine = InnoDB with system versioning",
    );
    let told = checked(&bed, "dump and restore the structure").await.unwrap_err();
    assert!(told.contains("LK5228") && told.contains("table counted"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_galera_node_that_keeps_schema_changes_to_itself_is_refused_and_still_read() {
    let port = lockkeeper_kit::ports::free();
    let bed = Bed::with(&[
        "--wsrep-on=ON",
        "--wsrep-provider=/usr/lib/galera/libgalera_smm.so",
        "--wsrep-cluster-address=gcomm://",
        "--wsrep-node-address=127.0.0.1",
        &format!("--wsrep-provider-options=gmcast.listen_addr=tcp://127.0.0.1:{port};gcache.size=1M"),
        "--binlog-format=ROW",
        "--innodb-autoinc-lock-mode=2",
    ]);
    checked(&bed, "work with its replication").await.unwrap();
    bed.server.sql("", "set global wsrep_osu_method = RSU");
    let told = checked(&bed, "reach every instance").await.unwrap_err();
    assert!(told.contains("LK5228") && told.contains("Galera") && told.contains("RSU"), "{told}");
    let executor = bed.adapter("n1");
    assert_eq!(refused(&executor, &Rollout::new("c-1").work("n1", Do::Quiet, token(9))).await, "LK5228");
    // Plans that leave the database alone go on.
    assert_eq!(executor.facts(SCHEMA).await.unwrap().schema, "23");
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_for_passwords_are_told_with_the_way_out() {
    let bed = Bed::new();
    let act = "create and drop a login";
    bed.server.sql("", "install soname 'simple_password_check'");
    let told = checked(&bed, act).await.unwrap_err();
    assert!(told.contains("LK5228") && told.contains("strict_password_validation"), "{told}");
    bed.server.sql("", "set global strict_password_validation = off");
    checked(&bed, act).await.unwrap();
}

/// A dump names what is broken, by day and not in the outage.
#[tokio::test(flavor = "multi_thread")]
async fn a_structure_that_cannot_be_restored_is_found_by_day() {
    let bed = Bed::new();
    fill(&bed, &super::schemas::ours().join("everything.sql"));
    let act = "dump and restore the structure";
    checked(&bed, act).await.unwrap();
    bed.server.sql(
        "appdb",
        "create table lost (n int); create view dangling as select * from lost; drop table lost",
    );
    let told = checked(&bed, act).await.unwrap_err();
    assert!(told.contains("dangling"), "{told}");
    bed.server.sql(
        "appdb",
        "drop view dangling; create user gone@'%'; create definer = gone@'%' view orphan as select id from zero; drop user gone@'%'",
    );
    let told = checked(&bed, act).await.unwrap_err();
    assert!(told.contains("LK5228") && told.contains("orphan (gone@%)"), "{told}");
    assert_eq!(bed.databases("lk"), "");
}

/// In hexadecimal a row is twice as long, and the server takes statements up to a length.
#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_the_server_took_is_taken_back() {
    let bed = Bed::with(&["--max-allowed-packet=1M"]);
    bed.server.sql("appdb", "create table scan (id int primary key, page longblob)");
    bed.server.sql("appdb", "insert into scan values (1, repeat(x'00ff41424344', 130000))");
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    // A row of several parts may be longer than any statement was. What it holds is nobody's business.
    bed.server
        .sql("appdb", "alter table scan add more longblob; update scan set more = repeat('secret', 130000)");
    rollout.inputs.clear();
    rollout.step(&executor, "n1", Do::Backup, token(15)).await;
    let refused = act_refused(&executor, &rollout.work("n1", Do::Prove, token(16))).await;
    assert!(refused.text.contains("max_allowed_packet of 1048576 bytes"), "{}", refused.text.len());
    assert!(!refused.text.contains("secretsecret"));
}

/// A server may read quotes, backslashes and zero dates in its own way.
#[tokio::test(flavor = "multi_thread")]
async fn every_table_comes_back_whatever_the_servers_mode_is() {
    let bed = Bed::new();
    fill(&bed, &super::schemas::ours().join("everything.sql"));
    bed.server.sql(
        "",
        "set global sql_mode = 'ANSI_QUOTES,PIPES_AS_CONCAT,NO_BACKSLASH_ESCAPES,STRICT_ALL_TABLES,NO_ZERO_DATE,NO_ZERO_IN_DATE'",
    );
    let executor = bed.adapter("n1");
    for (act, seen) in executor.capabilities().await {
        assert!(seen.is_ok(), "check: {act}: {seen:?}");
    }
    let mut rollout = Rollout::new("c-1");
    for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    bed.server.sql("appdb", "delete from zero");
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert_eq!(bed.server.sql("appdb", "select group_concat(id) from zero"), "0,5");
}

/// The server forgets when a partition was written as it forgets it of a table.
#[tokio::test(flavor = "multi_thread")]
async fn partitions_count_like_tables() {
    let bed = Bed::with(&["--table-definition-cache=400"]);
    let act = "see every write";
    checked(&bed, act).await.unwrap();
    let parts: Vec<String> = (1..400).map(|n| format!("partition p{n} values less than ({n})")).collect();
    let table = format!("create table history (at int) partition by range (at) ({})", parts.join(", "));
    bed.server.sql("appdb", &table);
    let told = checked(&bed, act).await.unwrap_err();
    assert!(told.contains("table_definition_cache of 400"), "{told}");
}

/// A database of any name is saved, broken, and put back.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_may_have_any_name_that_the_server_takes() {
    let mut bed = Bed::new();
    // mysqldump cannot dump the routines of a database with an apostrophe in its name.
    let strange = pick("The `Größe` of 'all' ", "The `Größe` of it all ");
    bed.spec.name = format!("{strange}{}", "x".repeat(64 - strange.chars().count()));
    let name = format!("`{}`", bed.spec.name.replace('`', "``"));
    bed.server.sql("", &format!("create database {name}; grant select on {name}.* to reporting@'%'"));
    bed.server.sql(&bed.spec.name, "create table t (id int primary key); insert into t values (1); create view v as select id from t; create trigger r before insert on t for each row set new.id = new.id + 0");
    let executor = bed.adapter("n1");
    for (act, seen) in executor.capabilities().await {
        assert!(seen.is_ok(), "check: {act}: {seen:?}");
    }
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    bed.server.sql(&bed.spec.name, "drop table t; create table half (id int)");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    rollout.step(&executor, "n1", Do::LockOut, token(32)).await;
    let restored = rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert!(restored.evidence.contains("__failed_1_33"), "{}", restored.evidence);
    rollout.step(&executor, "n1", Do::Open, token(34)).await;
    assert_eq!(bed.server.sql(&bed.spec.name, "insert into t values (2); select max(id) from v"), "2");
    assert!(
        bed.server.client("reporting", &bed.spec.name).args(["-e", "select 1"]).status().unwrap().success()
    );
}

/// On MariaDB with `engine = "mysql"`, and on MySQL with `engine = "mariadb"`.
#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_engine_is_named() {
    use lockkeeper_core::cluster::Engine;
    let mut bed = Bed::new();
    bed.spec.engine = pick(Engine::Mysql, Engine::Mariadb);
    let acts = bed.adapter("n1").capabilities().await;
    let [(_, Err(failure))] = acts.as_slice() else { panic!("{acts:?}") };
    assert!(
        failure.code == "LK5228" && failure.text.ends_with(&format!("engine = {:?}", engine())),
        "{failure}"
    );
    assert_eq!(
        refused(&bed.adapter("n1"), &Rollout::new("c-1").work("n1", Do::LockOut, token(9))).await,
        "LK5228"
    );
}

/// A very old MariaDB lacks settings; a letter that is changed on the way makes one.
#[tokio::test(flavor = "multi_thread")]
async fn a_server_without_a_setting_is_too_old() {
    let bed = Bed::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (own, port) = (listener.local_addr().unwrap().port(), bed.server.port);
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect(("127.0.0.1", port)).unwrap();
            let (mut answers, mut back) = (server.try_clone().unwrap(), client.try_clone().unwrap());
            std::thread::spawn(move || std::io::copy(&mut answers, &mut back));
            std::thread::spawn(move || renamed(client, server));
        }
    });
    let mut spec = bed.spec.clone();
    spec.instances = vec![format!("127.0.0.1:{own}")];
    let acts = bed.adapter_for("n1", spec).capabilities().await;
    let [(_, Err(failure))] = acts.as_slice() else { panic!("{acts:?}") };
    assert!(failure.code == "LK5228" && failure.text.contains("MariaDB 10.6"), "{failure}");
}

/// Passes everything on, with another name for one setting.
fn renamed(mut from: TcpStream, mut to: TcpStream) {
    let (word, mut bytes) = (b"max_statement_time", [0_u8; 8192]);
    while let Ok(read @ 1..) = from.read(&mut bytes) {
        if let Some(at) = bytes[..read].windows(word.len()).position(|window| window == word) {
            bytes[at + word.len() - 1] = b'o';
        }
        if to.write_all(&bytes[..read]).is_err() {
            break;
        }
    }
    to.shutdown(Shutdown::Both).ok();
}
