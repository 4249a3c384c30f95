//! Where the balancers and proxies of a host send requests, and how they check their servers.

use super::survey::{Proxy, ProxyKind, Survey};
use lockkeeper_core::step::endpoint;
use lockkeeper_setup::nginx::{Configuration, passes_to, with_port};
use std::collections::BTreeSet;

/// A balancer's health check over HTTP.
#[derive(Clone, Default)]
pub(super) struct Check {
    pub path: String,
    /// Its `Host` header; may be empty.
    pub host: String,
    /// A text that the answer must have; may be empty.
    pub contains: String,
    /// Another port than the server's.
    pub port: Option<u16>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Haproxy,
    Nginx,
    /// A `proxy_pass` with an address instead of an upstream.
    PlainNginx,
    Apache,
    /// A `ProxyPass` with an address instead of a balancer.
    PlainApache,
}

/// One upstream or backend.
#[derive(Clone)]
pub(super) struct Pool<'a> {
    pub host: &'a Survey,
    pub proxy: &'a Proxy,
    pub kind: Kind,
    /// Empty for the plain kinds.
    pub name: String,
    /// Each server's name and address. The address of a Unix socket begins with `unix:`.
    pub servers: Vec<(String, String)>,
    pub check: Check,
}

impl Pool<'_> {
    /// For people.
    pub(super) fn title(&self) -> String {
        match self.kind {
            Kind::Haproxy => format!("HAProxy's backend {}", self.name),
            Kind::Nginx => format!("nginx's upstream {}", self.name),
            Kind::Apache => format!("Apache's balancer {}", self.name),
            Kind::PlainNginx => "a proxy_pass of nginx".to_owned(),
            Kind::PlainApache => "a ProxyPass of Apache".to_owned(),
        }
    }
}

pub(super) fn lines<'a>(proxy: &'a Proxy) -> impl Iterator<Item = Vec<&'a str>> {
    let words = |line: &'a str| {
        line.split_whitespace()
            .take_while(|word| !word.starts_with('#'))
            .map(|word| word.trim_matches('"'))
            .collect()
    };
    proxy.text.lines().map(words)
}

fn after<'a>(words: &[&'a str], word: &str) -> Option<&'a str> {
    words.windows(2).find(|pair| pair[0].eq_ignore_ascii_case(word)).map(|pair| pair[1])
}

impl Check {
    fn read(&mut self, words: &[&str]) {
        match words {
            ["option", "httpchk", rest @ ..] => {
                rest.iter()
                    .copied()
                    .find(|word| word.starts_with('/'))
                    .unwrap_or("/")
                    .clone_into(&mut self.path);
                // The old way to send a header: `HTTP/1.1\r\nHost:\ NAME`.
                if let Some((_, host)) = rest.join(" ").split_once("Host:") {
                    self.host = host
                        .trim_start_matches(['\\', ' '])
                        .split(['\\', ' '])
                        .next()
                        .unwrap_or_default()
                        .to_owned();
                }
            }
            ["http-check", "send", rest @ ..] => {
                after(rest, "uri").into_iter().for_each(|path| path.clone_into(&mut self.path));
                after(rest, "host").into_iter().for_each(|host| host.clone_into(&mut self.host));
            }
            ["http-check", "expect", "string", text] if !text.contains('\\') => {
                (*text).clone_into(&mut self.contains)
            }
            ["server" | "default-server", rest @ ..] | ["http-check", "connect", rest @ ..] => {
                self.port = after(rest, "port").and_then(|port| port.parse().ok()).or(self.port);
            }
            _ => {}
        }
    }
}

fn haproxy<'a>(host: &'a Survey, proxy: &'a Proxy) -> Vec<Pool<'a>> {
    let pool = |backend: lockkeeper_setup::haproxy::Backend| {
        let (mut check, mut servers) = (Check::default(), Vec::new());
        for words in backend.lines() {
            check.read(&words);
            if let ["server", name, address, ..] = words[..] {
                let address = address.trim_start_matches("ipv4@").trim_start_matches("ipv6@");
                servers.push((name.to_owned(), address.to_owned()));
            }
        }
        Pool { host, proxy, kind: Kind::Haproxy, name: backend.name().to_owned(), servers, check }
    };
    lockkeeper_setup::haproxy::Backend::all(std::slice::from_ref(&proxy.text)).map(pool).collect()
}

fn plain<'a>(
    host: &'a Survey,
    proxy: &'a Proxy,
    kind: Kind,
    mut addresses: Vec<String>,
) -> impl Iterator<Item = Pool<'a>> {
    addresses.sort();
    addresses.dedup();
    let pool = move |address: String| Pool {
        host,
        proxy,
        kind,
        name: String::new(),
        servers: vec![(address.clone(), address)],
        check: Check::default(),
    };
    addresses.into_iter().map(pool)
}

