//! `check`: what would stand in the way of a rollout, from what every agent sees now.

use crate::{pki::keeper::WARN_BELOW, planning::Looks, questions::is_executor};
use lockkeeper_core::{
    cluster::{ClusterSpec, DatabaseSpec},
    ids::{DatabaseName, MemberName},
    observe::{APPLICATION, ForeignLocks, HostFacts},
    rollout::{State, Word},
    time::{LogTime, Millis},
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// One thing that was looked at.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// What was looked at.
    pub subject: String,
    /// How it stands.
    pub verdict: FindingVerdict,
    /// What was seen, or why it could not be.
    pub text: String,
    /// The code or word whose page explains it; empty: it has none.
    #[serde(default)]
    pub code: String,
    /// What to do, as a command where there is one; empty: the text says it, or nothing is wrong.
    #[serde(default)]
    pub remedy: String,
}

/// How a thing stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FindingVerdict {
    /// As it should be.
    Good,
    /// To be known before the night.
    Warning,
    /// A rollout would not start.
    Blocked,
}

/// Every member, witness, database and shared target, in that order.
pub fn findings(state: &State, spec: &ClusterSpec, looks: &Looks, now: LogTime) -> Vec<Finding> {
    use FindingVerdict::{Blocked, Good, Warning};
    let mut all: Vec<Finding> = Vec::new();
    // Nothing is asked of whoever is left out.
    let agents = spec.members.keys().chain(spec.witnesses.keys());
    all.extend(agents.filter(|name| !state.excluded.contains_key(*name)).filter_map(|name| {
        let (verdict, text) =
            of_agent(state.nodes.contains_key(name), spec.members.contains_key(name), looks.get(name))?;
        Some(Finding::new(name.to_string(), verdict, text))
    }));
    all.extend(spec.databases.iter().map(|(name, database)| of_database(spec, name, database, looks)));
    all.extend(spec.databases.iter().filter_map(|(name, database)| {
        Some(Finding::new(name.to_string(), Warning, format!("{} (LK2027)", database.doubt()?)))
    }));
    let mut said = Vec::new();
    let mut say = |subject, verdict, text| said.push(Finding::new(subject, verdict, text));
    acts(looks, &mut say);
    certificates(state, now, &mut say);
    if let Some(rollout) = &state.rollout {
        say("rollout".into(), Blocked, format!("rollout {} is {}", rollout.id, rollout.status().word()));
    }
    all.extend(said);
    all.extend(late(looks));
    all.extend(state.excluded.iter().map(|(member, by)| Finding {
        subject: member.to_string(),
        verdict: Warning,
        text: format!("excluded by {}: {}; no plan is about it, and it must stay off", by.by, by.reason),
        code: Word::Excluded.into(),
        remedy: format!(
            "when it can come back: lockkeeper include {member} --reason R, then lockkeeper plan --adopt"
        ),
    }));
    for name in spec.databases.keys() {
        // Of a database that nobody reaches that is said already.
        let reached =
            looks.values().flatten().any(|facts| facts.databases.get(name).is_some_and(Result::is_ok));
        match foreign_locks(looks, name) {
            Some(Ok(locks)) => all.extend(locked(name, locks)),
            Some(Err(why)) if reached => {
                let text = format!("its locks and sessions could not be read: {why}");
                all.push(Finding::new(name.to_string(), Blocked, text));
            }
            Some(Err(_)) | None => {}
        }
    }
    for finding in all.iter_mut().filter(|finding| finding.verdict != Good && finding.remedy.is_empty()) {
        finding.remedy = remedy(state, spec, looks, finding);
    }
    all
}

impl Finding {
    fn new(subject: String, verdict: FindingVerdict, text: String) -> Self {
        let code = code_in(&text).unwrap_or_default().to_owned();
        Self { subject, verdict, text, code, remedy: String::new() }
    }

    /// About something that a host still looks at.
    pub(crate) fn late(subject: &str, verdict: FindingVerdict, text: String) -> Self {
        let remedy = format!("run it again; if it stays so, look what keeps {subject} busy");
        Self { remedy, ..Self::new(subject.to_owned(), verdict, text) }
    }
}

