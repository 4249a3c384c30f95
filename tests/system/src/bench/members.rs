//! How long `check`, `plan` and `status` take in a large group, as the operator's client sees it.
//!
//! Three voters are whole. Every other member has a certificate and a port of its own and answers looks, and stands in the state
//! that the commands read. It is no member of the Raft group: a thousand whole agents do not fit on one machine. All hosts answer
//! at once, so the time is that of Lockkeeper alone. The agent that is asked greets all of them each second, as every leader does.

use super::{
    Figure, Samples,
    planning::cluster_file,
    trio::{Order, Trio, enrolment, name, set_cluster},
};
use anyhow::{Result, bail, ensure};
use lockkeeper_coordinator::{
    api::{Api, group_service, operator_service},
    group::local_group::LocalGroup,
    limits::{BEAT_EVERY, MESSAGE_MAX},
    peers::greeting::Greeting,
};
use lockkeeper_core::{
    ids::{LogIndex, RequestId},
    plan::ActionKind,
    rollout::{Command, Envelope, Reply, State, apply, trust::FEATURE},
    time::LogTime,
};
use lockkeeper_proto::{
    client::operator::{OperatorClient, ViewKind},
    port::{AgentInstance, Group as _},
    transport::{Dialer as _, ExpectedPeer, ListenLimits, TlsDialer, listen, peer_server},
};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{net::TcpListener, sync::watch, task::JoinSet};

const TIMES: usize = 5;
const BUDGET_MS: f64 = 1000.0;
const GREETED_WITHIN: Duration = Duration::from_secs(60);

/// The three commands in a group of so many members.
pub async fn figures(members: u64) -> Result<Vec<Figure>> {
    ensure!(members >= 3, "three members at least");
    let directory = tempfile::tempdir()?;
    let names = (1..=members).map(|number| Ok(name(number)?.to_string())).collect::<Result<Vec<_>>>()?;
    let trio = Trio::start(directory.path(), |addresses| cluster_file(&names[..3], addresses)).await?;
    let leader = &trio.voters[0].coordinator.api;
    let now = LogTime(leader.clock.wall_ms());
    let mut addresses: Vec<String> = trio.voters.iter().map(|voter| voter.address.clone()).collect();
    let (mut served, mut orders) = (JoinSet::new(), Vec::new());
    let bind = async |number| {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        anyhow::Ok(listen(listener, trio.tls(&name(number)?)?, ListenLimits::default())?)
    };
    for number in 4..=members {
        let accepted = bind(number).await?;
        let address = accepted.address.to_string();
        served.spawn(
            peer_server().add_service(group_service(leader.clone())).serve_with_incoming(accepted.peers),
        );
        orders.extend(enrolment(number, &address, now)?);
        let announce = Command::Announce {
            member: name(number)?,
            agent_version: env!("CARGO_PKG_VERSION").to_owned(),
            feature: FEATURE,
            actions: ActionKind::ALL.into_iter().collect(),
        };
        orders.push((None, announce));
        addresses.push(address);
    }
    orders.insert(0, set_cluster(cluster_file(&names, &addresses))?);
    let (_state, state) = watch::channel(Arc::new(applied(&leader.group.read().await?.state, orders, now)?));
    let Api { me, instance, group, dialer, clock, .. } = leader.clone();
    let group = LocalGroup::new(me, instance, group.consensus().clone(), state, dialer, clock);
    let accepted = bind(1).await?;
    let dialer = TlsDialer::new(trio.tls(&name(2)?)?);
    let channel = dialer.patient_channel(&accepted.address.to_string(), ExpectedPeer::Member(name(1)?));
    let service = operator_service(Api { group: group.clone(), ..leader.clone() });
    served.spawn(peer_server().add_service(service).serve_with_incoming(accepted.peers));
    let client = OperatorClient::new(channel, MESSAGE_MAX);
    let begun = Instant::now();
    client.check(String::new()).await?;
    let mut figures =
        vec![Figure::ms(format!("check with {members} members, none greeted yet"), begun.elapsed())];
    let Api { me, links, clock, .. } = leader.clone();
    let instance = AgentInstance::new(None, "bench");
    let greeting =
        Greeting { me, instance, group, links, roster: Arc::default(), clock, alarm: Arc::default() };
    let greeting = tokio::spawn(greeting.run());
    while (leader.links.count() as u64) < members - 1 {
        ensure!(begun.elapsed() < GREETED_WITHIN, "only {} answer greetings", leader.links.count());
        leader.clock.sleep(BEAT_EVERY).await;
    }
    figures.extend(timed(&client, members).await?);
    greeting.abort();
    trio.stop().await?;
    Ok(figures)
}

/// A state after these commands, which no log holds.
fn applied(state: &State, orders: Vec<Order>, time: LogTime) -> Result<State> {
    let mut state = state.clone();
    // Far ahead of the voters' own log, which a read waits for.
    for (index, (actor, command)) in (1_000_000..).zip(orders) {
        let envelope =
            Envelope { id: RequestId(index.to_string()), time, actor, trace: String::new(), command };
        if let Reply::Rejected(rejection) = apply(&mut state, LogIndex(index), &envelope) {
            bail!("{:?}: {rejection}", envelope.command.kind());
        }
    }
    Ok(state)
}

async fn timed(client: &OperatorClient, members: u64) -> Result<Vec<Figure>> {
    let [mut check, mut plan, mut status] = <[Samples; 3]>::default();
    for _ in 0..TIMES {
        let begun = Instant::now();
        let checked = client.check(String::new()).await?;
        check.push(begun.elapsed());
        ensure!(
            checked.json.contains(&format!("succeeded on {members} of {members} agents")),
            "{}",
            checked.text
        );
        let begun = Instant::now();
        let planned = client.plan("2.0".to_owned(), String::new(), false).await?;
        plan.push(begun.elapsed());
        ensure!(!planned.plan.is_empty(), "{}", planned.faults);
        let begun = Instant::now();
        client.view(ViewKind::Status, true).await?;
        status.push(begun.elapsed());
    }
    let figure = |(command, times): (&str, Samples)| {
        let note = format!("median of {TIMES}; worst {:.0?}", times.worst());
        Figure::ms(format!("{command} with {members} members"), times.median()).within(BUDGET_MS).note(note)
    };
    Ok([("check", check), ("plan", plan), ("status", status)].map(figure).into())
}
