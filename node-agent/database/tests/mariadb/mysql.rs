//! What only MySQL has.

use super::{bed::*, schemas::all_the_way, trial};
use lockkeeper_database::DatabaseAdapter;

/// Migrates without TLS and without the server's RSA key, as drivers do with TLS switched off. Returns what was printed.
async fn migrate(bed: &Bed, sql: &str) -> (Rollout, String) {
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    let [login, password] = rollout.admitted(&bed.adapter("n1"), &bed.adapter("n2")).await;
    let mut client = bed.server.client(&login, &bed.spec.name);
    let ran = client.env("MYSQL_PWD", password).args(["--ssl-mode=DISABLED", "-NBe", sql]).output().unwrap();
    assert!(ran.status.success(), "{ran:?}");
    (rollout, String::from_utf8(ran.stdout).unwrap().trim().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by tests/mysql"]
async fn temporary_logins_authenticate_like_the_application() {
    for plugin in ["caching_sha2_password", "mysql_native_password"] {
        let bed = Bed::with(&["--loose-mysql-native-password=ON"]);
        bed.server.sql("", &format!("alter user app identified with {plugin} by 'app-secret'"));
        assert!(bed.can_enter("app"));
        let copy = trial::copied(&bed.adapter("n1"), None).await.unwrap();
        copy.admit_application();
        trial::tool(&*copy, &["-uapp", "-papp-secret", "appdb", "-e", "delete from part"]).await.unwrap();
        assert_eq!(migrate(&bed, "select count(*) from part").await.1, "50");
        let plugins = "select plugin, count(*) from mysql.user where left(user, 3) = 'lk_' group by 1";
        assert_eq!(bed.server.sql("", plugins), format!("{plugin}\t2"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by tests/mysql"]
async fn views_and_events_go_to_the_application_and_routines_keep_working() {
    let bed = Bed::new();
    bed.server.sql(
        "elsewhere",
        "create table rates (n int); create role reader; grant select on rates to reader;
        grant reader to app; set default role reader to app",
    );
    let migration = "select * from elsewhere.rates; create definer = app view named as select 1 one;
        create function thrice(n int) returns int deterministic return n * 3;
        create view tripled as select thrice(id) n from part;
        create trigger loud before insert on record for each row set new.body = upper(new.body);
        set time_zone = '+02:00', sql_mode = 'PIPES_AS_CONCAT';
        create event nightly on schedule every 1 day starts '2037-01-01 03:00:00' disable do delete from part";
    let (mut rollout, _) = migrate(&bed, migration).await;
    let event = bed.server.sql("appdb", "show create event nightly");
    for (what, index) in [(Do::Close, 20), (Do::Open, 30)] {
        rollout.step(&bed.adapter("n1"), "n1", what, token(index)).await;
    }
    assert_eq!(bed.server.sql("appdb", "show create event nightly"), event.replace("lk_main_1_20", "app"));
    assert_eq!(
        bed.server.sql("", "select definer from information_schema.views where table_name = 'tripled'"),
        "app@%"
    );
    let used = "insert into record (body) values ('x'); select body, (select max(n) from tripled) from record where id > 500";
    assert_eq!(bed.server.client("app", "appdb").args(["-NBe", used]).output().unwrap().stdout, b"X\t150\n");
    assert!(!bed.logins().contains("lk_"));
    assert_eq!(bed.server.sql("", "select priv from mysql.global_grants where user = 'lk_main_1_20'"), "");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by tests/mysql"]
async fn with_partial_revokes_an_underscore_is_no_wildcard() {
    let mut bed = Bed::with(&["--partial-revokes=ON"]);
    bed.server.sql("", "create database app_db");
    bed.spec.name = "app_db".into();
    migrate(&bed, "create table added (n int)").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by tests/mysql"]
async fn a_server_with_gtids_that_insists_on_primary_keys_restores_older_tables() {
    let bed = Bed::with(&["--gtid-mode=ON", "--enforce-gtid-consistency=ON"]);
    bed.server
        .sql("", "set global sql_require_primary_key = 1, global sql_generate_invisible_primary_key = 1");
    bed.server.sql("appdb", "create table keyed (share float); insert into keyed values (1.2345678)");
    all_the_way(&bed).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by tests/mysql"]
async fn an_account_that_can_grant_itself_any_role_is_a_superuser() {
    let bed = Bed::new();
    bed.server.sql("", "grant role_admin on *.* to other");
    assert_eq!(
        refused(&bed.adapter("n1"), &Rollout::new("c-1").work("n1", Do::LockOut, token(9))).await,
        "LK5209"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by tests/mysql"]
async fn only_our_own_scratch_databases_are_dropped() {
    let bed = Bed::new();
    let mark =
        |from| blake3::hash(format!("restored by lockkeeper for group c-1 from {from}").as_bytes()).to_hex();
    let [ours, theirs] = ["main", "site"].map(|from| format!("lk_scratch_{from}_1_9_{}", &mark(from)[..10]));
    let [old, young] =
        [uuid::Uuid::nil(), uuid::Uuid::now_v7()].map(|id| format!("lk_check_{}", id.simple()));
    for name in [ours.as_str(), &theirs, &old, &young, "lk_check_theirs"] {
        bed.server.sql("", &format!("create database {name}"));
    }
    let (adapter, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1"));
    adapter.capabilities().await;
    rollout.step(&adapter, "n1", Do::Backup, token(12)).await;
    rollout.step(&adapter, "n1", Do::Prove, token(13)).await;
    assert_eq!(bed.databases("lk"), format!("{young},lk_check_theirs,{theirs}"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by tests/mysql"]
async fn tables_that_are_being_dropped_take_no_room_from_a_trial() {
    let bed = Bed::with(&["--log-bin=log", "--server-id=1", "--information-schema-stats-expiry=0"]);
    let _reader = trial::replica(&bed);
    let adapter = bed.adapter("n1");
    let disks = adapter.copier().unwrap().disks().await.unwrap();
    let tables: String = (0..20).map(|n| format!("create table lk_trial_a.t{n} (n int);")).collect();
    let churn = format!("create database lk_trial_a; {tables} drop database lk_trial_a;").repeat(5);
    let mut client = bed.server.client("lockkeeper", "").args(["-e", &churn]).spawn().unwrap();
    let mut cancelled = None;
    while client.try_wait().unwrap().is_none() {
        let asked = tokio::time::timeout(std::time::Duration::from_millis(100), disks.running_out(None));
        cancelled = cancelled.or(asked.await.ok());
    }
    assert!(client.wait().unwrap().success());
    assert_eq!(cancelled, None);
}
