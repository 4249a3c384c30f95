//! Drain and Admit as steps: capture, act, prove by what the balancer itself reports.

pub(crate) mod answer;
mod drain;
mod front;
pub(crate) mod hold;
mod hold_watch;
pub(crate) mod responses;

pub use hold_watch::HoldWatch;

use super::{
    Admin, Away, Balancer, Entries, Haproxy, ServerReading, admit::admit_at_once, all_servers, hold::uploads,
    open,
};
use crate::{
    HostCode,
    steps::{Steps, reading_back},
};
use lockkeeper_agent::host::{Blocked, CAPACITY_FLOOR, Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    cluster::BalancerSpec,
    ids::{BalancerName, MemberName},
    plan::action::BalancerServer,
    rollout::Word,
};
use std::{collections::BTreeMap, net::IpAddr, path::Path};

pub(super) fn named(work: &Work, name: &BalancerName) -> Result<Box<dyn Balancer>, Failure> {
    let spec = work.targets.balancers.get(name).ok_or_else(|| {
        HostCode::TargetMissing.failure(format!("the plan has no connection to balancer {name}"))
    })?;
    open(&spec.kind)
}

/// What `check` tells of a balancer.
pub(crate) struct Fitness {
    /// That its servers may be set, and who gets no users for reasons that pass.
    pub seen: String,
    /// The host of the HAProxy that answered; empty of other balancers.
    pub by: String,
    /// What a rollout could stumble over.
    pub doubts: Vec<String>,
}

/// Whether the servers of a balancer may be set; `all` are those that this host may work. It changes nothing for anybody.
pub(crate) async fn may_be_set(
    spec: &BalancerSpec,
    all: &Entries,
    hosts: &BTreeMap<MemberName, String>,
) -> Result<Fitness, Failure> {
    let balancer = open(&spec.kind)?;
    let checked = balancer.check(spec, all).await?;
    for ((member, server), reading) in spec.servers.iter().zip(&checked.readings) {
        if let Some(other) = somebody_else(hosts, member, reading) {
            let name = balancer.name_of(server);
            let text =
                format!("{name} is listed for {member}, but leads to the host of {other}; fix `servers`");
            return Err(HostCode::BalancerNoServer.failure(text));
        }
    }
    let first = format!("{} servers checked, their states are unchanged", all_servers(spec).len());
    Ok(Fitness {
        seen: [vec![first], checked.seen].concat().join("; "),
        by: checked.by,
        doubts: checked.warnings,
    })
}

/// What a balancer wants of each member's server, as the words that are captured.
pub(crate) async fn states(spec: &BalancerSpec) -> Result<BTreeMap<MemberName, String>, Failure> {
    let servers: Vec<&str> = spec.servers.values().map(String::as_str).collect();
    let told = open(&spec.kind)?.states(&servers).await?;
    let states = spec.servers.keys().zip(told);
    Ok(states.filter_map(|(member, admin)| Some((member.clone(), admin?.as_str().to_owned()))).collect())
}

/// Whether a balancer whose entry leaves that open would hold requests.
pub(crate) async fn holds_by_default(spec: &BalancerSpec) -> bool {
    let Some(balancer) = spec.hold_if_prepared.then(|| open(&spec.kind).ok()).flatten() else { return false };
    balancer.can_hold(spec).await
}

/// The state an admission gives back: what was captured, else ready. A member that was out before Lockkeeper came is
/// captured as such, and stays out.
fn wanted(work: &Work) -> Result<Admin, Failure> {
    work.captured.as_deref().map_or(Ok(Admin::Ready), Admin::parse)
}

/// Whether the server is to get users without a check of the balancer.
fn at_once(work: &Work, server: &BalancerServer, wanted: Admin) -> bool {
    wanted == Admin::Ready
        && work.targets.balancers.get(&server.balancer).is_some_and(|spec| spec.admit_at_once)
}

fn is_back(work: &Work, server: &BalancerServer, reading: &ServerReading, wanted: Admin) -> bool {
    reading.is_back(wanted) || at_once(work, server, wanted) && reading.is_trusted()
}

