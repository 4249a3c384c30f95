//! The process that holds requests for nginx. It is the upstream's only server while all members are down, lets each connection wait,
//! and then joins it to a member. It keeps the budget by itself, so it needs no agent.

use crate::{
    balancer::sockets,
    spawn::{
        proc,
        spool::{read_json, write_json},
    },
};
use lockkeeper_core::{
    ids::Token,
    rollout::hold::HoldFigures,
    spec::{Hold, pace::Pace},
};
use lockkeeper_setup::nginx::{UpstreamServer, edit, servers, with_port};
use serde::{Deserialize, Serialize};
use std::{
    io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, interval, sleep, timeout},
};

const POLL: Duration = Duration::from_millis(100);

/// How much of a waiting request is read. Only at its end does it show that the client has left.
const READ_AHEAD: usize = 256 * 1024;

/// How long a closed gate stays for requests that nginx's old workers are still receiving.
const LINGER: Duration = Duration::from_secs(60);

/// What the agent tells the gate. Removing the file closes it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Orders {
    pub id: String,
    /// Each has a budget of its own.
    pub round: Token,
    pub hold: Hold,
    pub halted: bool,
    /// Whether each request has the whole budget.
    #[serde(default)]
    pub per_request: bool,
    /// The server lines that nginx has loaded.
    pub servers: PathBuf,
}

/// What the gate tells the agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Report {
    pub id: String,
    pub process: proc::ProcessIdentity,
    pub port: u16,
    pub waiting: u64,
    pub figures: HoldFigures,
}

pub(super) fn report_file(orders: &Path) -> PathBuf {
    orders.with_extension("report")
}

struct State {
    orders: Orders,
    report: Report,
    servers: Vec<UpstreamServer>,
    /// When the first request of this round began to wait.
    since: Option<Instant>,
    turn: usize,
    release: Release,
}

/// The pacing after one outage. What the gate saw before that outage says nothing about the member that comes back.
struct Release {
    pace: Pace,
    /// One for each request that may be at a member. Closed when the next outage begins.
    places: Arc<Semaphore>,
    /// The start of the pace's window, and the answers since. None while no member is back.
    window: Option<(Instant, u64)>,
}

impl Release {
    fn new(hold: Hold) -> Self {
        Self {
            pace: Pace::new(hold.pace),
            places: Arc::new(Semaphore::new(hold.pace as usize)),
            window: None,
        }
    }

    fn adjust(&mut self, waiting: u64) {
        let (since, answers) = *self.window.get_or_insert((Instant::now(), 0));
        if since.elapsed() >= Duration::from(Pace::WINDOW) {
            let before = self.pace.at_a_time;
            self.pace.observe(answers, waiting);
            self.places
                .add_permits(usize::try_from(self.pace.at_a_time.saturating_sub(before)).unwrap_or_default());
            self.window = Some((Instant::now(), 0));
        }
    }
}

impl State {
    fn has_member(&self) -> bool {
        self.servers.iter().any(|server| !server.backup)
    }

    fn adjust_pace(&mut self) {
        if self.has_member() {
            self.release.adjust(self.report.waiting);
        } else if self.release.window.is_some() {
            self.release.places.close();
            self.release = Release::new(self.orders.hold);
        }
    }
}

struct Gate {
    state: Mutex<State>,
}

/// `step-runner --gate ORDERS`.
pub(crate) fn main(file: &Path) -> io::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(serve(file))
}

async fn serve(file: &Path) -> io::Result<()> {
    let Some(orders) = read_json::<Orders>(file).map_err(io::Error::other)? else { return Ok(()) };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let (process, port) = (proc::identity(std::process::id())?, listener.local_addr()?.port());
    let report = Report { id: orders.id.clone(), process, port, waiting: 0, figures: HoldFigures::default() };
    let release = Release::new(orders.hold);
    let state = State { orders, report, servers: Vec::new(), since: None, turn: 0, release };
    let gate = Arc::new(Gate { state: Mutex::new(state) });
    let (mut ticks, mut reported, mut last_open) = (interval(POLL), None, Instant::now());
    while Arc::strong_count(&gate) > 1
        || last_open.elapsed() < LINGER && file.parent().is_some_and(Path::exists)
    {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => drop(tokio::spawn(gate.clone().pass(stream))),
                Err(_) => sleep(POLL).await,
            },
            _ = ticks.tick() => if let Some(report) = gate.refresh(file) {
                last_open = Instant::now();
                if reported.as_ref() != Some(&report) && write_json(&report_file(file), &report).is_ok() {
                    reported = Some(report);
                }
            },
        }
    }
    Ok(())
}

