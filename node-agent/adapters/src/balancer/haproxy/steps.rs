//! HAProxy as a [`Balancer`].

use super::{Haproxy, Socket, streams};
use crate::balancer::{
    Admin, Balancer, BalancerCheck, Entries, Request, ServerReading, admit::restore, all_servers, hold,
    verdict,
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Failure, Postcheck, Work};
use lockkeeper_core::{
    cluster::{BalancerKind, BalancerSpec},
    plan::action::BalancerServer,
};
use lockkeeper_database::shared::shell::word;
use std::time::Duration;

#[async_trait]
impl Balancer for Haproxy {
    async fn read(&self, server: &str) -> Result<ServerReading, Failure> {
        Self::read(self, server).await
    }

    async fn read_all(&self, servers: &[&str]) -> Result<Vec<ServerReading>, Failure> {
        Self::read_all(self, servers).await
    }

    async fn states(&self, servers: &[&str]) -> Result<Vec<Option<Admin>>, Failure> {
        self.told(servers).await
    }

    async fn set(&self, server: &str, admin: Admin) -> Result<ServerReading, Failure> {
        Self::set(self, server, admin).await
    }

    async fn end_sessions(&self, server: &str) -> Result<bool, Failure> {
        self.command(&format!("shutdown sessions server {}", self.target(server).await?)).await.map(|()| true)
    }

    async fn requests(&self, servers: &[&str]) -> Option<Vec<Request>> {
        Some(streams::on_servers(&self.streams().await.ok()?, &self.backend, servers))
    }

    /// One that has ended by itself meanwhile is no error.
    async fn end_requests(&self, requests: &[Request]) -> Result<(), Failure> {
        for batch in requests.chunks(100) {
            let mut commands = Vec::new();
            for request in batch {
                commands.push(format!("shutdown session {}", super::checked(&request.handle)?));
            }
            self.ask(&commands.join("; ")).await?;
        }
        Ok(())
    }

    fn name_of(&self, server: &str) -> String {
        Self::name_of(self, server)
    }

    fn keeps(&self, wanted: Admin, found: Admin) -> bool {
        found == wanted
    }

    /// A reading is three short commands.
    fn poll(&self) -> Duration {
        Duration::from_millis(50)
    }

    /// A process from before a reload works on what it has, and is asked by nobody.
    async fn verify_drain(&self, _: &Work, at: &BalancerServer) -> Result<Postcheck, Failure> {
        let reading = self.read(&at.server).await?;
        let mut evidence = format!("{}: {reading}", self.name_of(&at.server));
        if reading.is_out() {
            evidence += &format!(
                "; HAProxy's counters were reset {} ago by a start or reload, so earlier requests are not counted",
                self.uptime().await?
            );
        }
        Ok(verdict(reading.is_out(), evidence))
    }

    async fn admit(&self, server: &str, captured: Admin) -> Result<ServerReading, Failure> {
        match captured {
            Admin::Ready => super::admit::ready(self, server).await,
            Admin::Drain | Admin::Maint => restore(self, server, captured).await,
        }
    }

    async fn check(&self, spec: &BalancerSpec, all: &Entries) -> Result<BalancerCheck, Failure> {
        let mut checked = BalancerCheck::default();
        if let Some(hold) = spec.hold {
            let (verified, warnings) = hold::setup::check(self, spec, hold).await?;
            hold::Saved::of(self, spec).await?;
            (checked.seen, checked.warnings) = (vec![verified], warnings);
        }
        let servers = all_servers(spec);
        checked.readings = self.read_all(&servers).await?;
        let (mut agents, mut records) = (Vec::new(), Vec::new());
        for (server, reading) in servers.iter().zip(&checked.readings) {
            let name = self.name_of(server);
            checked.seen.extend(reading.away.iter().map(|why| format!("{name}: {why}")));
            let dealt = reading.record.iter().filter(|host| host != server);
            records.extend(dealt.map(|host| format!("{name} is {host}")));
            if reading.agent {
                agents.push(name);
            }
        }
        checked.by = self.may_set().await?;
        // With thousands of servers it is not told, and a rollout does without.
        let forgotten = self.forgotten(spec, all).await.unwrap_or_default();
        if !forgotten.is_empty() {
            checked.warnings.push(format!(
                "{} in no entry of [balancers], and would go on sending users to members that are stopped. Give each \
                 backend an entry, or let its servers `track` those of {}",
                are(&forgotten),
                self.backend
            ));
        }
        if !agents.is_empty() {
            checked.warnings.push(format!(
                "{}: an agent-check that says `ready` undoes a drain, and a rollout halts (LK5505); it may say `up` and `down`",
                agents.join(", ")
            ));
        }
        if !records.is_empty() {
            checked.warnings.push(format!(
                "{} now, by SRV records, and after a reload perhaps another: HAProxy assigns them in the \
                 order of the DNS answer. Write each member's host into `servers` as its record has it",
                records.join(", ")
            ));
        }
        Ok(checked)
    }

