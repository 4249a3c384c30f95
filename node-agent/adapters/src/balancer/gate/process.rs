//! The gate's own process.

use super::{
    CAPACITY_MAX, Orders, Report,
    members::Servers,
    report_file,
    waiting::{DiskBudget, Request, Stop},
};
use crate::{
    balancer::sockets,
    spawn::{
        proc,
        spool::{read_json, write_json},
    },
};
use lockkeeper_core::{
    rollout::hold::HoldFigures,
    spec::{Hold, pace::Pace},
};
use std::{
    io,
    net::Ipv4Addr,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    io::AsyncWriteExt as _,
    net::{TcpListener, TcpSocket, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::{Instant, sleep, timeout, timeout_at},
};

const POLL: Duration = Duration::from_millis(100);

/// How long a closed gate stays for requests that nginx's old workers are still receiving.
const LINGER: Duration = Duration::from_secs(60);

struct State {
    orders: Orders,
    report: Report,
    servers: Servers,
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
        !self.servers.members.is_empty()
    }

    fn adjust_pace(&mut self) {
        if self.has_member() {
            self.release.adjust(self.report.waiting);
        } else if self.release.window.is_some() {
            self.release.places.close();
            self.release = Release::new(self.orders.opening.hold);
        }
    }
}

struct Gate {
    state: Mutex<State>,
    /// Wakes the waiting requests when the members or the orders have changed.
    changed: watch::Sender<()>,
    disk: DiskBudget,
    /// How many requests its open files suffice for.
    capacity: u64,
}

/// `step-runner --gate ORDERS`.
pub(crate) fn main(file: &Path) -> io::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(serve(file))
}

/// Raises the limit of open files as far as it may, and returns it.
fn open_files() -> u64 {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
        let maximum = getrlimit(Resource::Nofile).maximum;
        let _stays_low = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
        getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
    }
    #[cfg(windows)]
    u64::MAX
}

async fn serve(file: &Path) -> io::Result<()> {
    let Some(orders) = read_json::<Orders>(file).map_err(io::Error::other)? else { return Ok(()) };
    let socket = TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let listener = socket.listen(4096)?;
    let (process, port) = (proc::identity(std::process::id())?, listener.local_addr()?.port());
    let report =
        Report { id: orders.opening.id.clone(), process, port, waiting: 0, figures: HoldFigures::default() };
    let (release, disk) = (Release::new(orders.opening.hold), DiskBudget::of(&orders.opening.directory));
    let state = State { orders, report, servers: Servers::default(), since: None, turn: 0, release };
    // The rest is for large requests' files, and for connections to the members.
    let capacity = CAPACITY_MAX.min(open_files() / 3 * 2);
    let gate = Arc::new(Gate { state: Mutex::new(state), changed: watch::Sender::new(()), disk, capacity });
    tokio::select! {
        () = gate.accept(&listener) => {}
        () = gate.follow(file) => {}
    }
    Ok(())
}