impl Gate {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads orders and servers. None if the gate is closed.
    fn refresh(&self, file: &Path) -> Option<Report> {
        let mut state = self.state();
        if let Ok(text) = std::fs::read_to_string(&state.orders.servers) {
            state.servers =
                servers(&edit::with_gate(&text, None)).into_iter().filter(|server| !server.down).collect();
        }
        state.adjust_pace();
        let orders = read_json::<Orders>(file).unwrap_or_else(|_| Some(state.orders.clone()));
        let Some(orders) = orders.filter(|orders| orders.id == state.orders.id) else {
            state.orders.halted = true;
            return None;
        };
        if orders.round != state.orders.round {
            state.since = None;
        }
        state.orders = orders;
        Some(state.report.clone())
    }

    fn answered(&self) {
        if let Some((_, answers)) = &mut self.state().release.window {
            *answers += 1;
        }
    }

    /// A connection to the next member, or to a backup server.
    async fn connect(&self, backup: bool) -> Option<TcpStream> {
        let addresses = {
            let mut state = self.state();
            state.turn += 1;
            let mut all: Vec<_> =
                state.servers.iter().filter(|s| s.backup == backup).map(|s| with_port(&s.address)).collect();
            let first = state.turn.checked_rem(all.len())?;
            all.rotate_left(first);
            all
        };
        for address in addresses {
            if let Some(stream) = sockets::connect(&address).await {
                return Some(stream);
            }
        }
        None
    }

    /// Waits for a member and for this request's turn. None when the hold is over without one.
    async fn member(&self) -> Option<(TcpStream, Option<OwnedSemaphorePermit>)> {
        let (arrived, hold, mut held) = (Instant::now(), self.state().orders.hold, false);
        loop {
            let places = self.state().release.places.clone();
            // It joins the queue now, so that the oldest request is released first.
            let mut turn = std::pin::pin!(places.clone().acquire_owned());
            let at_once = futures::FutureExt::now_or_never(&mut turn);
            self.until_a_member_is_back(arrived, hold, &mut held).await?;
            let turn = match at_once {
                Some(turn) => turn.ok(),
                None => timeout(hold.pace_limit().into(), turn).await.ok().and_then(Result::ok),
            };
            // Otherwise the members have left again before its turn, as for a rollback.
            if !places.is_closed() {
                return Some((self.connect(false).await?, turn));
            }
        }
    }

    /// None when the hold is over. `held` tells whether the request has been counted.
    async fn until_a_member_is_back(&self, arrived: Instant, hold: Hold, held: &mut bool) -> Option<()> {
        loop {
            {
                let mut state = self.state();
                if state.has_member() {
                    return Some(());
                }
                let first = *state.since.get_or_insert(arrived);
                let since = if state.orders.per_request { arrived } else { arrived.min(first) };
                if state.orders.halted || since.elapsed() >= Duration::from(hold.budget) {
                    return None;
                }
                state.report.figures.held += u64::from(!std::mem::replace(held, true));
            }
            sleep(POLL).await;
        }
    }

    async fn pass(self: Arc<Self>, mut client: TcpStream) -> io::Result<()> {
        let (arrived, mut request) = (Instant::now(), Vec::new());
        self.state().report.waiting += 1;
        let (member, left) = tokio::select! {
            biased;
            () = until_gone(&mut client, &mut request) => (None, true),
            member = self.member() => (member, false),
        };
        {
            let (mut state, waited) =
                (self.state(), u64::try_from(arrived.elapsed().as_millis()).unwrap_or(u64::MAX));
            state.report.waiting -= 1;
            state.report.figures.failed += u64::from(member.is_none());
            state.report.figures.longest_wait_ms = state.report.figures.longest_wait_ms.max(waited);
        }
        let server = match member {
            None if left => return Ok(()),
            None => self.connect(true).await.map(|page| (page, None)),
            member => member,
        };
        let Some((mut server, turn)) = server else { return refuse(client).await };
        let ((from_client, mut to_client), (mut from_server, mut to_server)) =
            (client.split(), server.split());
        let up = async {
            // A server may answer without reading all of a request.
            let _unread = tokio::io::copy(&mut request.as_slice().chain(from_client), &mut to_server).await;
            let _closed = to_server.shutdown().await;
        };
        let down = async {
            let _broken = from_server.peek(&mut [0]).await;
            drop(turn);
            self.answered();
            let _broken = tokio::io::copy(&mut from_server, &mut to_client).await;
            to_client.shutdown().await
        };
        tokio::join!(up, down).1
    }
}

async fn until_gone(client: &mut TcpStream, request: &mut Vec<u8>) {
    while request.len() < READ_AHEAD {
        if !client.read_buf(request).await.is_ok_and(|read| read > 0) {
            return;
        }
    }
    std::future::pending().await
}

async fn refuse(mut client: TcpStream) -> io::Result<()> {
    const ANSWER: &str = "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 30\r\nContent-Type: text/plain\r\n\
                          Connection: close\r\n\r\nDown for maintenance.\n";
    client.write_all(ANSWER.as_bytes()).await?;
    client.shutdown().await?;
    // Closing with unread input would reset the connection.
    timeout(LINGER, tokio::io::copy(&mut client, &mut tokio::io::sink())).await?.map(drop)
}
