//! nginx as a [`Balancer`].

use super::Nginx;
use crate::{
    HostCode,
    balancer::{
        Admin, Balancer, BalancerCheck, Entries, Request, ServerReading, all_servers,
        drain::{Watch, insist},
        program::command_line,
    },
    clock,
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Blocked, Failure};
use lockkeeper_core::{
    cluster::{BalancerKind, BalancerSpec},
    time::Millis,
};
use std::time::Duration;

#[async_trait]
impl Balancer for Nginx {
    async fn read(&self, server: &str) -> Result<ServerReading, Failure> {
        Self::read(self, server).await
    }

    async fn states(&self, servers: &[&str]) -> Result<Vec<Option<Admin>>, Failure> {
        Ok(self.told(servers).await?.into_iter().map(Some).collect())
    }

    async fn set(&self, server: &str, admin: Admin) -> Result<ServerReading, Failure> {
        Self::set(self, server, admin).await?;
        self.read(server).await
    }

    async fn end_sessions(&self, server: &str) -> Result<bool, Failure> {
        self.reset_connections(server).await.map(|()| true)
    }

    async fn requests(&self, servers: &[&str]) -> Option<Vec<Request>> {
        self.open_requests(servers).await.ok()
    }

    async fn end_requests(&self, requests: &[Request]) -> Result<(), Failure> {
        super::requests::reset(&Vec::from_iter(requests.iter().map(|request| request.handle.clone()))).await
    }

    fn name_of(&self, server: &str) -> String {
        Self::name_of(self, server)
    }

    /// A reading goes through the kernel's socket table.
    fn poll(&self) -> Duration {
        Duration::from_millis(150)
    }

    /// Reloads nginx without the server, and waits until its old workers have passed on what they had accepted.
    async fn begin_drain(&self, server: &str, wait: Millis) -> Result<Millis, Failure> {
        Self::set(self, server, Admin::Maint).await?;
        let (begin, mut watch) = (clock::boot(), Watch::begin());
        loop {
            watch.check()?;
            let rest = Millis(wait.0.saturating_sub(clock::boot().since(begin).0));
            if rest.0 == 0 || self.undecided().await? == 0 {
                return Ok(rest);
            }
            tokio::time::sleep(self.poll()).await;
        }
    }

    async fn precheck_ready(&self, server: &str) -> Option<Blocked> {
        (!Self::reaches(server).await).then(|| Blocked {
            code: HostCode::BalancerUnreachable.as_str().to_owned(),
            text: format!("{server} accepts no connection from nginx's host"),
            remedy: "check the firewall, and the address on which the application listens".to_owned(),
        })
    }

    /// Also if its file says so already: nginx may not have loaded it.
    async fn admit(&self, server: &str, captured: Admin) -> Result<ServerReading, Failure> {
        insist(self, server, None, &mut Watch::begin()).await?;
        Balancer::set(self, server, captured).await
    }

    async fn check(&self, spec: &BalancerSpec, all: &Entries) -> Result<BalancerCheck, Failure> {
        let managed = all.values().filter_map(|spec| match &spec.kind {
            BalancerKind::Nginx { upstream, .. } => Some(upstream.as_str()),
            _ => None,
        });
        let (servers, managed): (_, Vec<&str>) = (all_servers(spec), managed.collect());
        let open_route = |route| {
            format!("{route} is in no entry of [balancers], and would go on sending users to stopped members")
        };
        let mut warnings: Vec<String> =
            Self::check(self, &servers, &managed).await?.into_iter().map(open_route).collect();
        if let Some(hold) = spec.hold {
            warnings.extend(self.hold_warnings(hold).await?);
        }
        let readings = self.read_all(&servers).await?;
        for (server, reading) in servers.iter().zip(&readings) {
            let name = self.name_of(server);
            if !reading.status.is_empty() {
                warnings.push(format!("{name}: {}", reading.status));
            } else if reading.admin == Admin::Ready && !reading.up {
                warnings.push(format!("{name} accepts no connection from nginx's host"));
            }
        }
        Ok(BalancerCheck { readings, warnings, ..BalancerCheck::default() })
    }

    async fn verify_setup(&self, spec: &BalancerSpec) -> Result<(), Failure> {
        Self::check(self, &all_servers(spec), &[]).await.map(drop)
    }

    async fn can_hold(&self, _: &BalancerSpec) -> bool {
        self.is_prepared_to_hold().await.unwrap_or(false)
    }

    fn read_by_hand(&self, server: &str) -> String {
        self.by_hand(&[&self.upstream, server])
    }

    fn set_by_hand(&self, _: &str, server: &str, admin: Admin) -> String {
        let state = if admin == Admin::Ready { admin } else { Admin::Maint };
        format!("{}   # on nginx's host", self.by_hand(&[&self.upstream, server, "--set", state.as_str()]))
    }
}

impl Nginx {
    fn by_hand(&self, arguments: &[&str]) -> String {
        let own = if self.command.is_empty() {
            String::new()
        } else {
            format!(" -- {}", command_line(&self.command, &[]))
        };
        format!("lockkeeper nginx server {}{own}", command_line(&[], arguments))
    }
}
