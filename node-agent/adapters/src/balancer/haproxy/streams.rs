//! Reads HAProxy's `show sess all`. Whatever is not understood counts as a request that waits for its answer.

use crate::balancer::{Request, requests::Stage};
use lockkeeper_core::spec::Hold;
use std::{collections::BTreeMap, time::Duration};

/// HAProxy's buffer has room for more than this of a request.
const FITS_BUFFER: u64 = 7000;

fn values<'a>(stream: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    stream.split([' ', '\n', ')']).filter_map(move |word| word.strip_prefix(key))
}

/// A backend's streams, each with its server.
fn of_backend<'a>(dump: &'a str, backend: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    dump.split("\n0x")
        .filter(move |stream| values(stream, "backend=").next() == Some(backend))
        .filter_map(|stream| Some((values(stream, "server=").next()?, stream)))
}

/// A sum that grows while a stream moves data. Up to HAProxy 3.2 its two channels count, from 3.3 on its two connectors.
fn bytes(stream: &str) -> u64 {
    let counters = stream.lines().flat_map(|line| {
        let keys: &[&str] = match line.trim_start().split_once('=') {
            Some(("req" | "res", _)) => &["total="],
            Some(("scf" | "scb", _)) => &["in=", "out="],
            _ => &[],
        };
        keys.iter().flat_map(move |key| values(line, key))
    });
    counters.filter_map(|count| count.parse().ok()).fold(0, u64::saturating_add)
}

/// How many of its open streams each server has begun to answer.
pub(in crate::balancer) fn answered<'a>(dump: &'a str, backend: &'a str) -> BTreeMap<&'a str, u64> {
    let mut counts = BTreeMap::new();
    for (server, stream) in of_backend(dump, backend) {
        if matches!(values(stream, "status=").next(), Some("101" | "200")) {
            *counts.entry(server).or_default() += 1;
        }
    }
    counts
}

fn request(stream: &str) -> Request {
    let value = |key| values(stream, key).next().unwrap_or_default();
    let response = stream.split_once("\n  res=").map_or("", |(_, response)| response);
    let is_buffered = values(response, "o=").next().is_some_and(|bytes| bytes != "0");
    let (bytes, address) = (bytes(stream), stream.trim_start().split(':').next().unwrap_or_default());
    let stage = match value("status=") {
        "101" => Stage::Upgraded,
        "200" | "206"
            if !is_buffered && matches!(value("rsp.st="), "MSG_DATA" | "MSG_TUNNEL") && bytes > 0 =>
        {
            Stage::Answering
        }
        "200" | "206" => Stage::Delivering,
        _ => Stage::Asked,
    };
    let handle = format!("0x{}", address.trim_start_matches("0x"));
    Request { id: value("id=").to_owned(), handle, stage, bytes, silent: Duration::ZERO }
}

pub(super) fn on_servers(dump: &str, backend: &str, servers: &[&str]) -> Vec<Request> {
    let streams = of_backend(dump, backend).filter(|(server, _)| servers.contains(server));
    streams.map(|(_, stream)| request(stream)).collect()
}

/// Held requests of which HAProxy has stopped reading, so that it cannot see whether their clients are still there.
pub(in crate::balancer) fn unread(dump: &str, backend: &str) -> Vec<Request> {
    let held =
        of_backend(dump, backend).filter(|(server, _)| *server == Hold::SERVER).map(|(_, stream)| stream);
    let incomplete = held.filter(|stream| values(stream, "req.st=").next() == Some("MSG_DATA"));
    incomplete.map(request).filter(|request| request.bytes > FITS_BUFFER).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counters_of_haproxy_3_3_are_read_too() {
        let dump = "0x1f: [x] id=7\n  backend=app (id=2)\n  server=n1 (id=1)\n  status=200 rsp.st=MSG_DATA\n  \
                    scb=0x2 flags=0x00001211 ioto=1m30s state=EST endp=CONN,0x3,0x05000001 sub=1 in=9 out=80 rex=1m29s\n  \
                    res=0x1 (f=0x80008000 an=0x24000000 tofwd=-1)\n";
        let silent = Duration::ZERO;
        let stream =
            Request { id: "7".into(), handle: "0x1f".into(), stage: Stage::Answering, bytes: 89, silent };
        assert_eq!(on_servers(dump, "app", &["n1"]), [stream]);
        assert_eq!(
            [on_servers(dump, "app", &["n2"]), on_servers("Unknown command", "app", &["n1"])],
            [[], []]
        );
    }
}
