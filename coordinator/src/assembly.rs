//! Puts one voter's coordinator together: Raft node, state machine, group, leader loop, signs of life, services.
//!
//! The command line and the simulation both call this, so the simulation runs the shipped wiring. What differs is
//! handed in: the runtime's randomness, the store's disk, the dialer, the incoming connections, the clock.

use crate::{
    api::{Api, LocalEnrolment, LocalRenewal, LocalRights, group_service, operator_service},
    console::Guests,
    group::local_group::LocalGroup,
    group::machine::StateMachine,
    group::raft_consensus::RaftConsensus,
    leader::Leader,
    leader::flight::Flight,
    leader::notices::Messenger,
    peers::alarm::Alarm,
    peers::greeting::Greeting,
    peers::incumbents::Incumbents,
    peers::links::Links,
    peers::presence::Presence,
    peers::roster::Roster,
    peers::sight::Sightings,
    pki::{Keys, enrol::enrol_service, renew::renew_service},
    preflight::recheck::LastLooks,
    raft::{
        OneOfEach, RaftHandle, RaftService, Runtime, ScopeLayer, Setup, StartError, Store, Tuning,
        start as start_raft,
    },
};
use futures::future::BoxFuture;
use lockkeeper_core::ids::{Incarnation, MemberName};
use lockkeeper_proto::{
    port::{AgentInstance, Clock, HostReport, Observer},
    transport::{Dialer, Incoming, ServeError, joining_server, peer_server, renewing_server},
};
use std::{future::Future, sync::Arc};
use tokio::{sync::watch, task::JoinSet};
use tower::util::option_layer;

pub struct CoordinatorParts {
    pub me: MemberName,
    pub incarnation: Incarnation,
    /// Its build, for `status` and for features.
    pub agent_version: String,
    /// Its open store, whose marker was checked against the identity.
    pub store: Store,
    pub tuning: Tuning,
    pub dialer: Arc<dyn Dialer>,
    pub observer: Arc<dyn Observer>,
    /// Sends test notices; none in simulations and benchmarks.
    pub messenger: Option<Arc<dyn Messenger>>,
    pub clock: Arc<dyn Clock>,
    /// Who is who on the local socket.
    pub local: LocalRights,
    /// What this node issues with, and the roots it hands out.
    pub keys: Arc<Keys>,
    /// What the agent sees of its host.
    pub report: watch::Receiver<HostReport>,
    /// Which running of this agent; the default tells nothing.
    pub instance: AgentInstance,
    /// Simulation only: where its random numbers come from, also in tasks and requests.
    pub scope: Option<ScopeLayer>,
}

pub struct Coordinator {
    /// The Raft node, for benchmarks and the store's fatal errors.
    pub raft: RaftHandle,
    pub group: Arc<LocalGroup>,
    pub api: Api,
    /// Why peers will not hear this node any more: another agent has its name.
    pub rival: watch::Receiver<Option<String>>,
    scope: Option<ScopeLayer>,
    // Aborted when the coordinator is dropped.
    tasks: JoinSet<()>,
}

