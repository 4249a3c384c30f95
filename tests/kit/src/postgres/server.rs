//! A real PostgreSQL server in a temporary directory, its copies and its standbys.

use super::{USER, bin, control, create, give_away, program, run, start, version};
use crate::{files, ports, process, wait::until};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::LazyLock,
};
use tempfile::TempDir;

static TEMPLATE: LazyLock<PathBuf> = LazyLock::new(|| {
    files::template(&format!("postgres-{}", version()), USER, |data| run(&create(text(data), &[])).unwrap())
});

/// The server counts what a session wrote a second later or when it ends, which is after its client. Before PostgreSQL 15
/// nothing hastens that.
const COUNT_NOW: &str = "do $$ begin
    if to_regproc('pg_stat_force_next_flush') is not null then perform pg_stat_force_next_flush(); end if; end $$";

/// One server; stopped and removed when dropped.
#[derive(Debug)]
pub struct Server {
    dir: TempDir,
    /// Where clients connect, on 127.0.0.1.
    pub port: u16,
}

impl Server {
    pub fn start() -> Self {
        Self::with_files(|data| files::copy(&TEMPLATE, data))
    }

    fn with_files(make: impl FnOnce(&Path)) -> Self {
        let server = Self { dir: files::home_of(USER), port: ports::free() };
        make(&server.data());
        Self::configure(&server.data(), server.sockets());
        server.launch();
        server
    }

    fn launch(&self) {
        let settings = ["listen_addresses=127.0.0.1", &format!("port={}", self.port)];
        let (data, log) = (self.data(), self.sockets().join("log"));
        start(std::process::id(), text(&data), text(&log), &settings).unwrap();
    }

    fn control(&self, words: &[&str]) -> Command {
        process::command(&control(text(&self.data()), words))
    }

    fn must(&self, command: &mut Command) {
        if let Err(error) = process::finish(command).unwrap().ok() {
            let log = std::fs::read_to_string(self.sockets().join("log")).unwrap_or_default();
            panic!("{command:?}: {error}\n{log}");
        }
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

    pub fn data(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// The directory of its socket and its `log`.
    pub fn sockets(&self) -> &Path {
        self.dir.path()
    }

    /// Ends it at once.
    pub fn stop(&self) {
        self.must(&mut self.control(&["-m", "immediate", "stop"]));
    }

    /// Ends and begins again, with the settings that take that.
    pub fn restart(&self) {
        if self.data().join("postmaster.pid").exists() {
            self.must(&mut self.control(&["-m", "fast", "stop"]));
        }
        self.launch();
    }

    /// A copy of the files of a stopped server, started elsewhere: what a clone of the host would be.
    pub fn copy_of(original: &Server) -> Self {
        Self::with_files(|data| {
            files::copy(&original.data(), data);
            std::fs::remove_file(data.join("postmaster.pid")).ok();
        })
    }

    /// A standby that replays `primary`.
    pub fn standby_of(primary: &Server) -> Self {
        let port = primary.port.to_string();
        let source =
            ["-h", text(primary.sockets()), "-p", &port, "-U", USER, "-R", "-c", "fast", "--no-sync"];
        Self::with_files(|data| {
            run(&program("pg_basebackup", &[&["-D", text(data)], &source[..]].concat())).unwrap()
        })
    }

    pub fn promote(&self) {
        self.must(&mut self.control(&["promote"]));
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
        self.must(&mut self.control(&["reload"]));
        until("the server encrypts", || self.sql("postgres", "show ssl") == "on");
    }

    /// Lets the server read other lines about who may log in; what decides for the test's superuser stays.
    pub fn admits(&self, lines: &str) {
        let rules = format!("local all postgres trust\nlocal replication postgres trust\n{lines}\n");
        std::fs::write(self.data().join("pg_hba.conf"), rules).unwrap();
        let loaded = "select pg_conf_load_time()";
        let before = self.sql("postgres", loaded);
        self.must(&mut self.control(&["reload"]));
        until("the server has read it", || self.sql("postgres", loaded) != before);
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

    /// The server's own client by its socket, with the password `USER-secret`.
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
        let mut stop = self.control(&["-m", "immediate", "stop"]);
        if self.data().join("postmaster.pid").exists()
            && !stop.output().is_ok_and(|ended| ended.status.success())
        {
            eprintln!("a test server in {} could not be stopped", self.dir.path().display());
        }
    }
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}