    async fn verify_setup(&self, spec: &BalancerSpec) -> Result<(), Failure> {
        self.told(&spec.servers.values().map(String::as_str).collect::<Vec<_>>()).await?;
        let Some(budget) = spec.hold else { return Ok(()) };
        hold::setup::check(self, spec, budget).await.map(drop)
    }

    async fn can_hold(&self, spec: &BalancerSpec) -> bool {
        hold::setup::check(self, spec, lockkeeper_core::spec::Hold::AUTO).await.is_ok()
    }

    fn read_by_hand(&self, _: &str) -> String {
        self.by_hand(&format!("show servers state {}", self.backend))
    }

    fn set_by_hand(&self, _: &str, server: &str, admin: Admin) -> String {
        self.by_hand(&format!("set server {} state {admin}", self.name_of(server)))
    }

    fn drain_by_hand(&self, entry: &str, server: &str) -> Vec<String> {
        let stat = self.by_hand(&format!("show stat {} 4 -1", self.backend));
        vec![
            self.set_by_hand(entry, server, Admin::Drain),
            format!("{stat}   # until scur of {server} is 0"),
            self.set_by_hand(entry, server, Admin::Maint),
        ]
    }

    /// `ready` straight after `maint` would be up without a check, so drain comes first.
    fn before_ready_by_hand(&self, entry: &str, server: &str) -> Vec<String> {
        let until = format!(
            "{}   # until srv_check_result of {server} is 3 (passed): the application must answer first",
            self.read_by_hand(server)
        );
        vec![self.set_by_hand(entry, server, Admin::Drain), until]
    }

    fn state_field(&self) -> Option<&'static str> {
        Some("srv_admin_state")
    }
}

impl Haproxy {
    /// How a person sends one command.
    pub fn by_hand(&self, command: &str) -> String {
        let place = match &self.socket {
            Socket::Unix(path) => format!("UNIX-CONNECT:{}", path.display()),
            Socket::Tcp(address) => format!("TCP:{address}"),
        };
        format!("echo {} | socat -t5 - {}", word(command), word(&place))
    }

    /// Servers of this HAProxy that lead to this entry's members, and that no entry takes out.
    async fn forgotten(&self, spec: &BalancerSpec, all: &Entries) -> Result<Vec<String>, Failure> {
        let members: Vec<(&str, &str)> =
            spec.servers.values().map(|server| (self.backend(), server.as_str())).collect();
        let others = all.values().chain([spec]).filter_map(|other| match &other.kind {
            BalancerKind::Haproxy { socket, backend } => {
                let here = Self::new(socket, backend).is_ok_and(|other| other.is_at(self));
                here.then_some((backend.as_str(), other))
            }
            _ => None,
        });
        let others: Vec<(&str, &str)> = others
            .flat_map(|(backend, other)| all_servers(other).into_iter().map(move |server| (backend, server)))
            .collect();
        self.unnamed(&members, &others).await
    }
}

/// `a is`, or `a, b are`; of many the first few.
fn are(names: &[String]) -> String {
    const SHOWN: usize = 6;
    let shown = names.iter().take(SHOWN).map(String::as_str).collect::<Vec<_>>().join(", ");
    match names.len() {
        1 => format!("{shown} is"),
        count if count > SHOWN => format!("{shown} and {} more are", count - SHOWN),
        _ => format!("{shown} are"),
    }
}
