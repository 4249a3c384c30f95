//! A real nginx or HAProxy with any configuration in front of two applications, and steps at it.

use crate::{
    front::free_address,
    support::{self, at_balancer, send, targets, wait_for},
    web::{Page, Web, get},
};
use lockkeeper_adapters::SystemHost;
use lockkeeper_agent::host::{FactsQuery, Host as _, Work};
use lockkeeper_core::{
    cluster::BalancerKind,
    ids::MemberName,
    plan::{Action, action::BalancerServer},
};
use std::{
    fs,
    net::SocketAddr,
    path::PathBuf,
    process::{Child, Command},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::task::JoinHandle;

pub struct Proxy {
    pub root: tempfile::TempDir,
    pub webs: [Web; 2],
    pub front: SocketAddr,
    pub host: SystemHost,
    pub command: Vec<String>,
    child: Child,
    steps: AtomicU32,
}

impl Drop for Proxy {
    fn drop(&mut self) {
        send(self.child.id(), rustix::process::Signal::TERM);
        let _gone = self.child.wait();
    }
}

impl Proxy {
    /// The path of the configuration follows `program`. In it, `N1`, `N2`, `FRONT` and `DIR` are replaced.
    pub async fn start(program: &[&str], configuration: &str) -> Self {
        let (root, front) = (tempfile::tempdir().unwrap(), free_address());
        lockkeeper_platform::fs::set_mode(root.path(), 0o755).unwrap();
        let webs =
            [Web::at(free_address(), Page::ok("n1")).await, Web::at(free_address(), Page::ok("n2")).await];
        let mut text = configuration.to_owned();
        for (word, address) in [("N1", webs[0].address), ("N2", webs[1].address), ("FRONT", front)] {
            text = text.replace(word, &address.to_string());
        }
        let file = root.path().join("main.conf");
        fs::write(&file, text.replace("DIR", root.path().to_str().unwrap())).unwrap();
        let command: Vec<String> = program.iter().copied().chain(file.to_str()).map(str::to_owned).collect();
        let log = fs::File::create(root.path().join("stderr")).unwrap();
        let child = Command::new(&command[0]).args(&command[1..]).stderr(log).spawn().unwrap();
        let host = support::host(&root.path().join("data"));
        let mut proxy = Self { root, webs, front, host, command, child, steps: AtomicU32::new(1) };
        while get(front, "").await.is_err() {
            assert!(proxy.child.try_wait().unwrap().is_none(), "{}", proxy.text("stderr"));
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        proxy
    }

    /// Has HAProxy's master reload, and waits for the new worker.
    pub async fn reload(&self, haproxy: &lockkeeper_adapters::balancer::Haproxy) {
        let before = haproxy.info("Pid").await.unwrap();
        send(self.child.id(), rustix::process::Signal::USR2);
        let replaced = async {
            while !haproxy.info("Pid").await.is_ok_and(|now| now != before) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), replaced).await.unwrap();
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    pub fn text(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// A step at the `nth` application.
    pub fn step(
        &self,
        kind: &BalancerKind,
        nth: usize,
        wait: u64,
        action: fn(BalancerServer) -> Action,
    ) -> Work {
        let mut work = at_balancer(kind.clone(), self.steps.fetch_add(1, Ordering::SeqCst), wait, action);
        let server =
            |n: usize| (MemberName::new(format!("n{}", n + 1)).unwrap(), self.webs[n].address.to_string());
        let mut balancers = work.targets.balancers.clone();
        balancers.values_mut().for_each(|spec| spec.servers = [0, 1].map(server).into());
        if let Action::Drain(at) | Action::Admit(at) = &mut work.action {
            (at.member, at.server) = server(nth);
        }
        Work { targets: Arc::new(targets(balancers)), ..work }
    }

    /// What `check` finds at the balancer of a step: the number of warnings, or a code.
    pub async fn check(&self, work: &Work) -> Result<usize, String> {
        let prove = Some(work.targets.balancers.clone());
        let proofs = self.host.facts(&FactsQuery { prove, ..FactsQuery::default() }).await.proofs;
        eprintln!("{proofs:#?}");
        proofs[0].seen.as_ref().map(|_| proofs.len() - 1).map_err(|why| why[..6].to_owned())
    }

    /// A request that n1 works on until its page is set again.
    pub async fn slow_request(&self) -> JoinHandle<std::io::Result<(u16, String)>> {
        self.webs[0].set(Page { delay: Duration::from_secs(600), ..Page::ok("n1") });
        let before = self.webs[0].count();
        loop {
            let request = tokio::spawn(get(self.front, ""));
            wait_for("an answer or n1", || request.is_finished() || self.webs[0].count() > before).await;
            if self.webs[0].count() > before {
                return request;
            }
        }
    }

    /// Who answers some requests, or with which status they fail.
    pub async fn answering(&self) -> Vec<String> {
        let mut all = std::collections::BTreeSet::new();
        for _ in 0..12 {
            let (status, body) = get(self.front, "").await.unwrap();
            all.insert(if status == 200 { body } else { status.to_string() });
        }
        all.into_iter().collect()
    }
}

/// Fails if `step` ends within this time.
pub async fn still_waits<T: std::fmt::Debug>(step: impl Future<Output = T>, millis: u64) {
    tokio::time::timeout(Duration::from_millis(millis), step).await.unwrap_err();
}

/// A directory with `cert.pem` for this name, its `key.pem`, and the `ca.pem` that signed it.
pub fn certificate(name: &str) -> tempfile::TempDir {
    // No capitals in its name, which `Proxy::start` might replace.
    let directory =
        tempfile::Builder::new().prefix(&uuid::Uuid::now_v7().to_string()).rand_bytes(0).tempdir().unwrap();
    let (authority, own, key) = lockkeeper_kit::certificates::for_server(&[name]);
    for (file, text) in [("ca.pem", authority), ("cert.pem", own), ("key.pem", key)] {
        fs::write(directory.path().join(file), text).unwrap();
    }
    directory
}
