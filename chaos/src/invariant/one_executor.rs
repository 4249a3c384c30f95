//! Only one agent at a time works a shared target, a balancer or a database: the one that the group named last. Who was
//! frozen in front of its effect and goes on after a hand-over changes nothing.
//!
//! Source: the log of effects where they land, over all hosts, against the history's lines that name executors. The
//! migrating node works in the database too; that is `one_upgrader`'s. Not stronger: a statement that was under way to
//! the database when its sender was lost is decided by the token it finds there, which `token_monotone` watches. After
//! an automatic rollback has begun, a late backup or its verification changes nothing that anybody uses.

use super::{
    Case, Invariant, Name,
    history::{self, Decision, Told},
};
use crate::world::{EffectId, Fact};
use lockkeeper_core::{ids::MemberName, plan::ActionKind};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, thiserror::Error)]
#[error("{by} lands from {member}, but {executor} works that target")]
struct Broken {
    by: EffectId,
    member: MemberName,
    executor: String,
}

#[derive(Default)]
pub struct OneExecutor {
    /// By shared target who works it.
    named: BTreeMap<String, String>,
    late: BTreeSet<EffectId>,
    goes_back: bool,
}

/// The target, if it is shared and the step is not the migrating node's own.
fn worked(by: &EffectId) -> Option<String> {
    match by.kind {
        ActionKind::CreateLogin | ActionKind::UpgradeDatabase => None,
        _ => by.target.shared().map(|target| target.to_string()),
    }
}

impl Invariant for OneExecutor {
    fn name(&self) -> Name {
        Name::OneExecutor
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        for line in history::lines(case) {
            match line.told {
                Told::Executor { member, of } => drop(self.named.insert(of.to_owned(), member.to_owned())),
                Told::Started => self.goes_back = false,
                Told::Decided(Decision::Automatic) => self.goes_back = true,
                _ => {}
            }
        }
        for line in case.lines {
            let (Some(by), Some(member)) = (&line.by, &line.site) else { continue };
            match line.fact {
                Fact::Late { .. } => drop(self.late.insert(by.clone())),
                _ if self.goes_back && matches!(by.kind, ActionKind::Backup | ActionKind::ProveBackup) => {}
                Fact::Effect { changed: true } if !self.late.contains(by) && !history::is_repair(by) => {
                    let Some(target) = worked(by) else { continue };
                    let executor = self.named.get(&target).map_or("nobody", String::as_str);
                    if executor != member.as_str() {
                        let (by, member, executor) = (by.clone(), member.clone(), executor.to_owned());
                        return Err(Broken { by, member, executor }.into());
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
