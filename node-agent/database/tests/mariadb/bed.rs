//! A small application database on a server of its own, and adapters for it.

pub use crate::steps::*;
use lockkeeper_core::cluster::{
    AdminLogin, BackupMethod, DatabaseSpec, Engine, Infrastructure, LockoutMethod, SecretRef,
};
use lockkeeper_database::{Means, engines::mariadb::MariaDb};
pub use lockkeeper_kit::mariadb::{Server, engine, is_mysql, mysql_programs, pick, spelled};
use std::{
    path::{Path, PathBuf},
    process::{Child, Stdio},
    sync::Arc,
};
use tempfile::TempDir;

/// A server with the application's database, and the directories of agents.
pub struct Bed {
    pub server: Server,
    pub spec: DatabaseSpec,
    home: TempDir,
}

impl Bed {
    /// Accounts `app` (everything in its database), `reporting` (reads it), `frozen` (the same, and locked by an operator),
    /// `other` (nothing to do with it), the administrator `lockkeeper`, and the declared `root`.
    pub fn new() -> Self {
        Self::with(&[])
    }

    /// With further options of the server.
    pub fn with(options: &[&str]) -> Self {
        Self::on(Server::start(options))
    }

    /// On an empty server.
    pub fn on(server: Server) -> Self {
        server.sql(
            "",
            "delete from mysql.global_priv where user = 'root' and host <> 'localhost'; flush privileges;
             create user lockkeeper@'%' identified by 'lockkeeper-secret'; grant all on *.* to lockkeeper@'%' with grant option;
             create database appdb character set utf8mb4; create database elsewhere;
             create user app@'%' identified by 'app-secret'; grant all on appdb.* to app@'%';
             create user reporting@'%' identified by 'reporting-secret'; grant select on appdb.* to reporting@'%';
             create user frozen@'%' identified by 'frozen-secret' account lock; grant select on appdb.* to frozen@'%';
             create user other@'%' identified by 'other-secret'; grant all on elsewhere.* to other@'%'",
        );
        server.sql(
            "appdb",
            "create table metadata (name varchar(64) primary key, value text not null);
             insert into metadata values ('schema_version', '23');
             create table record (id bigint auto_increment primary key, body varchar(200) not null,
                 at datetime default '2026-01-01 00:00:00', key record_body (body));
             insert into record (body) select concat('row ', seq) from seq_1_to_500;
             create table part (id int primary key, record bigint, foreign key (record) references record (id));
             insert into part select seq, seq from seq_1_to_50;
             create sequence ticket start with 100 nocache;
             create view recent as select * from record where id > 400;
             create function twice(n int) returns int deterministic return n * 2;
             create trigger tidy before insert on record for each row set new.body = trim(new.body)",
        );
        let home = tempfile::tempdir().unwrap();
        let spec = DatabaseSpec {
            engine: pick(Engine::Mariadb, Engine::Mysql),
            instances: vec![format!("127.0.0.1:{}", server.port)],
            name: "appdb".into(),
            admin: Some(AdminLogin {
                user: "lockkeeper".into(),
                password: SecretRef("lockkeeper-secret".into()),
            }),
            tls: None,
            lockout: LockoutMethod::Login,
            owner: String::new(),
            infrastructure: vec![Infrastructure {
                login: "root".into(),
                host: "local".into(),
                program: "mysql".into(),
            }],
            access: Default::default(),
            backups: home.path().join("backups").to_string_lossy().into_owned(),
            executors: Vec::new(),
            backup_method: BackupMethod::Dump,
            jobs: None,
            trial_server: None,
            accept_differences: Vec::new(),
            unproven: String::new(),
        };
        Self { server, spec, home }
    }

    /// Its backups copy the files of tables from this size on. With 0, only the first and last rows of each are compared.
    pub fn by_files(mut self, from_bytes: u64) -> Self {
        self.spec.backup_method = BackupMethod::Tablespaces {
            on: lockkeeper_core::ids::MemberName::new("n1").unwrap(),
            from_bytes,
        };
        self
    }

    pub fn adapter(&self, member: &str) -> MariaDb {
        self.adapter_for(member, self.spec.clone())
    }

    pub fn adapter_for(&self, member: &str, spec: DatabaseSpec) -> MariaDb {
        let means = Means {
            data: self.home.path().join(member),
            secrets: Arc::new(Suffixed),
            programs: Arc::new(Direct),
            bin: PathBuf::new(),
            recent: None,
        };
        MariaDb::new(main_database(), spec, means)
    }

    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Accounts that can log in, as the server has them.
    pub fn logins(&self) -> String {
        self.server.sql(
            "",
            "select group_concat(user order by user) from mysql.global_priv
             where coalesce(json_value(priv, '$.account_locked'), '0') = '0'",
        )
    }

    /// Databases whose name begins so.
    pub fn databases(&self, like: &str) -> String {
        self.server.sql(
            "",
            &format!(
                "select coalesce(group_concat(schema_name order by schema_name), '') from information_schema.schemata
                 where schema_name like '{like}%'"
            ),
        )
    }

    /// Whether an account can open a session in the application's database.
    pub fn can_enter(&self, user: &str) -> bool {
        self.server.client(user, "appdb").args(["-e", "select 1"]).output().unwrap().status.success()
    }
}

/// A session that stays until it is ended.
pub struct Session(Child);

impl Session {
    pub fn open(bed: &Bed, user: &str) -> Self {
        let child = bed
            .server
            .client(user, "appdb")
            .args(["-e", "select sleep(600)"])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let there = format!(
            "select count(*) from information_schema.processlist where user = '{user}' and info like 'select sleep%'"
        );
        wait_for("the session is there", || bed.server.sql("", &there) != "0");
        Self(child)
    }

    pub fn was_ended(&mut self) -> bool {
        self.0.try_wait().unwrap().is_some()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}
