//! Real nodes on loopback sockets, each on a runtime of its own, so that one can be killed like a process.
//!
//! Connections are plain TCP, and the link from each node to each other has a valve that a test can close.
#![allow(dead_code, unused_imports, reason = "every test binary uses another part")]
#![allow(clippy::unwrap_used, reason = "a test fails by a panic")]

mod failing_disk;
mod recorder;
mod wires;

pub use failing_disk::FailingDisk;
pub use recorder::Recorder;
pub use wires::{Valves, Way};

use lockkeeper_coordinator::raft::{
    self, Blocking, GroupStanding, Marker, Production, RaftError, RaftHandle, RaftService, RaftStatus, Setup,
    Store, StoreError, StoreMarker, Tuning,
};
use lockkeeper_core::ids::{ClusterId, Generation, Incarnation, MemberName, NodeId};
use lockkeeper_proto::wire::raft::Seat;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

/// Longer than anything a test waits for; only a failure takes as long.
pub const PATIENCE: Duration = Duration::from_secs(60);

pub struct Node {
    pub id: NodeId,
    pub handle: RaftHandle,
    pub recorded: watch::Receiver<Arc<recorder::Book>>,
    /// Ends the server when it is dropped, and how that went.
    server: (oneshot::Sender<()>, JoinHandle<Result<(), tonic::transport::Error>>),
    runtime: Option<Runtime>,
}

impl Node {
    /// Asks the server to end and waits until all its connections have.
    pub async fn end_server(&mut self) {
        let (stop, _) = oneshot::channel();
        drop(std::mem::replace(&mut self.server.0, stop));
        (&mut self.server.1).await.unwrap().unwrap();
    }
}

pub struct Bed {
    directory: tempfile::TempDir,
    host: Ipv4Addr,
    addresses: BTreeMap<NodeId, SocketAddr>,
    pub nodes: BTreeMap<NodeId, Node>,
    pub valves: Valves,
    pub tuning: Tuning,
    /// Whose store a node has, where that is not [`marker`].
    pub markers: BTreeMap<NodeId, Marker>,
    /// Commands that were written again because nobody knew whether they were committed.
    repeated: RefCell<BTreeSet<Vec<u8>>>,
}

/// An address of loopback that no other group has, in this program or beside it: the port of a killed node must be free
/// when it starts again.
fn own_host() -> Ipv4Addr {
    static GROUPS: AtomicU8 = AtomicU8::new(1);
    let [_, _, high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, high, low, GROUPS.fetch_add(1, Ordering::Relaxed))
}

/// For nodes that keep to their leader: no stall of a busy machine lasts as long as these elections. The first leader
/// is there at once all the same, because a single voter waits for nobody.
pub fn steady() -> Tuning {
    Tuning {
        election_min: Duration::from_secs(10),
        election_max: Duration::from_secs(12),
        ..Tuning::default()
    }
}

pub fn name(id: NodeId) -> MemberName {
    MemberName::new(format!("n{id}")).unwrap()
}

pub fn marker(id: NodeId) -> Marker {
    Marker {
        cluster: ClusterId("bed".into()),
        generation: Generation(1),
        node: id,
        incarnation: Incarnation(1),
        store: StoreMarker(uuid::Uuid::from_u128(u128::from(id.0))),
    }
}

/// Waits until a node's status is as wanted.
pub async fn until(handle: &RaftHandle, what: &str, wanted: impl FnMut(&RaftStatus) -> bool) -> RaftStatus {
    let mut status = handle.status();
    match tokio::time::timeout(PATIENCE, status.wait_for(wanted)).await {
        Ok(Ok(seen)) => return seen.clone(),
        Ok(Err(_)) => panic!("the node ended while the test waited for: {what}"),
        Err(_) => {}
    }
    panic!("waited in vain for: {what}\n{:#?}", handle.status().borrow())
}