/// What is said of an agent; none where it is told below what it still looks at.
fn of_agent(
    enrolled: bool,
    is_member: bool,
    look: Option<&Result<HostFacts, String>>,
) -> Option<(FindingVerdict, String)> {
    use FindingVerdict::{Blocked, Good};
    let facts = match look {
        _ if !enrolled => return Some((Blocked, "not enrolled".into())),
        None => return Some((Blocked, "was not asked".into())),
        Some(Err(why)) => return Some((Blocked, format!("does not answer: {why}"))),
        Some(Ok(facts)) => facts,
    };
    Some(match &facts.version {
        Some(Ok(version)) => installed(version),
        Some(Err(why)) => (Blocked, format!("its version could not be read: {why}")),
        None if !facts.late.is_empty() => return None,
        None if is_member => (Blocked, "its version was not read".into()),
        None => (Good, "answers".into()),
    })
}

/// Who reaches a database, and its schema.
fn of_database(spec: &ClusterSpec, name: &DatabaseName, database: &DatabaseSpec, looks: &Looks) -> Finding {
    use FindingVerdict::{Blocked, Good, Warning};
    let seen: Vec<_> = looks.values().filter_map(|look| look.as_ref().ok()?.databases.get(name)).collect();
    let good = seen.iter().filter(|s| s.is_ok()).count();
    let first_bad = seen.iter().find_map(|s| s.as_ref().err());
    let has_executor = || looks.keys().any(|member| is_executor(spec, &database.executors, member));
    let is_slow = || looks.values().flatten().any(|facts| !facts.late.is_empty());
    let mut second = false;
    let (verdict, text) = match (seen.iter().find_map(|s| s.as_ref().ok()), first_bad) {
        (Some(facts), _) if facts.schema.trim().is_empty() => {
            (Blocked, "schema.query answers NULL or an empty text, no version (LK2062)".to_owned())
        }
        (Some(facts), None) if good > 1 => (Good, format!("schema {}, {good} agents reach it", facts.schema)),
        // The others may reach it as well.
        (Some(facts), None) if is_slow() => {
            (Good, format!("schema {}, one agent has told so far", facts.schema))
        }
        (Some(facts), None) => {
            second = true;
            let alone = "one agent reaches it: losing that one stops a rollout";
            (Warning, format!("schema {}; {alone}", facts.schema))
        }
        (Some(facts), Some(why)) => (Warning, format!("schema {}, but one agent says: {why}", facts.schema)),
        (None, Some(why)) => (Blocked, why.clone()),
        (None, None) if is_slow() => (Warning, "nobody has told of it so far".to_owned()),
        (None, None) if has_executor() => (Blocked, "no agent that may look at it answers".to_owned()),
        (None, None) => {
            second = true;
            (Blocked, "no agent may look at it (executors)".to_owned())
        }
    };
    let remedy = if second {
        format!("name a second agent in executors of [databases.{name}], then lockkeeper cluster apply FILE")
    } else {
        String::new()
    };
    Finding { remedy, ..Finding::new(name.to_string(), verdict, text) }
}

/// What is slow, one line for each thing with whoever waits for it. That is no fault: nobody knows yet.
fn late(looks: &Looks) -> Vec<Finding> {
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
        let text = format!("{who}still looking at {what}, {waited} so far");
        Finding::late(subject, FindingVerdict::Warning, text)
    });
    told.collect()
}

/// An installed version, which a plan must be able to use as well.
fn installed(version: &str) -> (FindingVerdict, String) {
    match Version::new(version) {
        Ok(version) => (FindingVerdict::Good, format!("answers, application {version}")),
        Err(error) => {
            (FindingVerdict::Blocked, format!("answers, but no plan can be made: {error} (LK1102)"))
        }
    }
}