/// Never "already done": what is out already is captured too, so that the admission gives back exactly that.
pub(crate) async fn look_drained(work: &Work, server: &BalancerServer) -> Result<Precheck, Failure> {
    let balancer = named(work, &server.balancer)?;
    if let Some(decided) = balancer.precheck_drain(work, server).await? {
        return Ok(decided);
    }
    let reading = match balancer.read(&server.server).await {
        Ok(reading) => reading,
        Err(failure) => return no_such_server(&*balancer, server, failure),
    };
    if let Some(other) = somebody_else(&work.targets.members, &server.member, &reading) {
        let name = balancer.name_of(&server.server);
        let expected = format!("{name} to be the host of member {}", server.member);
        let at = &reading.address;
        let found = format!("{name} at {at}, the host of {other}; fix `servers` of [balancers]");
        return Ok(Precheck::Mismatch { expected, found });
    }
    if reading.admin == Admin::Ready
        && let Some(blocked) = too_few(work, server, &*balancer).await?
    {
        return Ok(Precheck::Blocked(blocked));
    }
    Ok(Precheck::Ready { captured: reading.admin.as_str().to_owned() })
}

/// The member whose host this server is, if it is not that of the member that is to be taken out: this one would be stopped with
/// users on it. Hosts that are written as names are not compared.
fn somebody_else<'a>(
    hosts: &'a BTreeMap<MemberName, String>,
    member: &MemberName,
    reading: &ServerReading,
) -> Option<&'a MemberName> {
    let address = |host: &str| host.parse::<IpAddr>().ok();
    let (here, own) = (address(&reading.address)?, address(hosts.get(member)?)?);
    let mut others = hosts.iter().filter(|(_, host)| here != own && address(host) == Some(here));
    others.next().map(|(member, _)| member)
}

/// What keeps a rollout from taking this server out while users work: the balancer itself has too few others. The group knows whose
/// agents are silent, but not whom somebody took out before, nor whose application is down.
async fn too_few(
    work: &Work,
    server: &BalancerServer,
    balancer: &dyn Balancer,
) -> Result<Option<Blocked>, Failure> {
    let floor = work.inputs.get(CAPACITY_FLOOR).and_then(|floor| floor.parse::<usize>().ok());
    let (Some(floor), Some(spec)) = (floor, work.targets.balancers.get(&server.balancer)) else {
        return Ok(None);
    };
    let (mut left, mut missing) = (0, Vec::new());
    let others = spec.servers.iter().filter(|(_, other)| **other != server.server);
    let (members, others): (Vec<_>, Vec<_>) = others.map(|(member, other)| (member, other.as_str())).unzip();
    for (member, reading) in members.into_iter().zip(balancer.read_all(&others).await?) {
        if reading.serves() || spec.admit_at_once && reading.is_trusted() {
            left += 1;
        } else {
            missing.push(format!("{member} ({reading})"));
        }
    }
    let blocked = || Blocked {
        code: Word::CapacityFloor.into(),
        text: format!(
            "without {} only {left} would be left in {}, the minimum is {floor}; missing: {}",
            server.member,
            server.balancer,
            missing.join(", ")
        ),
        remedy: "put the missing servers back into the balancer".to_owned(),
    };
    Ok((left < floor).then(blocked))
}

/// A look at a balancer, as a pre-check. One that does not answer may reload or restart: nothing was done yet, so it is looked at
/// again until the step's deadline, and people are told meanwhile.
pub(crate) fn looked(look: Result<Precheck, Failure>) -> Precheck {
    let silent = [HostCode::BalancerUnreachable.as_str(), HostCode::BalancerRefused.as_str()];
    match look {
        Err(failure) if silent.contains(&failure.code.as_str()) => Precheck::Blocked(Blocked {
            remedy: "start the balancer; if it is only reloading or restarting, the step continues by itself"
                .to_owned(),
            text: failure.message(),
            code: failure.code,
        }),
        Err(Failure { code, text, .. }) if code == HostCode::HealthUrl.as_str() => {
            Precheck::Blocked(Blocked { code, text, remedy: "start the agent on that member".to_owned() })
        }
        look => crate::steps::looked(look),
    }
}

fn no_such_server(
    balancer: &dyn Balancer,
    server: &BalancerServer,
    failure: Failure,
) -> Result<Precheck, Failure> {
    if failure.code != HostCode::BalancerNoServer.as_str() {
        return Err(failure);
    }
    let expected = format!("server {} for member {}", balancer.name_of(&server.server), server.member);
    Ok(Precheck::Mismatch { expected, found: failure.to_string() })
}

