//! Three agents on loopback and one real MariaDB server or Galera cluster, with an application that writes all the time and tells which schema it
//! met. Knows files, processes and SQL; verifies by the server's rows alone.

use crate::{
    bed::{process::wait_for, tools::script},
    loopback::{CLUSTER, Loopback},
};
use anyhow::{Context, Result};
use lockkeeper_kit::{
    mariadb::{Server, galera},
    ports,
};
use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
    process::{Command, Output, Stdio},
    time::Duration,
};

pub const NAMES: [&str; 3] = ["n1", "n2", "n3"];
const UP_WITHIN: Duration = Duration::from_secs(120);
const SCRIPTS: [(&str, &str); 4] = [
    ("app.sh", include_str!("app.sh")),
    ("common.sh", include_str!("common.sh")),
    ("migrate.sh", include_str!("migrate.sh")),
    ("service.sh", include_str!("service.sh")),
];
/// The application writes with `app`; nobody but the owner of its own login may write during the lockout.
const SCHEMA: &str = "
create user lockkeeper@'%' identified by 'lockkeeper-secret'; grant all on *.* to lockkeeper@'%' with grant option;
create database appdb character set utf8mb4; create user app@'%' identified by 'app-secret'; grant all on appdb.* to app@'%';
use appdb; create table schema_version (version int); insert into schema_version values (1);
create table visit (id serial primary key, member varchar(20), app int, met int)";

/// The site. Dropping it ends all processes and removes all files.
#[derive(Debug)]
pub struct MariaSite {
    pub group: Loopback,
    /// The servers. The application uses the last.
    pub nodes: Vec<Server>,
}

impl Drop for MariaSite {
    fn drop(&mut self) {
        for name in NAMES {
            // What cannot be ended now ends with its server.
            drop(self.service(name, "stop"));
        }
    }
}

impl MariaSite {
    /// Release 1.0 runs everywhere and writes; 2.0 is staged.
    pub fn start() -> Result<Self> {
        Self::with_nodes(1)
    }

    /// The same; several servers form a Galera cluster.
    pub fn with_nodes(count: usize) -> Result<Self> {
        let mut group = Loopback::found(&NAMES)?;
        let root = group.path().to_path_buf();
        for directory in ["state", "backups", "releases", "home"] {
            fs::create_dir_all(root.join(directory))?;
        }
        for (name, text) in SCRIPTS {
            script(&root.join(name), text)?;
        }
        fs::write(root.join("secret"), "lockkeeper-secret\n")?;
        fs::set_permissions(root.join("secret"), fs::Permissions::from_mode(0o600))?;
        release(&root.join("releases/2.0"), "2.0")?;
        for name in NAMES {
            let home = root.join("home").join(name);
            release(&home.join("1.0"), "1.0")?;
            symlink("1.0", home.join("current"))?;
        }
        group.join_all()?;
        let site = Self { group, nodes: start_servers(count) };
        fs::write(root.join("port"), site.nodes[count - 1].port.to_string())?;
        site.sql(SCHEMA)?;
        for name in NAMES {
            site.service(name, "start")?;
            wait_for(&format!("{name} to write"), UP_WITHIN, || {
                Ok(site.service(name, "ready")?.status.success().then_some(()))
            })?;
        }
        let file = root.join("cluster.toml");
        fs::write(&file, site.cluster_file())?;
        site.group.must(&["cluster", "apply", &file.display().to_string()])?;
        Ok(site)
    }

    /// Where everything lies but the server.
    pub fn path(&self) -> &Path {
        self.group.path()
    }

    /// Statements of the server's own administrator: rows by line, columns by tab.
    pub fn sql(&self, sql: &str) -> Result<String> {
        self.nodes.last().context("there is no server")?.try_sql("", sql)
    }

    /// What came of each statement of the vendor's tool: its login, then `landed` or `refused: …`.
    pub fn tries(&self) -> Result<Vec<(String, String)>> {
        let text = fs::read_to_string(self.path().join("tries")).unwrap_or_default();
        let pair = |line: &str| {
            let (login, rest) = line.split_once(' ').with_context(|| format!("a try reads {line:?}"))?;
            Ok((login.to_owned(), rest.to_owned()))
        };
        text.lines().filter(|line| line.contains("landed") || line.contains("refused")).map(pair).collect()
    }

    /// Writes of code that met a schema which is not its own, and how many there were in all.
    pub fn mismatched(&self) -> Result<(u64, u64)> {
        let row = self.sql("select coalesce(sum(app <> met), 0), count(*) from appdb.visit")?;
        let (wrong, all) = row.split_once('\t').context("two columns")?;
        Ok((wrong.parse()?, all.parse()?))
    }

    fn service(&self, member: &str, act: &str) -> Result<Output> {
        let root = self.path();
        Ok(Command::new(root.join("service.sh"))
            .arg(root)
            .args([member, act])
            .stdin(Stdio::null())
            .output()?)
    }

    fn cluster_file(&self) -> String {
        let instances: Vec<String> =
            self.nodes.iter().map(|node| format!("127.0.0.1:{}", node.port)).collect();
        let root = self.path().display();
        let member = |agent: &crate::loopback::Agent| {
            let (name, address) = (&agent.name, &agent.address);
            format!(
                "[members.{name}]\naddress = \"{address}\"\nvalues = {{ home = \"{root}/home/{name}\" }}\n"
            )
        };
        let members: String = self.group.agents.iter().map(member).collect();
        let service =
            |act: &str| format!("[\"{root}/service.sh\", \"{root}\", \"{{member.name}}\", \"{act}\"]");
        format!(
            r#"cluster = "{CLUSTER}"
profile = "generic"

{members}
[policy]
four_eyes  = false
approvals  = 0
lost_after = "5s"
on_failure = "halt"

[databases.main]
engine         = "mariadb"
instances      = {instances:?}
name           = "appdb"
admin          = {{ user = "lockkeeper", password = "file:{root}/secret" }}
infrastructure = [{{ login = "root", host = "local", program = "mysql" }}]
backups        = "{root}/backups"

[parameters]
release = {{ directory = "{{member.home}}", source = "{root}/releases/{{version}}" }}
schema  = {{ query = "select version from schema_version", after = "2" }}
service = {{ kind = "command", start = {start}, stop = {stop}, status = {status} }}
ready   = {{ command = {ready}, settle = "200ms", interval = "50ms" }}

[parameters.upgrade]
command     = ["{root}/migrate.sh", "{root}"]
environment = {{ LOGIN = "{{credential.user}}", MYSQL_PWD = "{{credential.password}}", PORT = "{{credential.port}}" }}
estimate    = "1s"
"#,
            start = service("start"),
            stop = service("stop"),
            status = service("status"),
            ready = service("ready"),
        )
    }
}

fn release(directory: &Path, version: &str) -> Result<()> {
    fs::create_dir_all(directory)?;
    fs::write(directory.join("VERSION"), format!("{version}\n"))?;
    script(&directory.join("app.sh"), include_str!("app.sh"))
}

/// Several form a Galera cluster.
fn start_servers(count: usize) -> Vec<Server> {
    if count == 1 {
        return vec![Server::start(&[])];
    }
    let all: Vec<_> = (0..count).map(|_| [(); 4].map(|()| ports::free())).collect();
    let start = |own: &[u16; 4]| {
        let mut options = galera(*own, &all);
        options.extend((*own == all[0]).then(|| "--wsrep-new-cluster".to_owned()));
        let server = Server::start_at(own[0], &options);
        server.wait_until_older();
        server
    };
    all.iter().map(start).collect()
}
