//! Servers end with the test that started them, also if it cannot stop them.

#![allow(clippy::unwrap_used, reason = "a test whose set-up fails has failed")]

use lockkeeper_kit::{haproxy, mariadb, ports, postgres, wait};
use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

const KIT: &str = env!("CARGO_BIN_EXE_kit");
/// Set for the copy of the test that is killed: the directory for its files.
const VICTIM: &str = "LOCKKEEPER_KIT_VICTIM";

fn listens(port: u16) -> bool {
    TcpStream::connect(("127.0.0.1", port)).is_ok()
}

fn balancer_file(directory: &Path, port: u16) -> PathBuf {
    let file = directory.join(format!("{port}.cfg"));
    fs::write(&file, format!("global\n maxconn 10\nlisten test\n bind 127.0.0.1:{port}\n")).unwrap();
    file
}

/// Starts servers as Rust tests and scripts do, and prints their ports and directories.
#[expect(clippy::zombie_processes, reason = "nothing here stops them")]
fn start_servers(directory: &Path) {
    // A server outlives the thread that started it.
    let (frozen, maria) =
        std::thread::spawn(|| (postgres::Server::start(), mariadb::Server::start(&[]))).join().unwrap();
    frozen.restart();
    frozen.freeze();
    let scripted = postgres::Server::start();
    scripted.stop();
    let mut start = Command::new(KIT);
    start.arg("postgres-start").args([scripted.data(), scripted.sockets().join("log")]);
    assert!(start.arg(format!("port={}", scripted.port)).status().unwrap().success());
    let (master, alone) = (ports::free(), ports::free());
    haproxy::spawn(haproxy::WITH_MASTER, &balancer_file(directory, master));
    Command::new(KIT)
        .arg("haproxy")
        .arg(balancer_file(directory, alone))
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    wait::until("HAProxy", || listens(master) && listens(alone));
    println!("\nports {} {} {} {master} {alone}", frozen.port, maria.port, scripted.port);
    for home in [frozen.sockets(), scripted.sockets(), maria.socket().parent().unwrap()] {
        println!("{}", home.display());
    }
    std::io::stdin().read_to_end(&mut Vec::new()).unwrap();
}

#[test]
fn servers_end_when_their_test_is_killed() {
    if let Some(directory) = std::env::var_os(VICTIM) {
        return start_servers(directory.as_ref());
    }
    let directory = tempfile::tempdir().unwrap();
    let mut victim = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "--nocapture", std::thread::current().name().unwrap()])
        .env(VICTIM, directory.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(victim.stdout.take().unwrap()).lines().map(Result::unwrap);
    let ports = lines.find(|line| line.starts_with("ports ")).expect("the servers start");
    let ports: Vec<u16> = ports.split(' ').skip(1).map(|port| port.parse().unwrap()).collect();
    let homes: Vec<String> = lines.take(3).collect();
    assert!(ports.iter().all(|port| listens(*port)), "{ports:?}");

    victim.kill().unwrap();
    victim.wait().unwrap();

    // Another test may take a port as soon as it is free.
    let mut left = ports.clone();
    let ended = wait::wait_for("the servers to end", Duration::from_secs(20), || {
        left.retain(|port| listens(*port));
        Ok(left.is_empty().then_some(()))
    });
    assert!(ended.is_ok(), "of {ports:?}, {left:?} still listen; their files: {homes:?}");
    for home in homes {
        wait::until("its files to go", || fs::remove_dir_all(&home).is_ok());
    }
}
