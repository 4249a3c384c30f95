//! The machines: their identity, clocks and disk space, and boot guards that people left open.

use super::{Finding, FindingVerdict, Looks, code, doctor::DoctorFacts};
use crate::{
    ids::MemberName,
    observe::{HostFacts, MachineFacts, Room},
    rollout::State,
    rollout::Word,
    time::LogTime,
};
use std::collections::BTreeMap;

/// A clock this far from the asker's is told: certificates, windows and people compare times of several hosts.
const SKEW_MS: u64 = 2_000;
/// Less room than this stops an agent soon: its log and journal grow by some MB a rollout.
const ROOM_SHORT: u64 = 64 << 20;
/// Less than this, or than a twentieth of the disk, is told while there is time.
const ROOM_LOW: u64 = 1 << 30;

pub(super) fn look(seen: &DoctorFacts<'_>, findings: &mut Vec<Finding>, unseen: &mut Vec<String>) {
    twins(seen, findings);
    findings.extend(uncut(seen.looks, seen.state));
    for (name, node) in &seen.state.nodes {
        match seen.looks.get(name) {
            Some(Ok(facts)) => match &facts.machine {
                Some(facts) => {
                    machine(name.as_str(), facts, (&seen.stamp.source, seen.asked), findings, unseen)
                }
                None if !facts.late.is_empty() => {
                    unseen
                        .push(format!("{name}: clock, disk space and identity; its agent is still checking"));
                }
                None => unseen.push(format!(
                    "{name}: clock, disk space and identity; its version ({}) does not report them",
                    node.agent_version
                )),
            },
            Some(Err(_)) => {
                unseen.push(format!("{name}: clock, disk space and identity; its agent does not answer"))
            }
            None => {}
        }
        if !seen.state.trust.certificates.contains_key(name) {
            unseen.push(format!("{name}: certificate expiry; not reported yet"));
        }
        copies(seen, name, findings);
        if let Some(opening) = seen.state.guard_openings.get(name)
            && opening.counts(seen.asked.1.0.max(opening.opened))
        {
            let text = format!("{} overrode its boot guard: {}", opening.by, opening.reason);
            let remedy = format!(
                "the override expires by itself; to end it now: rm guard-open.json in the data directory of {name}"
            );
            findings.push(Finding::new(name.as_str(), FindingVerdict::Warning, "", text, remedy));
        }
    }
}

/// Machines that were made from one disk after its first boot: nothing on it tells one from another.
fn twins(seen: &DoctorFacts<'_>, findings: &mut Vec<Finding>) {
    let mut ids: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, look) in seen.looks {
        let machine = look.as_ref().ok().and_then(|facts| facts.machine.as_ref());
        if let Some(machine) = machine.filter(|machine| !machine.machine_id.is_empty()) {
            ids.entry(&machine.machine_id).or_default().push(name.as_str());
        }
    }
    for names in ids.into_values().filter(|names| names.len() > 1) {
        let names = names.join(", ");
        let text = format!("{names} have the same /etc/machine-id: they were cloned from one image");
        let remedy = "give all but one a new id, see lockkeeper explain LK6216";
        findings.push(Finding::new("machine-id", FindingVerdict::Warning, "LK6216", text, remedy));
    }
}

/// Members that said that a copy of them would not cut its own network. A copy of an only host has its own databases.
pub fn uncut(looks: &Looks, state: &State) -> Option<Finding> {
    if state.config.as_ref().is_some_and(|config| config.spec.is_self_contained()) {
        return None;
    }
    let without = |(name, look): (&MemberName, &Result<HostFacts, String>)| {
        (look.as_ref().ok()?.isolates == Some(false)).then(|| name.to_string())
    };
    let names: Vec<String> = looks.iter().filter_map(without).collect();
    let text = format!(
        "agent.toml has no [isolation] on {}: a clone of such a machine could reach production",
        names.join(", ")
    );
    let remedy = "add the section as in deploy/sample/agent.toml, then systemctl restart lockkeeper";
    (!names.is_empty())
        .then(|| Finding::new("isolation", FindingVerdict::Warning, code::NO_ISOLATION, text, remedy))
}

