//! Every effect has an intent, an actor and an approval in an unbroken hash chain: its attempt was assigned to that very
//! host, in a rollout that a person started, from a plan that another person had approved. For the late stop of a member that a
//! person left out that word of theirs stands in the assignment's place. A step that is repeated after a failover needs its
//! original assignment, and a report about the database.
//!
//! Source: the effect log against the lines of the audit that people get, followed by a chain of its own: each line's
//! digest is BLAKE3 over the line with the digest before it in that place. Not stronger: a line is taken from whoever
//! applied it first; that the others hold the same head is `same_log_same_state`.

use super::{
    Case, Invariant, Name,
    history::{is_late_stop, is_repair},
};
use crate::{
    watch::Seen,
    world::{EffectId, Fact},
};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("the audit's line does not follow from the one before it: {0}")]
    Chain(String),
    #[error("{by} lands on {site}, and the audit names no such assignment")]
    NoIntent { by: EffectId, site: String },
    #[error("{by}: the audit names nobody who started its rollout")]
    NoActor { by: EffectId },
    #[error("{by}: its plan was started by {actor}, and the audit names nobody else who approved it before")]
    NoApproval { by: EffectId, actor: String },
}

/// What the audit says of a rollout.
struct Started {
    actor: String,
    approved: bool,
}

#[derive(Default)]
pub struct AuditComplete {
    /// Digest of the last line.
    head: String,
    count: u64,
    /// Who approved a plan, by its hash.
    approvals: BTreeMap<String, Vec<String>>,
    /// By the index of the entry that started it.
    rollouts: BTreeMap<u64, Started>,
    /// To whom each attempt went, by rollout and step.
    assigned: BTreeMap<(String, String), Vec<String>>,
    /// Members that a person left out.
    left_out: BTreeSet<String>,
    database_observed: bool,
}

/// The digest in a line's last field, if it is the one that follows from the digest `before`.
fn follows(line: &str, before: &str) -> Option<String> {
    const FIELD: &str = "\"digest\":\"";
    let (rest, digest) = line.split_at_checked(line.rfind(FIELD)? + FIELD.len())?;
    let digest = digest.strip_suffix("\"}")?;
    let linked = format!("{rest}{before}\"}}");
    (blake3::hash(linked.as_bytes()).to_hex().as_str() == digest).then(|| digest.to_owned())
}

impl AuditComplete {
    fn read(&mut self, line: &str) -> Result<(), Broken> {
        let broken = || Broken::Chain(line.to_owned());
        let digest = follows(line, &self.head).ok_or_else(broken)?;
        let entry: Value = serde_json::from_str(line).map_err(|_| broken())?;
        self.count += 1;
        if entry["number"] != self.count {
            return Err(broken());
        }
        self.head = digest;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (about, actor) = (text(&entry["about"]), text(&entry["who"]["name"]));
        if entry["answer"] == "applied" {
            self.learn(&text(&entry["what"]), &about, actor, entry["index"].as_u64().unwrap_or_default());
        }
        Ok(())
    }

    fn learn(&mut self, what: &str, about: &str, actor: String, index: u64) {
        match what {
            "approve" => self.approvals.entry(about.to_owned()).or_default().push(actor),
            "apply" => {
                let plan = about.split(':').next().unwrap_or_default();
                let approved =
                    self.approvals.get(plan).is_some_and(|by| by.iter().any(|name| *name != actor));
                self.rollouts.insert(index, Started { actor, approved });
            }
            "database-observed" => self.database_observed = true,
            "exclude" => {
                let member = about.split(',').next().unwrap_or_default();
                self.left_out.insert(member.to_owned());
            }
            "auto-continue" => {
                self.left_out.extend(about.split_once(", without ").map(|(_, member)| member.to_owned()))
            }
            "assign" => {
                if let Some((step, rest)) = about.trim_start_matches("step ").split_once(" to ")
                    && let Some((member, rollout)) = rest.split_once(", rollout ")
                {
                    let key = (rollout.to_owned(), step.to_owned());
                    self.assigned.entry(key).or_default().push(member.to_owned());
                }
            }
            _ => {}
        }
    }

    fn check_effect(&self, by: &EffectId, site: &str) -> Result<(), Broken> {
        let attempts = self.assigned.get(&(by.rollout.to_string(), by.step.to_string()));
        let number = usize::try_from(by.attempt.0).unwrap_or(usize::MAX);
        let to = attempts.and_then(|attempts| attempts.get(number.checked_sub(1)?));
        let left_out = is_late_stop(by) && self.left_out.contains(site);
        let repeated = is_repair(by) && attempts.is_some() && self.database_observed;
        if !left_out && !repeated && to.is_none_or(|member| member != site) {
            return Err(Broken::NoIntent { by: by.clone(), site: site.to_owned() });
        }
        match self.rollouts.get(&by.rollout.0) {
            Some(started) if started.actor.is_empty() => Err(Broken::NoActor { by: by.clone() }),
            Some(started) if !started.approved => {
                Err(Broken::NoApproval { by: by.clone(), actor: started.actor.clone() })
            }
            Some(_) => Ok(()),
            None => Err(Broken::NoActor { by: by.clone() }),
        }
    }
}

impl Invariant for AuditComplete {
    fn name(&self) -> Name {
        Name::AuditComplete
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        for observation in case.seen {
            if let Seen::Audit { line } = &observation.seen {
                self.read(line)?;
            }
        }
        for line in case.lines {
            if let (Some(by), Some(site), Fact::Effect { .. }) = (&line.by, &line.site, &line.fact) {
                self.check_effect(by, site.as_str())?;
            }
        }
        Ok(())
    }
}