/// A killed node's writer thread closes the file a moment after the rest is gone.
async fn open_when_free(path: &std::path::Path, marker: &Marker) -> Store {
    let opened = async {
        loop {
            match Store::open(path, marker, Blocking::Threads) {
                Err(StoreError::InUse) => tokio::time::sleep(Duration::from_millis(5)).await,
                opened => return opened.unwrap(),
            }
        }
    };
    tokio::time::timeout(PATIENCE, opened).await.expect("somebody keeps the store of a killed node open")
}

impl Bed {
    pub fn new() -> Self {
        Self {
            directory: tempfile::tempdir().unwrap(),
            host: own_host(),
            addresses: BTreeMap::new(),
            nodes: BTreeMap::new(),
            valves: Valves::default(),
            tuning: Tuning::default(),
            markers: BTreeMap::new(),
            repeated: RefCell::default(),
        }
    }

    /// A group of voters `1..=count` that replaces a lost leader as fast as a real one. Its first leader has a longer
    /// lease, so that a stall does not make it refuse what a test asks of it.
    pub async fn group(count: u64) -> Self {
        let lease = Duration::from_secs(3);
        let first = Tuning { election_min: lease / 2, election_max: lease, ..Tuning::default() };
        Self::tuned(count, |id| if id == 1 { first } else { Tuning::default() }).await
    }

    /// A group of voters `1..=count` that node 1 leads until the test ends that.
    pub async fn steady(count: u64) -> Self {
        Self::tuned(count, |_| steady()).await
    }

    /// A steady group of three, but node 3 stands for election as early as a real node.
    pub async fn with_restless_third() -> Self {
        Self::tuned(3, |id| if id == 3 { Tuning::default() } else { steady() }).await
    }

    /// Later starts are tuned like the last node.
    async fn tuned(count: u64, tuning: impl Fn(u64) -> Tuning) -> Self {
        let mut bed = Self::new();
        for id in 1..=count {
            bed.tuning = tuning(id);
            bed.start(NodeId(id)).await;
        }
        bed.form(count).await;
        bed
    }

    /// Node 1 makes the group and admits the others as voters, one at a time.
    pub async fn form(&mut self, count: u64) {
        let first = &self.nodes[&NodeId(1)].handle;
        first.initialize(self.seat(NodeId(1))).await.unwrap();
        until(first, "node 1 leads", |status| status.standing == GroupStanding::Leader).await;
        for id in 2..=count {
            self.admit(NodeId(1), NodeId(id)).await;
        }
    }

    /// `leader` makes `id` a learner and then a voter.
    pub async fn admit(&self, leader: NodeId, id: NodeId) {
        let handle = &self.nodes[&leader].handle;
        handle.add_learner(id, self.seat(id)).await.unwrap();
        until(handle, "the learner is caught up", |status| status.caught_up(id)).await;
        let mut voters = handle.status().borrow().voters();
        voters.insert(id);
        handle.set_voters(voters).await.unwrap();
    }

    pub fn path(&self, id: NodeId) -> PathBuf {
        self.directory.path().join(format!("{id}.redb"))
    }

    pub fn address(&self, id: NodeId) -> SocketAddr {
        self.addresses[&id]
    }

    pub fn seat(&self, id: NodeId) -> Seat {
        let address = self.addresses.get(&id).map_or_else(|| "127.0.0.1:1".to_owned(), ToString::to_string);
        Seat { name: name(id), address, incarnation: Incarnation(1) }
    }

