//! Drain and Admit as steps: capture, act, prove by what the balancer itself reports.

use super::{SystemHost, health_url, reading_back};
use crate::{
    HostCode,
    balancer::{
        Admin, Away, Balancer, Haproxy, HealthUrls, Nginx, Program, Reading, admit as admission,
        drain as draining, hold,
    },
};
use lockkeeper_agent::host::{Blocked, CAPACITY_FLOOR, Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    cluster::{BalancerKind, BalancerSpec},
    ids::{BalancerName, MemberName},
    plan::action::BalancerServer,
    rollout::Word,
    step::endpoint,
};
use std::{collections::BTreeMap, net::IpAddr};

fn balancer(work: &Work, server: &BalancerServer) -> Result<Balancer, Failure> {
    let spec = work.targets.balancers.get(&server.balancer).ok_or_else(|| {
        HostCode::TargetMissing.failure(format!("the plan has no connection to balancer {}", server.balancer))
    })?;
    open(spec)
}

pub(super) fn open(spec: &BalancerSpec) -> Result<Balancer, Failure> {
    match &spec.kind {
        BalancerKind::Haproxy { socket, backend } => Haproxy::new(socket, backend).map(Balancer::Haproxy),
        BalancerKind::Program { command } => Ok(Balancer::Program(Program::new(command))),
        BalancerKind::Nginx { upstream, command } => Nginx::new(upstream, command).map(Balancer::Nginx),
        BalancerKind::Health { port, .. } => Ok(Balancer::Health(HealthUrls { port: *port })),
    }
}

/// What `check` tells of a balancer.
pub(super) struct Fitness {
    /// That its servers may be set, and who gets no users for reasons that pass.
    pub(super) seen: String,
    /// The host of the HAProxy that answered; empty of other balancers.
    pub(super) by: String,
    /// What a rollout could stumble over.
    pub(super) doubts: Vec<String>,
}

/// Whether the servers of a balancer may be set; `all` are those that this host may work. It changes nothing for anybody: HAProxy is
/// asked, and a program is told only what is so already, and only of servers that get users. Who is out may be so for reasons that
/// pass, and a program that is told `maint` would make it last.
pub(super) async fn may_be_set(
    spec: &BalancerSpec,
    all: &BTreeMap<BalancerName, BalancerSpec>,
    hosts: &BTreeMap<MemberName, String>,
) -> Result<Fitness, Failure> {
    let balancer = open(spec)?;
    let servers: Vec<&str> = spec.servers.values().chain(&spec.maintenance).map(String::as_str).collect();
    let mut seen = vec![format!("{} servers checked, their states are unchanged", servers.len())];
    let mut doubts = match &balancer {
        Balancer::Nginx(nginx) => other_routes(nginx, &servers, all).await?,
        Balancer::Health(urls) => health_url::check(*urls, &servers).await?,
        Balancer::Haproxy(_) | Balancer::Program(_) => Vec::new(),
    };
    match (&balancer, spec.hold) {
        (Balancer::Haproxy(haproxy), Some(hold)) => {
            let (verified, warnings) = hold::setup::check(haproxy, spec, hold).await?;
            hold::Saved::of(haproxy, spec).await?;
            seen.push(verified);
            doubts.extend(warnings);
        }
        (Balancer::Nginx(nginx), Some(hold)) => doubts.extend(nginx.hold_warnings(hold).await?),
        _ => {}
    }
    let (mut agents, mut records) = (Vec::new(), Vec::new());
    // A program is asked right before it is told the same, so that it undoes nothing that somebody did in between.
    let at_once = if matches!(balancer, Balancer::Haproxy(_)) { &servers[..] } else { &[] };
    let mut readings = balancer.read_all(at_once).await?.into_iter();
    for server in servers {
        let reading = match readings.next() {
            Some(reading) => reading,
            None => balancer.read(server).await?,
        };
        let name = balancer.name_of(server);
        for (member, _) in spec.servers.iter().filter(|(_, own)| *own == server) {
            if let Some(other) = somebody_else(hosts, member, &balancer, (server, &reading)) {
                let text =
                    format!("{name} is listed for {member}, but leads to the host of {other}; fix `servers`");
                return Err(HostCode::BalancerNoServer.failure(text));
            }
        }
        match &balancer {
            Balancer::Nginx(_) if !reading.status.is_empty() => {
                doubts.push(format!("{name}: {}", reading.status))
            }
            Balancer::Nginx(_) if reading.admin == Admin::Ready && !reading.up => {
                doubts.push(format!("{name} accepts no connection from nginx's host"));
            }
            Balancer::Haproxy(_) | Balancer::Nginx(_) | Balancer::Health(_) => {}
            Balancer::Program(program) if reading.admin == Admin::Ready && reading.up => {
                program.set(server, Admin::Ready).await?;
            }
            Balancer::Program(_) => seen.push(format!("{name} is out and was only read: {reading}")),
        }
        seen.extend(reading.away.map(|why| format!("{name}: {why}")));
        let dealt = reading.record.filter(|host| host != server);
        records.extend(dealt.map(|host| format!("{name} is {host}")));
        if reading.agent {
            agents.push(name);
        }
    }
    let mut by = String::new();
    if let Balancer::Haproxy(haproxy) = &balancer {
        by = haproxy.may_set().await?;
        // With thousands of servers it is not told, and a rollout does without.
        let forgotten = forgotten(haproxy, spec, all).await.unwrap_or_default();
        if !forgotten.is_empty() {
            doubts.push(format!(
                "{} in no entry of [balancers], and would go on sending users to members that are stopped. Give each \
                 backend an entry, or let its servers `track` those of {}",
                are(&forgotten),
                haproxy.backend()
            ));
        }
    }
    if !agents.is_empty() {
        doubts.push(format!(
            "{}: an agent-check that says `ready` undoes a drain, and a rollout halts (LK5505); it may say `up` and `down`",
            agents.join(", ")
        ));
    }
    if !records.is_empty() {
        doubts.push(format!(
            "{} now, by SRV records, and after a reload perhaps another: HAProxy assigns them in the \
             order of the DNS answer. Write each member's host into `servers` as its record has it",
            records.join(", ")
        ));
    }
    Ok(Fitness { seen: seen.join("; "), by, doubts })
}