impl Coordinator {
    /// Starts everything but the services.
    ///
    /// This and the services are boxed: what is behind them is compiled here, and not again in every program.
    pub fn start<Rt: Runtime>(parts: CoordinatorParts) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::assemble(parts, start_raft::<Rt>))
    }

    async fn assemble(
        parts: CoordinatorParts,
        start_raft: fn(Setup) -> BoxFuture<'static, Result<RaftHandle, StartError>>,
    ) -> Result<Self, StartError> {
        let (machine, state) = StateMachine::new();
        let roster = Arc::new(Roster::default());
        let (alarm, incumbents) = (Arc::new(Alarm::default()), Arc::new(Incumbents::new(roster.clone())));
        let guests = Arc::new(Guests::default());
        let (trail, flight) = (machine.trail(), Flight::default());
        let setup = Setup {
            name: parts.me.clone(),
            store: parts.store,
            machine: Box::new(machine),
            dialer: parts.dialer.clone(),
            tuning: parts.tuning,
            instance: parts.instance.clone(),
            alarm: alarm.clone(),
        };
        let raft = start_raft(setup).await?;
        let consensus = RaftConsensus::new(raft.clone(), parts.clock.clone());
        let (dialer, clock) = (parts.dialer.clone(), parts.clock.clone());
        let group =
            LocalGroup::new(parts.me.clone(), parts.instance.clone(), consensus, state, dialer, clock);
        let sightings = Arc::new(Sightings::new(roster.clone()));
        let (shown, facts) = watch::channel(None);
        let mut tasks = JoinSet::new();
        let presence = Presence {
            me: parts.me.clone(),
            incarnation: parts.incarnation,
            agent_version: parts.agent_version,
            group: group.clone(),
            sightings: sightings.clone(),
            roster: roster.clone(),
            dialer: parts.dialer.clone(),
            clock: parts.clock.clone(),
            report: parts.report,
            instance: parts.instance.clone(),
            alarm: alarm.clone(),
            guests: guests.clone(),
        };
        tasks.spawn(scoped(parts.scope.as_ref(), presence.run()));
        let links = Arc::new(Links::new(parts.dialer.clone()));
        if !parts.instance.is_silent() {
            let greeting = Greeting {
                me: parts.me.clone(),
                instance: parts.instance.clone(),
                group: group.clone(),
                links: links.clone(),
                roster,
                clock: parts.clock.clone(),
                alarm: alarm.clone(),
            };
            tasks.spawn(scoped(parts.scope.as_ref(), greeting.run()));
        }
        let api = Api {
            me: parts.me,
            group: group.clone(),
            trail,
            raft: raft.clone(),
            flight,
            sightings,
            facts,
            clock: parts.clock,
            dialer: parts.dialer,
            links,
            observer: parts.observer,
            messenger: parts.messenger,
            local: parts.local,
            keys: parts.keys,
            instance: parts.instance,
            incumbents,
            roster: Arc::default(),
            guests,
            public_url: Arc::default(),
            turn: Arc::default(),
        };
        let leader = Leader {
            me: api.me.clone(),
            group: api.group.clone(),
            sightings: api.sightings.clone(),
            clock: api.clock.clone(),
            flight: api.flight.clone(),
        };
        tasks.spawn(scoped(parts.scope.as_ref(), leader.run(LastLooks::new(api.clone()), shown)));
        Ok(Self { raft, group, api, rival: alarm.rung(), scope: parts.scope, tasks })
    }

    /// Serves agents and operators with certificates, until `stop`.
    pub fn serve_peers(
        &self,
        incoming: Incoming,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<(), ServeError>> {
        let router = peer_server()
            .layer(option_layer(self.scope.clone()))
            .add_service(RaftService::server(self.raft.clone(), self.one_of_each()))
            .add_service(group_service(self.api.clone()))
            .add_service(operator_service(self.api.clone()));
        Box::pin(router.serve_with_incoming_shutdown(incoming, stop))
    }

    fn one_of_each(&self) -> OneOfEach {
        OneOfEach { incumbents: self.api.incumbents.clone(), clock: self.api.clock.clone() }
    }

    /// Serves operators on the local socket, until `stop`. Neither Raft nor the group is offered there.
    pub fn serve_local(
        &self,
        incoming: Incoming,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<(), ServeError>> {
        let router = peer_server().add_service(operator_service(self.api.clone()));
        Box::pin(router.serve_with_incoming_shutdown(incoming, stop))
    }

    /// Serves those who have a token and no certificate, until `stop`: enrolment and nothing else.
    pub fn serve_joiners(
        &self,
        incoming: Incoming,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<(), ServeError>> {
        let enrolment = Arc::new(LocalEnrolment(self.api.clone()));
        let router = joining_server().add_service(enrol_service(enrolment));
        Box::pin(router.serve_with_incoming_shutdown(incoming, stop))
    }

    /// Serves nodes whose certificate is good, or was, until `stop`: renewal and nothing else.
    pub fn serve_renewing(
        &self,
        incoming: Incoming,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<(), ServeError>> {
        let renewal = Arc::new(LocalRenewal(self.api.clone()));
        let router = renewing_server().add_service(renew_service(renewal));
        Box::pin(router.serve_with_incoming_shutdown(incoming, stop))
    }

    /// Hands leadership over, if this node has it, and stops.
    pub async fn shutdown(mut self) {
        self.group.consensus().shutdown().await;
        self.tasks.shutdown().await;
    }
}

fn scoped(
    scope: Option<&ScopeLayer>,
    task: impl Future<Output = ()> + Send + 'static,
) -> BoxFuture<'static, ()> {
    match scope {
        Some(scope) => Box::pin(scope.run(task)),
        None => Box::pin(task),
    }
}
