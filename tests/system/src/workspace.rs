//! Three servers of the UWM stand-in (`tests/standins/uwm`) on one PostgreSQL behind HAProxy, with four databases: two of the main
//! site, and those of two subscribers. The last server is a subscriber's. Knows the stand-in and its checker; links nothing of
//! Lockkeeper.

use crate::bed::{
    DB,
    haproxy::Admin,
    host::Host,
    nodes::{Nodes, Product},
    postgres::COORDINATOR,
    process::{Ran, wait_for},
    tools,
};
use anyhow::Result;
use serde_json::Value;
use std::{fs, path::PathBuf, time::Duration};

/// The release the bed starts with.
pub const OLD: &str = "8.4";
/// As far as the vendor lets one climb at once.
pub const BETWEEN: &str = "8.6";
/// The release it is taken to.
pub const NEW: &str = "10.1";

const UWM: Product = Product {
    name: "uwm",
    releases: &[OLD, BETWEEN, NEW],
    databases: &[
        ("management", "management"),
        ("personalization", "personalization"),
        ("site-b", "site_b"),
        ("site-c", "site_c"),
    ],
    arguments: "\"$@\" --media {release}",
    login: ("uwm", "workspace-of-the-bed"),
    port: 7771,
    health: "/PersonalizationServer/status.aspx",
    cluster: ("workspace", "uwm-v2"),
    parameters: PARAMETERS,
};
const WITHIN: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub struct Workspace {
    /// Its servers, balancer and databases.
    pub nodes: Nodes,
}

impl Workspace {
    /// Installs the old release everywhere and starts it, server by server.
    pub fn start() -> Result<Self> {
        let nodes = Nodes::start(UWM, |host, _| {
            let etc = host.directory().join("etc/uwm");
            fs::write(etc.join("root"), "uwm\n")?;
            fs::write(server(host), SERVER)?;
            let windows = tools::standin("common", "windows.py");
            let windows = format!(
                "#!/bin/sh\nexec python3 -ISB {} /etc/uwm/server.json \"$@\"\n",
                tools::path(&windows)?
            );
            tools::script(&host.directory().join("opt/uwm/on-windows"), &windows)?;
            let (user, password) = COORDINATOR;
            let dba = format!("dba.user={user}\ndba.password={password}\n");
            let site = if host.name() == "n3" { "site=site_b\n" } else { "" };
            fs::write(etc.join("answers"), answers(UWM.login) + &dba + site)?;
            fs::write(etc.join("answers.template"), answers(("{credential.user}", "{credential.password}")))?;
            let installer = format!("/opt/uwm/{OLD}/bin/uwm");
            if host.name() == "n1" {
                host.run(WITHIN, &[&installer, "create"])?.ok()?;
            }
            host.run(WITHIN, &[&installer, "install"])?.ok().map(drop)
        })?;
        Ok(Self { nodes })
    }

    /// How somebody at a subscriber holds on to its replication: `openly`, `silently` or `no`.
    pub fn hold_on(&self, site: &str, how: &str) -> Result<()> {
        self.nodes.postgres.ask(site, &format!("update replication set held = '{how}'")).map(drop)
    }

    /// Somebody switches replication on or off in one database, past everybody. A lockout prevents it.
    pub fn replicate(&self, database: &str, enabled: bool) -> Result<()> {
        self.nodes.postgres.ask(database, &format!("update replication set enabled = {enabled}")).map(drop)
    }

    /// What serves the root of a server's website.
    pub fn root(&self, host: &Host, application: &str) -> Result<()> {
        Ok(fs::write(host.directory().join("etc/uwm/root"), format!("{application}\n"))?)
    }

    /// What the next installers on a server meet: they are `busy` so many times, or their code `ends` them.
    pub fn installers(&self, host: &Host, what: &str, value: u32) -> Result<()> {
        let mut kept = kept_by(host)?;
        kept["msi"][what] = value.into();
        Ok(fs::write(server(host), kept.to_string())?)
    }

    /// Somebody restarts a server. What starts by itself does.
    pub fn restart(&self, host: &Host) -> Result<()> {
        host.run(WITHIN, &["/opt/uwm/on-windows", "shutdown", "/r", "/t", "0"])?.ok().map(drop)
    }

    /// Whether the upgrade will find something in a database that it cannot convert.
    pub fn damage(&self, database: &str, damaged: bool) -> Result<()> {
        self.nodes.postgres.ask(database, &format!("update product set damaged = {damaged}")).map(drop)
    }

    /// What somebody does who reads only the first lines: one server is upgraded by four versions, and the others go on.
    pub fn upgrade_at_once(&self) -> Result<()> {
        let host = &self.nodes.members[0];
        // An application of somebody else's serves the website's root.
        self.root(host, "intranet")?;
        UWM.control(host, &["stop"])?;
        for (name, database) in UWM.databases {
            self.replicate(database, false)?;
            UWM.control(host, &["upgrade", NEW, name, "/etc/uwm/answers"])?;
            self.replicate(database, true)?;
        }
        UWM.control(host, &["start"])
    }

