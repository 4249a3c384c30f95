//! A real PostgreSQL server in a temporary directory, its copies and its standbys.

use crate::steps::wait_for;
use rustix::process::{Pid, Signal, kill_process};
use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::OnceLock,
};
use tempfile::TempDir;

/// The server's programs: those in `LOCKKEEPER_POSTGRES`, else Debian's.
pub fn bin() -> PathBuf {
    static BIN: OnceLock<PathBuf> = OnceLock::new();
    BIN.get_or_init(|| {
        if let Some(named) = std::env::var_os("LOCKKEEPER_POSTGRES") {
            return named.into();
        }
        let mut versions: Vec<PathBuf> = std::fs::read_dir("/usr/lib/postgresql")
            .expect("PostgreSQL is not installed: apt-get install postgresql (tests/run does it)")
            .filter_map(|entry| Some(entry.ok()?.path().join("bin")))
            .filter(|bin| bin.join("initdb").exists())
            .collect();
        versions.sort();
        versions.pop().expect("/usr/lib/postgresql holds no server: apt-get install postgresql")
    })
    .clone()
}

/// The server's version, such as `15.20`.
fn version() -> String {
    let said = Command::new(bin().join("postgres")).arg("--version").output().unwrap().stdout;
    String::from_utf8(said).unwrap().split_whitespace().nth(2).unwrap().to_owned()
}

/// The server's major version.
pub fn major() -> u32 {
    version().split('.').next().unwrap().parse().unwrap()
}

/// A program that runs as the server's own user.
pub fn of_postgres(path: &Path) -> Command {
    if rustix::process::geteuid().is_root() {
        let mut command = Command::new("runuser");
        command.args(["-u", "postgres", "--"]).arg(path);
        command
    } else {
        Command::new(path)
    }
}

/// Runs a program of the server as its own user, since it refuses to run as root.
fn as_postgres(program: &str, arguments: &[&str]) {
    as_postgres_with(&[], program, arguments);
}

