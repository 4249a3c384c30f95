//! A real MariaDB or MySQL server in a temporary directory, an ordinary process of the test.

use super::{USER, create, mysql_programs, serve, spelled};
use crate::{files, ports, process, wait::until};
use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use tempfile::TempDir;

/// One server; ended and removed when dropped.
#[derive(Debug)]
pub struct Server {
    home: TempDir,
    process: Child,
    options: Vec<String>,
    /// The directory of MySQL's programs; none for MariaDB.
    mysql: Option<PathBuf>,
    /// Where clients connect, on 127.0.0.1.
    pub port: u16,
}

/// Only for the first start of a Galera cluster's first node.
const NEW_CLUSTER: &str = "--wsrep-new-cluster";

impl Server {
    /// With further options than a test server needs.
    pub fn start(options: &[&str]) -> Self {
        Self::start_at(ports::free(), options)
    }

    /// The same on a port that the caller has reserved.
    pub fn start_at(port: u16, options: &[impl AsRef<str>]) -> Self {
        Self::new(mysql_programs(), port, options)
    }

    /// MySQL with these programs, whichever server is tested otherwise.
    pub fn start_mysql(programs: &Path, options: &[impl AsRef<str>]) -> Self {
        Self::new(Some(programs.to_owned()), ports::free(), options)
    }

    fn new(mysql: Option<PathBuf>, port: u16, options: &[impl AsRef<str>]) -> Self {
        let home = files::home_of(USER);
        create(mysql.as_deref(), home.path());
        Self::run(mysql, home, port, options.iter().map(|option| option.as_ref().to_owned()).collect())
    }

    /// A copy of the files of a server that was stopped, started elsewhere: what a clone of the host would be.
    pub fn copy_of(original: &mut Server) -> Self {
        original.stop();
        let home = files::home_of(USER);
        files::copy(&original.home.path().join("data"), &home.path().join("data"));
        Self::run(original.mysql.clone(), home, ports::free(), Vec::new())
    }

    fn run(mysql: Option<PathBuf>, home: TempDir, port: u16, options: Vec<String>) -> Self {
        let mut server =
            Self { process: spawn(mysql.as_deref(), &home, port, &options), home, options, mysql, port };
        server.wait_until_up();
        server
    }

    /// Starts it again after [`Server::kill`]. A Galera node rejoins its cluster.
    pub fn restart(&mut self) {
        self.options.retain(|option| option != NEW_CLUSTER);
        self.process = spawn(self.mysql.as_deref(), &self.home, self.port, &self.options);
        self.wait_until_up();
    }

    fn wait_until_up(&mut self) {
        let is_galera = self.options.iter().any(|option| option == "--wsrep-on=ON");
        until("the server to answer", || {
            assert!(self.process.try_wait().unwrap().is_none(), "the server does not start: {}", self.log());
            let state = self.try_sql("", "show status like 'wsrep_local_state_comment'");
            state.is_ok_and(|state| !is_galera || state.ends_with("\tSynced"))
        });
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.home.path().join("log.err")).unwrap_or_default()
    }

    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        self.process.wait().unwrap();
    }

    /// Waits until it counts as older than any server that starts afterwards. Servers tell their age in whole seconds.
    pub fn wait_until_older(&self) {
        let query =
            "select variable_value >= 2 from information_schema.global_status where variable_name = 'UPTIME'";
        until("the server is two seconds old", || self.sql("", query) == "1");
    }

    /// Ends it at once.
    pub fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// It still accepts connections, as a hung host does.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
    }

    pub fn thaw(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process), signal).unwrap();
    }

    /// Statements as the administrator nobody but the test uses: rows by line, columns by tab.
    pub fn sql(&self, database: &str, sql: &str) -> String {
        self.try_sql(database, sql).unwrap()
    }

    /// The same for statements that may fail.
    pub fn try_sql(&self, database: &str, sql: &str) -> Result<String> {
        let ran = process::finish(self.client("root", database).args(["-N", "-B", "-e", &spelled(sql)]))?;
        Ok(ran.ok().with_context(|| sql.to_owned())?.trim().to_owned())
    }

    /// Where `root` connects.
    pub fn socket(&self) -> PathBuf {
        self.home.path().join("s.sock")
    }

    /// The engine's own client: `root` by the server's socket, all others by TCP with the password `USER-secret`.
    pub fn client(&self, user: &str, database: &str) -> Command {
        let mut command =
            Command::new(self.mysql.as_ref().map_or("mariadb".into(), |programs| programs.join("mysql")));
        command.args(["--no-defaults", "--default-character-set=utf8mb4", "-u", user]);
        if user == "root" {
            command.arg("-S").arg(self.socket());
        } else {
            command.args(["-h", "127.0.0.1", "-P", &self.port.to_string()]);
            command.env("MYSQL_PWD", format!("{user}-secret"));
        }
        if !database.is_empty() {
            command.args(["-D", database]);
        }
        command.stdin(Stdio::null());
        command
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Its log goes with its directory, and a client only sees a reset.
        if let Some(status) = self.process.try_wait().unwrap().filter(|status| !status.success()) {
            eprintln!("the server has ended ({status}):\n{}", self.log());
        }
        self.kill();
    }
}

fn spawn(mysql: Option<&Path>, home: &TempDir, port: u16, options: &[String]) -> Child {
    let port = format!("--port={port}");
    let own = [port.as_str(), "--bind-address=127.0.0.1", "--innodb-buffer-pool-size=16M"];
    let more: Vec<&str> = own.into_iter().chain(options.iter().map(String::as_str)).collect();
    let argv = serve(mysql, files::path(home.path()).unwrap(), &more);
    let mut command = process::command(&process::tied(std::process::id(), "KILL", &process::words(&argv)));
    command.env("TMPDIR", home.path()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
}
