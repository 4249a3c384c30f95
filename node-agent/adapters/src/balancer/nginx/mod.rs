//! Open-source nginx on this host. A server is out when its line in Lockkeeper's included file says `down`, nginx has loaded that, and
//! no worker has a connection to it.

mod change;
mod hold;
mod instance;
mod linger;
mod requests;
#[cfg(unix)]
pub(super) mod running;
mod setup;
mod steps;

use super::{
    Admin, ServerReading, files,
    sockets::{self, Socket},
};
use crate::HostCode;
use instance::{Instance, Worker, uncounted};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::step::endpoint;
use lockkeeper_setup::nginx::{servers, with_port};
use std::{collections::BTreeSet, fs, io, net::SocketAddr, path::PathBuf};
use tokio::sync::OnceCell;

/// One upstream of one nginx.
#[derive(Debug, Clone)]
pub struct Nginx {
    upstream: String,
    command: Vec<String>,
    instance: OnceCell<Instance>,
    connections_max: OnceCell<u64>,
    carriage: OnceCell<requests::Carriage>,
}

impl Nginx {
    /// `command` is nginx with its options; empty for the usual one.
    pub fn new(upstream: &str, command: &[String]) -> Result<Self, Failure> {
        // It becomes part of a file name and of a directive.
        let upstream = super::haproxy::checked(upstream)?.to_owned();
        Ok(Self {
            upstream,
            command: command.to_vec(),
            instance: OnceCell::new(),
            connections_max: OnceCell::new(),
            carriage: OnceCell::new(),
        })
    }

    /// The logs of this upstream's requests; none if the configuration cannot be read.
    pub async fn access_logs(&self) -> Vec<PathBuf> {
        let Ok(instance) = self.instance().await else { return Vec::new() };
        let logs = instance.tested().await.map(|configuration| configuration.access_logs(&self.upstream));
        logs.unwrap_or_default().into_iter().map(PathBuf::from).collect()
    }

    /// Where users reach this upstream; none if the configuration cannot be read.
    pub(super) async fn entrances(&self) -> Option<Vec<lockkeeper_setup::entrance::Entrance>> {
        Some(self.instance().await.ok()?.tested().await.ok()?.entrances(&self.upstream))
    }

    async fn instance(&self) -> Result<&Instance, Failure> {
        self.instance.get_or_try_init(|| Instance::locate(&self.command)).await
    }

    /// The included file.
    fn file(&self, instance: &Instance) -> PathBuf {
        instance.directory.join(format!("{}.servers", self.upstream))
    }

    /// A copy of the included file as nginx was last seen to load it.
    fn loaded_file(&self, instance: &Instance) -> PathBuf {
        instance.directory.join(format!(".{}.loaded", self.upstream))
    }

    fn not_enabled(&self, why: &str) -> Failure {
        let name = &self.upstream;
        HostCode::NginxSetup
            .failure(format!("upstream {name}: {why}; on nginx's host run: lockkeeper nginx enable {name}"))
    }

