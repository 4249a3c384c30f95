//! `rollback --dry-run`: what a rollback would do and lose.

use crate::{
    cluster::BackupMethod,
    identity::Right,
    ids::{DatabaseName, MemberName, RolloutId},
    observe::{FileFacts, HostFacts, RollbackQuery, WrittenRows},
    plan::{Action, Direction, Who},
    rollout::{
        Rollout, State, StepPhase, Stop,
        other_writes::OtherWrites,
        rollback::{Method, approval_subject},
    },
    time::LogTime,
    tree::name::listed,
    version::Version,
    view::RolloutState,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// `rollback --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollbackView {
    pub rollout: RolloutId,
    pub state: RolloutState,
    /// When it ended, if it has.
    pub ended: Option<LogTime>,
    pub from: Version,
    pub to: Version,
    pub method: Method,
    pub backups: BTreeMap<DatabaseName, BackupView>,
    /// Whether data may be lost: a database has been open or written to since its backup, or files of the site are set aside.
    pub loses_data: bool,
    /// Whether that is so only because of files.
    #[serde(default)]
    pub only_files: bool,
    /// What becomes of each member's files. Empty if the members were not asked.
    #[serde(default)]
    pub files: BTreeMap<MemberName, FileFacts>,
    /// Whether the rollout goes back already.
    pub begun: bool,
    /// Whether a migration has to end first.
    pub migrating: bool,
    pub approvals_needed: u32,
    pub approved_by: Vec<String>,
    /// What would stop it with users out.
    pub problems: Vec<String>,
    /// Whether the current cluster file is not the one whose commands it runs.
    pub cluster_file_changed: bool,
}

impl RollbackView {
    /// Whether writes to a database may be lost.
    pub const fn loses_rows(&self) -> bool {
        self.loses_data && !self.only_files
    }

