//! Servers as sites have them: an administrator who is no superuser, limits on idle sessions, another place and another
//! order of sorting, readers of the log, a scheduler, an old version.

use super::{bed::*, schemas::restored_rollout};
use async_trait::async_trait;
use lockkeeper_core::cluster::{AdminLogin, Infrastructure, SecretRef};
use lockkeeper_database::{DatabaseAdapter, ProgramEnd, ProgramRun, Programs};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    process::{Command, Stdio},
    sync::Arc,
};

#[tokio::test(flavor = "multi_thread")]
async fn an_administrator_who_is_no_superuser_goes_all_the_way() {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "set role appowner; create table t (s varchar(9) check (s in ('a', 'b'))); insert into t values ('a');
         select lo_from_bytea(4711, decode(repeat('00ff', 3000), 'hex')); select lo_create(4712)",
    );
    // The one of the other tests is out of the way.
    bed.server.sql(
        "postgres",
        "alter role lockkeeper nologin; create role steward login createrole createdb password 'steward-secret'",
    );
    let mut spec = bed.spec.clone();
    spec.admin = Some(AdminLogin { user: "steward".into(), password: SecretRef("steward-secret".into()) });
    let executor = bed.adapter_for("n1", spec.clone());
    let lacking = executor
        .capabilities()
        .await
        .into_iter()
        .find_map(|(act, seen)| (act == "rights of the login").then(|| seen.unwrap_err().text));
    let (_, give) = lacking.as_ref().and_then(|text| text.split_once("; run: ")).expect("what it lacks");
    assert_eq!(give, "grant appowner, pg_read_all_stats, pg_signal_backend to \"steward\"");
    bed.server.sql("postgres", give);
    restored_rollout(&bed, |member| bed.adapter_for(member, spec.clone())).await;
    assert_eq!(bed.server.sql("appdb", "select string_agg(s, '') from t"), "a");
    assert_eq!(
        bed.server.sql("appdb", "select length(lo_get(4711)) || ' ' || length(lo_get(4712))"),
        "6000 0"
    );
    assert!(bed.can_enter("app"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_application_still_owns_the_extensions_that_it_made() {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "create extension btree_gist; set role appowner; create extension pg_trgm; create extension cube;
         create extension hstore",
    );
    let owners =
        "select string_agg(extname || ' ' || extowner::regrole, ', ' order by extname) from pg_extension";
    let before = bed.server.sql("appdb", owners);
    assert_eq!(
        before,
        "btree_gist postgres, cube appowner, hstore appowner, pg_trgm appowner, plpgsql postgres"
    );
    restored_rollout(&bed, |member| bed.adapter(member)).await;
    assert_eq!(bed.server.sql("appdb", owners), before);
    bed.server.sql("appdb", "set role appowner; alter extension pg_trgm update; drop extension hstore");
}

/// Every name that a rollout derives from it still fits, including that of the failed database.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_may_have_any_name_that_the_server_takes() {
    let mut bed = Bed::new();
    let strange = "The \"Größe\" of 100% 'all' {database} \\ ";
    bed.spec.name = format!("{strange}{}", "x".repeat(63 - strange.len()));
    let name = format!("\"{}\"", bed.spec.name.replace('"', "\"\""));
    bed.server.sql("postgres", &format!("alter database appdb rename to {name}"));
    bed.server.sql("postgres", "alter role appowner rename to \"An \"\"Owner\"\" % é\"");
    let [_proven, restored] = restored_rollout(&bed, |member| bed.adapter(member)).await;
    assert!(restored.contains("_failed_set-7"), "{restored}");
    assert_eq!(bed.server.sql(&bed.spec.name, "select count(*) from record"), "500");
    assert!(bed.server.psql("app", &bed.spec.name).args(["-c", "select 1"]).status().unwrap().success());
}

