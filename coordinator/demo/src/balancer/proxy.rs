//! One request's way through the balancer. Never a second try: what was sent once may have been done.

use super::log::{BalancerFault, LogLine, LoggedRequest as Logged};
use super::pool::{Pick, Pool, ServerIndex};
use crate::clock::unix_ms;
use crate::inbound::{HttpReply, read_body, text};
use crate::lines::LineLog;
use crate::outbound::{self, CallError};
use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{CACHE_CONTROL, COOKIE, HeaderMap, HeaderName, HeaderValue, SET_COOKIE};
use hyper::{Request, Response, StatusCode};
use lockkeeper_core::ids::{BalancerName, MemberName};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// The persistence cookie (HAProxy: `cookie SRV insert indirect nocache`).
const COOKIE_NAME: &str = "SRV";

/// To connect to a server (HAProxy's `timeout connect`); on loopback only a full queue takes time.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// For a server's answer (HAProxy's `timeout server`); above the demo client's 60 s, so that the client's own
/// deadline is what a user meets.
const ANSWER_LIMIT: Duration = Duration::from_secs(62);

/// For a request that has no server yet (HAProxy's `retries` and `timeout queue`).
const WAIT_LIMIT: Duration = Duration::from_secs(58);

/// The status logged for a client that went away before its answer.
const CLIENT_GONE: u16 = 499;

/// Headers about one connection, not about the request: never passed on.
const HOP_BY_HOP: [&str; 8] = [
    "connection",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "content-length",
];

pub struct Balancer {
    backend: BalancerName,
    pool: Mutex<Pool>,
    log: LineLog,
    /// Told when a server's sessions are to end, one for each server.
    shutdowns: Vec<watch::Sender<u64>>,
    started_at: u64,
}

impl Balancer {
    pub fn new(backend: BalancerName, servers: Vec<(MemberName, SocketAddr)>, log: LineLog) -> Self {
        let shutdowns = servers.iter().map(|_| watch::channel(0).0).collect();
        let pool = Mutex::new(Pool::new(servers, log.clone()));
        Self { backend, pool, log, shutdowns, started_at: unix_ms() }
    }

    pub fn backend(&self) -> &BalancerName {
        &self.backend
    }

    /// When it started, Unix milliseconds.
    pub fn started_at(&self) -> u64 {
        self.started_at
    }

    /// The places of all servers.
    pub fn servers(&self) -> impl Iterator<Item = ServerIndex> {
        (0..self.shutdowns.len()).map(ServerIndex)
    }

    /// The servers; held only for a moment, never across an await.
    pub fn pool(&self) -> MutexGuard<'_, Pool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn log(&self) -> &LineLog {
        &self.log
    }

    /// Ends a server's sessions; their clients get 502.
    pub fn shut_down_sessions(&self, place: ServerIndex) {
        if let Some(shutdown) = self.shutdowns.get(place.0) {
            shutdown.send_modify(|count| *count += 1);
        }
    }

    /// Answers one request, by a server or itself.
    pub async fn forward(self: Arc<Self>, peer: SocketAddr, request: Request<Incoming>) -> HttpReply {
        let (head, body) = request.into_parts();
        let (rest, cookie) = take_cookie(&head.headers);
        let mut entry = Entry {
            balancer: &self,
            start: unix_ms(),
            client: peer.port(),
            method: head.method.as_str().to_owned(),
            path: head.uri.path().to_owned(),
            pick: None,
            waits: false,
            status: CLIENT_GONE,
            cookie: cookie.is_some(),
            fault: None,
        };
        let body = match read_body(body).await {
            Ok(body) => body,
            Err(refusal) => return entry.refuse(refusal),
        };
        let Some(pick) = timeout(WAIT_LIMIT, entry.wait_for_server(cookie.as_deref())).await.ok().flatten()
        else {
            return entry.fail(
                StatusCode::SERVICE_UNAVAILABLE,
                BalancerFault::NoServer,
                "no server is available",
            );
        };
        entry.pick = Some(pick.clone());
        let mut sent = Request::new(Full::new(body));
        *sent.method_mut() = head.method;
        *sent.uri_mut() = head.uri;
        *sent.headers_mut() = rest;
        if let Ok(from) = HeaderValue::from_str(&peer.ip().to_string()) {
            sent.headers_mut().append("x-forwarded-for", from);
        }
        match self.exchange(&pick, sent).await {
            Ok(answer) => entry.succeed(answer),
            Err(BalancerFault::Connect) => {
                self.pool().count_connect_error(pick.place);
                entry.fail(
                    StatusCode::SERVICE_UNAVAILABLE,
                    BalancerFault::Connect,
                    "the server took no connection",
                )
            }
            Err(fault) => {
                self.pool().count_response_error(pick.place);
                let status = match fault {
                    BalancerFault::TimedOut => StatusCode::GATEWAY_TIMEOUT,
                    BalancerFault::NoServer
                    | BalancerFault::Connect
                    | BalancerFault::Broken
                    | BalancerFault::Shutdown
                    | BalancerFault::BadRequest => StatusCode::BAD_GATEWAY,
                };
                entry.fail(status, fault, "the server's answer did not come")
            }
        }
    }

    /// One request on a connection of its own: a pooled one could be closed by a stopping server while the
    /// request is on its way, and that request would be lost.
    async fn exchange(
        &self,
        pick: &Pick,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Bytes>, BalancerFault> {
        let Some(shutdown) = self.shutdowns.get(pick.place.0) else { return Err(BalancerFault::NoServer) };
        let mut shutdown = shutdown.subscribe();
        let call = async {
            let _connection = Connection::count(self, pick.place);
            let mut sender = match timeout(CONNECT_LIMIT, outbound::connect(pick.addr)).await {
                Ok(Ok(sender)) => sender,
                Ok(Err(CallError::Connect(_) | CallError::Broken(_))) | Err(_) => {
                    return Err(BalancerFault::Connect);
                }
            };
            match timeout(ANSWER_LIMIT, outbound::call(&mut sender, request)).await {
                Ok(Ok(answer)) => Ok(answer),
                Ok(Err(CallError::Connect(_) | CallError::Broken(_))) => Err(BalancerFault::Broken),
                Err(_) => Err(BalancerFault::TimedOut),
            }
        };
        tokio::select! {
            answer = call => answer,
            _ = shutdown.changed() => Err(BalancerFault::Shutdown),
        }
    }
}

