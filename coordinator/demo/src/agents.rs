//! The cluster's agents as separate processes, enrolled one after the other as an operator does it.

use super::{
    cluster_file::{self, CLUSTER, Seat},
    commands::Typist,
    layout::Layout,
    processes::{ProcessRole, Processes},
    say::Say,
    session::{Connect, DemoSession},
};
use anyhow::{Context as _, bail};
use lockkeeper_core::{
    ids::MemberName,
    view::{MemberView, StatusView},
};
use lockkeeper_database::shared::durable::write_private;
use lockkeeper_proto::client::operator::ViewKind;
use std::{
    path::PathBuf,
    process::{Command, Stdio},
    time::Duration,
};
use tokio::time::Instant;

/// For a group of one to lead itself, and for further members to be promoted to voters.
const GROUP_LIMIT: Duration = Duration::from_secs(180);

/// Between two questions while waiting.
const POLL: Duration = Duration::from_millis(50);

pub const OPERATOR: &str = "olga";

/// Who approves it: somebody else.
pub const APPROVER: &str = "rita";

#[derive(Clone)]
pub struct Agents<'a> {
    pub layout: &'a Layout,
    pub seats: &'a [Seat],
    pub program: &'a PathBuf,
    pub processes: &'a Processes,
    pub typist: &'a Typist<'a>,
    pub say: &'a dyn Say,
    pub connect: Connect,
    pub fault: crate::fault::FaultKind,
}

impl Agents<'_> {
    /// From nothing to a group of all members that knows the cluster file. Answers ways to all of them, as the operator.
    pub async fn found(&self) -> anyhow::Result<Box<dyn DemoSession>> {
        let Some((first, others)) = self.seats.split_first() else { bail!("a cluster has members") };
        for seat in self.seats {
            let directory = self.layout.agent(&seat.member);
            std::fs::create_dir_all(&directory)
                .with_context(|| format!("cannot create {}", directory.display()))?;
            write(&self.layout.agent_config(&seat.member), &cluster_file::agent(self.layout, seat))?;
        }
        let file = cluster_file::cluster(self.layout, self.seats, self.program, self.fault);
        write(&self.layout.operators("cluster.toml"), &file)?;

        let config = |member: &MemberName| format!("../agents/{member}/agent.toml");
        let name = &first.member;
        self.typist
            .run(&format!("init --cluster {CLUSTER} --name {name} --config {}", config(name)), &[0])
            .await?;
        self.start(name)?;
        let alone = self.session(&self.layout.operators(&format!(".config/lockkeeper/{CLUSTER}.toml")))?;
        self.until(&*alone, "the group to begin", |view| {
            view.stamp.leader.is_some() && !view.cluster.is_empty()
        })
        .await?;
        self.typist.run("cluster apply cluster.toml", &[0]).await?;
        for seat in others {
            let name = &seat.member;
            self.typist.run(&format!("token create {name} -o {name}.token"), &[0]).await?;
            self.typist
                .run(&format!("join --token-file {name}.token --config {}", config(name)), &[0])
                .await?;
            self.start(name)?;
        }
        for (who, role) in [(OPERATOR, "operator"), (APPROVER, "approver")] {
            self.typist.run(&format!("operator create {who} --role {role}"), &[0]).await?;
        }
        let session = self.session(&self.layout.operators(&format!("{OPERATOR}/{CLUSTER}.toml")))?;
        let voters = if self.seats.len() < 5 { 3 } else { 5 };
        self.until(&*session, "all members to join", |view| {
            let here = |m: &&MemberView| m.enrolled && !m.agent_version.is_empty();
            view.members.iter().filter(here).count() == self.seats.len()
                && view.members.iter().filter(|m| m.voter).count() == voters
        })
        .await?;
        Ok(session)
    }

    /// Starts a member's agent; also again after it was killed, as a supervisor would.
    pub fn start(&self, member: &MemberName) -> anyhow::Result<()> {
        let config = self.layout.agent_config(member);
        self.say.command(&format!("agent run --config ../agents/{member}/agent.toml &"));
        let mut command = Command::new(self.program);
        command.args(["agent", "run", "--config"]).arg(config).stdin(Stdio::null());
        self.processes.start(ProcessRole::Agent(member.clone()), &mut command, &self.layout.agent_log(member))
    }

    fn session(&self, context: &std::path::Path) -> anyhow::Result<Box<dyn DemoSession>> {
        (self.connect)(context).with_context(|| format!("cannot use {}", context.display()))
    }

    async fn until(
        &self,
        session: &dyn DemoSession,
        what: &str,
        done: impl Fn(&StatusView) -> bool,
    ) -> anyhow::Result<()> {
        let deadline = Instant::now() + GROUP_LIMIT;
        loop {
            let why = match self.status(session).await {
                Ok(view) if done(&view) => return Ok(()),
                Ok(view) => serde_json::to_string(&view.members).unwrap_or_default(),
                Err(error) => format!("{error:#}"),
            };
            if let Some((seat, status)) = self.seats.iter().find_map(|seat| {
                Some((seat, self.processes.ended(&ProcessRole::Agent(seat.member.clone()))?))
            }) {
                let log = self.layout.agent_log(&seat.member);
                bail!("the agent of {} ended with {status}; {}", seat.member, tail(&log));
            }
            if Instant::now() >= deadline {
                bail!("timed out after {GROUP_LIMIT:?} waiting for {what}; last: {why}");
            }
            tokio::time::sleep(POLL).await;
        }
    }

    async fn status(&self, session: &dyn DemoSession) -> anyhow::Result<StatusView> {
        let agents = session.agents();
        let agent = agents.first().context("no connection to the group")?;
        let answer = tokio::time::timeout(Duration::from_secs(5), agent.view(ViewKind::Status, false));
        let json = answer.await.context("no answer")??;
        serde_json::from_slice(json.as_bytes()).context("cannot read the status")
    }
}

/// The last lines of a log, for an error.
fn tail(log: &std::path::Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    let last = lines.len().saturating_sub(5);
    lines.get(last..).unwrap_or_default().join("\n")
}

/// Writes a file that only this user reads.
pub fn write(path: &std::path::Path, text: &str) -> anyhow::Result<()> {
    write_private(path, text.as_bytes()).with_context(|| format!("cannot write {}", path.display()))
}
