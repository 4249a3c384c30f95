//! A small application database on a server of its own, and works to give an adapter.

pub use crate::steps::*;
use lockkeeper_core::cluster::{AdminLogin, DatabaseSpec, Engine, Infrastructure, LockoutMethod, SecretRef};
use lockkeeper_database::{Means, Programs, engines::postgres::Postgres};
pub use lockkeeper_kit::postgres::{Server, bin, give_away, major};
use std::{path::Path, sync::Arc, time::Duration};
use tempfile::TempDir;

/// A server with the application's database, and the directories of two agents.
pub struct Bed {
    pub server: Server,
    pub spec: DatabaseSpec,
    home: TempDir,
}

impl Bed {
    /// Owner role `appowner` without log-in, logins `app` (a member of it) and `reporting` (reads), a superuser
    /// `lockkeeper`, and the declared superuser `postgres`.
    pub fn new() -> Self {
        let bed = Self::empty();
        bed.server.sql(
            "appdb",
            "set role appowner;
             create table metadata (name text primary key, value text not null);
             insert into metadata values ('schema_version', '23');
             create table record (id bigint generated always as identity primary key, body text not null, at timestamptz
                 default '2026-01-01 00:00:00Z', gone int);
             alter table record drop column gone;
             insert into record (body) select 'row ' || n from generate_series(1, 500) n;
             create index record_body on record (body);
             create view recent as select * from record where id > 400;
             create type mood as enum ('calm', 'storm');
             create table part (id int, m mood) partition by range (id);
             create table part_1 partition of part for values from (0) to (100);
             insert into part select n, 'calm' from generate_series(1, 50) n;
             create function twice(n int) returns int language sql immutable as 'select n * 2';
             comment on table record is 'what users keep';
             grant select on all tables in schema public to reporting",
        );
        bed
    }

    /// The same without anything in the application's database.
    pub fn empty() -> Self {
        let server = Server::start();
        server.sql(
            "postgres",
            "create role lockkeeper superuser login password 'lockkeeper-secret';
             create role appowner; create role app login password 'app-secret' in role appowner;
             create role reporting login password 'reporting-secret';
             create role frozen nologin password 'frozen-secret'",
        );
        server.sql("postgres", "create database appdb owner appowner");
        server.sql("postgres", "alter database appdb set work_mem = '5MB'; alter role app in database appdb set search_path = \"$user\", public");
        // Before version 15 every login can write there, unless the site changes that.
        server.sql(
            "appdb",
            "do $$ begin if has_schema_privilege('reporting', 'public', 'create') then
                revoke create on schema public from public; grant create on schema public to appowner;
             end if; end $$",
        );
        let home = tempfile::tempdir().unwrap();
        let spec = spec_for(server.port, home.path());
        Self { server, spec, home }
    }

    /// Before version 15 only a superuser can restore any other privileges of the schema `public` from a dump.
    pub fn reset_public_schema(&self) {
        if major() < 15 {
            let sql = "grant create on schema public to public; revoke create on schema public from appowner";
            self.server.sql("appdb", sql);
        }
    }

    pub fn adapter(&self, member: &str) -> Postgres {
        self.adapter_for(member, self.spec.clone())
    }

    pub fn adapter_for(&self, member: &str, spec: DatabaseSpec) -> Postgres {
        self.adapter_by(member, spec, Arc::new(Direct))
    }

    /// The same with another runner of the engine's programs.
    pub fn adapter_by(&self, member: &str, spec: DatabaseSpec, programs: Arc<dyn Programs>) -> Postgres {
        let means = Means { programs, ..self.means(member) };
        // A busy machine takes its time.
        Postgres::new(main_database(), spec, means).trying_for(Duration::from_secs(600))
    }

    /// No session is kept: what a test changes on the server shall show at once.
    pub fn means(&self, member: &str) -> Means {
        let data = self.home.path().join(member);
        Means { data, secrets: Arc::new(Suffixed), programs: Arc::new(Direct), bin: bin(), recent: None }
    }

    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Roles that can log in, as the catalog has them.
    pub fn logins(&self) -> String {
        self.server.sql(
            "postgres",
            "select string_agg(rolname, ',' order by rolname) from pg_roles where rolcanlogin",
        )
    }

    /// Who may do what with the application's database, as a set, and whether it is a template.
    pub fn privileges(&self) -> String {
        self.server.sql(
            "postgres",
            "select string_agg(distinct item::text, ' ' order by item::text) || ' ' || d.datistemplate
             from pg_database d, unnest(coalesce(d.datacl, acldefault('d', d.datdba))) item
             where d.datname = 'appdb' group by d.datistemplate",
        )
    }

    /// Whether a login can open a session in the application's database.
    pub fn can_enter(&self, user: &str) -> bool {
        self.server.psql(user, "appdb").args(["-c", "select 1"]).output().unwrap().status.success()
    }
}

/// The database `appdb` on the server at `port`, with its backups below `home`.
pub fn spec_for(port: u16, home: &Path) -> DatabaseSpec {
    DatabaseSpec {
        engine: Engine::Postgres,
        instances: vec![format!("127.0.0.1:{port}")],
        name: "appdb".into(),
        admin: Some(AdminLogin {
            user: "lockkeeper".into(),
            password: SecretRef("lockkeeper-secret".into()),
        }),
        tls: None,
        lockout: LockoutMethod::Login,
        owner: String::new(),
        infrastructure: vec![Infrastructure {
            login: "postgres".into(),
            host: "local".into(),
            program: "psql".into(),
        }],
        access: Default::default(),
        backups: home.join("backups").to_string_lossy().into_owned(),
        executors: Vec::new(),
        backup_method: lockkeeper_core::cluster::BackupMethod::Dump,
        jobs: None,
        trial_server: None,
        accept_differences: Vec::new(),
        unproven: String::new(),
    }
}
