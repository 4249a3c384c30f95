//! One process of the light tier: the shipped agent and leader loop over a replica that the ether feeds.

use super::{
    consensus::LightConsensus,
    ether::{Ends, Ether},
    group::LightGroup,
    messages::{Ask, Call},
    replica::{self, Replies},
};
use crate::{
    echo::EchoGroup,
    host::FakeHost,
    plant::{self, Planted},
    process::{Process, chain},
    sim::SimDialer,
    watch::{Claims, Seen},
};
use lockkeeper_agent::host::Host as _;
use lockkeeper_agent::{
    facts::forward_sights,
    journal::{Journal, JournalError},
    node::{AgentParts, RunningAgent},
    task::TaskError,
};
use lockkeeper_coordinator::{
    group::consensus::ConsensusError,
    group::local_group::LocalGroup,
    group::machine::StateMachine,
    leader::Leader,
    leader::flight::Flight,
    limits,
    peers::sight::{Beat, Sightings},
    planning::{self, PlanRequest},
    preflight::recheck::LastLooks,
};
use lockkeeper_core::{
    ids::MemberName,
    observe::FactsQuery,
    plan::{self, ActionKind, Strategy},
    rollout::{Facts, State, rollback::candidate},
    time::LogTime,
    version::Version,
    view::{
        self, Stamp, StatusView,
        rollback::{RollbackView, rollback, rollback_query},
    },
};
use lockkeeper_proto::{
    client::operator::ChangeAnswer,
    port::{AgentInstance, Clock, Group, HostReport, View},
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::{sync::watch, task::JoinSet};
use tonic::Status;

#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error("journal: {0}")]
    Journal(#[from] JournalError),
    #[error("agent: {0}")]
    Agent(#[from] TaskError),
    #[error("replica: {0}")]
    Replica(String),
    #[error("{0} ended")]
    Part(&'static str),
}

/// Lives until it fails; killing drops it.
pub async fn run(process: Process, ether: Ether) {
    let (now, me) = (process.now.clone(), process.me.clone());
    let (watch, power) = (process.watch.clone(), process.power.clone());
    if let Err(ended) = live(process, ether).await {
        // What a machine without power says is heard by nobody.
        if !power.is_off() {
            watch.saw(now.ms(), &me, Seen::Ended { why: chain(&ended) });
        }
    }
}

struct Inside {
    process: Process,
    ether: Ether,
    clock: Arc<dyn Clock>,
    local: Arc<LocalGroup>,
    group: Arc<dyn Group>,
    sightings: Arc<Sightings>,
    facts: watch::Receiver<Option<Facts>>,
    report: watch::Receiver<HostReport>,
}

async fn live(process: Process, ether: Ether) -> Result<(), Ended> {
    let journal = Journal::open(Box::new(process.power.journal()), process.clock.wall_ms())?;
    let torn = journal.attempts().torn();
    process.watch.saw(process.now.ms(), &process.me, Seen::Started { torn, store: true });
    let Ends { fed, leadership, calls } = ether.attach(&process.me);
    let (machine, state) = StateMachine::new();
    let trail = machine.trail();
    let replies = Arc::new(Replies::default());
    let clock: Arc<dyn Clock> = Arc::new(process.clock.clone());
    let me = process.me.clone();
    let consensus = Arc::new(LightConsensus {
        me: me.clone(),
        ether: ether.clone(),
        replies: replies.clone(),
        leadership,
    });
    // Nobody is dialled here: what a shipped group says over its channels goes over the ether.
    let dialer = Arc::new(SimDialer::new(process.card.clone(), Arc::default()));
    let local =
        LocalGroup::new(me.clone(), AgentInstance::default(), consensus, state, dialer, clock.clone());
    let group: Arc<dyn Group> = Arc::new(LightGroup {
        me: me.clone(),
        local: local.clone(),
        ether: ether.clone(),
        clock: clock.clone(),
    });
    let sightings = Arc::new(Sightings::default());
    let (shown, facts) = watch::channel(None);
    let (report, reports) = watch::channel(HostReport::default());
    let leader = Leader {
        me: me.clone(),
        group: local.clone(),
        sightings: sightings.clone(),
        clock: clock.clone(),
        flight: Flight::default(),
    };
    let host = FakeHost::new(me.clone(), process.world.clone(), process.clock.clone(), process.power.clone());
    let mut node = RunningAgent::start(AgentParts {
        me,
        agent_version: "sim".into(),
        allowed: ActionKind::in_policies().collect(),
        group: Arc::new(EchoGroup::new(group.clone(), process.knobs.clone(), process.seed)),
        host: Arc::new(host),
        clock: clock.clone(),
        journal,
        guard_opening: Arc::new(|| None),
    });
    let reporting = forward_sights(node.sights(), report);
    let inside = Arc::new(Inside {
        process,
        ether,
        clock,
        local: local.clone(),
        group,
        sightings,
        facts,
        report: reports,
    });
    tokio::select! {
        biased;
        ended = replica::keep(machine, fed, replies) => match ended {
            Ok(()) => Err(Ended::Part("the log")),
            Err(why) => Err(Ended::Replica(why)),
        },
        ended = node.ended() => Ok(ended?),
        () = leader.run(LastLooks::default(), shown) => Err(Ended::Part("the leader loop")),
        () = reporting => Err(Ended::Part("the report")),
        () = inside.process.watch_group(local.follow(), trail) => Err(Ended::Part("the group")),
        () = beat(inside.clone()) => Err(Ended::Part("presence")),
        () = follow(inside.clone()) => Err(Ended::Part("the terminal")),
        () = serve(inside.clone(), calls) => Err(Ended::Part("the server")),
    }
}

/// A sign of life to whoever leads, once a second.
async fn beat(inside: Arc<Inside>) {
    loop {
        let me = &inside.process.me;
        let report = inside.report.borrow().clone();
        let beat = Beat {
            member: me.clone(),
            agent_version: "sim".into(),
            facts_json: report.facts_json,
            facts_digest: report.digest,
            facts_age: inside.clock.boot().since(report.at),
            wall_ms: inside.clock.wall_ms(),
        };
        let leader = inside.local.follow().borrow().leader.clone();
        match leader {
            Some(leader) if leader == *me => inside.hear(&beat),
            Some(leader) => inside.ether.call(me, &leader, Ask::Beat(beat)),
            None => {}
        }
        inside.clock.sleep(limits::BEAT_EVERY).await;
    }
}

/// Reads the leader's status as `upgrade` would, at each change and once a second. It sends nothing, so it changes no run.
async fn follow(inside: Arc<Inside>) {
    let Process { watch, now, me, .. } = &inside.process;
    let mut views = inside.local.follow();
    loop {
        let mut view = View::clone(&views.borrow_and_update());
        let is_current = view.leader.as_ref() == Some(me)
            && watch.newest().is_none_or(|newest| newest.applied <= view.applied);
        if is_current && view.state.rollout.as_ref().is_none_or(|rollout| rollout.halted().is_some()) {
            plant::mislead_status(&mut view.state);
            let status = inside.status_of(&view);
            if let Some(mut rollout) = status.rollout.clone().filter(|rollout| rollout.closing.is_some())
                && let Some(stored) =
                    view.state.rollout.as_ref().or(view.state.history.back().map(AsRef::as_ref))
            {
                rollout.continues &= !plant::is(Planted::ExitsEarly);
                let excluded = status.members.iter().filter(|member| member.excluded.is_some());
                let claims = Claims {
                    end: rollout.end(status.stamp.as_of),
                    users: view::service::users(&status, &rollout),
                    data: lockkeeper_core::rollout::closing::data(stored).0,
                    without: excluded.map(|member| member.name.clone()).collect(),
                };
                watch.saw(now.ms(), me, Seen::Closing(claims));
            }
        }
        tokio::select! {
            biased;
            changed = views.changed() => if changed.is_err() { return std::future::pending().await },
            () = inside.clock.sleep(limits::BEAT_EVERY) => {}
        }
    }
}

async fn serve(inside: Arc<Inside>, mut calls: tokio::sync::mpsc::UnboundedReceiver<Call>) {
    let mut serving = JoinSet::new();
    while let Some(call) = calls.recv().await {
        match call.ask {
            Ask::Beat(beat) => inside.hear(&beat),
            _ => drop(serving.spawn(inside.clone().answer(call))),
        }
        while serving.try_join_next().is_some() {}
    }
}

impl Inside {
    fn hear(&self, beat: &Beat) {
        let _known = self.sightings.heard(beat, self.clock.boot(), self.clock.wall_ms());
    }

    async fn answer(self: Arc<Self>, call: Call) {
        let heard = || self.ether.hears(&self.process.me, &call.from);
        match call.ask {
            Ask::Beat(beat) => self.hear(&beat),
            Ask::Propose(proposal, answer) => {
                let reply = self.local.propose_here(proposal).await;
                // An answer that is lost on its way leaves the asker waiting.
                if let Some(answer) = answer.filter(|_| heard()) {
                    let _unheard = answer.send(reply);
                }
            }
            Ask::ReadIndex(answer) => {
                let index: Result<_, ConsensusError> = self.local.read_here().await;
                if heard() {
                    let _unheard = answer.send(index);
                }
            }
            Ask::Status(answer) => {
                let _unheard = answer.send(self.status().await);
            }
            Ask::Plan(to, strategy, answer) => {
                let _unheard = answer.send(self.plan(to, strategy).await);
            }
            Ask::Preview(answer) => {
                let _unheard = answer.send(self.preview().await);
            }
            Ask::Change(proposal, answer) => {
                let reply = self.group.propose(*proposal).await;
                let reply =
                    reply.map(ChangeAnswer::Reply).map_err(|error| Status::unavailable(error.to_string()));
                let _unheard = answer.send(reply);
            }
        }
    }

    async fn read(&self) -> Result<Arc<View>, Status> {
        self.group.read().await.map_err(|error| Status::unavailable(error.to_string()))
    }

    async fn status(&self) -> Result<String, Status> {
        let status = self.status_of(&*self.read().await?);
        serde_json::to_string(&status).map_err(|error| Status::internal(error.to_string()))
    }

    fn status_of(&self, view: &View) -> StatusView {
        let stamp = Stamp {
            source: self.process.me.to_string(),
            as_of: self.clock.wall_ms(),
            applied: view.applied,
            leader: view.leader.as_ref().map(ToString::to_string),
            term: view.term,
            stale: !view.quorum,
        };
        let now = self.clock.boot();
        // A follower knows nothing of silences; it says so by counting from now.
        let facts = self.facts.borrow().clone().unwrap_or_else(|| Facts {
            now,
            me: self.process.me.clone(),
            leading_since: now,
            members: BTreeMap::new(),
            assigned: BTreeMap::new(),
            bound_differs: None,
            strayed: Vec::new(),
            window: None,
            last_look: None,
            wall: None,
            responses: [].into(),
            usage: lockkeeper_core::observe::Usage::default(),
            rollback_look: None,
            site_look: None,
            after_completion: None,
            balancer_lost: false,
            health: lockkeeper_coordinator::peers::sight::health(&view.state, &self.sightings.view(now)),
        });
        let voters = self.local.consensus().leadership().borrow().voter_names();
        view::status(&view.state, stamp, &voters, &self.sightings.view(now), &facts)
    }

    fn host(&self, member: &MemberName) -> FakeHost {
        let Process { world, clock, power, .. } = &self.process;
        FakeHost::new(member.clone(), world.clone(), clock.clone(), power.clone())
    }

    async fn preview(&self) -> Result<(RollbackView, Arc<State>), Status> {
        let state = self.read().await?.state.clone();
        let rollout = candidate(&state, None).map_err(|no| Status::failed_precondition(no.to_string()))?;
        let mut answers = BTreeMap::new();
        for member in state.nodes.keys() {
            let Some(query) = rollback_query(&state, rollout, member) else { continue };
            let facts =
                self.host(member).facts(&FactsQuery { rollback: Some(query), ..FactsQuery::default() }).await;
            let is_awake = self.process.world.lock().is_awake(member);
            answers.insert(member.clone(), if is_awake { Ok(facts) } else { Err("no answer".to_owned()) });
        }
        Ok((rollback(&state, rollout, &answers), state))
    }

    /// A plan and its faults.
    async fn plan(&self, to: String, strategy: Strategy) -> Result<(String, String), Status> {
        let view = self.read().await?;
        self.plan_from(&view.state, to, strategy).await.map_or_else(|faults| Ok((String::new(), faults)), Ok)
    }

    async fn plan_from(
        &self,
        state: &State,
        to: String,
        strategy: Strategy,
    ) -> Result<(String, String), String> {
        let to = Version::new(to).map_err(|error| error.to_string())?;
        let group = state.group.as_ref().ok_or("the group is not initialised")?;
        let config = state.config.clone().ok_or("no cluster file is in force")?;
        let catalog = planning::catalog(&config);
        let profile = catalog.get(&config.spec.profile).ok_or("there is no such profile")?;
        let mut looks = lockkeeper_core::preflight::Looks::new();
        for member in state.nodes.keys() {
            looks.insert(member.clone(), Ok(self.host(member).facts(&query(&config.spec)).await));
        }
        let (mut observed, notes) = planning::observed(state, &looks, LogTime(self.clock.wall_ms()));
        observed.lockout_gaps.during_backup = plant::is(Planted::LockedLate);
        observed.lockout_gaps.before_switch = plant::is(Planted::UnlockedEarly);
        let made = planning::made(
            group,
            &config,
            profile,
            &observed,
            &PlanRequest { strategy, ..PlanRequest::new(&to) },
        );
        let (plan, _) = made.map_err(|report| format!("{} {notes:?}", report.text()))?;
        Ok((plan::render(&plan), String::new()))
    }
}

/// What a host is asked: the names of the databases are all that a made-up host reads.
fn query(spec: &lockkeeper_core::cluster::ClusterSpec) -> FactsQuery {
    let databases = spec.databases.iter().map(|(name, database)| {
        let query = lockkeeper_core::observe::DatabaseQuery { spec: database.clone(), schema: String::new() };
        (name.clone(), query)
    });
    FactsQuery { databases: databases.collect(), ..FactsQuery::default() }
}
