//! What some hosts send to another, counted where it arrives. Knows rules of nftables and the agents' port, no product.

use super::host::Host;
use anyhow::{Context as _, Result, ensure};
use std::{fs, net::Ipv4Addr, time::Duration};

/// `nft` answers in milliseconds.
const WITHIN: Duration = Duration::from_secs(60);

/// Where agents listen.
pub const AGENTS: u16 = 7440;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Arrived {
    /// At the agents' port.
    pub agents: u64,
    /// Anywhere else.
    pub others: u64,
}

/// Counts on a host what these senders send to it, from now on.
pub fn count(host: &Host, senders: &[Ipv4Addr]) -> Result<()> {
    let senders = senders.iter().map(Ipv4Addr::to_string).collect::<Vec<_>>().join(", ");
    let rules = format!(
        "table inet drill {{\n}}\ndelete table inet drill\ntable inet drill {{\n  chain in {{\n    type filter hook input \
         priority -200;\n    ip saddr {{ {senders} }} tcp dport {AGENTS} counter comment \"agents\"\n    ip saddr {{ {senders} \
         }} tcp dport != {AGENTS} counter comment \"others\"\n    ip saddr {{ {senders} }} meta l4proto != tcp counter comment \
         \"others\"\n  }}\n}}\n"
    );
    fs::write(host.directory().join("opt/drill.nft"), rules)?;
    host.run(WITHIN, &["nft", "-f", "/opt/drill.nft"])?.ok()?;
    Ok(())
}

pub fn arrived(host: &Host) -> Result<Arrived> {
    let json = host.run(WITHIN, &["nft", "-j", "list", "table", "inet", "drill"])?.ok()?;
    let value: serde_json::Value = serde_json::from_str(&json)?;
    let mut arrived = Arrived::default();
    let rules = value["nftables"].as_array().context("rules")?.iter().filter_map(|item| item.get("rule"));
    let mut rows = 0;
    for rule in rules {
        let counted =
            rule["expr"].as_array().into_iter().flatten().find_map(|e| e["counter"]["packets"].as_u64());
        let counted = counted.context("a counter")?;
        rows += 1;
        match rule["comment"].as_str() {
            Some("agents") => arrived.agents += counted,
            _others => arrived.others += counted,
        }
    }
    ensure!(rows == 3, "the counters on {} are not whole: {json}", host.name());
    Ok(arrived)
}
