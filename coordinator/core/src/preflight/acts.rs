//! What agents have tried. An executor is chosen again when one is lost, so every candidate must be
//! able.

use super::{
    Finding,
    FindingVerdict::{self, Blocked, Warning},
    Looks, code,
    finding::code_of,
};
use crate::{
    ids::MemberName,
    observe::{APPLICATION, BACKUP_ADVICE, KEPT_DATABASES},
};
use std::collections::{BTreeMap, BTreeSet};

/// Acts that test nothing and only inform, each with its code.
const SHOWN: [(&str, &str); 2] =
    [(BACKUP_ADVICE, code::FASTER_BACKUP), (KEPT_DATABASES, code::KEPT_DATABASES)];

/// Who tried an act, and what came of it.
type Tried<'a> = (&'a MemberName, &'a Result<String, String>);

/// Agents that see the same say it once.
pub(super) fn findings(looks: &Looks) -> Vec<Finding> {
    let mut tried: BTreeMap<(&str, &str), Vec<Tried<'_>>> = BTreeMap::new();
    let mut reached: BTreeMap<&str, BTreeMap<&str, &MemberName>> = BTreeMap::new();
    let (mut warnings, mut isolation, mut advice) = (BTreeSet::new(), Vec::new(), BTreeMap::new());
    for (member, facts) in looks.iter().filter_map(|(member, look)| Some((member, look.as_ref().ok()?))) {
        isolation.extend(facts.isolation.as_ref().map(|seen| (member, seen)));
        for proof in &facts.proofs {
            match &proof.seen {
                Ok(text) if proof.warns => drop(warnings.insert((&proof.subject, text))),
                Ok(text) if let Some((_, code)) = SHOWN.iter().find(|(act, _)| proof.act == *act) => {
                    advice.insert((&proof.subject, *code), text);
                }
                seen => tried.entry((&proof.subject, &proof.act)).or_default().push((member, seen)),
            }
            if !proof.by.is_empty() {
                reached.entry(&proof.subject).or_default().entry(&proof.by).or_insert(member);
            }
        }
    }
    let warning = |(subject, text): (&String, &String)| {
        Finding::new(subject, Warning, coded(subject, text, code::ADVISORY), text, "")
    };
    let mut all: Vec<Finding> = warnings.into_iter().map(warning).collect();
    all.extend(advice.into_iter().map(|((subject, code), text)| Finding {
        code: code.to_owned(),
        ..Finding::passed(subject.as_str(), text.clone())
    }));
    all.extend(tried.into_iter().flat_map(|(what, by)| who_could(what, &by, Blocked)));
    for (subject, by) in reached.into_iter().filter(|(_, by)| by.len() > 1) {
        let who: Vec<String> =
            by.into_iter().map(|(host, member)| format!("{member} reaches the one on {host}")).collect();
        let text = format!("this address leads to {} different balancers: {}", who.len(), who.join(", "));
        let remedy = "give each an entry of its own in [balancers], with the agent on its host as executors";
        all.push(Finding::new(subject, Blocked, code::SEVERAL_BALANCERS, text, remedy));
    }
    // A rollout does without it, but a copy that cannot cut its network must not be found when there is one.
    all.extend(who_could(("isolation", "check its rules"), &isolation, Warning));
    all
}

fn coded<'a>(subject: &str, told: &'a str, otherwise: &'a str) -> &'a str {
    code_of(told).unwrap_or(if subject == APPLICATION { code::UNHEALTHY } else { otherwise })
}

/// One finding for each code, so that skipping one hides no other.
fn who_could((subject, act): (&str, &str), by: &[Tried<'_>], worst: FindingVerdict) -> Vec<Finding> {
    let mut unable: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (member, seen) in by {
        if let Err(why) = seen {
            unable.entry(coded(subject, why, code::FAILED)).or_default().push(format!("{member}: {why}"));
        }
    }
    match by.first() {
        Some((_, Ok(seen))) if unable.is_empty() => {
            vec![Finding::passed(subject, format!("{act}: succeeded on {0} of {0} agents; {seen}", by.len()))]
        }
        _ => unable
            .into_iter()
            .map(|(code, who)| Finding::new(subject, worst, code, format!("{act}: {}", who.join("; ")), ""))
            .collect(),
    }
}
