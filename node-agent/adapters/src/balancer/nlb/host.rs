//! The member's side: carries out each order of the log once, and reports this host's state at `/state`.
//!
//! NLB keeps the state itself, so what a person sets between two orders stays. `nlb/BALANCER.json` in the data directory holds the
//! token of the last order that is finished, because an agent that restarts meets it in the log again.

use super::{
    Report,
    wmi::{self, Method, Node, Problem, Status},
};
use crate::{
    balancer::members,
    spawn::spool::{read_json, write_json},
};
use axum::{Json, Router, extract, routing::get};
use lockkeeper_core::{
    cluster::BalancerKind,
    ids::{BalancerName, MemberName, Token},
    rollout::{State, health_url::latest_order},
    time::Millis,
};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::{Mutex, watch},
    task::JoinSet,
    time::{Instant, sleep},
};

/// Between two attempts, and the least time for which a reading is used.
const PAUSE: Duration = Duration::from_secs(1);

/// An order's token, and whether it leaves the host drained.
pub type Order = Option<(Token, bool)>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NlbSettings {
    pub cluster: String,
    /// This host, as in `servers`.
    pub server: String,
    /// Where it reports.
    pub port: u16,
    /// After this time a drain ends the connections that are left.
    pub drain_wait: Millis,
    pub powershell: Vec<String>,
    /// Where the last finished order is noted.
    pub file: PathBuf,
}

/// This member in all its NLB clusters. Dropping it ends their tasks.
#[derive(Debug, Default)]
pub struct Hosts(BTreeMap<BalancerName, (NlbSettings, watch::Sender<Order>, JoinSet<()>)>);

impl Hosts {
    /// Follows the cluster file and the rollout.
    pub fn update(&mut self, data: &Path, state: &State, me: &MemberName) {
        let mut before = std::mem::take(&mut self.0);
        for (name, spec) in state.config.iter().flat_map(|config| &config.spec.balancers) {
            let (BalancerKind::Nlb { address, port }, Some(server)) = (&spec.kind, spec.servers.get(me))
            else {
                continue;
            };
            let settings = NlbSettings {
                cluster: address.clone(),
                server: server.clone(),
                port: *port,
                drain_wait: spec.drain_wait,
                powershell: vec!["powershell.exe".to_owned()],
                file: data.join("nlb").join(format!("{name}.json")),
            };
            let running = before.remove(name).filter(|(old, ..)| *old == settings).unwrap_or_else(|| {
                let ((orders, heard), mut task) = (watch::channel(None), JoinSet::new());
                task.spawn(run(settings.clone(), heard));
                (settings, orders, task)
            });
            let order = latest_order(state, name, me);
            if order > *running.1.borrow() {
                running.1.send_replace(order);
            }
            self.0.insert(name.clone(), running);
        }
    }
}

#[derive(Default)]
struct Seen {
    /// The last reading, and until when it is used.
    node: Option<(Instant, Result<Node, Problem>)>,
    refused: Option<String>,
    forced: bool,
}

struct Host {
    settings: NlbSettings,
    /// Locked during a reading, but not while a method runs: a report waits for one start of PowerShell at most.
    seen: Mutex<Seen>,
}

/// Runs until the sender of `orders` is dropped.
pub async fn run(settings: NlbSettings, orders: watch::Receiver<Order>) {
    let host = Arc::new(Host { settings, seen: Mutex::default() });
    tokio::select! {
        () = serve(host.clone()) => {}
        () = host.follow(orders) => {}
    }
}

async fn serve(host: Arc<Host>) {
    let (ip, port) = (host.settings.server.trim_matches(['[', ']']).parse().ok(), host.settings.port);
    let routes = Router::new().route("/state", get(state)).with_state(host);
    let mut warned = false;
    loop {
        let served = async { axum::serve(members::listen(ip, port).await?, routes.clone()).await };
        if let Err(error) = served.await
            && !std::mem::replace(&mut warned, true)
        {
            tracing::warn!(port, %error, "cannot report the state of NLB");
        }
        sleep(PAUSE).await;
    }
}

async fn state(extract::State(host): extract::State<Arc<Host>>) -> Json<Report> {
    let mut seen = host.seen.lock().await;
    let node = host.node(&mut seen).await;
    Json(Report {
        server: host.settings.server.clone(),
        node,
        refused: seen.refused.clone(),
        forced: seen.forced,
    })
}

impl Host {
    /// However often `/state` is asked, PowerShell reads for at most half of the time.
    async fn node(&self, seen: &mut Seen) -> Result<Node, Problem> {
        let begin = Instant::now();
        if let Some((_, node)) = seen.node.as_ref().filter(|(until, _)| begin < *until) {
            return node.clone();
        }
        let node = wmi::node(&self.settings.powershell, &self.settings.cluster).await;
        seen.node = Some((Instant::now() + begin.elapsed().max(PAUSE), node.clone()));
        node
    }

    async fn follow(&self, mut orders: watch::Receiver<Order>) {
        let file = &self.settings.file;
        // Without the file the last order is carried out again.
        let mut finished: Option<Token> = read_json(file).ok().flatten();
        let mut begun: Option<(Token, Instant)> = None;
        loop {
            let order = orders.borrow_and_update().filter(|(token, _)| Some(*token) > finished);
            let Some((token, drained)) = order else {
                if orders.changed().await.is_err() {
                    return;
                }
                continue;
            };
            let since = match begun {
                Some((same, since)) if same == token => since,
                Some(_) | None => {
                    *self.seen.lock().await = Seen::default();
                    begun.insert((token, Instant::now())).1
                }
            };
            let advanced = self.advance(drained, since).await;
            self.seen.lock().await.refused = advanced.as_ref().err().map(Problem::to_string);
            if advanced.unwrap_or(false) {
                finished = Some(token);
                if let Err(error) = write_json(file, &token) {
                    tracing::warn!(%error, "cannot note the finished order for NLB");
                }
            } else {
                sleep(PAUSE).await;
            }
        }
    }

    /// One step towards an order; true once nothing more is to be done. A suspended host is left alone.
    async fn advance(&self, drained: bool, since: Instant) -> Result<bool, Problem> {
        let mut seen = self.seen.lock().await;
        let node = self.node(&mut seen).await?;
        let method = match (drained, node.status) {
            (true, Status::Converged | Status::Converging) => Method::DrainStop,
            (true, Status::Draining) if since.elapsed() >= Duration::from(self.settings.drain_wait) => {
                Method::Stop
            }
            (true, Status::Draining) => return Ok(false),
            (false, Status::Stopped | Status::Draining) => Method::Start,
            (_, Status::Suspended)
            | (true, Status::Stopped)
            | (false, Status::Converged | Status::Converging) => {
                return Ok(true);
            }
        };
        // Before the call, because a report may see its effect before it returns.
        seen.forced |= method == Method::Stop;
        drop(seen);
        let called = wmi::call(&self.settings.powershell, &node, method).await;
        self.seen.lock().await.node = None;
        called.map(|()| false)
    }
}
