//! Finds the port of a named instance by SQL Server Browser (\[MC-SQLR\] 2.2.3 and 2.2.5). Its answers are not authenticated, so
//! the server's certificate and instance name are checked afterwards.

use crate::{Answer, DatabaseCode};
use lockkeeper_core::cluster::NamedInstance;
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};
use tokio::{
    net::{UdpSocket, lookup_host},
    time::timeout,
};

const PORT: u16 = 1434;
const CLNT_UCAST_INST: u8 = 4;
const SVR_RESP: u8 = 5;
/// A datagram can be lost, and a request for an unknown instance is never answered.
const TRIES: u32 = 3;
const WAIT: Duration = Duration::from_secs(1);

/// The TCP port on which the instance listens now.
pub async fn port(named: NamedInstance<'_>) -> Answer<u16> {
    if let Some(port) = named.port {
        return Ok(port);
    }
    let answer = timeout(crate::shared::purpose::CONNECT_LIMIT, ask(named))
        .await
        .unwrap_or_else(|late| Err(late.into()));
    let answer = answer.map_err(|error| {
        DatabaseCode::Unreachable.refuse(format!(
            "SQL Server Browser (UDP {PORT}) gave no port for {named}: {error}. Check the name, the service and the \
             firewall, or write '{named}:PORT'"
        ))
    })?;
    tcp_port(&answer).ok_or_else(|| {
        DatabaseCode::Unreachable
            .refuse(format!("SQL Server Browser lists no TCP port for {named}: enable TCP/IP"))
    })
}

async fn ask(named: NamedInstance<'_>) -> io::Result<Vec<u8>> {
    let request = [&[CLNT_UCAST_INST], named.name.as_bytes(), &[0]].concat();
    let addresses = lookup_host((named.host, PORT)).await?;
    let asked: Vec<_> = addresses.map(|address| Box::pin(exchange(address, &request))).collect();
    if asked.is_empty() {
        return Err(io::ErrorKind::AddrNotAvailable.into());
    }
    let (answer, _slower) = futures::future::select_ok(asked).await?;
    Ok(answer)
}

async fn exchange(address: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let any: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    // Not connected: a failover cluster answers from its node's address.
    let socket = UdpSocket::bind((any, 0)).await?;
    let mut answer = vec![0; 2048];
    for _ in 0..TRIES {
        socket.send_to(request, address).await?;
        if let Ok(received) = timeout(WAIT, socket.recv_from(&mut answer)).await {
            answer.truncate(received?.0);
            return Ok(answer);
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

fn tcp_port(answer: &[u8]) -> Option<u16> {
    let [SVR_RESP, _, _, text @ ..] = answer else { return None };
    let text = String::from_utf8_lossy(text);
    let fields: Vec<&str> = text.split(';').collect();
    fields.chunks(2).find_map(|pair| match pair {
        ["tcp", port] => port.parse().ok(),
        _ => None,
    })
}
