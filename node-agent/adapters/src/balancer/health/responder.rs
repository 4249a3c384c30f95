//! The process behind a health URL. `/health` is for balancers, `/state` for executors and people; neither changes the member's state.

use super::{
    ResponderReport,
    checkers::Checkers,
    file::{self, HealthFileEntry},
};
use crate::{
    HostCode,
    balancer::{members, sockets},
    clock, http,
};
use axum::{
    Json, Router,
    extract::{ConnectInfo, RawQuery, State},
    http::StatusCode,
    routing::{any, get},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// How often the file is read.
const READ_EVERY: Duration = Duration::from_millis(200);

/// For the application's own check. The balancer's time-out usually ends it sooner.
const CHECK_LIMIT: Duration = Duration::from_secs(30);

#[derive(Default)]
struct Seen {
    entry: HealthFileEntry,
    checkers: Checkers,
    problem: Option<String>,
    /// Whether the application's sockets are in another network namespace, as behind a container's published port.
    hidden: Option<bool>,
    /// The application's clients at the last report, and when a new one was last among them.
    peers: BTreeSet<SocketAddr>,
    arrival: u64,
}

type Shared = Arc<Mutex<Seen>>;

fn lock(shared: &Shared) -> MutexGuard<'_, Seen> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Answers until the file is removed or needs another responder. Returns at once if one runs already.
pub async fn serve(path: &Path) -> Result<(), Failure> {
    let (Some(first), Some(_held)) = (HealthFileEntry::load(path)?, file::claim(path)?) else {
        return Ok(());
    };
    let failed =
        |error| HostCode::HealthUrl.failure(format!("cannot listen on port {}: {error}", first.port));
    let ip = first.server.parse::<SocketAddr>().ok().map(|server| server.ip());
    let listener = members::listen(ip, first.port).await.map_err(failed)?;
    let shared = Arc::new(Mutex::new(Seen { entry: first.clone(), ..Seen::default() }));
    let routes =
        Router::new().route("/health", any(health)).route("/state", get(state)).with_state(shared.clone());
    let follow = async {
        loop {
            tokio::time::sleep(READ_EVERY).await;
            match HealthFileEntry::load(path) {
                Ok(Some(entry))
                    if (&entry.build, &entry.server, entry.port)
                        == (&first.build, &first.server, first.port) =>
                {
                    let mut seen = lock(&shared);
                    if entry.drained != seen.entry.drained {
                        seen.checkers.turn(!entry.drained);
                    }
                    seen.entry = entry;
                }
                Ok(_) => return,
                // A failing disk changes no answer.
                Err(_) => {}
            }
        }
    };
    tokio::select! {
        ended = axum::serve(listener, routes.into_make_service_with_connect_info::<SocketAddr>()) => ended.map_err(failed),
        () = follow => Ok(()),
    }
}

/// The application's own check.
async fn check(entry: &HealthFileEntry) -> Result<(), String> {
    if entry.path.is_empty() {
        return sockets::connect(&entry.server)
            .await
            .map(drop)
            .ok_or_else(|| "it accepts no connection".to_owned());
    }
    let url = format!("{}://{}{}", if entry.https { "https" } else { "http" }, entry.server, entry.path);
    let ask = http::HttpRequest {
        status_only: true,
        ca: entry.ca.as_deref(),
        server_name: entry.server_name.as_deref(),
        ..http::HttpRequest::default()
    };
    let status = members::get(&url, CHECK_LIMIT, ask).await?.status;
    if status.is_success() || status.is_redirection() { Ok(()) } else { Err(format!("it answers {status}")) }
}

async fn health(
    State(shared): State<Shared>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    RawQuery(query): RawQuery,
) -> (StatusCode, &'static str) {
    let entry = lock(&shared).entry.clone();
    let problem = if entry.drained { None } else { check(&entry).await.err() };
    let works = !entry.drained && problem.is_none();
    let mut seen = lock(&shared);
    seen.problem = problem;
    let (status, text, needed) = match (seen.entry.drained, works) {
        (true, _) => (StatusCode::SERVICE_UNAVAILABLE, "drained\n", entry.fall),
        (false, false) => (StatusCode::SERVICE_UNAVAILABLE, "down\n", entry.fall),
        (false, true) => (StatusCode::OK, "ready\n", entry.rise),
    };
    let who = (peer.ip().to_canonical(), query.unwrap_or_default().chars().take(64).collect());
    seen.checkers.answered(who, status.is_success(), needed, clock::boot().0);
    (status, text)
}

/// Connects to the application, and looks for the other end of that connection.
async fn is_hidden(server: &str) -> Option<bool> {
    let stream = sockets::connect(server).await?;
    let ends = (stream.peer_addr().ok()?, stream.local_addr().ok()?);
    Some(!sockets::all().ok()?.iter().any(|socket| (socket.local, socket.remote) == ends))
}

async fn state(State(shared): State<Shared>) -> Json<ResponderReport> {
    let (entry, hidden) = {
        let seen = lock(&shared);
        (seen.entry.clone(), seen.hidden)
    };
    let hidden = if hidden == Some(false) || entry.drained { hidden } else { is_hidden(&entry.server).await };
    let table = sockets::all().ok().filter(|_| hidden != Some(true));
    let port = entry.server.rsplit(':').next().and_then(|port| port.parse().ok());
    let ip = entry.server.parse::<SocketAddr>().ok().map(|address| address.ip());

    let mut seen = lock(&shared);
    let now = clock::boot().0;
    let checkers = seen.checkers.addresses(now);
    let is_client = |socket: &&sockets::Socket| {
        let (here, there) = (socket.local.ip(), socket.remote.ip());
        let is_local = there == here || there.is_loopback();
        let to_server =
            !socket.listens && Some(socket.local.port()) == port && ip.is_none_or(|ip| ip == here);
        to_server && (!is_local || checkers.contains(&there))
    };
    // Closed sockets stay listed for a while, which shows connections that came and went between two reports.
    let peers: BTreeSet<SocketAddr> =
        table.iter().flatten().filter(is_client).map(|socket| socket.remote).collect();
    if !peers.is_subset(&seen.peers) {
        seen.arrival = now;
    }
    (seen.peers, seen.hidden) = (peers, hidden);
    Json(ResponderReport {
        server: entry.server,
        drained: seen.entry.drained,
        passing: seen.checkers.passing,
        problem: seen.problem.clone(),
        checkers: checkers.iter().map(IpAddr::to_string).collect(),
        noticed_for: seen.checkers.noticed(now).map(|since| Millis(now - since)),
        connections: table
            .map(|table| table.iter().filter(is_client).filter(|socket| socket.open).count() as u64),
        quiet: now - seen.arrival >= seen.checkers.interval(now).max(1000),
    })
}
