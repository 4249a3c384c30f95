//! The `agent.toml` of a host, and whose the one is that was found there.

use super::{Host, Hosts};
use core::net::SocketAddr;
use lockkeeper_core::document::Document;

/// How a file begins that setup may write anew.
pub(super) const MARK: &str = "# Made by `lockkeeper setup`";

pub fn agent_file(hosts: &Hosts, host: &Host) -> String {
    let list = |all: &[String]| all.iter().map(|one| format!("\"{one}\"")).collect::<Vec<_>>().join(", ");
    let (allow, forbidden) = (list(&hosts.isolation.allow), list(&hosts.isolation.forbidden));
    let (name, address) = (&host.name, &host.address);
    let start = format!(
        "{MARK}, which undoes what is changed here. Delete this line to keep a change.\n\
         name      = \"{name}\"\n\
         advertise = \"{address}\"\n"
    );
    let is_private =
        hosts.hosts.len() == 1 && address.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback());
    let start = if is_private { format!("{start}listen    = \"{address}\"\n") } else { start };
    if allow.is_empty() {
        return start;
    }
    format!(
        "{start}\n\
         [isolation]                          # with whom a copy of this machine may still talk\n\
         allow     = [{allow}]\n\
         forbidden = [{forbidden}]\n"
    )
}

/// A text at the top of such a file, also if the rest has mistakes.
fn setting(text: &str, key: &'static str) -> Option<String> {
    let (document, root) = Document::parse("agent.toml", text);
    let top = document.section(String::new(), &root, 0..0);
    top.get(key).and_then(|item| item.value().as_str().map(str::to_owned))
}

pub fn data_directory(text: &str) -> Option<String> {
    setting(text, "data").filter(|path| path.starts_with('/'))
}

/// What is to be done about the file that was found.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It is as it should be, or a person's who wrote the same.
    Fits,
    /// It is to be written.
    Write,
    /// A person wrote it, and it is about another node.
    Foreign(String),
}

pub(super) fn assess(found: Option<&str>, hosts: &Hosts, host: &Host) -> Verdict {
    let Some(found) = found else { return Verdict::Write };
    if found == agent_file(hosts, host) {
        return Verdict::Fits;
    }
    if found.starts_with(MARK) {
        return Verdict::Write;
    }
    for (key, wanted) in [("name", host.name.as_str()), ("advertise", &host.address)] {
        if let Some(other) = setting(found, key).filter(|said| said != wanted) {
            return Verdict::Foreign(format!(
                "its agent.toml says {key} = \"{other}\", and not \"{wanted}\""
            ));
        }
    }
    Verdict::Fits
}