pub(crate) async fn look_admitted(work: &Work, server: &BalancerServer) -> Result<Precheck, Failure> {
    let (balancer, wanted) = (named(work, &server.balancer)?, wanted(work)?);
    let reading = match balancer.read(&server.server).await {
        Ok(reading) => reading,
        Err(failure) => return no_such_server(&*balancer, server, failure),
    };
    if is_back(work, server, &reading, wanted) {
        let evidence = format!("{}: {reading}{}", balancer.name_of(&server.server), left_out(wanted));
        let done = Done { evidence, ..Done::default() };
        return Ok(Precheck::AlreadyDone(reading_back(work, done, wanted.as_str())));
    }
    if wanted == Admin::Ready
        && let Some(blocked) = balancer.precheck_ready(&server.server).await
    {
        return Ok(Precheck::Blocked(blocked));
    }
    Ok(Precheck::Ready { captured: reading.admin.as_str().to_owned() })
}

fn left_out(wanted: Admin) -> &'static str {
    match wanted {
        Admin::Ready => "",
        Admin::Drain | Admin::Maint => "; it was out before this rollout, so it stays out",
    }
}

pub(crate) async fn admit(work: &Work, server: &BalancerServer, data: &Path) -> Result<String, Failure> {
    let (balancer, wanted) = (named(work, &server.balancer)?, wanted(work)?);
    if balancer.is_set_by_members() {
        return Ok(String::new());
    }
    if let Some(haproxy) = balancer.as_kind::<Haproxy>().filter(|_| drain::hold_of(work, server).is_some()) {
        // The admission itself waits for an HAProxy that does not answer.
        let ended = uploads::end_unread(haproxy, &uploads::gate(data, &server.balancer)).await;
        tracing::debug!(?ended, "large requests that waited in HAProxy");
    }
    let at_once = at_once(work, server, wanted);
    let reading = if at_once {
        admit_at_once(&*balancer, &server.server).await?
    } else {
        balancer.admit(&server.server, wanted).await?
    };
    Ok(match &reading.away {
        _ if reading.admin != Admin::Ready => "",
        Some(Away::Tracked(_)) => "it gets traffic as soon as the server that it tracks does",
        _ if !reading.checked => {
            "the balancer does not check this server; relying on the earlier health check"
        }
        _ if at_once => {
            "let in without the balancer's check (admit_at_once); relying on the earlier health check"
        }
        _ => "",
    }
    .to_owned())
}

/// Where a member's agent does the work, the executor's verification is all that waits for it.
async fn pause_for_member(balancer: &dyn Balancer) {
    if balancer.is_set_by_members() {
        tokio::time::sleep(balancer.poll()).await;
    }
}

impl Steps {
    pub(crate) async fn prove_drained(
        &self,
        work: &Work,
        server: &BalancerServer,
    ) -> Result<Postcheck, Failure> {
        let balancer = named(work, &server.balancer)?;
        pause_for_member(&*balancer).await;
        Ok(match balancer.verify_drain(work, server).await? {
            Postcheck::Proven(found) => {
                let mut done = self.attempt(work).done(found.evidence)?;
                super::steps::responses::at_drain(work, server, &*balancer, &mut done).await;
                self.add_front(work, server, &mut done);
                self.add_drain_figures(work, &mut done);
                Postcheck::Proven(done)
            }
            other => other,
        })
    }

    pub(crate) async fn prove_admitted(
        &self,
        work: &Work,
        server: &BalancerServer,
    ) -> Result<Postcheck, Failure> {
        let (balancer, wanted) = (named(work, &server.balancer)?, wanted(work)?);
        pause_for_member(&*balancer).await;
        let reading = balancer.read(&server.server).await?;
        let evidence = format!("{}: {reading}{}", balancer.name_of(&server.server), left_out(wanted));
        if is_back(work, server, &reading, wanted) {
            let mut done = self.attempt(work).done(evidence)?;
            super::steps::responses::at_admission(work, server, &*balancer, &mut done).await;
            return Ok(Postcheck::Proven(reading_back(work, done, wanted.as_str())));
        }
        Ok(Postcheck::NotYet(evidence))
    }
}