    /// What somebody does who looks at ports and not at pages: all in its right order, but `n2` is forgotten. Its old release
    /// answers, so it is let in with the others. And replication is made anew as its dialog proposes, with a snapshot.
    pub fn let_in_whoever_answers(&self) -> Result<()> {
        let Nodes { haproxy, members, .. } = &self.nodes;
        for host in members {
            haproxy.set(host.name(), Admin::Maint)?;
        }
        for host in members {
            UWM.control(host, &["stop"])?;
        }
        for (_, database) in UWM.databases {
            self.replicate(database, false)?;
        }
        for (name, _) in UWM.databases {
            UWM.control(&members[0], &["upgrade", BETWEEN, name, "/etc/uwm/answers"])?;
        }
        UWM.control(&members[2], &["installed", BETWEEN])?;
        for (name, _) in UWM.databases.iter().skip(1) {
            UWM.control(&members[0], &["replication", name, "snapshot"])?;
        }
        for host in members {
            UWM.bring_up(host)?;
            haproxy.set(host.name(), Admin::Ready)?;
            haproxy.wait_up(host.name())?;
        }
        self.nodes.users_come("/")
    }

    /// What a profile does that switches replication on only after the start: the background services write meanwhile.
    pub fn write_while_replication_is_off(&self) -> Result<()> {
        let since = Nodes::now()?;
        let host = &self.nodes.members[0];
        UWM.control(host, &["replication", "personalization", "off"])?;
        wait_for("a row that is not replicated", WITHIN, || {
            let untracked = "select count(*) from profile where not tracked";
            let written = self.nodes.postgres.ask("personalization", untracked)?.trim() != "0";
            Ok((written && self.nodes.happened(host, "write", since)?).then_some(()))
        })?;
        UWM.control(host, &["replication", "personalization", "on"])
    }

    /// Checks the servers' own events since `since`, the records that are served now, and what hosts and databases say.
    pub fn verify(&self, since: f64, version: &str, upgrades: u32) -> Result<Ran> {
        self.nodes.verify(since, (version, upgrades), |evidence| {
            let ask = |database: &str, sql: &str| self.nodes.postgres.ask(database, sql);
            let records = evidence.join("records");
            fs::write(&records, ask("personalization", PROFILES)?)?;
            let mut more =
                vec!["--records".to_owned(), tools::path(&records)?.to_owned(), "--site".to_owned()];
            for site in ["site_b", "site_c"] {
                fs::write(evidence.join(site), ask(site, PROFILES)?)?;
                more.push(tools::path(&evidence.join(site))?.to_owned());
            }
            more.push("--host".to_owned());
            for host in &self.nodes.members {
                let kept = kept_by(host)?;
                let word = |at: &str| kept.pointer(at).and_then(Value::as_str).unwrap_or_default().to_owned();
                let (service, site) = (word("/service/UwmAgent/start"), word("/site/uwm/serverAutoStart"));
                more.push(format!("{}={service},{site}", host.name()));
            }
            more.push("--database".to_owned());
            for (_, database) in UWM.databases {
                more.push(format!("{database}={}", ask(database, SAYS)?.trim()));
            }
            Ok(more)
        })
    }
}

fn answers((user, password): (&str, &str)) -> String {
    format!("database={DB}:5432\nuser={user}\npassword={password}\n")
}

/// Where a server of Windows keeps what its tools work.
fn server(host: &Host) -> PathBuf {
    host.directory().join("etc/uwm/server.json")
}

fn kept_by(host: &Host) -> Result<Value> {
    Ok(serde_json::from_str(&fs::read_to_string(server(host))?)?)
}

const SERVER: &str = r#"{
    "process": "/opt/uwm/uwmctl",
    "service": { "UwmAgent": { "runs": true, "start": "auto" } },
    "site": { "uwm": { "runs": true, "serverAutoStart": "true" } },
    "apppool": { "uwm": { "runs": true, "autoStart": "true" } },
    "msi": { "busy": 0, "ends": 0 },
    "file": {}
}"#;

const PROFILES: &str = "select id from profile";
const SAYS: &str =
    "select p.schema || case when r.enabled then ',on,' else ',off,' end || (select count(*) from archive)
                    from product p, replication r";

const PARAMETERS: &str = r#"[parameters]
media   = { directory = "/opt/uwm" }
website = { own = ["/opt/uwm/uwmctl", "root"] }
schema  = { query = "select schema from product" }
status  = { passed = "All tests passed" }
settle  = "400ms"

[parameters.background]
read  = ["/opt/uwm/on-windows", "sc", "qc", "UwmAgent"]
write = ["/opt/uwm/on-windows", "sc", "config", "UwmAgent", "start=", "{setting.value}"]

[parameters.autostart]
read  = ["/opt/uwm/uwmctl", "autostart"]
write = ["/opt/uwm/uwmctl", "autostart", "{setting.value}"]

[parameters.replication]
read   = ["/opt/uwm/uwmctl", "replication", "{database}"]
write  = ["/opt/uwm/uwmctl", "replication", "{database}", "{setting.value}"]
ready  = ["/opt/uwm/uwmctl", "replication", "{database}", "ready"]
within = "1min"

[parameters.installation]
read  = ["/opt/uwm/uwmctl", "installed"]
write = ["/opt/uwm/uwmctl", "installed", "{setting.value}"]

[parameters.upgrade]
tool     = "command"
run      = ["/opt/uwm/uwmctl", "upgrade", "{to}", "{database}", "{credential.file}"]
login    = "/etc/uwm/answers.template"
estimate = "2s"

[parameters.service]
start  = ["/opt/uwm/uwmctl", "start"]
stop   = ["/opt/uwm/uwmctl", "stop"]
status = ["/opt/uwm/uwmctl", "status"]
"#;
