//! Three nodes of a real Keycloak in release directories behind HAProxy, as the built-in profile `keycloak` expects them. Knows the
//! product; links nothing of Lockkeeper.

pub mod mysql;

use crate::bed::{
    haproxy::Haproxy,
    host::Host,
    process::{run, wait_for},
    tools,
};
use anyhow::{Context as _, Result};
use std::{
    fs::{self, OpenOptions},
    io::Write as _,
    os::unix::fs::{chown, symlink},
    path::Path,
    time::Duration,
};

/// The release the bed starts with.
pub const OLD: &str = "26.4.0";
/// The release it is taken to.
pub const NEW: &str = "26.7.3";

/// Its database, which also is the name of the database's owner.
const DATABASE: &str = "keycloak";
const PASSWORD: &str = "keycloak-of-the-bed";
/// Starts and stops it on every host.
const CONTROL: &str = "/opt/keycloak/keycloakctl";
const PORT: u16 = 8080;
/// Where it tells whether it is well.
const MANAGEMENT: u16 = 9000;
const READY: &str = "/health/ready";
/// Who is stopped goes out by Lockkeeper's word. One that is merely busy may say for a moment that it is not well.
const CHECKS: &str = "port 9000 inter 1s rise 1 fall 20";
/// Its user on every host.
const USER: u32 = 7700;
/// Requests a second. More would keep the machine from starting members.
const RATE: u32 = 6;
/// The first start makes the database: 20 s on an idle machine.
const READY_WITHIN: Duration = Duration::from_secs(900);
/// One question, or one copy of a release.
const WITHIN: Duration = Duration::from_secs(120);
/// What operators get to start from.
const CLUSTER: &str = include_str!("../../../deploy/sample/keycloak.toml");

/// Each of its Java programs runs for a minute or two: neither the better compiler nor a look at every class pays for itself.
const JAVA: &str = "-XX:TieredStopAtLevel=1 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote";

const SETTINGS: &str = "db-username=keycloak
http-enabled=true
hostname-strict=false
proxy-headers=xforwarded
db-pool-initial-size=10
db-pool-min-size=10
log=console,file
";

/// Installs and starts all nodes on the database at `url`, and their balancer.
fn start_nodes(members: &[Host], front: Host, releases: &Path, url: &str) -> Result<Haproxy> {
    for host in members {
        install(host, releases, url).with_context(|| format!("installing {}", host.name()))?;
    }
    let (first, others) = members.split_first().context("it has members")?;
    bring_up(std::slice::from_ref(first))?;
    bring_up(others)?;
    let all: Vec<&Host> = members.iter().collect();
    let haproxy = Haproxy::start_checking(front, &all, PORT, (READY, CHECKS))?;
    for host in members {
        haproxy.wait_up(host.name())?;
    }
    Ok(haproxy)
}

/// Lays out `/opt/keycloak` and the user that it runs as.
fn install(host: &Host, releases: &Path, url: &str) -> Result<()> {
    let etc = host.directory().join("etc");
    for (file, line) in [
        ("passwd", format!("keycloak:x:{USER}:{USER}::/var/lib/keycloak:/usr/sbin/nologin\n")),
        ("group", format!("keycloak:x:{USER}:\n")),
    ] {
        OpenOptions::new().append(true).open(etc.join(file))?.write_all(line.as_bytes())?;
    }
    fs::write(etc.join("keycloak.java"), JAVA)?;
    let opt = host.directory().join("opt/keycloak");
    fs::create_dir_all(&opt)?;
    for version in [OLD, NEW] {
        let release = opt.join(version);
        run(WITHIN, &["cp", "-r", tools::path(&releases.join(version))?, tools::path(&release)?])?.ok()?;
        fs::write(
            release.join("conf/keycloak.conf"),
            format!("db-url={url}\ndb-password={PASSWORD}\n{SETTINGS}"),
        )?;
        fs::create_dir_all(release.join("data"))?;
        chown(release.join("data"), Some(USER), Some(USER))?;
    }
    symlink(OLD, opt.join("current"))?;
    tools::script(&opt.join("keycloakctl"), include_str!("../scripts/keycloak/keycloakctl.sh"))
}

/// Starts these nodes and waits until all of them are well.
fn bring_up(hosts: &[Host]) -> Result<()> {
    for host in hosts {
        host.run(WITHIN, &[CONTROL, "start", "keycloak"])?.ok()?;
    }
    let url = format!("http://127.0.0.1:{MANAGEMENT}{READY}");
    for host in hosts {
        let answers = || host.run(WITHIN, &["curl", "-sSf", "-m", "10", &url])?.ok().map(Some);
        wait_for(&format!("Keycloak on {}", host.name()), READY_WITHIN, answers).with_context(|| {
            fs::read_to_string(host.directory().join("log/keycloak.log")).unwrap_or_default()
        })?;
    }
    Ok(())
}

/// The version that runs there, as it said itself when it was started last.
fn served(host: &Host) -> Result<String> {
    let log = fs::read_to_string(host.directory().join("log/keycloak.log"))?;
    let (_, last) = log.rsplit_once(") Keycloak ").context("it was never started")?;
    Ok(last.split_whitespace().next().unwrap_or_default().to_owned())
}
