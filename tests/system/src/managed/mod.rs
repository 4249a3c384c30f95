//! Three agents on loopback and a model of a provider's database server. The application and its migration tool verify the server's
//! certificate; the application has a copy of its own of the authority's.

use crate::{
    bed::{
        process::{finish, wait_for},
        tools,
    },
    loopback::{CLUSTER, Loopback},
    maria::NAMES,
};
use anyhow::{Context as _, Result};
use lockkeeper_core::{
    cluster::Engine,
    provider::{Provider, login_sql},
};
use lockkeeper_kit::{
    managed::{IdleSession, ManagedMysql, ManagedPostgres, Service},
    pgbouncer::Pooler,
    postgres,
};
use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

const UP_WITHIN: Duration = Duration::from_secs(120);

const SCHEMA: &str =
    "create table schema_version (version int primary key); insert into schema_version values (1);
    create table visit (id serial primary key, member varchar(20), app int, met int);
    create view members as select distinct member from visit;";

/// What the site runs on.
#[derive(Debug, Clone, Copy)]
pub enum Setting {
    /// The application connects to the server itself.
    Postgres(Service),
    /// It goes through PgBouncer in transaction mode.
    Pooled(Service),
    /// With this version of MySQL.
    Mysql(Service, &'static str),
}

#[derive(Debug)]
enum Model {
    Postgres(ManagedPostgres, Option<Pooler>),
    Mysql(ManagedMysql),
}

/// The site. Dropping it ends all processes and removes all files.
#[derive(Debug)]
pub struct ManagedSite {
    pub group: Loopback,
    model: Model,
    service: Service,
    programs: PathBuf,
}

impl Drop for ManagedSite {
    fn drop(&mut self) {
        for name in NAMES {
            // What cannot be ended now ends with its files.
            drop(self.service(name, "stop"));
        }
    }
}

impl ManagedSite {
    /// Release 1.0 runs everywhere and writes; 2.0 is staged. Lockkeeper's login is made as `discover` prints it.
    pub fn start(setting: Setting) -> Result<Self> {
        let (service, programs) = match setting {
            Setting::Postgres(service) | Setting::Pooled(service) => (service, postgres::bin()),
            Setting::Mysql(service, version) => (service, tools::mysql(version)?),
        };
        let model = start_model(setting, service, &programs);
        let mut group =
            Loopback::found_with(&NAMES, &format!("database_programs = {:?}\n", tools::path(&programs)?))?;
        group.join_all()?;
        let site = Self { group, model, service, programs };
        site.install()?;
        site.sql(SCHEMA);
        for name in NAMES {
            site.service(name, "start")?;
        }
        site.wait_until_all_write()?;
        let file = site.path().join("cluster.toml");
        fs::write(&file, site.cluster_file())?;
        site.group.must(&["cluster", "apply", tools::path(&file)?])?;
        Ok(site)
    }

    /// Where everything lies but the server.
    pub fn path(&self) -> &Path {
        self.group.path()
    }

    /// Statements of the application's login.
    pub fn sql(&self, sql: &str) -> String {
        match &self.model {
            Model::Postgres(model, _) => model.sql("app", "appdb", sql),
            Model::Mysql(model) => model.sql("app", "appdb", sql),
        }
    }

    /// A client that may only read, and that the lockout has to end.
    pub fn connect_reader(&self) -> IdleSession {
        IdleSession::of(match &self.model {
            Model::Postgres(model, _) => model.server.psql("report", "appdb"),
            Model::Mysql(model) => model.client("report", "appdb"),
        })
    }

    /// Returns once the last write of every member has landed.
    pub fn wait_until_all_write(&self) -> Result<()> {
        NAMES.iter().try_for_each(|name| {
            wait_for(&format!("{name} to write"), UP_WITHIN, || {
                Ok(self.service(name, "ready")?.then_some(()))
            })
        })
    }

    fn service(&self, member: &str, act: &str) -> Result<bool> {
        let mut sh = Command::new("/bin/sh");
        sh.arg(self.path().join("service.sh")).arg(self.path()).args([member, act]);
        Ok(sh.stdin(Stdio::null()).output().context("service.sh")?.status.success())
    }

    /// The port of the server, that of the application, and the file of the authority.
    fn addresses(&self) -> (u16, u16, PathBuf) {
        match &self.model {
            Model::Postgres(model, pooler) => (
                model.server.port,
                pooler.as_ref().map_or(model.server.port, |pooler| pooler.port),
                model.tls.authority(),
            ),
            Model::Mysql(model) => (model.server.port, model.server.port, model.tls.authority()),
        }
    }

    fn install(&self) -> Result<()> {
        let (root, (_, app_port, ca)) = (self.path(), self.addresses());
        let (programs, any_name) = (self.programs.display(), self.service == Service::CloudSql);
        let client = match self.model {
            Model::Postgres(..) => format!(
                "PGPASSWORD=$2 {programs}/psql -Xqw \"host=127.0.0.1 port=$3 dbname=appdb user=$1 sslrootcert=$4 sslmode={}\" -c \"$5\"",
                if any_name { "verify-ca" } else { "verify-full" }
            ),
            Model::Mysql(_) => format!(
                "MYSQL_PWD=$2 {programs}/mysql --no-defaults -h 127.0.0.1 -P $3 -u $1 --ssl-ca=$4 --ssl-mode={} appdb -e \"$5\"",
                if any_name { "VERIFY_CA" } else { "VERIFY_IDENTITY" }
            ),
        };
        let shared =
            format!("PATH=/usr/bin:/bin app_port={app_port} ca={}\nclient() {{ {client}; }}\n", ca.display());
        fs::create_dir_all(root.join("state"))?;
        for (name, text) in [
            ("app.sh", include_str!("app.sh")),
            ("client.sh", shared.as_str()),
            ("migrate.sh", include_str!("migrate.sh")),
            ("service.sh", include_str!("../maria/service.sh")),
            ("secret", "lockkeeper-secret\n"),
        ] {
            fs::write(root.join(name), text)?;
        }
        fs::set_permissions(root.join("secret"), fs::Permissions::from_mode(0o600))?;
        fs::copy(ca, root.join("app-ca"))?;
        release(root, &root.join("releases/2.0"), "2.0")?;
        for name in NAMES {
            let home = root.join("home").join(name);
            release(root, &home.join("1.0"), "1.0")?;
            symlink("1.0", home.join("current"))?;
        }
        Ok(())
    }