    /// What becomes of files, a sentence each. Only this says of a switch or a restore that no data is lost.
    pub fn about_files(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (member, files) in &self.files {
            for (paths, what) in [
                (&files.put_back, "Files that the migration wrote are put back"),
                (&files.set_aside, "SET ASIDE, not deleted: the old release will not see these changes"),
            ] {
                lines.extend((!paths.is_empty()).then(|| format!("{what} on {member}: {}.", listed(paths))));
            }
            lines.extend((files.more > 0).then(|| format!("{member} has {} further paths.", files.more)));
            lines
                .extend(files.unknown.iter().map(|why| format!("Not known about files on {member}: {why}.")));
        }
        let all_stay =
            self.files.values().all(|files| files.set_aside.is_empty() && files.unknown.is_empty());
        if all_stay && !self.files.is_empty() {
            let loss = if self.loses_data { "" } else { "; no data is lost" };
            lines.push(format!("The site's own files stay as they are{loss}."));
        }
        lines
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupView {
    pub taken: LogTime,
    pub host: MemberName,
    /// What a restore of it would lose now.
    pub lost: WrittenRows,
    /// Whether the newer database is kept beside the restored one.
    pub keeps_newer: bool,
}

/// What `member` is asked; none if the rollback needs nothing of it, or has begun.
pub fn rollback_query(state: &State, rollout: &Rollout, member: &MemberName) -> Option<RollbackQuery> {
    let (steps, restores) = match rollout.rollback_method() {
        Method::Restore if rollout.way() == Direction::Forward => (&rollout.plan.restore, true),
        Method::SwitchBack => (&rollout.plan.undo, false),
        Method::Restore | Method::Abort => return None,
    };
    let own = Who::Member(member.clone());
    let keeps = |database: &DatabaseName| restores && rollout.keeper(database) == Some(member);
    let releases = steps.iter().filter_map(|step| match &step.action {
        Action::SwitchRelease(switch) if step.who == own => Some(switch),
        _ => None,
    });
    let files = rollout.plan.steps.iter().filter_map(|step| match &step.action {
        Action::CopyFiles(copy) if !copy.ahead && keeps(&copy.database) => Some(copy.from.clone()),
        _ => None,
    });
    let mut databases = rollout.plan.targets.databases.clone();
    databases.retain(|name, _| keeps(name));
    for (name, spec) in databases.iter_mut().filter(|_| rollout.status().is_final()) {
        if let Some(now) = state.config.as_ref().and_then(|config| config.spec.databases.get(name)) {
            spec.instances.clone_from(&now.instances);
        }
    }
    let needed = !databases.is_empty() || rollout.plan.bound.members.contains_key(member);
    let outputs = if databases.is_empty() { BTreeMap::new() } else { rollout.outputs.clone() };
    (needed && !rollout.excluded.has(member)).then(|| RollbackQuery {
        releases: releases.clone().filter_map(|switch| switch.release.as_deref().cloned()).collect(),
        switch: releases.clone().find(|switch| switch.release.is_none()).cloned(),
        rollout: Some(rollout.id),
        migrated: rollout.grants.values().any(|grant| grant.member == *member),
        directories: releases
            .filter(|switch| switch.release.is_none())
            .map(|switch| switch.directory.clone())
            .chain(files)
            .collect(),
        databases,
        outputs,
    })
}

fn files(
    rollout: &Rollout,
    answers: &BTreeMap<MemberName, Result<HostFacts, String>>,
) -> BTreeMap<MemberName, FileFacts> {
    let members = answers.iter().filter(|(member, _)| rollout.plan.bound.members.contains_key(*member));
    let files = members.map(|(member, answer)| {
        let told = answer.as_ref().ok().and_then(|facts| facts.rollback.as_ref()?.files.clone());
        (member.clone(), told.unwrap_or_else(|| FileFacts::unknown("its agent did not report on them")))
    });
    let mut files: BTreeMap<_, _> = files.collect();
    for step in &rollout.plan.steps {
        if let Action::CopyFiles(copy) = &step.action
            && !copy.ahead
            && let Some(keeper) = rollout.keeper(&copy.database)
            && rollout.was_opened(&copy.database)
            && !files.is_empty()
        {
            files.entry(keeper.clone()).or_default().set_aside.push(copy.to.clone());
        }
    }
    files
}

/// `answers` are those to [`rollback_query`], with each member's installed version.
pub fn rollback(
    state: &State,
    rollout: &Rollout,
    answers: &BTreeMap<MemberName, Result<HostFacts, String>>,
) -> RollbackView {
    let (plan, method) = (&rollout.plan, rollout.rollback_method());
    let ended = if let Some(Stop::Ended { at }) = rollout.stop { Some(at) } else { None };
    let backups = plan.steps.iter().filter(|_| method == Method::Restore).filter_map(|step| {
        let (Action::Backup(backup), StepPhase::Done { member, began, .. }) =
            (&step.action, rollout.phase(step.id)?)
        else {
            return None;
        };
        let counted =
            || answers.get(member)?.as_ref().ok()?.rollback.as_ref()?.written.get(&backup.database).cloned();
        let none = WrittenRows { rows: Some(0), ..WrittenRows::default() };
        let database = &backup.database;
        let others = rollout.other_writes(database);
        let lost = if rollout.is_exposed(database) || matches!(others, Some(OtherWrites::Seen(_))) {
            WrittenRows::default()
        } else if rollout.may_lose_rows(database) {
            counted().unwrap_or_default()
        } else {
            // The host also counts during the lockout, once the migration has ended.
            counted().filter(|_| others.is_some()).unwrap_or(none)
        };
        let keeps_newer =
            plan.targets.databases.get(&backup.database)?.backup_method != BackupMethod::Snapshot;
        Some((backup.database.clone(), BackupView { keeps_newer, taken: *began, host: member.clone(), lost }))
    });
    // What users write after a restore stays.
    let is_restored = |database: &DatabaseName| {
        rollout.way() == Direction::Restore
            && plan.restore.iter().any(|step| {
                matches!(&step.action, Action::RestoreDatabase(restore) if restore.database == *database)
                    && rollout.is_done(step.id)
            })
    };
    let backups: BTreeMap<_, _> = backups.filter(|(database, _)| !is_restored(database)).collect();
    let mut problems = Vec::new();
    for (member, answer) in answers {
        match answer {
            Ok(facts) => {
                problems.extend(
                    facts
                        .rollback
                        .iter()
                        .flat_map(|facts| &facts.problems)
                        .map(|text| format!("{member}: {text}")),
                );
                problems
                    .extend(facts.late.iter().map(|late| format!("{member} could not check {late} in time")));
                let known =
                    |found: &&String| [&plan.from, &plan.to].iter().any(|version| version.as_str() == *found);
                let other = facts.version.iter().flatten().find(|found| ended.is_some() && !known(found));
                problems.extend(other.map(|found| format!("{member} now has {found}, not {}", plan.to)));
            }
            Err(why) => {
                problems.push(format!("{member} does not answer, and would have to be excluded: {why}"))
            }
        }
    }
    let files = files(rollout, answers);
    let loses_rows = backups
        .iter()
        .any(|(database, backup)| rollout.may_lose_rows(database) || backup.lost.rows != Some(0));
    let loses_files = files.values().any(|files| !files.set_aside.is_empty());
    let (subject, policy) = approval_subject(state, rollout);
    let signed = state.approvals.get(&subject).into_iter().flatten().map(|approval| &approval.actor);
    let signed = signed
        .filter(|by| state.trust.role_within(&by.name, by.role).is_some_and(|role| role.may(Right::Approve)));
    RollbackView {
        rollout: rollout.id,
        state: RolloutState::from(&rollout.status()),
        ended,
        from: plan.to.clone(),
        to: plan.from.clone(),
        method,
        loses_data: loses_rows || loses_files,
        only_files: loses_files && !loses_rows,
        files,
        backups,
        begun: ended.is_none() && rollout.way() != Direction::Forward,
        migrating: method == Method::Restore && rollout.is_migrating(),
        approvals_needed: if ended.is_some() { policy.approvals } else { 0 },
        approved_by: signed.map(|by| by.name.clone()).collect(),
        problems,
        cluster_file_changed: state
            .config
            .as_ref()
            .is_some_and(|config| config.digest.0 != plan.bound.cluster_digest),
    }
}
