//! `rollback --dry-run`: what a rollback would do and lose.

mod loss;

pub use loss::{DatabaseLoss, ShownLoss};

use crate::{
    carry::{CarryReport, Consent},
    cluster::BackupMethod,
    identity::Right,
    ids::{DatabaseName, MemberName, RolloutId},
    observe::{FileFacts, HostFacts, RollbackQuery, WrittenRows},
    plan::{Action, Direction, Who},
    rollout::{
        Rollout, State, StepPhase, Stop, exempt,
        other_writes::OtherWrites,
        reinstate::waits_for_consent,
        rollback::{Method, approval_subject},
    },
    time::LogTime,
    tree::name::listed,
    version::Version,
    view::RolloutState,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How many tables or columns a preview names; `--json` has all.
pub const TABLES_SHOWN: usize = 15;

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
    /// Whether data may be lost: writes that a database cannot keep, or files of the site that are set aside.
    pub loses_data: bool,
    /// Whether that is so only because of files.
    #[serde(default)]
    pub only_files: bool,
    /// What a confirmation of this preview accepts. Agents older than feature level 11 do not say.
    #[serde(default)]
    pub loss: Option<ShownLoss>,
    /// Whether a host is still finding out what can be kept. Ask again.
    #[serde(default)]
    pub pending: bool,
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

    /// What a confirmation tells an agent that does not know [`RollbackView::loss`].
    pub fn accepts_any_loss(&self) -> bool {
        self.loses_rows() && self.backups.values().all(|backup| backup.carry.is_none())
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
    /// What becomes of later writes, if the rollback keeps them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub carry: Option<CarryReport>,
    /// Why that is not known, although it tries to. Then all may be lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub carry_unknown: Option<String>,
}

impl BackupView {
    /// What becomes of later writes: sentences, each with whether it tells of a loss, and its items. Empty if they are discarded.
    pub fn about_writes(&self) -> Vec<(String, bool, Vec<String>)> {
        let Some(report) = &self.carry else {
            let unknown = self.carry_unknown.iter();
            return unknown
                .map(|why| (format!("All later writes may be LOST: {why}."), true, Vec::new()))
                .collect();
        };
        if report.unmodified {
            return vec![(
                "The migration changed nothing; the database stays as it is.".to_owned(),
                false,
                Vec::new(),
            )];
        }
        let name = |name: &String| name.escape_debug().to_string().replace("\\\"", "\"");
        let first = |mut items: Vec<String>| {
            let more = items.split_off(items.len().min(TABLES_SHOWN)).len();
            items.extend((more > 0).then(|| format!("and {more} more")));
            items
        };
        let none = if report.loses_rows() { "" } else { "; no rows are lost" };
        let mut parts =
            vec![(format!("Later writes are kept: {} so far{none}.", report.kept_rows()), false, Vec::new())];
        if report.loses_rows() {
            let tables = report.lost.iter().map(|(table, lost)| {
                let rows = match lost.rows {
                    Some(1) => "1 row".to_owned(),
                    Some(rows) => format!("{rows} rows"),
                    None => "an unknown number of rows".to_owned(),
                };
                let why = Vec::from_iter(lost.reasons.iter().map(|reason| reason.text())).join("; ");
                format!("{rows} of {}: {why}", name(table))
            });
            parts.push((
                "LOST, and kept only in the failed database:".to_owned(),
                true,
                first(tables.collect()),
            ));
        }
        if !report.new_columns.is_empty() {
            let columns = first(report.new_columns.iter().map(name).collect());
            parts.push((
                "Values in these new columns stay only in the failed database:".to_owned(),
                false,
                columns,
            ));
        }
        parts
    }
}

/// Whether a restore that keeps later writes is past the point at which more consent could matter.
fn is_carrying(rollout: &Rollout, database: &DatabaseName) -> bool {
    rollout.way() == Direction::Restore
        && rollout.would_keep_writes(database)
        && !rollout.may_lose_other_writes(database)
        && rollout.plan.restore_step(database).is_some_and(|step| rollout.may_have_acted(step))
}

/// Whether the keeper of its backup is asked what a database would keep.
fn asks_to_carry(rollout: &Rollout, database: &DatabaseName) -> bool {
    rollout.would_keep_writes(database)
        && !rollout.may_lose_other_writes(database)
        && !is_carrying(rollout, database)
}

/// What `member` is asked; none if the rollback needs nothing of it. Once that has begun, it is asked only what would be lost.
pub fn rollback_query(state: &State, rollout: &Rollout, member: &MemberName) -> Option<RollbackQuery> {
    let (steps, restores) = match rollout.rollback_method() {
        Method::Restore if rollout.way() == Direction::Forward => (&rollout.plan.restore[..], true),
        Method::Restore => (&[][..], true),
        Method::SwitchBack => (&rollout.plan.undo[..], false),
        Method::Abort => return None,
    };
    let has_begun = restores && rollout.way() != Direction::Forward;
    let own = Who::Member(member.clone());
    let is_open = |database: &DatabaseName| {
        !rollout.is_restored(database) && (asks_to_carry(rollout, database) || waits_for_consent(rollout))
    };
    let keeps = |database: &DatabaseName| {
        restores && rollout.keeper(database) == Some(member) && (!has_begun || is_open(database))
    };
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
    let needed = !databases.is_empty() || (!has_begun && rollout.plan.bound.members.contains_key(member));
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
        keeping: databases.keys().filter(|database| asks_to_carry(rollout, database)).cloned().collect(),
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

/// A report as the rows that are lost.
fn lost_rows(rollout: &Rollout, database: &DatabaseName, report: &CarryReport) -> WrittenRows {
    let exempt = Consent { exempt: exempt::tables(rollout, database), ..Consent::default() };
    let rows: Option<u64> = report.lost.values().map(|lost| lost.rows).sum();
    WrittenRows {
        rows: rows.filter(|_| report.more_tables == 0),
        all_exempt: report.loses_rows() && exempt.exceeded_by(report).is_none(),
        tables: report.lost.iter().filter_map(|(table, lost)| Some((table.clone(), lost.rows?))).collect(),
    }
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
        let facts = answers.get(member).and_then(|answer| answer.as_ref().ok()?.rollback.as_ref());
        let database = &backup.database;
        let counted = || facts?.written.get(database).cloned();
        let none = WrittenRows { rows: Some(0), ..WrittenRows::default() };
        let others = rollout.other_writes(database);
        let carry = rollout.would_keep_writes(database).then(|| match facts {
            _ if rollout.may_lose_other_writes(database) => {
                Err("others have written during the lockout".to_owned())
            }
            Some(facts) if let Some(told) = facts.carry.get(database) => told.clone(),
            Some(facts) if facts.pending => Err(format!("{member} is still finding out what can be kept")),
            Some(_) | None => Err(format!("{member} has not said what can be kept")),
        });
        let lost = if rollout.is_exposed(database) || matches!(others, Some(OtherWrites::Seen(_))) {
            WrittenRows::default()
        } else if let Some(Ok(report)) = &carry {
            lost_rows(rollout, database, report)
        } else if rollout.may_lose_rows(database) {
            counted().unwrap_or_default()
        } else {
            // The host also counts during the lockout, once the migration has ended.
            counted().filter(|_| others.is_some()).unwrap_or(none)
        };
        let view = BackupView {
            keeps_newer: plan.targets.databases.get(database)?.backup_method != BackupMethod::Snapshot,
            taken: *began,
            host: member.clone(),
            lost,
            carry_unknown: carry.clone().and_then(Result::err),
            carry: carry.and_then(Result::ok),
        };
        Some((database.clone(), view))
    });
    // What users write after a restore stays.
    let backups: BTreeMap<_, _> = backups
        .filter(|(database, _)| !rollout.is_restored(database) && !is_carrying(rollout, database))
        .collect();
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
    let files = if rollout.way() == Direction::Restore { BTreeMap::new() } else { files(rollout, answers) };
    let losses = backups.iter().filter_map(|(database, backup)| {
        let loses_all =
            backup.carry_unknown.is_some() || rollout.may_lose_rows(database) || backup.lost.rows != Some(0);
        let loss = backup.carry.as_ref().map_or(loses_all.then_some(DatabaseLoss::All), DatabaseLoss::of);
        Some((database.clone(), loss?))
    });
    let losses: BTreeMap<_, _> = losses.collect();
    let loses_rows = !losses.is_empty();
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
        loss: Some(ShownLoss { databases: losses, files: loses_files }),
        pending: answers
            .values()
            .flatten()
            .any(|facts| facts.rollback.as_ref().is_some_and(|facts| facts.pending)),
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
