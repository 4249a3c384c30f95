//! PostgreSQL on its host, with a csvlog that says everything, a superuser for the coordinator, the application's
//! role, and a trigger that makes the migration slow enough for faults to land in it. Knows Kinto's schema version
//! table; knows nothing of who upgrades it.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use lockkeeper_kit::postgres;
use regex::bytes::Regex;

use super::host::{Daemon, Host};
use super::process::{self, wait_for};
use super::tools;

/// The application's database and its owner.
pub const DATABASE: &str = "kinto";
/// The application's login and its password.
pub const APP: (&str, &str) = ("kinto", "kinto-of-the-bed");
/// The superuser that a coordinator uses, and its password.
pub const COORDINATOR: (&str, &str) = ("lockkeeper", "keeper-of-the-bed");

/// The data directory on the host.
const DATA: &str = "/var/lib/postgresql/data";

/// initdb takes 1 to 3 s on a busy machine, a start 0.2 s.
const UP_WITHIN: Duration = Duration::from_secs(180);
/// One statement of the bed's own.
const ASK_WITHIN: Duration = Duration::from_secs(120);

/// While this file is there, no migration gets beyond the step that it is in. A file, because a session that holds a lock would be
/// an unknown client during the lockout.
const HOLD: &str = "run/postgresql/hold";

/// Every statement is logged: the oracle counts upgrades and writers from it. Keep-alives are short, so that the
/// session of a lost host ends in seconds instead of hours.
const SETTINGS: &str = "
listen_addresses = '*'
unix_socket_directories = '/run/postgresql'
max_connections = 200
wal_level = logical
tcp_keepalives_idle = 5
tcp_keepalives_interval = 2
tcp_keepalives_count = 2
logging_collector = on
log_destination = 'csvlog'
log_directory = '/var/log/postgresql'
log_filename = 'postgresql.log'
log_file_mode = 0644
log_rotation_age = 0
log_rotation_size = 0
log_timezone = 'UTC'
timezone = 'UTC'
log_statement = 'all'
log_connections = on
log_disconnections = on
log_lock_waits = on
";

const ACCESS: &str = "local all postgres trust\nhost all,replication all 10.77.0.0/24 scram-sha-256\n";

/// All rows that the application owns, one JSON object a line, in a fixed order.
const ROWS: &str = "
select line from (
  select 1 as part, resource_name || ' ' || parent_id || ' ' || id as key,
         json_build_object('table', 'objects', 'key', resource_name || ' ' || parent_id || ' ' || id, 'row', to_jsonb(o)) as line
    from objects o
  union all
  select 2, object_id || ' ' || permission || ' ' || principal,
         json_build_object('table', 'access_control_entries',
                           'key', object_id || ' ' || permission || ' ' || principal, 'row', to_jsonb(a))
    from access_control_entries a
  union all
  select 3, user_id || ' ' || principal,
         json_build_object('table', 'user_principals', 'key', user_id || ' ' || principal, 'row', to_jsonb(u))
    from user_principals u
) rows order by part, key collate \"C\"";

#[derive(Debug)]
pub struct Postgres {
    pub host: Host,
    server: Daemon,
}

impl Postgres {
    /// Initialises and starts the server, and makes the coordinator's login.
    pub fn start(host: Host, bed: &Path) -> Result<Self> {
        let postgres = Self::made_by(host, bed, &postgres::create(DATA, &["-k"]), SETTINGS)?;
        let (name, password) = COORDINATOR;
        postgres.ask("postgres", &format!("create role {name} login superuser password '{password}'"))?;
        Ok(postgres)
    }

    /// A server that replays this one, and holds its replay back for as long as somebody reads.
    pub fn standby(&self, host: Host, bed: &Path) -> Result<Self> {
        let (user, password) = COORDINATOR;
        let primary = format!("host={} user={user} password={password}", self.address()?);
        let copy =
            postgres::program("pg_basebackup", &["-D", DATA, "-d", &primary, "-R", "-c", "fast", "-N"]);
        Self::made_by(host, bed, &copy, "max_standby_streaming_delay = -1\n")
    }

    /// Lets a program of the server's make its files, adds to their settings, and starts it.
    fn made_by(host: Host, bed: &Path, maker: &[String], more: &str) -> Result<Self> {
        for own in ["lib/postgresql", "run/postgresql", "log/postgresql"] {
            let directory = host.directory().join(own);
            fs::create_dir_all(&directory)?;
            postgres::give_away(&directory);
        }
        host.run(UP_WITHIN, &process::words(maker))?.ok().context("creating the data directory")?;

        let files = host.directory().join("lib/postgresql/data");
        let settings = files.join("postgresql.conf");
        fs::write(&settings, fs::read_to_string(&settings)? + more)?;
        fs::write(files.join("pg_hba.conf"), ACCESS)?;
        let server = host.daemon("postgres", &process::words(&postgres::serve(DATA)))?;

        let postgres = Self { host, server };
        wait_for("PostgreSQL", UP_WITHIN, || postgres.ask("postgres", "select 1").map(Some))
            .with_context(|| format!("see {}", bed.display()))?;
        Ok(postgres)
    }

    /// Ends the server and its sessions, as an administrator does. Its host stays.
    pub fn stop(self) -> Result<Host> {
        self.server.signal("INT")?;
        self.server.wait(UP_WITHIN).map(|_code| self.host)
    }