/// Other machines that have this node's identity. Each can do nothing to the group, but what else it does nobody here knows.
fn copies(seen: &DoctorFacts<'_>, name: &MemberName, findings: &mut Vec<Finding>) {
    for copy in seen.sightings.get(name).into_iter().flat_map(|sighting| &sighting.copies) {
        let ago = |at: u64| seen.asked.1.0.saturating_sub(at) / 60_000;
        let place = if copy.address.is_empty() { "an unknown address" } else { &copy.address };
        let text = format!(
            "a copy of its machine runs at {place}: first seen {} min ago, last seen {} min ago",
            ago(copy.since),
            ago(copy.last)
        );
        let remedy = format!(
            "switch it off; or, to keep it, on it: lockkeeper isolate {name}, then enrol it under a name of its own"
        );
        findings.push(Finding::new(name.as_str(), FindingVerdict::Warning, "LK6215", text, remedy));
    }
}

/// One machine: `asker` is whose clock it is compared with, before the question and after the answer.
pub fn machine(
    name: &str,
    machine: &MachineFacts,
    asker: (&str, (LogTime, LogTime)),
    findings: &mut Vec<Finding>,
    unseen: &mut Vec<String>,
) {
    let (source, (asked, answered)) = asker;
    if let Some(weak) = &machine.weak {
        let (code, text) = weak.split_once(": ").unwrap_or(("", weak));
        let remedy = "make the hypervisor expose a SMBIOS UUID or a VM generation id, then enrol it again: lockkeeper member remove, token create, join";
        findings.push(Finding::new(name, FindingVerdict::Warning, code, text, remedy));
    }
    if let Some(unit) = &machine.ends_steps {
        let text = format!(
            "restarting its agent would kill the agent's child processes, including a running migration: {unit}"
        );
        let remedy =
            "set KillMode=process in the [Service] section of the unit, then systemctl daemon-reload";
        findings.push(Finding::new(name, FindingVerdict::Warning, Word::KillMode, text, remedy));
    }
    let (before, after) = (asked.0.saturating_sub(SKEW_MS), answered.0.saturating_add(SKEW_MS));
    if machine.wall_ms < before || machine.wall_ms > after {
        let off = if machine.wall_ms < before {
            format!("{} s behind", (asked.0 - machine.wall_ms) / 1000)
        } else {
            format!("{} s ahead of", (machine.wall_ms - answered.0) / 1000)
        };
        let text = format!("its clock is {off} that of {source}");
        findings.push(Finding::new(
            name,
            FindingVerdict::Warning,
            Word::ClockSkew,
            text,
            format!("chronyc tracking on {name} and {source}"),
        ));
    }
    let mut told: Vec<(u64, u64)> = Vec::new();
    for room in &machine.rooms {
        match room {
            // Two directories of one disk are one finding.
            Ok(room) if told.contains(&(room.free, room.size)) => {}
            Ok(room) => {
                told.push((room.free, room.size));
                findings.extend(low(name, room));
            }
            Err(why) => unseen.push(format!("{name}: disk space: {why}")),
        }
    }
}

fn low(name: &str, room: &Room) -> Option<Finding> {
    let verdict = match room.free {
        free if free < ROOM_SHORT => FindingVerdict::Blocked,
        free if free < ROOM_LOW || free < room.size / 20 => FindingVerdict::Warning,
        _ => return None,
    };
    let text = format!(
        "{} MB of {} MB are free at {}",
        room.free / 1_000_000,
        room.size / 1_000_000,
        room.directory
    );
    let remedy = format!(
        "on {name}: df -h {0}; du -xhd1 {0}; to find old backups: lockkeeper backup list",
        room.directory
    );
    Some(Finding::new(name, verdict, Word::DiskLow, text, remedy))
}