/// What to do about a finding that does not say it.
fn remedy(state: &State, spec: &ClusterSpec, looks: &Looks, finding: &Finding) -> String {
    let subject = finding.subject.as_str();
    let named = spec.members.keys().chain(spec.witnesses.keys()).find(|name| name.as_str() == subject);
    match named {
        Some(name) if !state.nodes.contains_key(name) => {
            format!("lockkeeper token create {name}; on {name}: lockkeeper join --token T")
        }
        Some(name) if !matches!(looks.get(name), Some(Ok(_))) => {
            format!("on {name}: systemctl status lockkeeper; journalctl -u lockkeeper -n 50")
        }
        _ if subject == APPLICATION && finding.code.is_empty() => {
            "look at it on that member; what it must answer says `ready` in the cluster file".to_owned()
        }
        _ if !finding.code.is_empty() => format!("lockkeeper explain {}", finding.code),
        _ if subject == "rollout" => "lockkeeper status --why".to_owned(),
        // Some texts end with the command.
        _ => finding
            .text
            .rsplit_once("; ")
            .map(|(_, end)| end)
            .filter(|end| end.contains("lockkeeper"))
            .unwrap_or_default()
            .to_owned(),
    }
}

/// The code a text names, such as that of a refusal.
fn code_in(text: &str) -> Option<&str> {
    let code = text.get(text.find("LK")?..)?.get(..6)?;
    code.bytes().skip(2).all(|byte| byte.is_ascii_digit()).then_some(code)
}

/// Other tools' locks in one database: one good look tells, since all look at the same place.
pub fn foreign_locks<'a>(looks: &'a Looks, name: &DatabaseName) -> Option<Result<&'a ForeignLocks, &'a str>> {
    let seen = || looks.values().filter_map(|look| look.as_ref().ok()?.locks.get(name));
    let good = seen().find_map(|seen| seen.as_ref().ok()).map(Ok);
    good.or_else(|| seen().find_map(|seen| seen.as_ref().err()).map(|why| Err(why.as_str())))
}

/// The same of every database that somebody could look at.
pub fn all_locks(spec: &ClusterSpec, looks: &Looks) -> BTreeMap<DatabaseName, ForeignLocks> {
    let seen = spec.databases.keys().filter_map(|name| Some((name, foreign_locks(looks, name)?.ok()?)));
    seen.map(|(name, locks)| (name.clone(), locks.clone())).collect()
}

fn locked(name: &DatabaseName, seen: &ForeignLocks) -> Vec<Finding> {
    let finding = |verdict, text: String, remedy: String| Finding {
        subject: name.to_string(),
        verdict,
        text,
        code: Word::ForeignLock.into(),
        remedy,
    };
    let locks = seen.locks.iter().map(|lock| {
        let verdict = if lock.blocks() { FindingVerdict::Blocked } else { FindingVerdict::Warning };
        finding(verdict, format!("{} {}", Word::ForeignLock, lock.told()), lock.remedy())
    });
    let unread = seen.unread.iter().map(|why| {
        let remedy = "let the administrator's login read it, and run it again";
        finding(FindingVerdict::Warning, format!("whether it is locked is not known: {why}"), remedy.into())
    });
    locks.chain(unread).collect()
}

/// Who tried an act, and what came of it.
type Tried<'a> = (&'a MemberName, &'a Result<String, String>);

/// What the agents tried, one line an act; whoever could not is named. An executor is chosen anew when one is lost, so
/// every candidate must be able.
fn acts(looks: &Looks, say: &mut impl FnMut(String, FindingVerdict, String)) {
    let mut tried: BTreeMap<(&str, &str), Vec<Tried<'_>>> = BTreeMap::new();
    // Agents that see the same say the same, once.
    let mut doubts = BTreeSet::new();
    for (member, look) in looks {
        for proof in look.iter().flat_map(|facts| &facts.proofs) {
            match &proof.seen {
                Ok(text) if proof.warns => drop(doubts.insert((&proof.subject, text))),
                seen => tried.entry((&proof.subject, &proof.act)).or_default().push((member, seen)),
            }
        }
    }
    for (subject, text) in doubts {
        say(subject.clone(), FindingVerdict::Warning, text.clone());
    }
    for (what, by) in tried {
        who_could(what, &by, FindingVerdict::Blocked, say);
    }
    several(looks, say);
    // A rollout does without it, but a copy that cannot cut its network must not be found when there is one.
    let isolation: Vec<Tried<'_>> = looks
        .iter()
        .filter_map(|(member, look)| Some((member, look.as_ref().ok()?.isolation.as_ref()?)))
        .collect();
    who_could(("isolation", "check its rules"), &isolation, FindingVerdict::Warning, say);
}

