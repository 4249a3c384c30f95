//! What one node knows, for a person who has to act without Lockkeeper: how things stand, which temporary changes are
//! open, and in which order they are reverted by hand.
//!
//! Knows the order and the captured values. The words of vendors come from [`Hands`], because no product is known here.

use crate::{
    ids::{DatabaseName, LogIndex, MemberName, RolloutId, StepId, Token},
    plan::{Action, ActionKind, ChangeKey, Plan, Step, StepValue, Target, Who},
    rollout::{
        Exclusion, Rollout, State,
        state::{Grant, GrantState, StepPhase},
    },
    view::{ChangeState, CurrentView, RolloutState, rollout_view},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Who knows the vendors' commands.
pub trait Hands {
    /// Lines that do an action; with the captured value to restore, if it settles something.
    fn act(&self, plan: &Plan, action: &Action, captured: Option<&str>) -> Vec<String>;
    /// Lines that lock the migrating node out.
    fn lock_out_migration(&self, plan: &Plan, database: &DatabaseName, token: Token) -> Vec<String>;
    /// Lines that stop what this step of this rollout has left running.
    fn stop_unit(&self, rollout: RolloutId, step: StepId) -> Vec<String>;
    /// Lines that restore a backup set.
    fn restore(&self, plan: &Plan, database: &DatabaseName, set: &str) -> Vec<String>;
}

/// The same log at two lengths: what the node knew to be committed, and everything it holds. What lies between may or
/// may not have been committed by the others, and what follows from it may or may not have been done.
#[derive(Debug, Clone, Copy)]
pub struct KnownLog<'a> {
    /// Certain.
    pub committed: &'a State,
    /// With the entries whose fate this node does not know.
    pub last: &'a State,
}

