//! A host's addresses and sockets, the names that it knows, and what its web servers answer.

use crate::{
    balancer::sockets,
    http::{self, HttpRequest},
    spawn::{Tool, census::Running},
};
use futures::future::join_all;
use lockkeeper_discover::{HealthRequest, HeldSocket, SocketRole, Subject, Survey};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};
use tokio::time::timeout;

const RESOLVE_WITHIN: Duration = Duration::from_secs(5);
const RESPOND_WITHIN: Duration = Duration::from_secs(10);
/// How much of a response is kept, in bytes.
const BODY_MAX: usize = 64 * 1024;

pub(super) async fn addresses() -> Result<Vec<IpAddr>, String> {
    let lines = Tool::new(["ip", "-o", "address", "show", "scope", "global"]).printed().await?;
    Ok(lines
        .lines()
        .filter_map(|line| line.split_whitespace().nth(3)?.split('/').next()?.parse().ok())
        .collect())
}

/// Inode and path of each listening socket in `/proc/net/unix`.
fn unix_listeners(table: &str) -> impl Iterator<Item = (u64, SocketRole)> {
    const ACCEPTS: &str = "00010000";
    table.lines().filter_map(|line| match Vec::from_iter(line.split_whitespace())[..] {
        [_, _, _, ACCEPTS, _, _, inode, path] if path.starts_with('/') => {
            Some((inode.parse().ok()?, SocketRole::Unix(path.to_owned())))
        }
        _ => None,
    })
}

/// Sockets are joined to processes by their inodes. Blocks.
pub(super) fn sockets(processes: &[Running]) -> io::Result<Vec<HeldSocket>> {
    let tcp = sockets::all()?;
    let open =
        BTreeSet::from_iter(tcp.iter().filter(|socket| socket.listens).map(|socket| socket.local.port()));
    let end = |address: SocketAddr| (address.ip().to_string(), address.port());
    let mut roles = BTreeMap::new();
    for socket in tcp {
        if socket.listens {
            roles.insert(socket.inode, SocketRole::Listens(end(socket.local)));
        } else if socket.open && !open.contains(&socket.local.port()) {
            roles.insert(socket.inode, SocketRole::Connected(end(socket.local), end(socket.remote)));
        }
    }
    roles.extend(unix_listeners(&String::from_utf8_lossy(&fs::read("/proc/net/unix")?)));
    let mut all = BTreeSet::new();
    for process in processes {
        let role = |(file, _): (String, bool)| {
            roles.get(&file.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()?)
        };
        let held = |role: &SocketRole| HeldSocket {
            role: role.clone(),
            unit: process.unit.clone(),
            program: process.name().to_owned(),
        };
        all.extend(process.open_files().into_iter().filter_map(role).map(held));
    }
    Ok(all.into_iter().collect())
}

async fn address_of(name: String) -> (String, Result<Option<String>, String>) {
    let found = timeout(RESOLVE_WITHIN, tokio::net::lookup_host((name.clone(), 0))).await;
    let address = found.map(|found| Some(found.ok()?.next()?.ip().to_string()));
    (name, address.map_err(|_| format!("no answer within {} s", RESOLVE_WITHIN.as_secs())))
}

/// The address of each name. One that this host does not know has none.
pub async fn resolve(names: BTreeSet<String>) -> Survey {
    let mut survey = Survey::default();
    for (name, address) in join_all(names.into_iter().map(address_of)).await {
        let address = survey.take(Subject::Name(name.clone()), address).flatten();
        survey.resolved.extend(address.map(|address| (name, address)));
    }
    survey
}

/// Makes the requests in turn. After one that gets no response, the others to its port are left out.
pub async fn probe(requests: &[HealthRequest]) -> Survey {
    let (mut survey, mut silent) = (Survey::default(), BTreeSet::new());
    for HealthRequest { url, host, socket } in requests {
        let Some(parsed) = http::parse(url).filter(|parsed| !silent.contains(parsed.authority())) else {
            continue;
        };
        let headers = Vec::from_iter((!host.is_empty()).then_some(("Host", host.as_str())));
        let socket = (!socket.is_empty()).then_some(socket.as_str());
        let ask = HttpRequest { headers: &headers, socket, start_only: true, ..HttpRequest::default() };
        let answer = timeout(RESPOND_WITHIN, http::exchange(&parsed, ask)).await;
        let answer =
            answer.unwrap_or_else(|_| Err(format!("no response within {} s", RESPOND_WITHIN.as_secs())));
        let server = parsed.authority().to_owned();
        match survey.take(Subject::Responses(server.clone()), answer) {
            Some(answer) => {
                let body = String::from_utf8_lossy(&answer.body[..answer.body.len().min(BODY_MAX)]);
                survey.responses.insert(url.clone(), (answer.status.as_u16(), body.into_owned()));
            }
            None => drop(silent.insert(server)),
        }
    }
    survey
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn a_process_is_found_by_what_it_listens_on_and_connects_to() {
        let (directory, server) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
        let path = directory.path().join("socket").display().to_string();
        let _unix = std::os::unix::net::UnixListener::bind(&path).unwrap();
        let client = TcpStream::connect(server.local_addr().unwrap()).unwrap();
        let _accepted = server.accept().unwrap();
        let end = |address: io::Result<SocketAddr>| ("127.0.0.1".to_owned(), address.unwrap().port());
        let (here, there) = (end(client.local_addr()), end(server.local_addr()));
        let mut processes = crate::spawn::census::all().unwrap();
        processes.retain(|process| process.pid == std::process::id());
        let roles = Vec::from_iter(sockets(&processes).unwrap().into_iter().map(|socket| socket.role));
        assert!(
            roles.contains(&SocketRole::Listens(there.clone())) && roles.contains(&SocketRole::Unix(path))
        );
        assert!(roles.contains(&SocketRole::Connected(here.clone(), there.clone())));
        assert!(!roles.contains(&SocketRole::Connected(there, here)));
    }

    #[tokio::test]
    async fn a_server_that_does_not_respond_is_unknown_and_is_asked_once() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("nobody").display().to_string();
        let request = |path| HealthRequest {
            url: format!("http://localhost/{path}"),
            host: String::new(),
            socket: socket.clone(),
        };
        let survey = probe(&["a", "b"].map(request)).await;
        assert!(survey.responses.is_empty());
        let subjects = Vec::from_iter(survey.unknown.into_iter().map(|unknown| unknown.subject));
        assert_eq!(subjects, [Subject::Responses("localhost".to_owned())]);
    }
}