/// Counts a connection to a server for as long as it lives.
struct Connection<'a> {
    balancer: &'a Balancer,
    place: ServerIndex,
}

impl<'a> Connection<'a> {
    fn count(balancer: &'a Balancer, place: ServerIndex) -> Self {
        balancer.pool().connected(place);
        Self { balancer, place }
    }
}

impl Drop for Connection<'_> {
    fn drop(&mut self) {
        self.balancer.pool().disconnected(self.place);
    }
}

/// A request's log line in the making. Written when it is dropped, however the request ended.
struct Entry<'a> {
    balancer: &'a Balancer,
    start: u64,
    client: u16,
    method: String,
    path: String,
    pick: Option<Pick>,
    waits: bool,
    status: u16,
    cookie: bool,
    fault: Option<BalancerFault>,
}

impl Entry<'_> {
    async fn wait_for_server(&mut self, cookie: Option<&str>) -> Option<Pick> {
        loop {
            {
                let mut pool = self.balancer.pool();
                if let Some(pick) = pool.pick(cookie) {
                    if std::mem::take(&mut self.waits) {
                        // The log tells from when on a server had the request.
                        self.start = unix_ms();
                        pool.waiting -= 1;
                    }
                    return Some(pick);
                }
                if !pool.may_wait(!self.waits) {
                    return None;
                }
                pool.waiting += u64::from(!self.waits);
                self.waits = true;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn succeed(mut self, answer: Response<Bytes>) -> HttpReply {
        self.status = answer.status().as_u16();
        let (mut head, body) = answer.into_parts();
        strip(&mut head.headers);
        if let Some(pick) = self.pick.as_ref().filter(|pick| !pick.persistent)
            && let Ok(cookie) = HeaderValue::from_str(&format!("{COOKIE_NAME}={}; path=/", pick.name))
        {
            head.headers.append(SET_COOKIE, cookie);
            head.headers.insert(CACHE_CONTROL, HeaderValue::from_static("private"));
        }
        Response::from_parts(head, Full::new(body))
    }

    fn fail(mut self, status: StatusCode, fault: BalancerFault, line: &str) -> HttpReply {
        (self.status, self.fault) = (status.as_u16(), Some(fault));
        let mut reply = text(status, line);
        reply.headers_mut().insert("x-balancer", HeaderValue::from_static(fault.as_str()));
        reply
    }

    fn refuse(mut self, reply: HttpReply) -> HttpReply {
        (self.status, self.fault) = (reply.status().as_u16(), Some(BalancerFault::BadRequest));
        reply
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        // Read first: once the server counts no request, its agent may stop it before this goes on.
        let end = unix_ms();
        self.balancer.pool().waiting -= u64::from(self.waits);
        self.balancer.pool().failed += u64::from(self.status >= CLIENT_GONE);
        if let Some(pick) = &self.pick {
            self.balancer.pool().done(pick.place);
        }
        self.balancer.log.write(&LogLine::Request(Logged {
            start: self.start,
            end,
            client: self.client,
            method: &self.method,
            path: &self.path,
            server: self.pick.as_ref().map(|pick| pick.name.as_str()),
            status: self.status,
            cookie: self.cookie,
            fault: self.fault,
        }));
    }
}

/// The headers to pass on, and the value of the persistence cookie, which the servers never see.
fn take_cookie(headers: &HeaderMap) -> (HeaderMap, Option<String>) {
    let mut rest = headers.clone();
    strip(&mut rest);
    rest.remove(COOKIE);
    let mut own = None;
    for value in headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok()) {
        let mut others = Vec::new();
        for pair in value.split(';').map(str::trim) {
            match pair.split_once('=') {
                Some((COOKIE_NAME, value)) => own = Some(value.to_owned()),
                Some(_) | None => others.push(pair),
            }
        }
        if let Ok(value) = HeaderValue::from_str(&others.join("; "))
            && !others.is_empty()
        {
            rest.append(COOKIE, value);
        }
    }
    (rest, own)
}

fn strip(headers: &mut HeaderMap) {
    for name in HOP_BY_HOP {
        headers.remove(HeaderName::from_static(name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_own_cookie_is_taken_out_and_others_are_passed_on() {
        let mut headers = HeaderMap::new();
        headers.insert(COOKIE, HeaderValue::from_static("a=1; SRV=n2; b=2"));
        headers.insert("connection", HeaderValue::from_static("keep-alive"));
        let (rest, own) = take_cookie(&headers);
        assert_eq!(own.as_deref(), Some("n2"));
        assert_eq!(rest.get(COOKIE).unwrap(), "a=1; b=2");
        assert!(rest.get("connection").is_none());
        headers.insert(COOKIE, HeaderValue::from_static("SRV=n2"));
        assert!(take_cookie(&headers).0.get(COOKIE).is_none());
    }
}