/// Checks an upstream, and warns of routes to its servers that no entry closes.
async fn other_routes(
    nginx: &Nginx,
    servers: &[&str],
    all: &BTreeMap<BalancerName, BalancerSpec>,
) -> Result<Vec<String>, Failure> {
    let managed = all.values().filter_map(|spec| match &spec.kind {
        BalancerKind::Nginx { upstream, .. } => Some(upstream.as_str()),
        _ => None,
    });
    let managed: Vec<&str> = managed.collect();
    let warning = |route| {
        format!("{route} is in no entry of [balancers], and would go on sending users to stopped members")
    };
    Ok(nginx.check(servers, &managed).await?.into_iter().map(warning).collect())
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

/// Servers of this HAProxy that lead to this entry's members, and that no entry takes out.
async fn forgotten(
    haproxy: &Haproxy,
    spec: &BalancerSpec,
    all: &BTreeMap<BalancerName, BalancerSpec>,
) -> Result<Vec<String>, Failure> {
    let members: Vec<(&str, &str)> =
        spec.servers.values().map(|server| (haproxy.backend(), server.as_str())).collect();
    let others = all.values().chain([spec]).filter_map(|other| match &other.kind {
        BalancerKind::Haproxy { socket, backend } => {
            let here = Haproxy::new(socket, backend).is_ok_and(|other| other.is_at(haproxy));
            here.then_some((backend.as_str(), other))
        }
        _ => None,
    });
    let others: Vec<(&str, &str)> = others
        .flat_map(|(backend, other)| {
            other.servers.values().chain(&other.maintenance).map(move |server| (backend, server.as_str()))
        })
        .collect();
    haproxy.unnamed(&members, &others).await
}

/// What a balancer wants of each member's server, as the words that are captured.
pub(super) async fn states(spec: &BalancerSpec) -> Result<BTreeMap<MemberName, String>, Failure> {
    let balancer = open(spec)?;
    let servers: Vec<&str> = spec.servers.values().map(String::as_str).collect();
    let told = match &balancer {
        Balancer::Haproxy(haproxy) => haproxy.told(&servers).await?,
        Balancer::Nginx(nginx) => nginx.told(&servers).await?.into_iter().map(Some).collect(),
        Balancer::Health(urls) => {
            let reports = urls.reports(&servers).await;
            if let Some(Err(failure)) = reports.first().filter(|_| reports.iter().all(Result::is_err)) {
                return Err(failure.clone());
            }
            reports.into_iter().map(|report| Some(report.ok()?.reading().admin)).collect()
        }
        Balancer::Program(_) => {
            balancer.read_all(&servers).await?.into_iter().map(|reading| Some(reading.admin)).collect()
        }
    };
    let states = spec.servers.keys().zip(told);
    Ok(states.filter_map(|(member, admin)| Some((member.clone(), admin?.as_str().to_owned()))).collect())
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

fn is_back(work: &Work, server: &BalancerServer, reading: &Reading, wanted: Admin) -> bool {
    reading.is_back(wanted) || at_once(work, server, wanted) && reading.is_trusted()
}

/// Never "already done": what is out already is captured too, so that the admission gives back exactly that.
pub(super) async fn look_drained(work: &Work, server: &BalancerServer) -> Result<Precheck, Failure> {
    let balancer = balancer(work, server)?;
    if let Balancer::Health(urls) = balancer
        && let Some(decided) = health_url::precheck(work, urls, server).await?
    {
        return Ok(decided);
    }
    let reading = match balancer.read(&server.server).await {
        Ok(reading) => reading,
        Err(failure) => return no_such_server(&balancer, server, failure),
    };
    if let Some(other) =
        somebody_else(&work.targets.members, &server.member, &balancer, (&server.server, &reading))
    {
        let name = balancer.name_of(&server.server);
        let expected = format!("{name} to be the host of member {}", server.member);
        let at = host_of(&balancer, (&server.server, &reading));
        let found = format!("{name} at {at}, the host of {other}; fix `servers` of [balancers]");
        return Ok(Precheck::Mismatch { expected, found });
    }
    if reading.admin == Admin::Ready
        && let Some(blocked) = too_few(work, server, &balancer).await?
    {
        return Ok(Precheck::Blocked(blocked));
    }
    Ok(Precheck::Ready { captured: reading.admin.as_str().to_owned() })
}

/// nginx names a server by its address.
fn host_of<'a>(balancer: &Balancer, (server, reading): (&'a str, &'a Reading)) -> &'a str {
    if matches!(balancer, Balancer::Nginx(_)) { endpoint(server).0 } else { &reading.address }
}

/// The member whose host this server is, if it is not that of the member that is to be taken out: this one would be stopped with
/// users on it. Hosts that are written as names are not compared.
fn somebody_else<'a>(
    hosts: &'a BTreeMap<MemberName, String>,
    member: &MemberName,
    balancer: &Balancer,
    server: (&str, &Reading),
) -> Option<&'a MemberName> {
    let address = |host: &str| host.parse::<IpAddr>().ok();
    let (here, own) = (address(host_of(balancer, server))?, address(hosts.get(member)?)?);
    let mut others = hosts.iter().filter(|(_, host)| here != own && address(host) == Some(here));
    others.next().map(|(member, _)| member)
}