    /// Makes an application's login and its empty databases.
    pub fn make(&self, databases: &[&str], (login, password): (&str, &str)) -> Result<()> {
        self.ask("postgres", &format!("create role {login} login password '{password}'"))?;
        databases.iter().try_for_each(|database| {
            self.ask("postgres", &format!("create database {database} owner {login}")).map(drop)
        })
    }

    /// Puts back here what another server has in a database now; `set` is the file of that backup.
    pub fn restore(&self, database: &str, from: &Self, set: &Path) -> Result<()> {
        let set = tools::path(set)?;
        let does = |server: &Self, program: &str, more: &[&str]| -> Result<()> {
            let socket = server.host.directory().join("run/postgresql");
            let words = [&[program, "-h", tools::path(&socket)?, "-U", "postgres"][..], more].concat();
            process::run(ASK_WITHIN, &words)?.ok().context("the backup set").map(drop)
        };
        does(from, "pg_dump", &["-Fc", "-f", set, database])?;
        does(self, "pg_restore", &["--exit-on-error", "-d", database, set])
    }

    /// Where members reach it.
    pub fn address(&self) -> Result<Ipv4Addr> {
        self.host.address().context("the database host has an address")
    }

    /// Runs statements as `postgres` through the unix socket; answers rows without headers, columns separated by `|`.
    pub fn ask(&self, database: &str, statement: &str) -> Result<String> {
        let socket = self.host.directory().join("run/postgresql");
        let argv = [
            "psql",
            "-X",
            "-At",
            "-v",
            "ON_ERROR_STOP=1",
            "-h",
            tools::path(&socket)?,
            "-U",
            "postgres",
            "-d",
            database,
            "-c",
            statement,
        ];
        Ok(process::run(ASK_WITHIN, &argv)?.ok().with_context(|| statement.to_owned())?.trim_end().to_owned())
    }

    /// The database's clock, as the csvlog writes it.
    pub fn now(&self) -> Result<String> {
        self.ask(
            "postgres",
            "select to_char(clock_timestamp() at time zone 'UTC', 'YYYY-MM-DD HH24:MI:SS.MS')",
        )
    }

    /// The highest storage schema version that is recorded.
    pub fn schema_version(&self) -> Result<u32> {
        let query = "select max(value::int) from metadata where name = 'storage_schema_version'";
        self.ask(DATABASE, query)?.parse().context("schema version")
    }

    /// Makes each migration step take `step` longer: every step ends by recording its version, and a trigger on that
    /// very row sleeps. Nothing else writes such a row, so nothing but a migration is slowed. May be called again.
    pub fn slow_migration(&self, step: Duration) -> Result<()> {
        let seconds = step.as_secs_f64();
        self.ask(
            DATABASE,
            &format!(
                "create schema if not exists bed;
                 create or replace function bed.slow_migration() returns trigger language plpgsql security definer as
                   $$ begin
                     perform pg_sleep({seconds});
                     while (pg_stat_file('/{HOLD}', true)).size is not null loop perform pg_sleep(0.05); end loop;
                     return new;
                   end $$;
                 create or replace trigger bed_slow_migration before insert or update on public.metadata
                   for each row when (new.name = 'storage_schema_version') execute function bed.slow_migration();"
            ),
        )?;
        Ok(())
    }

    /// From here on a migration waits at the end of the step that it is in, so that a fault lands there however long it takes.
    pub fn hold_migration(&self) -> Result<()> {
        Ok(fs::write(self.host.directory().join(HOLD), "")?)
    }

    /// It goes on.
    pub fn release_migration(&self) -> Result<()> {
        Ok(fs::remove_file(self.host.directory().join(HOLD))?)
    }

    /// Makes the migration step that ends at `version` fail, after the earlier ones have been committed: what a half-way
    /// broken migration leaves.
    pub fn break_migration(&self, version: u32) -> Result<()> {
        self.ask(
            DATABASE,
            &format!(
                "create function bed.break_migration() returns trigger language plpgsql as
                   $$ begin raise exception 'the bed breaks this migration'; end $$;
                 create trigger bed_break_migration before insert or update on public.metadata
                   for each row when (new.name = 'storage_schema_version' and new.value = '{version}')
                   execute function bed.break_migration();"
            ),
        )?;
        Ok(())
    }

    /// Names of the databases that begin with the application's.
    pub fn databases(&self) -> Result<Vec<String>> {
        let query =
            format!("select datname from pg_database where starts_with(datname, '{DATABASE}') order by 1");
        Ok(self.ask("postgres", &query)?.lines().map(str::to_owned).collect())
    }

    /// Writes all rows of the application to a file.
    pub fn rows(&self, file: &Path) -> Result<()> {
        Ok(fs::write(file, self.ask(DATABASE, ROWS)? + "\n")?)
    }

    /// The log, as the machine sees it.
    pub fn csvlog(&self) -> PathBuf {
        self.host.directory().join("log/postgresql/postgresql.csv")
    }

    /// Whether the log shows that some session has begun the migration step that ends at `version`.
    pub fn step_begun(&self, version: u32) -> Result<bool> {
        Ok(self.steps_begun(version)? > 0)
    }

    /// How often that step was begun. Reads only the log, because it must not open a session during the lockout.
    pub fn steps_begun(&self, version: u32) -> Result<usize> {
        let mark = Regex::new(&format!(r"VALUES \('storage_schema_version', '{version}'\)"))?;
        Ok(mark.find_iter(&fs::read(self.csvlog())?).count())
    }
}
