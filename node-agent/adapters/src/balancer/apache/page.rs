//! Reading the balancer-manager's XML and HTML, as `balancer_display_page` of `mod_proxy_balancer.c` writes them.

use crate::balancer::{Admin, ServerReading};
use jiff::fmt::rfc2822::DateTimeParser;
use roxmltree::{Document, Node};

/// Seconds after which Apache tries a failed worker again, unless `retry` is set.
const RETRY: i64 = 60;

/// Ports that Apache leaves out of a worker's name.
const USUAL_PORTS: [(&str, &str); 7] = [
    ("http", ":80"),
    ("ws", ":80"),
    ("h2c", ":80"),
    ("https", ":443"),
    ("wss", ":443"),
    ("h2", ":443"),
    ("ajp", ":8009"),
];

/// What Apache calls a balancer.
#[derive(Debug)]
pub(super) struct Pool {
    /// Without `balancer://`.
    pub name: String,
    /// Whether sticky clients of a worker that is out are refused.
    pub no_failover: bool,
    pub workers: Vec<Worker>,
}

#[derive(Debug)]
pub(super) struct Worker {
    pub name: String,
    /// Host and port.
    pub endpoint: (String, u16),
    pub reading: ServerReading,
}

impl Worker {
    /// Whether a URL of the cluster file means this worker.
    pub fn is(&self, server: &str) -> bool {
        normal(&self.name).trim_end_matches('/') == normal(server).trim_end_matches('/')
    }
}

/// A worker's URL as Apache writes it.
pub(super) fn normal(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (scheme, host) = (scheme.to_ascii_lowercase(), host.to_ascii_lowercase());
    let usual = USUAL_PORTS.iter().find(|(known, _)| *known == scheme);
    format!("{scheme}://{}{path}", usual.and_then(|(_, port)| host.strip_suffix(port)).unwrap_or(&host))
}

/// The balancers of the XML page. `date` is Apache's own time, from the response's header.
pub(super) fn pools(xml: &str, date: &str) -> Result<Vec<Pool>, String> {
    let document =
        Document::parse(xml).ok().filter(|document| document.root_element().has_tag_name("manager"));
    let document = document.ok_or("the page is not its XML")?;
    let pool = |node: Node<'_, '_>| {
        let workers = node.descendants().filter(|node| node.has_tag_name("worker"));
        Ok(Pool {
            name: field::<String>(node, "name")?.trim_start_matches("balancer://").to_ascii_lowercase(),
            no_failover: field::<String>(node, "nofailover").is_ok_and(|word| word == "On"),
            workers: workers.map(|node| worker(node, date)).collect::<Result<_, String>>()?,
        })
    };
    document.descendants().filter(|node| node.has_tag_name("balancer")).map(pool).collect()
}

fn field<T: std::str::FromStr>(node: Node<'_, '_>, name: &str) -> Result<T, String> {
    let text = node.children().find(|child| child.has_tag_name(name)).and_then(|child| child.text());
    text.and_then(|text| text.trim().parse().ok()).ok_or_else(|| format!("<{name}> is missing or unreadable"))
}

fn worker(node: Node<'_, '_>, date: &str) -> Result<Worker, String> {
    let status: String = field(node, "status")?;
    let has = |flag: &str| status.split(' ').any(|word| word == flag);
    let admin = if has("Dis") || has("Stop") {
        Admin::Maint
    } else if has("Drn") {
        Admin::Drain
    } else {
        Admin::Ready
    };
    // `Err` stays until a request tries the worker again, and on an idle site none comes.
    let second =
        |text: &str| DateTimeParser::new().parse_timestamp(text).ok().map(jiff::Timestamp::as_second);
    let failed_at = field::<String>(node, "error_time").ok().and_then(|time| second(&time));
    let is_due = failed_at
        .zip(second(date))
        .is_some_and(|(then, now)| now - then > field(node, "retry").unwrap_or(RETRY));
    let up = has("Ok") || (has("Err") && is_due && admin != Admin::Maint && !has("HcFl"));
    let (host, spare): (String, _) = (field(node, "hostname")?, has("Stby") || has("Spar"));
    let reading = ServerReading {
        status,
        spare,
        address: host.clone(),
        total: Some(field(node, "elected")?),
        ..ServerReading::plain(admin, up, field(node, "busy")?)
    };
    Ok(Worker { name: field(node, "name")?, endpoint: (host, field(node, "port")?), reading })
}

/// The nonce in the link to a balancer's own settings.
pub(super) fn nonce<'h>(html: &'h str, name: &str) -> Option<&'h str> {
    let link = ["&amp;", "&"].iter().find_map(|and| html.split_once(&format!("?b={name}{and}nonce=")))?;
    link.1.split(['"', '\'']).next()
}

/// What Apache calls itself, if this is the HTML page.
pub(super) fn server_name(html: &str) -> Option<&str> {
    let name = html.split_once("<h1>Load Balancer Manager for ")?.1.split_once("</h1>")?.0;
    name.chars().all(|c| c.is_ascii_graphic()).then_some(name)
}

/// Whether `BalancerPersist` is on.
pub(super) fn persists(html: &str) -> bool {
    html.contains("changes will be persisted")
}
