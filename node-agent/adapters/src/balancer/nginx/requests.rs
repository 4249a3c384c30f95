//! nginx does not tell what its connections to a server carry. The kernel's counters, which `ss` prints, show enough of it.

use super::{Nginx, connections};
use crate::{
    balancer::{Request, requests::Stage, sockets::Socket},
    exec::{Job, direct},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use std::{collections::BTreeMap, time::Duration};

/// What a connection to a server can carry besides one request and its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Carriage {
    Nothing,
    /// Earlier requests, because nginx keeps its connections.
    EarlierRequests,
    /// TLS, whose own messages look like a response.
    Tls,
}

/// Selects one connection for `ss`.
pub(super) fn filter(socket: &Socket) -> String {
    format!("( src {} and dst {} )", socket.local, socket.remote)
}

/// Resets the connections that these filters select, and no others.
pub(super) async fn reset(filters: &[String]) -> Result<(), Failure> {
    for batch in filters.chunks(100) {
        let argv = ["ss", "-K", "-tn", &batch.join(" or ")].map(str::to_owned);
        direct::run(&Job::look(argv.into(), Millis::from_secs(5))).await?.check_exit("ss -K", &[])?;
    }
    Ok(())
}

/// `ss` leaves out what is zero.
fn counter(line: &str, key: &str) -> u64 {
    line.split(' ').find_map(|word| word.strip_prefix(key)?.parse().ok()).unwrap_or(0)
}

/// `line` is what `ss -Htine` prints for the socket, which begins with its state and the bytes that nginx has not read.
fn request(socket: &Socket, line: &str, carriage: Carriage) -> Request {
    let [sent, received, since_sent, since_received] =
        ["bytes_acked:", "bytes_received:", "lastsnd:", "lastrcv:"].map(|key| counter(line, key));
    let (nth, has_begun) = match carriage {
        Carriage::Nothing => (0, received > 0),
        // The kernel's clock is coarse, so equal times prove nothing.
        Carriage::EarlierRequests => (sent, received > 0 && since_received < since_sent),
        Carriage::Tls => (sent, false),
    };
    let stage = match line.split_whitespace().nth(1) {
        _ if !has_begun => Stage::Asked,
        Some("0") => Stage::Answering,
        _ => Stage::Delivering,
    };
    let (id, silent) =
        (format!("{}/{nth}", socket.inode), Duration::from_millis(since_sent.min(since_received)));
    Request { id, handle: filter(socket), stage, bytes: sent + received, silent }
}

impl Nginx {
    async fn read_carriage(&self) -> Result<Carriage, Failure> {
        let instance = self.instance().await?;
        let configuration = instance.tested().await?;
        let keeps =
            configuration.keepalive(&self.upstream).map_or(instance.keeps_connections, |idle| idle != "0");
        Ok(match keeps {
            // A location that takes its target from a variable may use TLS too.
            _ if configuration.encrypts_to(&self.upstream)
                || !configuration.passes_http_to(&self.upstream) =>
            {
                Carriage::Tls
            }
            true => Carriage::EarlierRequests,
            false => Carriage::Nothing,
        })
    }

    pub(super) async fn open_requests(&self, servers: &[&str]) -> Result<Vec<Request>, Failure> {
        let (workers, mut open) = (self.instance().await?.workers()?, Vec::new());
        for server in servers {
            open.extend(connections(&workers, server).await?);
        }
        if open.is_empty() {
            return Ok(Vec::new());
        }
        let carriage = *self.carriage.get_or_try_init(|| self.read_carriage()).await?;
        let listed =
            direct::whole(&Job::look(["ss", "-HOtine"].map(str::to_owned).into(), Millis::from_secs(5)))
                .await?;
        listed.check_exit("ss", &[])?;
        let lines = BTreeMap::from_iter(listed.stdout.lines().map(|line| (counter(line, "ino:"), line)));
        Ok(open
            .iter()
            .filter_map(|socket| Some(request(socket, lines.get(&socket.inode)?, carriage)))
            .collect())
    }
}