/// Balancers that are another one for every agent, as behind a `unix:` socket on several hosts: whoever acts would take members out
/// of its own, and the others would go on sending users to them.
fn several(looks: &Looks, say: &mut impl FnMut(String, FindingVerdict, String)) {
    let mut reached: BTreeMap<&str, BTreeMap<&str, &MemberName>> = BTreeMap::new();
    for (member, look) in looks {
        for proof in look.iter().flat_map(|facts| &facts.proofs).filter(|proof| !proof.by.is_empty()) {
            reached.entry(&proof.subject).or_default().entry(&proof.by).or_insert(member);
        }
    }
    for (subject, by) in reached.into_iter().filter(|(_, by)| by.len() > 1) {
        let who: Vec<String> =
            by.into_iter().map(|(host, member)| format!("{member} reaches the one on {host}")).collect();
        let text = format!(
            "not one balancer but {}: {}. Give each an entry of its own in [balancers], with a `tcp://` address that all \
             agents reach",
            who.len(),
            who.join(", ")
        );
        say(subject.to_owned(), FindingVerdict::Blocked, text);
    }
}

/// One line about an act that every one of `by` tried: good, or `worst` with whoever could not. None if nobody tried.
fn who_could(
    (subject, act): (&str, &str),
    by: &[Tried<'_>],
    worst: FindingVerdict,
    say: &mut impl FnMut(String, FindingVerdict, String),
) {
    let unable: Vec<String> = by
        .iter()
        .filter_map(|(member, seen)| seen.as_ref().err().map(|why| format!("{member}: {why}")))
        .collect();
    match (unable.as_slice(), by.first()) {
        ([], Some((_, Ok(seen)))) => {
            let text = format!("{act}: {} of {} agents could; {seen}", by.len(), by.len());
            say(subject.to_owned(), FindingVerdict::Good, text);
        }
        ([], _) => {}
        (unable, _) => say(subject.to_owned(), worst, format!("{act}: {}", unable.join("; "))),
    }
}

/// Agents renew by themselves twenty days before the end, so a short rest means that something keeps one from it.
fn certificates(state: &State, now: LogTime, say: &mut impl FnMut(String, FindingVerdict, String)) {
    const DAY: u64 = 24 * 3_600_000;
    let mut soon = |subject: String, expires: LogTime, remedy: &str| match expires.0.checked_sub(now.0) {
        None => say(subject, FindingVerdict::Warning, format!("its certificate has expired; {remedy}")),
        Some(left) if left < WARN_BELOW.0 => {
            let text = format!("its certificate ends in {} days; {remedy}", left / DAY);
            say(subject, FindingVerdict::Warning, text);
        }
        Some(_) => {}
    };
    for name in state.nodes.keys() {
        if let Some(report) = state.trust.certificates.get(name) {
            soon(name.to_string(), report.expires, "its log says why it was not renewed (LK4357)");
        }
    }
    for (name, operator) in &state.trust.operators {
        // One that ended a while ago is of somebody who does not work here any more.
        if let (Some(role), None) = (operator.role, operator.revoked)
            && operator.expires.0.saturating_add(WARN_BELOW.0) >= now.0
        {
            let remedy = format!("lockkeeper operator create {name} --role {role} makes the next one");
            soon(format!("operator {name}"), operator.expires, &remedy);
        }
    }
}

/// How many stand so.
pub fn count(findings: &[Finding], verdict: FindingVerdict) -> u32 {
    u32::try_from(findings.iter().filter(|f| f.verdict == verdict).count()).unwrap_or(u32::MAX)
}

/// For people, a line each.
pub fn text(findings: &[Finding]) -> String {
    findings
        .iter()
        .map(|f| {
            let word = match f.verdict {
                FindingVerdict::Good => "ok     ",
                FindingVerdict::Warning => "WARN   ",
                FindingVerdict::Blocked => "BLOCKED",
            };
            let line = format!("{word}  {:<12}  {}\n", f.subject, f.text);
            if f.remedy.is_empty() { line } else { format!("{line}         {:<12}  -> {}\n", "", f.remedy) }
        })
        .collect()
}

#[cfg(test)]
mod tests;