/// What keeps a rollout from taking this server out while users work: the balancer itself has too few others. The group knows whose
/// agents are silent, but not whom somebody took out before, nor whose application is down.
async fn too_few(
    work: &Work,
    server: &BalancerServer,
    balancer: &Balancer,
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
pub(super) fn looked(look: Result<Precheck, Failure>) -> Precheck {
    let silent = [HostCode::BalancerUnreachable.as_str(), HostCode::BalancerRefused.as_str()];
    match look {
        Err(failure) if silent.contains(&failure.code.as_str()) => Precheck::Blocked(Blocked {
            remedy: "start the balancer; if it is only reloading or restarting, the step continues by itself"
                .to_owned(),
            code: failure.code,
            text: failure.text,
        }),
        Err(Failure { code, text }) if code == HostCode::HealthUrl.as_str() => {
            Precheck::Blocked(Blocked { code, text, remedy: "start the agent on that member".to_owned() })
        }
        look => super::looked(look),
    }
}

fn no_such_server(
    balancer: &Balancer,
    server: &BalancerServer,
    failure: Failure,
) -> Result<Precheck, Failure> {
    if failure.code != HostCode::BalancerNoServer.as_str() {
        return Err(failure);
    }
    let expected = format!("server {} for member {}", balancer.name_of(&server.server), server.member);
    Ok(Precheck::Mismatch { expected, found: failure.to_string() })
}

pub(super) async fn drain(work: &Work, server: &BalancerServer) -> Result<String, Failure> {
    let balancer = balancer(work, server)?;
    if matches!(balancer, Balancer::Health(_)) {
        return Ok(String::new());
    }
    let spec = work
        .targets
        .balancers
        .get(&server.balancer)
        .filter(|_| work.inputs.contains_key(lockkeeper_core::rollout::hold::OPEN));
    let drained = match spec.and_then(|spec| Some((spec, spec.hold?))) {
        Some((spec, hold)) => {
            let drained = Box::pin(hold::drain(&balancer, spec, hold, &server.server, server.wait)).await?;
            if let Balancer::Haproxy(haproxy) = &balancer {
                hold::pace(haproxy, &server.server, hold).await?;
            }
            drained
        }
        None => draining::drain(&balancer, &server.server, server.wait).await?,
    };
    let mut told = Vec::new();
    if drained.ended_for_hold > 0 {
        told.push(format!(
            "{} open connections were ended, because held requests were waiting",
            drained.ended_for_hold
        ));
    }
    if drained.forced > 0 {
        told.push(format!(
            "drain forced at its deadline: {} sessions were still open after {} and were ended",
            drained.forced, server.wait
        ));
    }
    if drained.set_again > 0 {
        told.push(format!("the balancer had lost the setting {} times and was set again", drained.set_again));
    }
    Ok(told.join("\n"))
}

pub(super) async fn look_admitted(work: &Work, server: &BalancerServer) -> Result<Precheck, Failure> {
    let (balancer, wanted) = (balancer(work, server)?, wanted(work)?);
    let reading = match balancer.read(&server.server).await {
        Ok(reading) => reading,
        Err(failure) => return no_such_server(&balancer, server, failure),
    };
    if is_back(work, server, &reading, wanted) {
        let evidence = format!("{}: {reading}{}", balancer.name_of(&server.server), left_out(wanted));
        let done = Done { evidence, ..Done::default() };
        return Ok(Precheck::AlreadyDone(reading_back(work, done, wanted.as_str())));
    }
    if matches!(balancer, Balancer::Nginx(_))
        && wanted == Admin::Ready
        && !Nginx::reaches(&server.server).await
    {
        return Ok(Precheck::Blocked(Blocked {
            code: HostCode::BalancerUnreachable.as_str().to_owned(),
            text: format!("{} accepts no connection from nginx's host", server.server),
            remedy: "check the firewall, and the address on which the application listens".to_owned(),
        }));
    }
    Ok(Precheck::Ready { captured: reading.admin.as_str().to_owned() })
}

fn left_out(wanted: Admin) -> &'static str {
    match wanted {
        Admin::Ready => "",
        Admin::Drain | Admin::Maint => "; it was out before this rollout, so it stays out",
    }
}

