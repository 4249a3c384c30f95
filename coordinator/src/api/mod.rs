//! Thin services: who may call, what is asked of the group, what is answered. They decide nothing about rollouts.

mod accept;
mod announced;
mod answer;
mod asked;
mod claim;
mod console;
mod enrolment;
mod exclude;
mod group;
mod leave;
mod logs;
mod notify;
mod operator;
mod people;
pub(crate) mod plans;
mod quarantine;
pub(crate) mod readers;
mod records;
mod renewal;
mod rights;
mod rollback;
mod submitted;
mod token;
mod trial;
mod trust;
mod views;

pub use enrolment::LocalEnrolment;
pub use group::group_service;
pub use operator::operator_service;
pub use quarantine::serve_refusal;
pub use renewal::LocalRenewal;
pub use rights::LocalRights;

use crate::{
    console::Guests, group::local_group::LocalGroup, group::machine::SharedTrail, leader::flight::Flight,
    leader::notices::Messenger, leader::turn::Turn, peers::incumbents::Incumbents, peers::links::Links,
    peers::roster::Publisher, peers::sight::Sightings, pki::Keys, raft::RaftHandle,
};
use lockkeeper_core::{ids::MemberName, rollout::Facts};
use lockkeeper_proto::{
    port::{AgentInstance, Clock, Observer},
    transport::Dialer,
};
use std::sync::Arc;
use tokio::sync::watch;

#[derive(Clone)]
pub struct Api {
    pub me: MemberName,
    pub group: Arc<LocalGroup>,
    /// The audit's entries, as the state machine keeps them.
    pub trail: SharedTrail,
    pub raft: RaftHandle,
    /// What this node decided as leader.
    pub flight: Flight,
    /// Signs of life, on the leader.
    pub sightings: Arc<Sightings>,
    /// What the leader loop last looked at; none on followers.
    pub facts: watch::Receiver<Option<Facts>>,
    pub clock: Arc<dyn Clock>,
    pub dialer: Arc<dyn Dialer>,
    /// Connections to them that stand.
    pub links: Arc<Links>,
    pub observer: Arc<dyn Observer>,
    /// Sends test notices; none in simulations and benchmarks.
    pub messenger: Option<Arc<dyn Messenger>>,
    /// Who is who on the local socket.
    pub local: LocalRights,
    /// What this node issues with, and the roots it hands out.
    pub keys: Arc<Keys>,
    pub instance: AgentInstance,
    /// Who is heard under which name.
    pub incumbents: Arc<Incumbents>,
    /// What this node, leading a large group, relays of that.
    pub roster: Arc<Publisher>,
    /// Until when browsers are let in without a certificate.
    pub guests: Arc<Guests>,
    /// `[console] public_url` of this agent, with a final slash.
    pub public_url: Arc<std::sync::OnceLock<String>>,
    /// Whom this node, leading, let go for a moment.
    pub turn: Arc<Turn>,
}
