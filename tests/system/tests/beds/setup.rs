//! `lockkeeper setup` on hosts with real agents; only `ssh` and systemd are stand-ins. `tests/installing` has real ones.

use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::bed::{
    arrivals::AGENTS,
    cluster_file::PRODUCTION,
    host::Host,
    hosts::Hosts,
    process::{Ran, finish, run, wait_for},
    site::binary,
    tools::{self, Share},
};
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

/// Four hosts at once on a busy machine.
const SOON: Duration = Duration::from_secs(300);

const SSH: &str = include_str!("../../scripts/ssh.sh");
const SYSTEMCTL: &str = include_str!("../../scripts/systemctl.sh");

/// Somebody at a machine that reaches the hosts by ssh alone.
struct Desk {
    hosts: Hosts,
    home: PathBuf,
}

impl Desk {
    fn new() -> Result<Self> {
        let hosts = Hosts::start(Share::Light)?;
        let home = hosts.directory.path().join("desk");
        fs::create_dir_all(home.join("bin"))?;
        tools::script(&home.join("bin/ssh"), SSH)?;
        let desk = Self { hosts, home };
        for host in desk.all() {
            // A program that is installed is this host's alone.
            let local = host.directory().join("local");
            fs::create_dir_all(local.join("bin"))?;
            tools::script(&local.join("bin/systemctl"), SYSTEMCTL)?;
            host.run(SOON, &["mount", "--bind", tools::path(&local)?, "/usr/local"])?.ok()?;
            let units = host.directory().join("etc/systemd/system");
            fs::create_dir_all(host.directory().join("run/systemd/system"))?;
            fs::create_dir_all(&units)?;
            fs::write(units.join("app.service"), "[Service]\nExecStart=/bin/true\n")?;
            fs::write(desk.home.join("bin").join(host.name()), host.pid().to_string())?;
        }
        Ok(desk)
    }

    fn all(&self) -> Vec<&Host> {
        self.hosts.members.iter().chain([&self.hosts.db]).collect()
    }

    /// The file that a person writes, with something more.
    fn write(&self, more: &str) -> Result<()> {
        let members = PRODUCTION.members.iter();
        let members: String = members
            .map(|(name, at)| format!("[members.{name}]\naddress = \"{at}:{AGENTS}\"\nssh = \"{name}\"\n"))
            .collect();
        let db = PRODUCTION.db;
        let text = format!(
            "cluster = \"library\"\nunit = \"app\"\n{more}[isolation]\nallow = [\"10.77.0.30\"]\n{members}\
             [witnesses.db1]\naddress = \"{db}:{AGENTS}\"\nssh = \"db1\"\n[people]\nolga = \"operator\"\n\
             [secrets]\npg = \"env:PG_PASSWORD\"\n"
        );
        Ok(fs::write(self.home.join("hosts.toml"), text)?)
    }

    /// One that holds only the program.
    fn package(&self) -> Result<PathBuf> {
        let (tree, file) = (self.home.join("tree"), self.home.join("lockkeeper.deb"));
        fs::create_dir_all(tree.join("DEBIAN"))?;
        fs::create_dir_all(tree.join("usr/bin"))?;
        let control =
            "Package: lockkeeper\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: none\n";
        fs::write(tree.join("DEBIAN/control"), control)?;
        fs::copy(binary()?, tree.join("usr/bin/lockkeeper"))?;
        run(SOON, &["dpkg-deb", "--nocheck", "-Znone", "--build", tools::path(&tree)?, tools::path(&file)?])?
            .ok()?;
        Ok(file)
    }

    fn command(&self, words: &[&str]) -> Result<Command> {
        let mut command = Command::new(binary()?);
        let path = format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", self.home.join("bin").display());
        command.args(words).current_dir(&self.home).env_clear().env("PATH", path).env("HOME", &self.home);
        command.env("PG_PASSWORD", "keeper-of-the-desk");
        Ok(command)
    }

    fn setup(&self, words: &[&str]) -> Result<Ran> {
        finish(&mut self.command(&[&["setup", "hosts.toml"], words].concat())?)
    }

    /// What was done, of a run with `--json` that ended well.
    fn done(&self) -> Result<Vec<String>> {
        let ran = self.setup(&["--json"])?;
        ensure!(matches!(ran.code, 0 | 3), "{ran:?}");
        let told: serde_json::Value = serde_json::from_str(&ran.stdout)?;
        let done = told["done"].as_array().context("done")?.iter();
        Ok(done.map(|one| format!("{} {}", one["host"], one["what"]).replace('"', "")).collect())
    }
}

/// Every file of a host that an installation may touch, with its time.
fn files(host: &Host) -> Result<String> {
    let argv =
        ["find", "/etc", "/usr/local", "/var/lib/lockkeeper/pki", "-type", "f", "-printf", "%p %s %T@\n"];
    host.run(SOON, &argv)?.ok()
}