impl Gate {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn accept(self: &Arc<Self>, listener: &TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(self.clone().pass(stream))),
                Err(_) => sleep(POLL).await,
            }
        }
    }

    /// Follows orders and members, and reports. Returns once the gate has been closed for a while, and has no connection left.
    async fn follow(self: &Arc<Self>, file: &Path) {
        let (mut reported, mut last_open) = (None, Instant::now());
        while Arc::strong_count(self) > 1
            || last_open.elapsed() < LINGER && file.parent().is_some_and(Path::exists)
        {
            let members = self.state().orders.members.clone();
            if let Some(report) = self.refresh(file, members.read().await) {
                if !self.state().servers.is_cut_off {
                    last_open = Instant::now();
                }
                if reported.as_ref() != Some(&report) && write_json(&report_file(file), &report).is_ok() {
                    reported = Some(report);
                }
            }
            sleep(POLL).await;
        }
    }

    /// None if the gate is closed.
    fn refresh(&self, file: &Path, servers: Option<Servers>) -> Option<Report> {
        let mut state = self.state();
        let (had_member, old) = (state.has_member(), state.orders.clone());
        if let Some(servers) = servers {
            state.servers = servers;
        }
        state.adjust_pace();
        let orders = read_json::<Orders>(file).unwrap_or_else(|_| Some(old.clone()));
        let orders = orders.filter(|orders| orders.opening.id == old.opening.id);
        let report = orders.as_ref().map(|_| state.report.clone());
        state.orders = orders.unwrap_or_else(|| Orders { halted: true, ..old.clone() });
        if state.orders.opening.round != old.opening.round {
            state.since = None;
        }
        if state.orders != old || state.has_member() != had_member {
            self.changed.send_replace(());
        }
        report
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
            let mut all = if backup { &state.servers.backups } else { &state.servers.members }.clone();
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
        let (arrived, hold, mut held) = (Instant::now(), self.state().orders.opening.hold, false);
        loop {
            let places = self.state().release.places.clone();
            // It joins the queue now, so that the oldest request is released first.
            let mut turn = std::pin::pin!(places.clone().acquire_owned());
            let at_once = futures::FutureExt::now_or_never(&mut turn);
            // The balancer had no member when it sent this request, which the last reading may not show yet.
            if self.state().has_member() {
                tokio::time::sleep_until(arrived + 2 * POLL).await;
            }
            self.until_a_member_is_back(arrived, hold, &mut held).await?;
            let turn = match at_once {
                Some(turn) => turn.ok(),
                None => timeout(hold.pace_limit().into(), turn).await.ok().and_then(Result::ok),
            };
            // The places are closed if the members leave again, as for a rollback.
            let end = Instant::now() + hold.pace_limit().into();
            while !places.is_closed() {
                // A busy member may accept no connection for a while. Nothing has been sent yet.
                match self.connect(false).await {
                    Some(member) => return Some((member, turn)),
                    None if Instant::now() >= end || self.state().orders.halted => return None,
                    None => sleep(POLL).await,
                }
            }
        }
    }

    /// None when the hold is over. `held` tells whether the request has been counted.
    async fn until_a_member_is_back(&self, arrived: Instant, hold: Hold, held: &mut bool) -> Option<()> {
        let mut changes = self.changed.subscribe();
        loop {
            let end = {
                let mut state = self.state();
                if state.has_member() {
                    return Some(());
                }
                let first = *state.since.get_or_insert(arrived);
                let end =
                    if state.orders.per_request { arrived } else { arrived.min(first) } + hold.budget.into();
                if state.orders.halted || Instant::now() >= end {
                    return None;
                }
                state.report.figures.held += u64::from(!std::mem::replace(held, true));
                end
            };
            let _spent = timeout_at(end, changes.changed()).await;
        }
    }

    async fn pass(self: Arc<Self>, client: TcpStream) -> io::Result<()> {
        let (arrived, mut request, is_full) = {
            let mut state = self.state();
            state.report.waiting += 1;
            let is_full = state.report.waiting > state.orders.capacity.min(self.capacity);
            (Instant::now(), Request::new(&state.orders.opening.directory, &self.disk), is_full)
        };
        let member = tokio::select! {
            biased;
            () = std::future::ready(()), if is_full => Err(Stop::NoSpace),
            stop = request.receive(&client) => Err(stop),
            member = self.member() => Ok(member),
        };
        {
            let (mut state, waited) =
                (self.state(), u64::try_from(arrived.elapsed().as_millis()).unwrap_or(u64::MAX));
            state.report.waiting -= 1;
            state.report.figures.failed += u64::from(!matches!(member, Ok(Some(_))));
            state.report.figures.longest_wait_ms = state.report.figures.longest_wait_ms.max(waited);
        }
        let server = match member {
            Err(Stop::ClientLeft) => return Ok(()),
            Err(Stop::NoSpace) => None,
            Ok(None) => self.connect(true).await.map(|page| (page, None)),
            Ok(member) => member,
        };
        let Some((server, turn)) = server else {
            drop(request);
            return refuse(client).await;
        };
        // Boxed, so that a request that only waits has no memory for it.
        Box::pin(self.join(client, request, server, turn)).await
    }

    async fn join(
        &self,
        mut client: TcpStream,
        request: Request<'_>,
        mut server: TcpStream,
        turn: Option<OwnedSemaphorePermit>,
    ) -> io::Result<()> {
        let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
            (client.split(), server.split());
        let up = async {
            // A server may answer without reading all of a request.
            if request.send(&mut to_server).await.is_ok() {
                let _unread = tokio::io::copy(&mut from_client, &mut to_server).await;
            }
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

async fn refuse(mut client: TcpStream) -> io::Result<()> {
    const ANSWER: &str = "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 30\r\nContent-Type: text/plain\r\n\
                          Connection: close\r\n\r\nDown for maintenance.\n";
    client.write_all(ANSWER.as_bytes()).await?;
    client.shutdown().await?;
    // Closing with unread input would reset the connection.
    timeout(LINGER, tokio::io::copy(&mut client, &mut tokio::io::sink())).await?.map(drop)
}