    fn cluster_file(&self) -> String {
        let (root, (port, app_port, ca)) = (self.path().display(), self.addresses());
        let member = |agent: &crate::loopback::Agent| {
            let (name, address) = (&agent.name, &agent.address);
            format!(
                "[members.{name}]\naddress = \"{address}\"\nvalues = {{ home = \"{root}/home/{name}\" }}\n"
            )
        };
        let of_engine = match &self.model {
            Model::Postgres(_, None) => "engine = \"postgres\"\nowner = \"app\"".to_owned(),
            Model::Postgres(_, Some(_)) => format!(
                "engine = \"postgres\"\npoolers = [\"127.0.0.1\"]\npooler_reset = [\"{}/psql\", \
                 \"host=127.0.0.1 port={app_port} dbname=pgbouncer user=lockkeeper\", \"-Xw\", \"-c\", \"KILL appdb\", \"-c\", \"RESUME appdb\"]",
                self.programs.display()
            ),
            Model::Mysql(model) => {
                format!("engine = \"mysql\"\ninfrastructure = [{{ login = \"{}\" }}]", model.master)
            }
        };
        let service = |act: &str| {
            format!("[\"/bin/sh\", \"{root}/service.sh\", \"{root}\", \"{{member.name}}\", \"{act}\"]")
        };
        format!(
            r#"cluster = "{CLUSTER}"
profile = "generic"

{members}
[policy]
four_eyes  = false
approvals  = 0
lost_after = "2min"
on_failure = "halt"

[databases.main]
{of_engine}
instances = ["127.0.0.1:{port}"]
name      = "appdb"
admin     = {{ user = "lockkeeper", password = "file:{root}/secret" }}
tls       = {{ ca = "file:{ca}", verify = "{verify}" }}
backups   = "{root}/backups"

[trial]
ca_files       = ["{root}/app-ca"]
database_ports = [{app_port}]

[parameters]
release = {{ directory = "{{member.home}}", source = "{root}/releases/{{version}}" }}
schema  = {{ query = "select version from schema_version", after = "2" }}
service = {{ kind = "command", start = {start}, stop = {stop}, status = {status} }}
ready   = {{ command = {ready}, settle = "200ms", interval = "500ms" }}

[parameters.upgrade]
command     = ["/bin/sh", "{root}/migrate.sh", "{root}"]
environment = {{ LOGIN = "{{credential.user}}", PASSWORD = "{{credential.password}}", PORT = "{{credential.port}}" }}
estimate    = "1s"
"#,
            members = self.group.agents.iter().map(member).collect::<String>(),
            ca = ca.display(),
            verify = if self.service == Service::CloudSql { "ca" } else { "full" },
            start = service("start"),
            stop = service("stop"),
            status = service("status"),
            ready = service("ready"),
        )
    }
}

/// With Lockkeeper's login, and `report`, which may only read.
fn start_model(setting: Setting, service: Service, programs: &Path) -> Model {
    let provider = match service {
        Service::Rds => Provider::Rds,
        Service::Aurora => Provider::Aurora,
        Service::CloudSql => Provider::CloudSql,
        Service::Azure => Provider::Azure,
    };
    let login =
        |engine, owner| login_sql(provider, engine, "lockkeeper", "lockkeeper-secret", owner, "appdb");
    if let Setting::Mysql(..) = setting {
        let model = ManagedMysql::start(service, programs);
        // It is only asked whether an ordinary account may run it.
        model.sql("app", "appdb", lockkeeper_core::provider::names_query(Engine::Mysql));
        model.sql(model.master, "", &login(Engine::Mysql, ""));
        model.sql(
            model.master,
            "",
            "create user report identified by 'report-secret'; grant select on appdb.* to report;",
        );
        return Model::Mysql(model);
    }
    let (model, is_pooled) = (ManagedPostgres::start(service), matches!(setting, Setting::Pooled(_)));
    model.as_master("postgres", &login(Engine::Postgres, if is_pooled { "" } else { "app" }));
    model.as_master("postgres", "create role report login;");
    let pooler = is_pooled.then(|| {
        let settings = format!(
            "pool_mode = transaction\nadmin_users = lockkeeper\nserver_tls_sslmode = require\nserver_login_retry = 1\n\
             client_tls_sslmode = require\nclient_tls_cert_file = {}\nclient_tls_key_file = {}",
            model.tls.certificate().display(),
            model.tls.key().display()
        );
        Pooler::start(model.server.port, &settings)
    });
    Model::Postgres(model, pooler)
}

fn release(root: &Path, directory: &Path, version: &str) -> Result<()> {
    fs::create_dir_all(directory)?;
    fs::write(directory.join("VERSION"), format!("{version}\n"))?;
    // Another process writes it: a child that another test is just starting would keep our handle, and with it the file busy.
    finish(Command::new("install").arg(root.join("app.sh")).arg(directory))?.ok().map(drop)
}