/// Some applications want a database without an encoding, which keeps whatever it is given.
#[tokio::test(flavor = "multi_thread")]
async fn texts_that_are_none_come_back() {
    let bed = Bed::empty();
    for sql in [
        "drop database appdb",
        "create database appdb template template0 encoding 'SQL_ASCII' lc_collate 'C' lc_ctype 'C' owner appowner",
    ] {
        bed.server.sql("postgres", sql);
    }
    bed.server.sql(
        "appdb",
        r"set role appowner; set client_encoding = 'SQL_ASCII'; create table t (s text default E'f\xFCr'); insert into t values (E'\xE9'), (default);
          comment on table t is E'gr\xF6\xDFer'",
    );
    let read = "select string_agg(encode(s::bytea, 'hex'), ' ' order by s) || encode(obj_description('t'::regclass)::bytea, 'hex') from t";
    let before = bed.server.sql("appdb", read);
    assert_eq!(before, "66fc72 e96772f6df6572");
    restored_rollout(&bed, |member| bed.adapter(member)).await;
    assert_eq!(bed.server.sql("appdb", read), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn place_and_sorting_come_back_and_slots_that_stay_are_named() {
    let bed = Bed::empty();
    let place = bed.server.sockets().join("fast");
    std::fs::create_dir(&place).unwrap();
    if rustix::process::geteuid().is_root() {
        assert!(Command::new("chown").arg("postgres").arg(&place).status().unwrap().success());
    }
    for sql in [
        &format!("create tablespace fast location '{}'", place.display()),
        "drop database appdb",
        "create database appdb template template0 owner appowner tablespace fast locale_provider icu icu_locale 'de-u-co-phonebk'",
    ] {
        bed.server.sql("postgres", sql);
    }
    bed.server.sql("appdb", "create table t (id int)");
    bed.server.sql("appdb", "select pg_create_logical_replication_slot('cdc', 'pgoutput')");
    let reads = "create subscription \"Feed\" connection 'dbname=x' publication p with (connect = false, slot_name = 'feed')";
    bed.server.sql("appdb", reads);
    let made = "select concat_ws(' ', datlocprovider, daticulocale, spcname)
                from pg_database d join pg_tablespace s on s.oid = dattablespace where datname = 'appdb'";
    let before = bed.server.sql("postgres", made);
    assert_eq!(before, "i de-u-co-phonebk fast");
    let acts = bed.adapter("n1").capabilities().await;
    let told = |wanted: &str| {
        acts.iter().find(|(act, _)| *act == wanted).map(|(_, seen)| seen.clone().unwrap()).unwrap_or_default()
    };
    assert!(told("replication slots").contains("cdc of pgoutput"), "{acts:?}");
    assert!(told("disk space on the server").contains("tablespace fast"), "{acts:?}");
    let [_proven, restored] = restored_rollout(&bed, |member| bed.adapter(member)).await;
    assert_eq!(bed.server.sql("postgres", made), before);
    assert!(restored.contains("replication slot cdc stayed with appdb_failed_set-7"), "{restored}");
    assert!(restored.contains("select pg_drop_replication_slot(E'cdc')"), "{restored}");
    bed.server.sql("postgres", "select pg_drop_replication_slot(E'cdc')");
    bed.server.sql("appdb", "select pg_create_logical_replication_slot(E'cdc', E'pgoutput')");
    // The failed database can be dropped by what was told alone.
    assert!(restored.contains("select pg_drop_replication_slot(E'feed')"), "{restored}");
    let (_, told) =
        restored.split_once("cannot be dropped before its subscription \"Feed\": ").expect(&restored);
    let (open, inside) = told.split_once(", and then in it: ").unwrap();
    bed.server.sql("postgres", open);
    for statement in inside.split("; ").take(3) {
        bed.server.sql("appdb_failed_set-7", statement);
    }
    bed.server.sql("postgres", "drop database \"appdb_failed_set-7\"");
}

/// Lets a program begin only when the server has ended a session that was idle since before.
struct Slow {
    server: Vec<String>,
}

#[async_trait]
impl Programs for Slow {
    async fn run(&self, run: ProgramRun) -> Result<ProgramEnd, String> {
        let psql = |more: &[&str]| {
            let mut command = Command::new(bin().join("psql"));
            command.args(&self.server).args(["-Atq", "-d", "postgres"]).args(more).env("PGAPPNAME", "idler");
            command
        };
        let mut idler =
            psql(&[]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        idler.stdin.as_mut().unwrap().write_all(b"select pg_backend_pid();\n").unwrap();
        let mut pid = String::new();
        BufReader::new(idler.stdout.take().unwrap()).read_line(&mut pid).unwrap();
        let there = format!("select count(*) from pg_stat_activity where pid = {}", pid.trim());
        wait_for("the server ends an idle session", || {
            psql(&["-c", &there]).output().unwrap().stdout.starts_with(b"0")
        });
        drop(idler.stdin.take());
        idler.wait().unwrap();
        Direct.run(run).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_ends_idle_sessions_leaves_those_that_wait_for_a_dump() {
    let bed = Bed::new();
    bed.server.sql("postgres", "alter system set idle_session_timeout = '300ms'");
    bed.server.sql("postgres", "select pg_reload_conf()");
    let server = ["-X", "-w", "-U", "postgres", "-h"].map(str::to_owned).into_iter();
    let server =
        server.chain([bed.server.sockets().to_str().unwrap().into(), format!("-p{}", bed.server.port)]);
    let slow = Arc::new(Slow { server: server.collect() });
    let executor = bed.adapter_by("n1", bed.spec.clone(), slow);
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scheduler_that_lives_in_one_database_only_is_left_out_and_named() {
    let bed = Bed::new();
    let file = bed.server.data().join("postgresql.conf");
    let settings = std::fs::read_to_string(&file).unwrap();
    let more = "\nshared_preload_libraries = 'pg_cron'\ncron.database_name = 'appdb'\n";
    std::fs::write(&file, settings + more).unwrap();
    bed.server.restart();
    bed.server.sql(
        "appdb",
        "create extension pg_cron; grant usage on schema cron to app; select cron.schedule('0 3 1 1 *', 'select 1')",
    );
    let mut spec = bed.spec.clone();
    let scheduler = |program: &str| Infrastructure {
        login: "postgres".into(),
        host: "local".into(),
        program: program.into(),
    };
    spec.infrastructure.push(scheduler("pg_cron scheduler"));
    let [proven, restored] = restored_rollout(&bed, |member| bed.adapter_for(member, spec.clone())).await;
    for told in [proven, restored] {
        assert!(told.contains("extension pg_cron is left out") && told.contains("can only create"), "{told}");
    }
    assert_eq!(bed.server.sql("appdb", "select count(*) from record"), "500");
}

/// Passes everything on, and says `version` where the server says its own.
fn older(port: u16, version: &'static [u8; 2]) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let own = listener.local_addr().unwrap().port();
    let pass = |mut from: TcpStream, mut to: TcpStream, version: Option<&'static [u8; 2]>| {
        std::thread::spawn(move || {
            let (mut bytes, mut name) =
                ([0_u8; 8192], version.map(|version| (b"server_version\0".as_slice(), version)));
            while let Ok(read @ 1..) = from.read(&mut bytes) {
                if let Some((word, version)) = name
                    && let Some(at) = bytes[..read].windows(word.len()).position(|window| window == word)
                {
                    bytes[at + word.len()..][..2].copy_from_slice(version);
                    name = None;
                }
                if to.write_all(&bytes[..read]).is_err() {
                    break;
                }
            }
            to.shutdown(std::net::Shutdown::Both).ok();
        });
    };
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect(("127.0.0.1", port)).unwrap();
            pass(client.try_clone().unwrap(), server.try_clone().unwrap(), None);
            pass(server, client, Some(version));
        }
    });
    own
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_is_too_old_is_refused_by_day_with_that_reason() {
    let bed = Bed::new();
    let mut spec = bed.spec.clone();
    spec.instances = vec![format!("127.0.0.1:{}", older(bed.server.port, b"12"))];
    let old = bed.adapter_for("n1", spec);
    let acts = old.capabilities().await;
    let [(_, Err(failure))] = acts.as_slice() else { panic!("{acts:?}") };
    let planned = old.facts(SCHEMA).await.unwrap_err();
    for failure in [failure, &planned] {
        assert!(failure.code == "LK5228" && failure.text.contains("needs PostgreSQL 13"), "{failure}");
    }
    let mut spec = bed.spec.clone();
    spec.instances = vec![format!("127.0.0.1:{}", older(bed.server.port, b"13"))];
    assert_eq!(bed.adapter_for("n1", spec).facts(SCHEMA).await.unwrap().schema, "23");
}
