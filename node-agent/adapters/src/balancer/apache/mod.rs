//! Apache httpd's mod_proxy_balancer, through its balancer-manager.
//!
//! `drain` is a worker's flag N (only sticky clients), `maint` its flag D (nobody). Apache counts requests in progress, but cannot
//! end them.

mod manager;
mod page;

use super::{Admin, Balancer, BalancerCheck, Entries, ServerReading, all_servers, verdict};
use crate::HostCode;
use async_trait::async_trait;
use lockkeeper_agent::host::{Failure, Postcheck, Work};
use lockkeeper_core::{
    cluster::{AdminLogin, BalancerKind, BalancerSpec},
    plan::action::BalancerServer,
};
use lockkeeper_database::shared::shell::word;
use manager::Manager;
use page::{Pool, Worker};
use std::time::Duration;

/// One balancer of one virtual host.
#[derive(Debug)]
pub struct Apache {
    manager: Manager,
    /// Without `balancer://`, in lower case as Apache keeps it.
    name: String,
}

impl Apache {
    /// `manager` is the URL of the balancer-manager.
    pub fn new(
        manager: &str,
        name: &str,
        login: Option<&AdminLogin>,
        ca: Option<&str>,
    ) -> Result<Self, Failure> {
        let name = super::haproxy::checked(name)?.to_ascii_lowercase();
        Ok(Self { manager: Manager::new(manager, login, ca)?, name })
    }

    fn pool<'p>(&self, pools: &'p [Pool]) -> Result<&'p Pool, Failure> {
        pools.iter().find(|pool| pool.name == self.name).ok_or_else(|| {
            let known = listed(pools.iter().map(|pool| pool.name.as_str()));
            HostCode::BalancerNoServer.failure(format!(
                "{} has no balancer://{}; it has: {known}. It knows only the balancers of its own virtual host",
                self.manager.url, self.name
            ))
        })
    }

    fn worker<'p>(&self, pools: &'p [Pool], server: &str) -> Result<&'p Worker, Failure> {
        let workers = &self.pool(pools)?.workers;
        workers.iter().find(|worker| worker.is(server)).ok_or_else(|| {
            let known = listed(workers.iter().map(|worker| worker.name.as_str()));
            HostCode::BalancerNoServer
                .failure(format!("balancer://{} has no worker {server}; it has: {known}", self.name))
        })
    }

    /// The value without which Apache ignores a change. It is new after a reload.
    fn nonce(&self, html: &str) -> Result<String, Failure> {
        match page::nonce(html, &self.name) {
            Some("") => Err(HostCode::BalancerRefused.failure(format!(
                "balancer://{} has nonce=None, with which Apache ignores changes; remove that",
                self.name
            ))),
            Some(nonce) => Ok(nonce.to_owned()),
            None => Err(HostCode::BalancerAnswer
                .failure(format!("{} shows no nonce for balancer://{}", self.manager.url, self.name))),
        }
    }

    /// Workers of this virtual host that lead to the same applications, and that no entry takes out.
    fn forgotten(&self, pools: &[Pool], ours: &[&Worker], all: &Entries) -> Vec<String> {
        let is_listed = |pool: &Pool, worker: &Worker| {
            all.values().any(|spec| {
                matches!(&spec.kind, BalancerKind::Apache { manager, balancer, .. }
                    if self.manager.is_at(manager) && balancer.eq_ignore_ascii_case(&pool.name))
                    && spec.servers.values().any(|server| worker.is(server))
            })
        };
        let workers = pools.iter().flat_map(|pool| pool.workers.iter().map(move |worker| (pool, worker)));
        workers
            .filter(|(_, worker)| ours.iter().any(|our| our.endpoint == worker.endpoint))
            .filter(|(pool, worker)| !is_listed(pool, worker))
            .map(|(pool, worker)| format!("{} in balancer://{}", worker.name, pool.name))
            .collect()
    }
}

fn listed<'n>(names: impl Iterator<Item = &'n str>) -> String {
    let names: Vec<&str> = names.take(20).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

/// The fields of the manager's form for a state. "Stopped" (S) reads as `maint`, so the other states clear it.
const fn flags(admin: Admin) -> &'static [(&'static str, &'static str)] {
    match admin {
        Admin::Ready => &[("w_status_N", "0"), ("w_status_D", "0"), ("w_status_S", "0")],
        Admin::Drain => &[("w_status_N", "1"), ("w_status_D", "0"), ("w_status_S", "0")],
        Admin::Maint => &[("w_status_D", "1")],
    }
}

#[async_trait]
impl Balancer for Apache {
    async fn read(&self, server: &str) -> Result<ServerReading, Failure> {
        Ok(self.worker(&self.manager.pools(None).await?, server)?.reading.clone())
    }

    async fn read_all(&self, servers: &[&str]) -> Result<Vec<ServerReading>, Failure> {
        let pools = self.manager.pools(None).await?;
        servers.iter().map(|server| Ok(self.worker(&pools, server)?.reading.clone())).collect()
    }