/// Whether some file below a directory holds this text.
fn holds(directory: &Path, text: &str) -> Result<bool> {
    Ok(run(SOON, &["grep", "-rqsI", text, tools::path(directory)?])?.code == 0)
}

#[test]
fn bare_hosts_become_a_cluster_by_one_command_however_often_it_breaks_off() -> Result<()> {
    let mut desk = Desk::new()?;
    desk.write("")?;
    let first = desk.hosts.members[0].directory().to_owned();

    // One host cannot be reached: nothing is done on any.
    let away = desk.home.join("bin/n2");
    fs::rename(&away, desk.home.join("n2"))?;
    let ran = desk.setup(&[])?;
    ensure!(ran.code == 1 && ran.stderr.contains("error[LK7301] n2: cannot reach it"), "{ran:?}");
    fs::rename(desk.home.join("n2"), &away)?;

    let ran = desk.setup(&["--dry-run"])?;
    ensure!(ran.code == 2 && ran.stdout.contains("n1       would create the cluster library"), "{ran:?}");
    ensure!(ran.stdout.matches("would join").count() == 3, "{ran:?}");
    ensure!(!first.join("etc/lockkeeper").exists(), "a dry run installs something");

    // The program of another processor comes from its package, also where temporary files cannot be run.
    let other = desk.hosts.members[2].directory().join("local/bin/uname");
    tools::script(&other, "#!/bin/sh\necho s390x\n")?;
    desk.hosts.members[2].run(SOON, &["mount", "-t", "tmpfs", "-o", "noexec", "tmpfs", "/var/tmp"])?.ok()?;
    let ran = desk.setup(&["--dry-run"])?;
    ensure!(ran.code == 1 && ran.stderr.contains("error[LK7305] n3: "), "{ran:?}");
    let ran = desk.setup(&["--dry-run", "--package", tools::path(&desk.package()?)?])?;
    ensure!(ran.code == 2, "{ran:?}");
    fs::remove_file(other)?;
    for host in desk.all() {
        let left = host
            .run(SOON, &["find", "/var/tmp", "/var/lib", "-maxdepth", "1", "-name", ".lockkeeper*"])?
            .ok()?;
        ensure!(left.is_empty(), "{} keeps {left}", host.name());
    }

    // Ctrl-C while the first agent is being started. That goes on, and the next run waits for it.
    let (slow, begun) = (first.join("run/slow"), first.join("etc/systemd/system/lockkeeper.enabled"));
    fs::write(&slow, "")?;
    let mut running =
        desk.command(&["setup", "hosts.toml"])?.stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    wait_for("the first start", SOON, || Ok(begun.exists().then_some(())))?;
    run(SOON, &["kill", "-s", "INT", &running.id().to_string()])?.ok()?;
    let status = wait_for("its end", SOON, || Ok(running.try_wait()?))?;
    ensure!(status.code() == Some(130), "{status}");
    fs::remove_file(slow)?;

    let done = desk.done()?;
    ensure!(!done.iter().any(|one| one.contains("create the cluster")), "founded twice: {done:?}");
    ensure!(!done.contains(&"n1 start the agent".to_owned()), "the first start broke off: {done:?}");
    ensure!(done.iter().filter(|one| one.ends_with("join the cluster")).count() == 3, "{done:?}");
    ensure!(done.contains(&"n1 issue a certificate for olga, operator".to_owned()), "{done:?}");
    for file in ["library-root.pem", ".config/lockkeeper/library.toml", "olga/library.toml"] {
        ensure!(desk.home.join(file).exists(), "{file} was not fetched");
    }

    let state = || desk.all().into_iter().map(files).collect::<Result<Vec<_>>>();
    let settled = state()?;
    ensure!(desk.done()?.is_empty() && state()? == settled, "a second run changes something");
    let ran = desk.setup(&[])?;
    ensure!(ran.stdout.contains("\nnothing to change\n"), "{ran:?}");

    for host in desk.all() {
        let disk = host.directory();
        ensure!(!holds(disk, "lkj1_")?, "a join token lies on {}", host.name());
        ensure!(!disk.join("lib/lockkeeper-setup").exists(), "keys wait on {}", host.name());
        let secret = fs::read_to_string(disk.join("etc/lockkeeper/secrets/pg"))?;
        ensure!(secret == "keeper-of-the-desk\n", "{}: {secret:?}", host.name());
        let guard = disk.join("etc/systemd/system/app.service.d/lockkeeper.conf").exists();
        ensure!(guard == (host.name() != "db1"), "the boot guard of {}", host.name());
    }
    desk.hosts.directory.passed();
    Ok(())
}