    /// The included file as it is written, and as the workers have it.
    fn texts(&self, instance: &Instance, workers: &[Worker]) -> Result<(String, String), Failure> {
        let file = self.file(instance);
        let written = fs::read_to_string(&file).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => self.not_enabled(&format!("{} does not exist", file.display())),
            _ => files::failed(&file)(error),
        })?;
        let loaded = if workers.iter().all(|worker| worker.retired || worker.is_newer_than(&file)) {
            written.clone()
        } else {
            fs::read_to_string(self.loaded_file(instance)).unwrap_or_default()
        };
        Ok((written, loaded))
    }

    fn state_in(&self, text: &str, server: &str) -> Result<Admin, Failure> {
        let all = servers(text);
        match all.iter().filter(|line| line.is(server)).map(|line| line.down).min() {
            Some(true) => Ok(Admin::Maint),
            Some(false) => Ok(Admin::Ready),
            None => {
                let known = all.iter().map(|line| line.address.as_str()).collect::<Vec<_>>().join(", ");
                let text = format!("upstream {} has no server {server}; it has: {known}", self.upstream);
                Err(HostCode::BalancerNoServer.failure(text))
            }
        }
    }

    /// The states of servers, in their order.
    pub async fn told(&self, servers: &[&str]) -> Result<Vec<Admin>, Failure> {
        let instance = self.instance().await?;
        let (written, _) = self.texts(instance, &instance.workers()?)?;
        servers.iter().map(|server| self.state_in(&written, server)).collect()
    }

    /// A server's state and connections. nginx has no checks, so `up` means that the server accepts a connection from this host.
    pub async fn read(&self, server: &str) -> Result<ServerReading, Failure> {
        let instance = self.instance().await?;
        let workers = instance.workers()?;
        let (written, loaded) = self.texts(instance, &workers)?;
        let admin = self.state_in(&written, server)?;
        let in_effect = self.state_in(&loaded, server).is_ok_and(|loaded| loaded == admin);
        let up = in_effect && admin == Admin::Ready && Self::reaches(server).await;
        let open = connections(&workers, server).await?.len() as u64;
        let status = if in_effect { "" } else { "nginx has not been reloaded since the change" };
        Ok(ServerReading {
            status: status.to_owned(),
            address: endpoint(server).0.to_owned(),
            ..ServerReading::plain(admin, up, open.max(u64::from(!in_effect)))
        })
    }

    /// Whether a server accepts connections from this host.
    pub async fn reaches(server: &str) -> bool {
        sockets::connect(&with_port(server)).await.is_some()
    }

    /// Clients of old workers that have no upstream connection, such as an upload that is still being buffered. Those workers may
    /// yet pass them to a server that is `down` by now. A client that is being sent a response is past that.
    pub async fn undecided(&self) -> Result<usize, Failure> {
        let workers = self.instance().await?.workers()?;
        let table = sockets::all().map_err(uncounted)?;
        let ports: BTreeSet<u16> = table.iter().filter(|s| s.listens).map(|s| s.local.port()).collect();
        let mut undecided = 0;
        for worker in workers.iter().filter(|worker| worker.retired) {
            let own = worker.sockets()?;
            let (clients, upstream): (Vec<&Socket>, Vec<&Socket>) = table
                .iter()
                .filter(|s| s.open && own.contains(&s.inode) && !linger::is_ours(s))
                .partition(|s| ports.contains(&s.local.port()));
            undecided += clients
                .len()
                .saturating_sub(upstream.len())
                .min(clients.iter().filter(|s| !s.is_sending).count());
        }
        Ok(undecided)
    }

    /// Resets nginx's connections to this server, and no others.
    async fn reset_connections(&self, server: &str) -> Result<(), Failure> {
        let open = connections(&self.instance().await?.workers()?, server).await?;
        requests::reset(&Vec::from_iter(open.iter().map(requests::filter))).await
    }

    /// `upstream/server`, for people.
    pub fn name_of(&self, server: &str) -> String {
        format!("{}/{server}", self.upstream)
    }
}

/// Connections of old and new workers to any address of a server.
async fn connections(workers: &[Worker], server: &str) -> Result<Vec<Socket>, Failure> {
    let unresolved =
        |error| HostCode::BalancerUnreachable.failure(format!("cannot resolve {server}: {error}"));
    let addresses: Vec<SocketAddr> =
        tokio::net::lookup_host(with_port(server)).await.map_err(unresolved)?.collect();
    let mut open = sockets::all().map_err(uncounted)?;
    let mut own = BTreeSet::new();
    for worker in workers {
        own.append(&mut worker.sockets()?);
    }
    open.retain(|socket| socket.open && addresses.contains(&socket.remote) && own.contains(&socket.inode));
    Ok(open)
}
