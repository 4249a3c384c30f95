//! Whether every agent is there, answers in time, and has a certificate that lasts.

use super::{
    Finding,
    FindingVerdict::{Blocked, Warning},
    Looks, code,
    finding::code_of,
};
use crate::{
    cluster::ClusterSpec,
    ids::MemberName,
    rollout::{State, Word},
    time::{LogTime, Millis},
    version::Version,
};
use std::collections::BTreeMap;

/// From when on people are warned of a certificate's end: an agent's renewal has been due for two weeks then.
pub const WARN_BELOW: Millis = Millis::from_secs(7 * 24 * 3600);

/// None for an agent that is only [`late`].
pub(super) fn agent(state: &State, spec: &ClusterSpec, looks: &Looks, name: &MemberName) -> Option<Finding> {
    let blocked =
        |code: &str, text: &str, remedy: &str| Some(Finding::new(name.as_str(), Blocked, code, text, remedy));
    if let Some(by) = state.excluded.get(name) {
        let text = format!(
            "excluded by {}: {}; plans skip it, and its application must stay stopped",
            by.by, by.reason
        );
        let remedy = format!(
            "when it can come back: lockkeeper include {name} --reason R, then lockkeeper plan --adopt"
        );
        return Some(Finding::new(name.as_str(), Warning, Word::Excluded, text, remedy));
    }
    if !state.nodes.contains_key(name) {
        let remedy = format!("lockkeeper token create {name}; on {name}: lockkeeper join --token T");
        return blocked(code::NOT_ENROLLED, "not enrolled", &remedy);
    }
    let remedy = format!("on {name}: systemctl status lockkeeper; journalctl -u lockkeeper -n 50");
    let facts = match looks.get(name) {
        None => return blocked(code::NO_ANSWER, "was not asked", &remedy),
        Some(Err(why)) => {
            return blocked(
                code_of(why).unwrap_or(code::NO_ANSWER),
                &format!("does not answer: {why}"),
                &remedy,
            );
        }
        Some(Ok(facts)) => facts,
    };
    match &facts.version {
        Some(Ok(version)) => Some(installed(name.as_str(), version)),
        Some(Err(why)) => blocked(
            code_of(why).unwrap_or(code::FAILED),
            &format!("its version could not be read: {why}"),
            "",
        ),
        None if !facts.late.is_empty() => None,
        None if spec.members.contains_key(name) => blocked(code::FAILED, "its version was not read", ""),
        None => Some(Finding::passed(name.as_str(), "answers")),
    }
}

/// An installed version, which a plan must be able to use as well.
pub(super) fn installed(member: &str, version: &str) -> Finding {
    match Version::new(version) {
        Ok(version) => Finding::passed(member, format!("answers, application {version}")),
        Err(error) => {
            Finding::new(member, Blocked, "LK1102", format!("answers, but no plan can be made: {error}"), "")
        }
    }
}

pub(super) fn unfinished(subject: &str, text: String) -> Finding {
    let remedy = format!("run the command again; if this persists, check the load on {subject}");
    Finding::new(subject, Warning, code::UNFINISHED, text, remedy)
}

/// What is slow, one line for each thing with whoever waits for it. That is no fault: nobody knows yet.
pub(super) fn late(looks: &Looks) -> Vec<Finding> {
    let mut waiting: BTreeMap<(&str, &str), (Vec<&str>, Millis)> = BTreeMap::new();
    for (member, look) in looks {
        for late in look.iter().flat_map(|facts| &facts.late) {
            let (members, waited) = waiting.entry((late.subject_on(member), &late.what)).or_default();
            members.push(member.as_str());
            *waited = (*waited).max(late.waited);
        }
    }
    let told = waiting.into_iter().map(|((subject, what), (members, waited))| {
        let who = if members == [subject] { String::new() } else { members.join(", ") + ": " };
        let text = format!("{who}still checking {what}, {waited} so far");
        unfinished(subject, text)
    });
    told.collect()
}

pub(super) fn certificates(state: &State, now: LogTime) -> Vec<Finding> {
    const DAY: u64 = 24 * 3_600_000;
    let soon = |expires: LogTime| match expires.0.checked_sub(now.0) {
        None => Some("its certificate has expired".to_owned()),
        Some(left) => {
            (left < WARN_BELOW.0).then(|| format!("its certificate expires in {} days", left / DAY))
        }
    };
    let agents = state.nodes.keys().filter_map(|name| {
        let text =
            soon(state.trust.certificates.get(name)?.expires)? + "; its log says why it was not renewed";
        Some(Finding::new(name.as_str(), Warning, "LK4357", text, ""))
    });
    // One that ended a while ago is of somebody who does not work here any more.
    let people = state.trust.operators.iter().filter(|(_, person)| {
        person.revoked.is_none() && person.expires.0.saturating_add(WARN_BELOW.0) >= now.0
    });
    let people = people.filter_map(|(name, person)| {
        let remedy = format!("lockkeeper operator create {name} --role {} issues a new one", person.role?);
        Some(Finding::new(format!("operator {name}"), Warning, code::EXPIRES, soon(person.expires)?, remedy))
    });
    agents.chain(people).collect()
}