    /// Starts a node on its store, making one if there is none, on the address it had before, if any.
    pub async fn start(&mut self, id: NodeId) {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name(format!("node-{id}"))
            .enable_all()
            .build()
            .unwrap();
        let path = self.path(id);
        let address = self.addresses.get(&id).copied().unwrap_or_else(|| (self.host, 0).into());
        let (dialer, tuning) = (self.valves.dialer(id), self.tuning);
        let marker = self.markers.get(&id).cloned().unwrap_or_else(|| marker(id));
        let started = runtime.spawn(async move {
            let store = if path.exists() {
                open_when_free(&path, &marker).await
            } else {
                Store::create(&path, &marker, Blocking::Threads).unwrap()
            };
            let listener = tokio::net::TcpListener::bind(address).await.unwrap();
            let address = listener.local_addr().unwrap();
            let (machine, recorded) = Recorder::new();
            let setup = Setup {
                name: name(id),
                store,
                machine: Box::new(machine),
                dialer: Arc::new(dialer),
                tuning,
                instance: Default::default(),
                alarm: Default::default(),
            };
            let handle = raft::start::<Production>(setup).await.unwrap();
            let allow_all = |_: &_, _: &tonic::Extensions| Ok(());
            let (stop, stopped) = oneshot::channel::<()>();
            let server = tonic::transport::Server::builder()
                .tcp_nodelay(true)
                .add_service(RaftService::server(handle.clone(), allow_all))
                .serve_with_incoming_shutdown(
                    tokio_stream::wrappers::TcpListenerStream::new(listener),
                    async move { drop(stopped.await) },
                );
            (handle, recorded, address, (stop, tokio::spawn(server)))
        });
        let (handle, recorded, address, server) = started.await.unwrap();
        self.addresses.insert(id, address);
        self.valves.place(id, address);
        self.nodes.insert(id, Node { id, handle, recorded, server, runtime: Some(runtime) });
    }

    /// Ends a node without a word, like `kill -9`: none of its tasks runs on.
    pub fn kill(&mut self, id: NodeId) {
        let mut node = self.nodes.remove(&id).unwrap();
        let runtime = node.runtime.take().unwrap();
        drop(node);
        // Off this thread, because a runtime may not be dropped inside another; joined, so that the file is free.
        std::thread::spawn(move || drop(runtime)).join().unwrap();
    }

    /// The next start of this node takes another port.
    pub fn move_away(&mut self, id: NodeId) {
        self.addresses.remove(&id);
    }

    /// The node that leads by its own account and that the others follow.
    pub async fn leader(&self) -> NodeId {
        let mut found = None;
        let agreed = async {
            loop {
                for node in self.nodes.values() {
                    let status = node.handle.status().borrow().clone();
                    if status.standing == GroupStanding::Leader && status.leader == Some(node.id) {
                        found = Some(node.id);
                        if node.handle.linearizable_read().await.is_ok() {
                            return;
                        }
                    }
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(PATIENCE, agreed).await.expect("nobody leads");
        found.unwrap()
    }

    pub fn handle(&self, id: NodeId) -> &RaftHandle {
        &self.nodes[&id].handle
    }

    /// Commits a command at whoever leads.
    pub async fn write(&self, command: &[u8]) -> u64 {
        let written = async {
            loop {
                for node in self.nodes.values() {
                    match node.handle.propose(command.to_vec()).await {
                        Ok((index, _)) => return index.0,
                        Err(RaftError::Timeout { .. } | RaftError::Unknown) => {
                            self.repeated.borrow_mut().insert(command.to_vec());
                        }
                        Err(_) => {}
                    }
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(PATIENCE, written).await.expect("nobody commits")
    }

    /// Waits until every running node has applied `index`, and returns what they all hold; what had to be written again
    /// counts once.
    pub async fn agree(&self, index: u64) -> Vec<Vec<u8>> {
        let mut books = BTreeSet::new();
        for node in self.nodes.values() {
            let mut recorded = node.recorded.clone();
            let seen =
                tokio::time::timeout(PATIENCE, recorded.wait_for(|book| book.applied.0 >= index)).await;
            let seen = seen.unwrap_or_else(|_| panic!("node {} never applies {index}", node.id)).unwrap();
            books.insert(seen.commands.clone());
        }
        assert_eq!(books.len(), 1, "the nodes hold different states");
        let mut commands = books.pop_first().unwrap();
        commands.dedup_by(|next, held| next == held && self.repeated.borrow().contains(held.as_slice()));
        commands
    }
}

impl Drop for Bed {
    fn drop(&mut self) {
        for id in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.kill(id);
        }
    }
}