fn as_postgres_with(environment: &[(&str, &Path)], program: &str, arguments: &[&str]) {
    let output = of_postgres(&bin().join(program))
        .args(arguments)
        .envs(environment.iter().copied())
        .current_dir("/")
        .stdin(Stdio::null())
        .output()
        .expect("runuser is missing");
    assert!(output.status.success(), "{program} {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// The server counts what a session wrote a second later or when it ends, which is after its client. Before PostgreSQL 15
/// nothing hastens that.
const COUNT_NOW: &str = "do $$ begin
    if to_regproc('pg_stat_force_next_flush') is not null then perform pg_stat_force_next_flush(); end if; end $$";

/// One server; stopped and removed when dropped.
pub struct Server {
    dir: TempDir,
    pub port: u16,
}

impl Server {
    pub fn start() -> Self {
        let dir = tempfile::Builder::new().prefix("lkpg").tempdir_in("/tmp").expect("a temporary directory");
        give_away(dir.path());
        let data = dir.path().join("data");
        copy_template(&data);
        Self::configure(&data, dir.path());
        let mut server = Self { dir, port: 0 };
        server.run();
        server
    }

    fn configure(data: &Path, sockets: &Path) {
        let settings = format!(
            "\nunix_socket_directories='{}'\nfsync=off\nmax_prepared_transactions=5\nmax_connections=40\n\
             wal_level=logical\nshared_buffers=16MB\npassword_encryption=scram-sha-256\n",
            sockets.display()
        );
        let file = data.join("postgresql.conf");
        let old = std::fs::read_to_string(&file).unwrap();
        std::fs::write(&file, old + &settings).unwrap();
        std::fs::write(
            data.join("pg_hba.conf"),
            "local all postgres trust\nlocal replication postgres trust\nlocal all all scram-sha-256\n\
             host all all 127.0.0.1/32 scram-sha-256\n",
        )
        .unwrap();
    }

    /// Starts on a free port; another process may take it first, so it is tried again.
    fn run(&mut self) {
        for attempt in 0.. {
            let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
            let options = format!("-c listen_addresses=127.0.0.1 -c port={port}");
            let log = self.dir.path().join("log");
            let started = std::panic::catch_unwind(|| {
                as_postgres(
                    "pg_ctl",
                    &["-D", text(&self.data()), "-l", text(&log), "-o", &options, "-w", "-t", "120", "start"],
                );
            });
            match started {
                Ok(()) => {
                    self.port = port;
                    return;
                }
                Err(_) if attempt < 3 => {}
                Err(panic) => {
                    let log = std::fs::read_to_string(&log).unwrap_or_default();
                    panic!("PostgreSQL does not start: {log}: {panic:?}");
                }
            }
        }
    }

    pub fn data(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    pub fn sockets(&self) -> &Path {
        self.dir.path()
    }

    pub fn stop(&self) {
        as_postgres("pg_ctl", &["-D", text(&self.data()), "-m", "immediate", "-w", "stop"]);
    }

    /// Ends and begins again, with the settings that take that.
    pub fn restart(&self) {
        self.restart_with(&[]);
    }

    fn restart_with(&self, environment: &[(&str, &Path)]) {
        let log = self.dir.path().join("log");
        as_postgres_with(
            environment,
            "pg_ctl",
            &["-D", text(&self.data()), "-l", text(&log), "-m", "fast", "-w", "-t", "120", "restart"],
        );
    }

    /// Restarts as on a kernel that cannot clone files. Returns a file that appears when the server tries.
    pub fn restart_without_cloning(&self) -> PathBuf {
        let [source, library, tried] =
            ["refuse.c", "refuse.so", "tried"].map(|name| self.dir.path().join(name));
        let refuse = format!(
            "long copy_file_range() {{ creat(\"{}\", 0600); errno = ENOSYS; return -1; }}",
            text(&tried)
        );
        std::fs::write(&source, format!("#include <errno.h>\n#include <fcntl.h>\n{refuse}\n")).unwrap();
        assert!(
            Command::new("cc")
                .args(["-shared", "-fPIC", "-o"])
                .args([&library, &source])
                .status()
                .unwrap()
                .success()
        );
        self.restart_with(&[("LD_PRELOAD", &library)]);
        tried
    }

    /// A copy of the files of a stopped server, started elsewhere: what a clone of the host would be.
    pub fn copy_of(original: &Server) -> Self {
        let dir = tempfile::Builder::new().prefix("lkpg").tempdir_in("/tmp").unwrap();
        copy(&original.data(), dir.path());
        give_away(dir.path());
        let mut copy = Self { dir, port: 0 };
        std::fs::remove_file(copy.data().join("postmaster.pid")).ok();
        Self::configure(&copy.data(), copy.sockets());
        copy.run();
        copy
    }

    /// A standby that replays `primary`.
    pub fn standby_of(primary: &Server) -> Self {
        let dir = tempfile::Builder::new().prefix("lkpg").tempdir_in("/tmp").unwrap();
        give_away(dir.path());
        let mut standby = Self { dir, port: 0 };
        let (data, port) = (standby.data(), primary.port.to_string());
        let source = ["-h", text(primary.sockets()), "-p", &port, "-U", "postgres"];
        as_postgres(
            "pg_basebackup",
            &[&["-D", text(&data), "-R", "-c", "fast", "--no-sync"], &source[..]].concat(),
        );
        Self::configure(&data, standby.sockets());
        standby.run();
        standby
    }

    pub fn promote(&self) {
        as_postgres("pg_ctl", &["-D", text(&self.data()), "-w", "promote"]);
    }

    /// Stops the server's first process from running; it still accepts connections, as a hung host does.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
    }

    pub fn thaw(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let file = std::fs::read_to_string(self.data().join("postmaster.pid")).unwrap();
        let pid = file.lines().next().unwrap().parse().unwrap();
        kill_process(Pid::from_raw(pid).unwrap(), signal).unwrap();
    }

    /// Encrypts every connection by TCP with this certificate and key, PEM.
    pub fn encrypt(&self, certificate: &str, key: &str) {
        use std::os::unix::fs::PermissionsExt;
        std::fs::write(self.data().join("server.crt"), certificate).unwrap();
        let file = self.data().join("server.key");
        std::fs::write(&file, key).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).unwrap();
        let hba = self.data().join("pg_hba.conf");
        let rules = std::fs::read_to_string(&hba).unwrap().replace("host all", "hostssl all");
        std::fs::write(&hba, rules).unwrap();
        give_away(&self.data());
        self.sql("postgres", "alter system set ssl = on");
        as_postgres("pg_ctl", &["-D", text(&self.data()), "reload"]);
        wait_for("the server encrypts", || self.sql("postgres", "show ssl") == "on");
    }

    /// Lets the server read other lines about who may log in; what decides for the test's superuser stays.
    pub fn admits(&self, lines: &str) {
        let rules = format!("local all postgres trust\nlocal replication postgres trust\n{lines}\n");
        std::fs::write(self.data().join("pg_hba.conf"), rules).unwrap();
        let loaded = "select pg_conf_load_time()";
        let before = self.sql("postgres", loaded);
        as_postgres("pg_ctl", &["-D", text(&self.data()), "reload"]);
        wait_for("the server has read it", || self.sql("postgres", loaded) != before);
    }

    /// Statements as the superuser nobody but the test uses. What they wrote is in the server's counters afterwards.
    pub fn sql(&self, database: &str, sql: &str) -> String {
        let output = self
            .psql("postgres", database)
            .args(["-Atq", "-v", "ON_ERROR_STOP=1", "-c", sql, "-c", COUNT_NOW])
            .output()
            .unwrap();
        assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    pub fn psql(&self, user: &str, database: &str) -> Command {
        let mut command = Command::new(bin().join("psql"));
        command
            .args([
                "-X",
                "-w",
                "-h",
                text(self.sockets()),
                "-p",
                &self.port.to_string(),
                "-U",
                user,
                "-d",
                database,
            ])
            .env("PGPASSWORD", format!("{user}-secret"))
            .stdin(Stdio::null());
        command
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if self.data().join("postmaster.pid").exists() {
            let stopped = std::panic::catch_unwind(|| self.stop());
            if stopped.is_err() {
                eprintln!("a test server in {} could not be stopped", self.dir.path().display());
            }
        }
    }
}

/// An empty cluster, made once for all tests and runs: `initdb` takes longer than most of them.
fn copy_template(data: &Path) {
    static TEMPLATE: OnceLock<PathBuf> = OnceLock::new();
    let template = TEMPLATE.get_or_init(|| {
        let version = version();
        let kept = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("postgres-{version}-template"));
        if !kept.exists() {
            let dir = tempfile::Builder::new().prefix("lkpg").tempdir_in("/tmp").unwrap();
            give_away(dir.path());
            let made = dir.path().join("data");
            as_postgres(
                "initdb",
                &[
                    "-D",
                    text(&made),
                    "-U",
                    "postgres",
                    "-A",
                    "trust",
                    "-E",
                    "UTF8",
                    "--locale=C.UTF-8",
                    "--no-sync",
                ],
            );
            let part = kept.with_extension("part");
            std::fs::remove_dir_all(&part).ok();
            copy(&made, &part);
            std::fs::rename(&part, &kept).unwrap();
        }
        kept
    });
    copy(template, data);
}

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").arg(from).arg(to).status().expect("cp is missing");
    assert!(copied.success(), "{} cannot be copied", from.display());
}

pub fn give_away(path: &Path) {
    if rustix::process::geteuid().is_root() {
        let changed = Command::new("chown").arg("-R").arg("postgres:").arg(path).status().unwrap();
        assert!(changed.success(), "there is no user postgres");
    }
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}