pub(super) async fn admit(work: &Work, server: &BalancerServer) -> Result<String, Failure> {
    let (balancer, wanted) = (balancer(work, server)?, wanted(work)?);
    if matches!(balancer, Balancer::Health(_)) {
        return Ok(String::new());
    }
    let at_once = at_once(work, server, wanted);
    let reading = if at_once {
        admission::admit_at_once(&balancer, &server.server).await?
    } else {
        admission::admit(&balancer, &server.server, wanted).await?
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

impl SystemHost {
    pub(super) async fn prove_drained(
        &self,
        work: &Work,
        server: &BalancerServer,
    ) -> Result<Postcheck, Failure> {
        let balancer = balancer(work, server)?;
        if let Balancer::Health(urls) = balancer {
            return Ok(match health_url::prove_drained(work, urls, server).await? {
                Postcheck::Proven(done) => Postcheck::Proven(self.attempt(work).done(done.evidence)?),
                other => other,
            });
        }
        let reading = balancer.read(&server.server).await?;
        let evidence = format!("{}: {reading}", balancer.name_of(&server.server));
        if reading.admin == Admin::Maint && reading.sessions == 0 {
            let since = balancer.counts_for().await?.map_or_else(String::new, |time| {
                format!(
                    "; HAProxy's counters were reset {time} ago by a start or reload, so earlier requests \
                 are not counted"
                )
            });
            let mut done = self.attempt(work).done(evidence + &since)?;
            super::responses::at_drain(work, server, &balancer, &mut done).await;
            return Ok(Postcheck::Proven(done));
        }
        Ok(Postcheck::NotYet(evidence))
    }

    pub(super) async fn prove_admitted(
        &self,
        work: &Work,
        server: &BalancerServer,
    ) -> Result<Postcheck, Failure> {
        let (balancer, wanted) = (balancer(work, server)?, wanted(work)?);
        if matches!(balancer, Balancer::Health(_)) {
            tokio::time::sleep(health_url::POLL).await;
        }
        let reading = balancer.read(&server.server).await?;
        let evidence = format!("{}: {reading}{}", balancer.name_of(&server.server), left_out(wanted));
        if is_back(work, server, &reading, wanted) {
            let mut done = self.attempt(work).done(evidence)?;
            super::responses::at_admission(work, server, &balancer, &mut done).await;
            return Ok(Postcheck::Proven(reading_back(work, done, wanted.as_str())));
        }
        Ok(Postcheck::NotYet(evidence))
    }
}
