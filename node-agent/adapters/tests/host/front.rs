//! A real HAProxy in front of two applications.

use super::support::at_balancer;
use lockkeeper_adapters::balancer::Haproxy;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    cluster::BalancerKind,
    plan::{Action, action::BalancerServer},
};
pub use lockkeeper_kit::ports::own_address as free_address;
use lockkeeper_kit::{haproxy, wait::eventually_async};
use std::{net::SocketAddr, process::Child};
use tempfile::TempDir;

/// HAProxy in front of n1 and n2.
pub struct Front {
    pub root: TempDir,
    pub address: SocketAddr,
    pub control: SocketAddr,
    pub servers: [SocketAddr; 2],
    /// Where the maintenance answer would be; nobody is there unless a test needs it.
    pub sorry: SocketAddr,
    child: Child,
}

impl Drop for Front {
    fn drop(&mut self) {
        let _gone = self.child.kill();
        let _gone = self.child.wait();
    }
}

impl Front {
    fn run(fall: u32, n1: SocketAddr, n2: SocketAddr) -> Self {
        let root = tempfile::tempdir().unwrap();
        let (address, control, sorry) = (free_address(), free_address(), free_address());
        let dir = root.path().display();
        let configuration = format!(
            "global\n  stats socket {dir}/run.sock level admin\n  stats socket ipv4@{control} level admin\n  maxconn 500\n\
             defaults\n  mode http\n  timeout connect 1s\n  timeout client 60s\n  timeout server 60s\n  timeout check 10s\n\
             frontend f\n  bind {address}\n  default_backend app\n\
             backend app\n  cookie SRV insert indirect nocache\n  option httpchk GET /check\n  option redispatch\n\
             \x20 default-server inter 1s downinter 100ms rise 2 fall {fall}\n\
             \x20 server n1 {n1} check cookie n1\n  server n2 {n2} check cookie n2\n\
             \x20 server sorry {sorry} check backup disabled\n"
        );
        let file = root.path().join("haproxy.cfg");
        std::fs::write(&file, configuration).unwrap();
        let child = haproxy::spawn(haproxy::ALONE, &file);
        Self { root, address, control, servers: [n1, n2], sorry, child }
    }

    pub async fn start(fall: u32, n1: SocketAddr, n2: SocketAddr) -> Self {
        let front = Self::run(fall, n1, n2);
        let balancer = front.balancer();
        let passed = async |server| balancer.read(server).await.is_ok_and(|read| read.check_passed());
        eventually_async("HAProxy with both servers", async || passed("n1").await && passed("n2").await)
            .await;
        front
    }

    pub fn socket(&self) -> String {
        format!("unix:{}/run.sock", self.root.path().display())
    }

    pub fn balancer(&self) -> Haproxy {
        Haproxy::new(&self.socket(), "app").unwrap()
    }

    /// How often a check of HAProxy's own failed on a server that counted as up.
    pub async fn failed_checks(&self, server: &str) -> u64 {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
        let mut stream = tokio::net::UnixStream::connect(self.root.path().join("run.sock")).await.unwrap();
        stream.write_all(b"show stat app 4 -1\n").await.unwrap();
        let mut table = String::new();
        stream.read_to_string(&mut table).await.unwrap();
        let mut lines = table.lines().map(|line| line.split(',').collect::<Vec<_>>());
        let column = lines.next().unwrap().iter().position(|name| *name == "chkfail").unwrap();
        lines.find(|row| row[1] == server).unwrap()[column].parse().unwrap()
    }

    pub fn data(&self) -> std::path::PathBuf {
        self.root.path().join("data")
    }

    pub fn work(&self, step: u32, socket: &str, wait: u64, action: fn(BalancerServer) -> Action) -> Work {
        let kind = BalancerKind::Haproxy { socket: socket.to_owned(), backend: "app".into() };
        at_balancer(kind, step, wait, action)
    }

    pub fn drain(&self, wait: u64) -> Work {
        self.work(1, &self.socket(), wait, Action::Drain)
    }

    pub fn admit(&self, captured: &str) -> Work {
        Work { captured: Some(captured.into()), ..self.work(2, &self.socket(), 1000, Action::Admit) }
    }
}