fn nginx<'a>(host: &'a Survey, proxy: &'a Proxy) -> Vec<Pool<'a>> {
    let configuration = Configuration::read(&proxy.text);
    let upstreams = configuration.upstreams();
    let passed =
        configuration.directives().into_iter().filter_map(|(_, directive)| match passes_to(directive)? {
            "unix:" => Some(format!("unix:{}", directive.word(1).split_once("unix:")?.1.split(':').next()?)),
            target if target.is_empty() || upstreams.iter().any(|upstream| upstream.name == target) => None,
            target if directive.word(1).starts_with("https:") && !target.contains(':') => {
                Some(format!("{target}:443"))
            }
            target => Some(with_port(target)),
        });
    let mut all: Vec<Pool<'_>> = plain(host, proxy, Kind::PlainNginx, passed.collect()).collect();
    all.splice(
        0..0,
        upstreams.into_iter().map(|upstream| {
            let servers =
                upstream.servers.into_iter().map(|server| (server.address.clone(), server.address)).collect();
            Pool { host, proxy, kind: Kind::Nginx, name: upstream.name, servers, check: Check::default() }
        }),
    );
    all
}

fn apache<'a>(host: &'a Survey, proxy: &'a Proxy) -> Vec<Pool<'a>> {
    let (mut all, mut passed) = (Vec::<Pool<'_>>::new(), Vec::new());
    for words in lines(proxy) {
        let directive = words.first().map(|word| word.to_ascii_lowercase()).unwrap_or_default();
        let url = words
            .iter()
            .find(|word| word.contains("://"))
            .map_or("", |url| url.trim_end_matches(['>', '"', '/']));
        match (directive.as_str(), url.strip_prefix("balancer://"), all.last_mut()) {
            ("<proxy", Some(name), _) => {
                all.push(Pool {
                    host,
                    proxy,
                    kind: Kind::Apache,
                    name: name.to_owned(),
                    servers: Vec::new(),
                    check: Check::default(),
                });
            }
            ("balancermember", None, Some(pool)) => {
                pool.servers.push((url.to_owned(), url.to_owned()));
                words
                    .iter()
                    .find_map(|word| word.strip_prefix("hcuri="))
                    .into_iter()
                    .for_each(|path| path.clone_into(&mut pool.check.path));
            }
            ("proxypass", None, _) if !url.is_empty() => passed.push(url.to_owned()),
            _ => {}
        }
    }
    all.extend(plain(host, proxy, Kind::PlainApache, passed));
    all
}

pub(super) fn pools(host: &Survey) -> Vec<Pool<'_>> {
    let each = host.proxies.iter().flat_map(|proxy| match proxy.kind {
        ProxyKind::Haproxy => haproxy(host, proxy),
        ProxyKind::Nginx => nginx(host, proxy),
        ProxyKind::Apache => apache(host, proxy),
    });
    each.collect()
}

/// The paths below which its proxy passes requests to a pool, without a slash at their end.
pub(super) fn paths(pool: &Pool<'_>) -> Vec<String> {
    let is_ours = |target: &str| {
        target == pool.name || pool.servers.iter().any(|(_, address)| *address == with_port(target))
    };
    let configuration = Configuration::read(&pool.proxy.text);
    let of_nginx =
        configuration.locations().into_iter().filter(|(_, target)| is_ours(target)).map(|(path, _)| path);
    let of_apache = lines(pool.proxy).filter_map(|words| {
        let url = words
            .iter()
            .find(|word| word.contains("://"))
            .filter(|_| after(&words, "proxypass").is_some())?;
        let rest = url.split_once("://")?.1;
        let (target, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        (target == pool.name || pool.servers.iter().any(|(_, address)| address == url.trim_end_matches('/')))
            .then(|| path.to_owned())
    });
    of_nginx.chain(of_apache).map(|path| path.trim_end_matches('/').to_owned()).collect()
}

/// The hosts that a host's pools lead to.
pub(super) fn server_names(host: &Survey) -> BTreeSet<String> {
    let addresses = pools(host).into_iter().flat_map(|pool| pool.servers).map(|(_, address)| address);
    addresses
        .filter(|address| !address.starts_with("unix:"))
        .map(|address| endpoint(&address).0.to_owned())
        .collect()
}

/// HAProxy's socket that may change servers.
pub(super) fn admin_socket(proxy: &Proxy) -> Option<String> {
    lines(proxy).find_map(|words| match words.as_slice() {
        ["stats", "socket", place, options @ ..] if after(options, "level") == Some("admin") => {
            Some(match place.rsplit('@').next()? {
                path if path.starts_with('/') => format!("unix:{path}"),
                address if address.starts_with([':', '*']) => {
                    format!("tcp://127.0.0.1{}", address.trim_start_matches('*'))
                }
                address => format!("tcp://{address}"),
            })
        }
        _ => None,
    })
}

/// The path of Apache's balancer manager.
pub(super) fn manager_path(proxy: &Proxy) -> Option<&str> {
    let mut location = None;
    lines(proxy).find_map(|words| {
        location = after(&words, "<location").map(|path| path.trim_end_matches(['>', '"'])).or(location);
        location.filter(|_| after(&words, "sethandler") == Some("balancer-manager"))
    })
}