    /// Apache answers 200 to a change that it ignores, so only the read-back counts. A reload between two requests causes that once.
    async fn set(&self, server: &str, admin: Admin) -> Result<ServerReading, Failure> {
        let name = self.worker(&self.manager.pools(None).await?, server)?.name.clone();
        let mut tries = 3;
        loop {
            let nonce = self.nonce(&self.manager.html().await?)?;
            let form = [
                &[("b", self.name.as_str()), ("w", name.as_str()), ("nonce", nonce.as_str())][..],
                flags(admin),
            ]
            .concat();
            let reading = self.worker(&self.manager.pools(Some(&form)).await?, server)?.reading.clone();
            tries -= 1;
            if reading.admin == admin {
                return Ok(reading);
            } else if tries == 0 {
                let text = format!("{} was set to {admin}, but reads back: {reading}", self.name_of(server));
                return Err(HostCode::BalancerReadBack.failure(text));
            }
        }
    }

    fn name_of(&self, server: &str) -> String {
        format!("{server} in balancer://{}", self.name)
    }

    /// Each reading is a line in Apache's access log.
    fn poll(&self) -> Duration {
        Duration::from_millis(200)
    }

    /// The drain has waited for open requests; those that outlasted it remain.
    async fn verify_drain(&self, _: &Work, at: &BalancerServer) -> Result<Postcheck, Failure> {
        let reading = self.read(&at.server).await?;
        Ok(verdict(reading.admin == Admin::Maint, format!("{}: {reading}", self.name_of(&at.server))))
    }

    async fn check(&self, spec: &BalancerSpec, all: &Entries) -> Result<BalancerCheck, Failure> {
        self.verify_setup(spec).await?;
        let html = self.manager.html().await?;
        // A form without any setting shows that this host may post.
        let nonce = self.nonce(&html)?;
        let pools = self.manager.pools(Some(&[("b", self.name.as_str()), ("nonce", nonce.as_str())])).await?;
        let workers: Vec<&Worker> = all_servers(spec)
            .into_iter()
            .map(|server| self.worker(&pools, server))
            .collect::<Result<_, _>>()?;
        let (pool, mut warnings) = (self.pool(&pools)?, Vec::new());
        if !page::persists(&html) {
            warnings.push(
                "a reload of Apache puts drained workers back until Lockkeeper notices; write `BalancerPersist On` beside the balancer"
                    .to_owned(),
            );
        }
        if pool.no_failover {
            warnings.push(format!(
                "balancer://{} has nofailover=On, so sticky clients of a drained member get 503",
                self.name
            ));
        }
        if pool.workers.iter().all(|worker| worker.reading.total == Some(0)) {
            warnings.push(format!(
                "balancer://{} has counted no request; if the site has users, they may go through another virtual host's balancer of that name",
                self.name
            ));
        }
        warnings.extend(self.forgotten(&pools, &workers, all).into_iter().map(|worker| {
            format!(
                "{worker} is in no entry of [balancers], and would go on sending users to stopped members"
            )
        }));
        let readings = workers.into_iter().map(|worker| worker.reading.clone()).collect();
        Ok(BalancerCheck { readings, warnings, ..BalancerCheck::default() })
    }

    async fn verify_setup(&self, spec: &BalancerSpec) -> Result<(), Failure> {
        self.read_all(&all_servers(spec)).await.map(drop)
    }

    fn read_by_hand(&self, server: &str) -> String {
        let row = word(&format!(">{}</a>", page::normal(server)));
        format!(
            "{} | grep -F {} | grep -F {row} | sed 's/<[^>]*>/ /g'",
            self.manager.curl(),
            word(&format!("?b={}&", self.name))
        )
    }

    fn set_by_hand(&self, _: &str, server: &str, admin: Admin) -> String {
        let curl = self.manager.curl();
        let nonce = word(&format!("s/.*?b={}&[amp;]*nonce=\\([^\"]*\\).*/\\1/p", self.name));
        let flags: String = flags(admin).iter().map(|(key, value)| format!(" -d {key}={value}")).collect();
        format!(
            "{curl} -o /dev/null -d b={} --data-urlencode {}{flags} -d \"nonce=$({curl} | sed -n {nonce})\"",
            self.name,
            word(&format!("w={}", page::normal(server)))
        )
    }

    fn drain_by_hand(&self, entry: &str, server: &str) -> Vec<String> {
        let until =
            format!("{}   # until Busy, the second number after Dis, is 0", self.read_by_hand(server));
        vec![self.set_by_hand(entry, server, Admin::Maint), until]
    }
}

/// The configuration files of the Apache whose program has this name, where distributions keep them.
#[cfg(unix)]
pub(super) fn files(program: &str) -> Vec<std::path::PathBuf> {
    let (top, main, others) = match program {
        "apache2" => ("/etc/apache2", "apache2.conf", "*-enabled/*.conf"),
        _ => ("/etc/httpd", "conf/httpd.conf", "conf.d/*.conf"),
    };
    let top = std::path::Path::new(top);
    [top.join(main)].into_iter().chain(crate::files::matching(top, others)).collect()
}
