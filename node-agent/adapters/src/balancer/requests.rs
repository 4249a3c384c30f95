//! What is open on a server, and which of it is worth waiting for.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::Instant;

/// A response that has begun and then stays silent for so long is a stream of events.
const SILENT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// Another request on the same connection has another.
    pub(super) id: String,
    /// How the balancer names it when it is to be ended.
    pub(super) handle: String,
    pub(super) stage: Stage,
    /// Grows while data moves.
    pub(super) bytes: u64,
    /// For how long none has moved, as far as the balancer knows.
    pub(super) silent: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// The response has not begun, or that is not known.
    Asked,
    Answering,
    /// A part of the response waits for a slow client.
    Delivering,
    /// A WebSocket or the like.
    Upgraded,
}

/// Follows the open requests from one look to the next.
#[derive(Default)]
pub(super) struct Requests {
    /// Each with the time since which it is silent.
    open: BTreeMap<String, (Request, Instant)>,
    /// Responses that have had their time, and still go on.
    pub overdue: BTreeSet<String>,
}

impl Requests {
    pub fn update(&mut self, open: Vec<Request>, now: Instant) {
        let before = std::mem::take(&mut self.open);
        for request in open {
            let unchanged = before.get(&request.id).filter(|(old, _)| old.bytes == request.bytes);
            let since =
                unchanged.map_or_else(|| now.checked_sub(request.silent).unwrap_or(now), |(_, since)| *since);
            self.open.insert(request.id.clone(), (request, since));
        }
    }

    fn each(&self, now: Instant) -> impl Iterator<Item = (&Request, bool)> {
        self.open.values().map(move |(request, since)| {
            let is_silent = request.stage == Stage::Answering && now - *since >= SILENT;
            (request, is_silent || request.stage == Stage::Upgraded)
        })
    }

    /// The responses that have begun, and may yet end by themselves.
    pub fn downloads(&self, now: Instant) -> BTreeSet<String> {
        let moving = self.each(now).filter(|(request, is_idle)| !is_idle && request.stage != Stage::Asked);
        moving.map(|(request, _)| request.id.clone()).collect()
    }

    /// Those that would be cut however long users waited for them.
    pub fn endless(&self, now: Instant) -> Vec<Request> {
        let endless =
            self.each(now).filter(|(request, is_idle)| *is_idle || self.overdue.contains(&request.id));
        endless.map(|(request, _)| request.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_upgraded_silent_or_overdue_is_endless() {
        let (mut requests, begin) = (Requests::default(), Instant::now());
        let mut at = |second: u64| {
            let request = |id: &str, stage, bytes| Request {
                id: id.into(),
                handle: String::new(),
                stage,
                bytes,
                silent: Duration::from_secs(if id == "known" { 9 } else { 0 }),
            };
            let open = vec![
                request("slow", Stage::Asked, 1),
                request("socket", Stage::Upgraded, second),
                request("events", Stage::Answering, 1),
                request("known", Stage::Answering, 1),
                request("download", Stage::Answering, second),
                request("modem", Stage::Delivering, 1),
            ];
            let now = begin + Duration::from_secs(second);
            requests.update(open, now);
            let endless =
                Vec::from_iter(requests.endless(now).into_iter().map(|request| request.id)).join(" ");
            let downloads = requests.downloads(now);
            if second > 0 {
                requests.overdue.clone_from(&downloads);
            }
            format!("{endless}; {}", Vec::from_iter(downloads).join(" "))
        };
        assert_eq!(at(0), "known socket; download events modem");
        assert_eq!(at(2), "events known socket; download modem");
        assert_eq!(at(3), "download events known modem socket; download modem");
    }
}