/// `emergency show --json`, the part that comes from the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sheet {
    /// The cluster's name; empty before `init`.
    pub cluster: String,
    /// Log time of the last entry that is known to be committed, unix ms.
    pub as_of: u64,
    /// Its index.
    pub applied: LogIndex,
    /// The last entry this node holds; beyond `applied` nothing is certain.
    pub held: LogIndex,
    /// Members that are left out: their applications must stay off.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub excluded: BTreeMap<MemberName, Exclusion>,
    pub rollout: Option<RolloutSheet>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutSheet {
    pub id: u64,
    /// Its plan's hash.
    pub plan: String,
    pub from: String,
    pub to: String,
    pub state: RolloutState,
    /// Settled steps of the present direction.
    pub done: u32,
    /// All of them.
    pub total: u32,
    /// When the point of no return was passed, unix ms.
    pub point_of_no_return: Option<u64>,
    /// Steps that agents had: their effects may still run on those hosts.
    pub current: Vec<CurrentView>,
    /// The latest migration attempt of each database.
    pub grants: Vec<GrantSheet>,
    /// Everything that may have to be reverted.
    #[serde(rename = "owed")]
    pub temporary_changes: Vec<ChangeSheet>,
    /// The rollback, in order. After the point of no return only after a restore of the whole backup.
    pub back: Vec<HandStep>,
    /// The rest of the way forward, in order.
    pub forward: Vec<HandStep>,
    pub backups: Vec<BackupSheet>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantSheet {
    pub database: String,
    pub member: String,
    pub token: String,
    /// `open`, `closing`, `closed`.
    pub state: String,
    /// Locks the migrating node out; empty for a closed attempt.
    pub hold_out: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeSheet {
    pub key: String,
    /// The value before.
    pub captured: String,
    /// The step that changed it.
    pub step: u32,
    /// Since when, unix ms.
    pub since: u64,
    /// `owed`; `perhaps` if this node cannot know whether it was changed or reverted: look before you act.
    pub state: ChangeState,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandStep {
    /// The plan's number.
    pub step: u32,
    pub what: String,
    /// On whose host.
    pub on: String,
    pub settles: Option<String>,
    /// For a shell there.
    pub lines: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSheet {
    pub database: String,
    /// Its directory.
    pub set: String,
    /// On whose host.
    pub on: String,
    /// BLAKE3 of its manifest.
    pub digest: String,
    /// The evidence that it can be restored; empty: it is not verified.
    pub proof: String,
    /// Restores it.
    pub lines: Vec<String>,
}

pub fn breakglass(known: KnownLog<'_>, hands: &dyn Hands) -> Sheet {
    let committed = known.committed;
    // A rollout that began or ended in the uncertain part is shown as well: too much is seen, never too little.
    let shown = known.last.rollout.as_ref().or(committed.rollout.as_ref());
    // Likewise for who is left out.
    let excluded = committed.excluded.iter().chain(&known.last.excluded);
    Sheet {
        excluded: excluded.map(|(member, exclusion)| (member.clone(), exclusion.clone())).collect(),
        cluster: committed.group.as_ref().map(|g| g.name.to_string()).unwrap_or_default(),
        as_of: committed.time.0,
        applied: committed.applied,
        held: known.last.applied.max(committed.applied),
        rollout: shown.map(|rollout| sheet(known, rollout, hands)),
    }
}

fn sheet(known: KnownLog<'_>, rollout: &Rollout, hands: &dyn Hands) -> RolloutSheet {
    let view = rollout_view(rollout);
    let plan = &rollout.plan;
    let temporary_changes = change_sheets(known, rollout);
    let hand = |step: &Step, captured: Option<&str>| HandStep {
        step: step.id.0,
        what: format!("{} {}", step.action.kind(), step.target),
        on: on(rollout, step),
        settles: step.settles.as_ref().map(ToString::to_string),
        lines: lines(rollout, step, captured, hands),
    };
    let captured = |key: &Option<ChangeKey>| {
        let key = key.as_ref()?;
        temporary_changes.iter().find(|o| o.key == key.0).map(|o| o.captured.as_str())
    };
    // From the point of no return any member may have the new release. Switching one that has not does no harm.
    let switches =
        |step: &&Step| step.action.kind() == ActionKind::SwitchRelease && rollout.no_return().is_some();
    let reverts =
        plan.undo.iter().filter_map(|step| captured(&step.settles).map(|value| hand(step, Some(value))));
    let back = plan.restore.iter().filter(switches).map(|step| hand(step, None)).chain(reverts).collect();
    // By hand the tool enters by a way of its own, also where Lockkeeper had admitted the migrating node.
    let is_left = |step: &Step| !rollout.is_settled(step.id);
    let lets_in = |step: &Step| {
        let upgrades = |s: &&Step| s.action.kind() == ActionKind::UpgradeDatabase && s.target == step.target;
        step.action.kind() == ActionKind::AdmitMigration
            && plan.steps.iter().find(upgrades).is_some_and(is_left)
    };
    let forward = plan
        .steps
        .iter()
        .filter(|step| is_left(step) || lets_in(step))
        .map(|step| hand(step, captured(&step.settles)))
        .collect();
    RolloutSheet {
        id: view.id,
        plan: view.plan,
        from: view.from,
        to: view.to,
        state: view.state,
        done: view.done,
        total: view.total,
        point_of_no_return: view.point_of_no_return,
        current: view.current,
        grants: grants(rollout, hands),
        back,
        forward,
        backups: backups(rollout, hands),
        temporary_changes,
    }
}

/// The upgrade whose first start may still be in service, with its database and its migration
/// attempt.
fn stay(rollout: &Rollout) -> Option<(StepId, &DatabaseName, &Grant)> {
    rollout.plan.steps.iter().find_map(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) if upgrade.stays() && rollout.is_tried(step.id) => {
            Some((step.id, &upgrade.database, rollout.grants.get(&upgrade.database)?))
        }
        _ => None,
    })
}

/// No service manager knows of a first start that stays, so it is stopped before its member's service is worked.
fn lines(rollout: &Rollout, step: &Step, captured: Option<&str>, hands: &dyn Hands) -> Vec<String> {
    let usual = || hands.act(&rollout.plan, &step.action, captured);
    let Some((upgrade, database, grant)) = stay(rollout) else { return usual() };
    match &step.action {
        Action::StopService(service) | Action::StartService(service) if service.member == grant.member => {
            [hands.stop_unit(rollout.id, upgrade), usual()].concat()
        }
        Action::CloseGrant(_) if step.ends_stay => {
            hands.lock_out_migration(&rollout.plan, database, grant.token)
        }
        _ => usual(),
    }
}

/// What comes before a restore where a first start may have stayed.
fn end_stay(rollout: &Rollout, hands: &dyn Hands) -> Vec<String> {
    let Some((upgrade, database, grant)) = stay(rollout) else { return Vec::new() };
    let (stop, out) = (
        hands.stop_unit(rollout.id, upgrade),
        hands.lock_out_migration(&rollout.plan, database, grant.token),
    );
    [vec![format!("# first on {}:", grant.member)], stop, vec!["# then here:".to_owned()], out].concat()
}

/// Changes that are unreverted in the committed state, or with the entries that this node has beyond it.
fn change_sheets(known: KnownLog<'_>, rollout: &Rollout) -> Vec<ChangeSheet> {
    let of = |state: &State, key: &ChangeKey| {
        let same = state.rollout.as_ref().filter(|r| r.id == rollout.id)?;
        Some(same.temporary_changes.get(key)?.state.is_open())
    };
    let all = known.committed.rollout.as_ref().filter(|r| r.id == rollout.id).map(|r| &r.temporary_changes);
    let mut keys: Vec<_> = rollout.temporary_changes.iter().chain(all.into_iter().flatten()).collect();
    keys.sort_by_key(|(key, _)| *key);
    keys.dedup_by_key(|(key, _)| *key);
    keys.into_iter()
        .filter_map(|(key, change)| {
            let (certain, held) = (of(known.committed, key), of(known.last, key));
            let state = match (certain.unwrap_or(false), held.unwrap_or(false)) {
                (true, true) => ChangeState::ToRevert,
                (true, false) | (false, true) => ChangeState::Perhaps,
                (false, false) => return None,
            };
            Some(ChangeSheet {
                key: key.to_string(),
                captured: change.captured.clone(),
                step: change.step.0,
                since: change.since.0,
                state,
            })
        })
        .collect()
}

fn on(rollout: &Rollout, step: &Step) -> String {
    let executor = || {
        let committed = step.target.shared().and_then(|shared| rollout.executors.get(&shared));
        committed.map_or_else(|| "an executor's".to_owned(), ToString::to_string)
    };
    match (&step.who, &step.target) {
        (Who::Member(member), _) | (_, Target::Member(member)) => member.to_string(),
        (Who::MigratingNode(database), _) => rollout
            .grants
            .get(database)
            .map_or_else(|| "one member's".to_owned(), |grant| grant.member.to_string()),
        (
            Who::Executor | Who::ExecutorNotMigrating,
            Target::Balancer(..) | Target::Database(_) | Target::Maintenance(_),
        ) => executor(),
    }
}

fn grants(rollout: &Rollout, hands: &dyn Hands) -> Vec<GrantSheet> {
    let word = |state| match state {
        GrantState::Open => "open",
        GrantState::Closing => "closing",
        GrantState::Closed => "closed",
    };
    rollout
        .grants
        .iter()
        .map(|(database, grant)| GrantSheet {
            database: database.to_string(),
            member: grant.member.to_string(),
            token: grant.token.to_string(),
            state: word(grant.state).to_owned(),
            hold_out: match grant.state {
                GrantState::Open | GrantState::Closing => {
                    hands.lock_out_migration(&rollout.plan, database, grant.token)
                }
                GrantState::Closed => Vec::new(),
            },
        })
        .collect()
}

fn backups(rollout: &Rollout, hands: &dyn Hands) -> Vec<BackupSheet> {
    let output = |database: &DatabaseName, value: StepValue| {
        rollout.outputs.get(&value.of(database)).cloned().unwrap_or_default()
    };
    let done = |wanted: fn(&Action) -> Option<&DatabaseName>, database: &DatabaseName| {
        let step = rollout.plan.steps.iter().find(|s| wanted(&s.action) == Some(database))?;
        match &rollout.record(step.id)?.phase {
            StepPhase::Done { member, evidence, .. } => Some((member.to_string(), evidence.clone())),
            StepPhase::Pending
            | StepPhase::Assigned { .. }
            | StepPhase::Failed { .. }
            | StepPhase::NotNeeded => None,
        }
    };
    let taken: fn(&Action) -> Option<&DatabaseName> =
        |action| if let Action::Backup(act) = action { Some(&act.database) } else { None };
    let proven: fn(&Action) -> Option<&DatabaseName> =
        |action| if let Action::ProveBackup(act) = action { Some(&act.database) } else { None };
    rollout
        .plan
        .targets
        .databases
        .keys()
        .filter_map(|database| {
            let (on, _) = done(taken, database)?;
            let set = output(database, StepValue::BackupSet);
            let lines = [end_stay(rollout, hands), hands.restore(&rollout.plan, database, &set)].concat();
            let proof = done(proven, database).map(|(_, evidence)| evidence).unwrap_or_default();
            Some(BackupSheet {
                database: database.to_string(),
                digest: output(database, StepValue::BackupDigest),
                set,
                on,
                proof,
                lines,
            })
        })
        .collect()
}
