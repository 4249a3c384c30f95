//! Checks every entry of a log with books of its own. Shares nothing with `apply`.

use lockkeeper_core::rollout::automatic::Recourse;
use lockkeeper_core::{
    cluster::OnUpgraderLoss,
    ids::{DatabaseName, MemberName, StepId, Token},
    plan::{Action, ActionKind, Direction, Step, StepValue, Target},
    rollout::{Command, OutcomeResult, Reply, Rollout, State, Status, StepPhase, state::GrantState},
};
use std::collections::{BTreeMap, BTreeSet};

/// Watches a log go by and checks every entry. Keeps its own books.
#[derive(Default)]
pub struct Oracle {
    tokens: BTreeMap<DatabaseName, Token>,
    upgrades_done: BTreeMap<DatabaseName, u32>,
    running: BTreeMap<DatabaseName, (MemberName, Token)>,
    aborted: bool,
    no_return: bool,
    restoring: bool,
    accepted: Option<u64>,
    /// Whether `restore` has ordered that later writes are discarded.
    discards: bool,
    /// What closing the last migration attempt read.
    left: BTreeMap<DatabaseName, Option<String>>,
    /// Databases whose tool was started under the last migration attempt.
    tried: BTreeSet<DatabaseName>,
    /// Databases whose backup goes back before their next migration attempt, with the node of the
    /// last one.
    renewed: BTreeMap<DatabaseName, MemberName>,
    /// Databases whose backup is back, with no migration attempt since.
    back: BTreeSet<DatabaseName>,
    excluded: BTreeSet<MemberName>,
    /// Whose application is stopped, by the rollout's or another agent's word or a person's.
    stopped: BTreeSet<MemberName>,
    /// Whose first start was left its login.
    stayed: Option<MemberName>,
    /// The same of the last finished rollout, which a rollback opens again.
    stayed_last: Option<MemberName>,
    /// Whether that login still gets in.
    has_login: bool,
}

impl Oracle {
    pub fn verify(&mut self, before: &State, command: &Command, reply: &Reply, after: &State) {
        if let Reply::Rejected(_) = reply {
            let (mut a, mut b) = (before.clone(), after.clone());
            for state in [&mut a, &mut b] {
                state.applied = Default::default();
                state.time = Default::default();
                state.audit = Default::default();
                state.requests.clear();
            }
            assert_eq!(a, b, "a rejected command changed something: {command:?}");
            return;
        }
        let Some(rollout) = after.rollout.as_ref().or(before.rollout.as_ref()) else { return };
        match command {
            Command::Elect { database, member, .. } => {
                let token = rollout.grants[database].token;
                assert!(self.tokens.get(database).is_none_or(|old| *old < token), "token_monotone");
                assert!(
                    !self.running.contains_key(database),
                    "one_upgrader: a second grant while one is open"
                );
                assert!(!self.renewed.contains_key(database), "a grant before the set is back");
                self.no_further_grant_when_touched(rollout, database);
                self.back.remove(database);
                self.tokens.insert(database.clone(), token);
                self.running.insert(database.clone(), (member.clone(), token));
            }
            Command::Assign { step, member, .. } => self.assigned(before, rollout, *step, member),
            Command::Outcome { attempt, result } => {
                let Some(step) = rollout.step(attempt.step) else { return };
                if let (Action::UpgradeDatabase(a), OutcomeResult::Done { .. }) = (&step.action, result) {
                    // Once the migration attempt of a lost node is closed its database is checked, and its own late word
                    // changes nothing.
                    let settled =
                        |state: &State| state.rollout.as_ref().is_some_and(|r| r.is_settled(step.id));
                    if settled(after) && !settled(before) {
                        let count = self.upgrades_done.entry(a.database.clone()).or_default();
                        *count += 1;
                        assert!(*count <= 1, "one_upgrader: a second success");
                    }
                }
                if let (Action::StopService(a), OutcomeResult::Done { .. }) = (&step.action, result) {
                    self.stopped.insert(a.member.clone());
                }
                if let (Action::CloseGrant(a), OutcomeResult::Done { outputs, .. }) = (&step.action, result) {
                    let migrating_node =
                        self.running.remove(&a.database).map(|(migrating_node, _)| migrating_node);
                    if migrating_node.is_some() && outputs.contains_key(&StepValue::StayLogin.of(&a.database))
                    {
                        (self.stayed, self.has_login) = (migrating_node, true);
                    }
                    self.has_login &= !step.ends_stay;
                    let left = outputs.get(&StepValue::SchemaFound.of(&a.database)).cloned();
                    // A tool that reports success and leaves the schema as it was has not succeeded.
                    if left.as_deref() == Some(super::drive::BEFORE) {
                        self.upgrades_done.remove(&a.database);
                    }
                    self.left.insert(a.database.clone(), left);
                }
                if let (Action::RestoreDatabase(a), OutcomeResult::Done { outputs, .. }) =
                    (&step.action, result)
                {
                    let read = outputs.get(&StepValue::SchemaFound.of(&a.database)).cloned();
                    if read.as_deref() == Some(super::drive::BEFORE) {
                        self.upgrades_done.remove(&a.database);
                        self.renewed.remove(&a.database);
                        self.back.insert(a.database.clone());
                    }
                    self.left.insert(a.database.clone(), read);
                }
            }
            Command::LateStop { member } => drop(self.stopped.insert(member.clone())),
            Command::Recover { lost, .. } => self.stopped.extend(lost.iter().cloned()),
            Command::Exclude { member, powered_off, .. } => {
                if *powered_off {
                    self.stopped.insert(member.clone());
                }
                assert!(
                    self.running.values().all(|(migrating_node, _)| migrating_node != member),
                    "a holder is left out"
                );
                self.excluded.insert(member.clone());
            }
            Command::Abort { .. } => {
                assert!(!self.no_return, "no_silent_way_back: abort past the point of no return");
                self.aborted = true;
            }
            Command::Takeover { database, restore_first: true, .. } => self.renews(rollout, database),
            // The node was lost before any migration began, so there is nothing to take back.
            Command::Regrant { database, .. } if !self.no_return && self.is_at_target(rollout, database) => {}
            Command::Regrant { database, .. } if self.is_touched(rollout, database) => {
                assert_eq!(rollout.plan.policy.on_upgrader_loss, OnUpgraderLoss::RestoreAndRegrant);
                self.renews(rollout, database);
            }
            Command::Restore { accept_loss, .. } => {
                self.renewed.clear();
                if before.rollout.is_none() {
                    (self.stayed, self.no_return) = (self.stayed_last.take(), rollout.no_return().is_some());
                }
                assert!(self.no_return, "a restore before the point of no return");
                assert!(self.running.is_empty(), "a restore with a holder that is not proven out");
                self.restoring = true;
                (self.accepted, self.discards) = (accept_loss.or(self.accepted), true);
            }
            Command::AutoRollback { .. }
                if after.rollout.as_ref().is_some_and(|r| r.automatic.cause.is_some()) =>
            {
                assert!(!rollout.plan.policy.on_failure.is_halt(), "no_silent_way_back: no such policy");
                assert!(!self.no_return || self.running.is_empty(), "a restore beside a migration");
                (self.restoring, self.aborted) = (self.no_return, !self.no_return);
            }
            Command::AutoContinue { recourse: Recourse::Exclude(member), .. } => {
                assert!(self.running.values().all(|(node, _)| node != member), "a holder is left out");
                self.excluded.insert(member.clone());
            }
            Command::AutoContinue { recourse: Recourse::Include(member), .. } => {
                assert!(self.excluded.remove(member), "a member returns that was not left out");
            }
            Command::AutoContinue { recourse: Recourse::Reinstate, .. } | Command::Resume
                if self.restoring && rollout.way() == Direction::Forward =>
            {
                assert!(self.back.is_empty(), "the new release starts on a restored database");
                (self.restoring, self.no_return, self.accepted) = (false, true, None);
            }
            Command::AutoReopen { .. } => {
                assert!(!rollout.plan.policy.on_failure.is_halt(), "no_silent_way_back: no such policy");
                self.stayed = self.stayed_last.take();
                self.restoring = rollout.plan.strategy.stops_all_members();
                self.aborted = !self.restoring;
            }
            // Of the active rollout, or of a completed one.
            Command::Rollback { .. } | Command::RollbackAccepting { .. }
                if (self.no_return || before.rollout.is_none()) && self.running.is_empty() =>
            {
                if before.rollout.is_none() {
                    self.stayed = self.stayed_last.take();
                }
                self.renewed.clear();
                self.restoring = true;
                let all = matches!(command, Command::Rollback { accept_loss: true, .. });
                (self.accepted, self.discards) = (all.then_some(u64::MAX).or(self.accepted), false);
            }
            Command::Finish { .. } => {
                let done = after.history.back().expect("finish moves it to the history");
                assert!(done.temporary_changes.values().all(|o| !o.state.is_open()), "owed_settled");
                assert!(
                    done.grants.values().all(|g| g.state == GrantState::Closed),
                    "an open grant at the end"
                );
                self.nobody_is_forgotten(done);
                assert!(!self.has_login, "stay_ends: the first start keeps its login");
                self.stayed_last = self.stayed.take();
                if matches!(done.status(), Status::Completed { .. }) {
                    assert!(self.upgrades_done.values().all(|n| *n == 1), "success_is_proven");
                }
                let restored = matches!(done.status(), Status::Restored { .. });
                assert_eq!(restored, self.restoring, "a restore ends as one, and nothing else does");
                self.aborted = false;
                self.no_return = false;
                self.restoring = false;
                self.accepted = None;
            }
            _ => {}
        }
    }

    /// Somebody decided that the backup goes back before the next migration attempt. From here on no
    /// abort leads back.
    fn renews(&mut self, rollout: &Rollout, database: &DatabaseName) {
        assert!(!self.running.contains_key(database), "a set goes back with a holder that is not proven out");
        // Said again, it is not done again.
        if !self.back.contains(database) {
            self.renewed.entry(database.clone()).or_insert_with(|| rollout.grants[database].member.clone());
        }
        self.no_return = true;
    }

    /// Every member ends upgraded, as it was, or left out by name.
    fn nobody_is_forgotten(&self, done: &Rollout) {
        // An abort reverts the temporary changes, and checks no member that it had left alone.
        if matches!(done.status(), Status::Aborted { .. }) {
            return;
        }
        for member in done.plan.bound.members.keys().filter(|m| !self.excluded.contains(*m)) {
            for step in done
                .way_steps()
                .iter()
                .filter(|s| matches!(&s.action, Action::Prove(p) if p.member == *member))
                .filter(|s| !s.ends_stay || self.stayed.as_ref() == Some(member))
            {
                let phase = &done.steps[&step.id].phase;
                assert!(matches!(phase, StepPhase::Done { .. }), "nobody_forgotten: {member} is {phase:?}");
            }
        }
    }

    /// A half-done upgrade is gone on with only by a tool that can.
    fn no_further_grant_when_touched(&mut self, rollout: &Rollout, database: &DatabaseName) {
        if self.tried.remove(database) {
            let left = &self.left[database];
            let touched = !self.is_at_target(rollout, database) && self.is_touched(rollout, database);
            assert!(!touched, "destructive_once: touched ({left:?}) and granted again");
        }
    }

    fn is_at_target(&self, rollout: &Rollout, database: &DatabaseName) -> bool {
        rollout.plan.steps.iter().any(|step| {
            matches!(&step.action, Action::UpgradeDatabase(a)
                if a.database == *database && self.left[database].as_deref() == Some(a.schema.after.as_str()))
        })
    }

    /// Whether what was read last is not the schema before, and the tool cannot go on with it.
    fn is_touched(&self, rollout: &Rollout, database: &DatabaseName) -> bool {
        let upgrade = rollout.plan.steps.iter().find_map(|step| match &step.action {
            Action::UpgradeDatabase(a) if a.database == *database => Some(a),
            _ => None,
        });
        let upgrade = upgrade.expect("a grant belongs to an upgrade");
        let left = self.left.get(database).expect("closed before the next").as_deref();
        !upgrade.resumes && left != Some(upgrade.schema.before.as_str())
    }

    /// A step of the restore on the way forward: only what was decided upon, by somebody else than the last migrating
    /// node, while everybody is out, stopped and never started again.
    fn between_grants(&self, old: &Rollout, step: &Step, member: &MemberName) {
        let kind = step.action.kind();
        let Target::Database(database) = &step.target else { panic!("no_silent_way_back: {kind}") };
        let migrating_node = self.renewed.get(database);
        let migrating_node =
            migrating_node.unwrap_or_else(|| panic!("no_silent_way_back: {kind} that nobody asked for"));
        assert!(
            migrating_node != member || old.plan.targets.members.len() == 1,
            "the last holder puts the set back"
        );
        assert!(!self.running.contains_key(database), "a set goes back while a grant is open");
        let phase = |step: &Step| &old.steps[&step.id].phase;
        for before in &old.plan.steps {
            let (kind, record) = (before.action.kind(), &old.steps[&before.id]);
            if matches!(kind, ActionKind::StopService | ActionKind::ProveBackup | ActionKind::LockOut) {
                assert!(settled(&record.phase), "{kind} before the set goes back");
            }
            if matches!(kind, ActionKind::StartService | ActionKind::Admit) {
                assert_eq!(record.attempt.0, 0, "{kind} before the set goes back: writes would be lost");
            }
        }
        let mut earlier = old.plan.restore.iter().filter(|s| s.target == step.target && s.id < step.id);
        assert!(earlier.all(|s| settled(phase(s))), "order: {kind} between two grants");
    }

    fn assigned(&mut self, before: &State, rollout: &Rollout, id: StepId, member: &MemberName) {
        let step = rollout.step(id).expect("assigned steps exist");
        let old = before.rollout.as_ref().expect("assignments need a rollout");
        let plan = &rollout.plan;
        let list =
            [&plan.steps, &plan.undo, &plan.restore].into_iter().find(|l| l.iter().any(|s| s.id == id));
        let list = list.expect("a step is on one way");
        let forward = list == &plan.steps;
        let kind = step.action.kind();
        if list == &plan.restore && !self.restoring {
            return self.between_grants(old, step, member);
        }
        assert!(!self.excluded.contains(member), "{kind} is asked of {member}, which is left out");
        if self.aborted {
            assert!(!forward || kind == ActionKind::CloseGrant, "abort_is_final: {kind} after an abort");
        }
        if self.restoring {
            assert!(list == &plan.restore, "restore_is_final: {kind} after a restore");
        }
        // Shutting waits for nothing; everything else for all that the plan puts before it, however far before.
        let may_be_open = |earlier: &Step| match (&step.action, &earlier.action) {
            (Action::StageRelease(own), Action::StageRelease(_)) => !own.tree.is_empty(),
            // Beside another member's migration, which nobody can abort any more.
            (Action::SwitchRelease(own), Action::UpgradeDatabase(upgrade)) => {
                let migrating_node = self.running.get(&upgrade.database);
                own.release.is_some()
                    && self.no_return
                    && migrating_node.is_some_and(|(migrating_node, _)| migrating_node != member)
            }
            (Action::SwitchRelease(own), Action::CloseGrant(_)) => own.release.is_some() && self.no_return,
            _ => false,
        };
        let is_open =
            |id: &StepId| !old.steps[id].phase.is_settled() && !old.step(*id).is_some_and(may_be_open);
        let open = before_in_plan(list, id).into_iter().find(is_open);
        assert!(
            open.is_none() || step.grant.is_some() && kind == ActionKind::CloseGrant,
            "order: step {id} ({kind}) began before step {open:?}"
        );
        let is = |old: &Rollout, what: &dyn Fn(&Action) -> bool| -> Vec<StepPhase> {
            let alike = list.iter().filter(|s| s.ends_stay == step.ends_stay);
            alike.filter(|s| what(&s.action)).map(|s| old.steps[&s.id].phase.clone()).collect()
        };
        let all_done = |old: &Rollout, what: &dyn Fn(&Action) -> bool| {
            is(old, what).iter().all(|p| matches!(p, StepPhase::Done { .. }))
        };
        if step.ends_stay {
            let stayed = self.stayed.as_ref().expect("stay_ends: no first start stayed");
            let other = matches!(&step.target, Target::Member(m) | Target::Balancer(_, m) if m != stayed);
            assert!(!other, "stay_ends: {kind} {} although {stayed} upgraded", step.target);
        }
        match &step.action {
            Action::CloseGrant(_) if step.ends_stay && forward => {
                let serves = self.stayed.as_ref().filter(|stayed| !self.excluded.contains(*stayed));
                let back = |a: &Action| matches!(a, Action::Admit(a) if Some(&a.member) == serves);
                assert!(all_done(old, &back), "stay_ends: the login goes while the first start serves");
            }
            Action::RestoreDatabase(_) => {
                assert!(!self.has_login, "stay_ends: a restore while the first start can log in");
                // Who is left out cannot be asked to stop; that it does not write is verified at the
                // database.
                let left_out =
                    |a: &Action| matches!(a, Action::StopService(s) if self.excluded.contains(&s.member));
                self.restores(old, &|old, what| all_done(old, &|a| what(a) && !left_out(a)));
            }
            Action::UpgradeDatabase(a) => {
                self.no_return = true;
                self.tried.insert(a.database.clone());
                let (migrating_node, token) =
                    self.running.get(&a.database).expect("an upgrade needs a grant");
                assert_eq!(migrating_node, member, "only the holder upgrades");
                assert_eq!(
                    old.rollout_tokens(id, rollout),
                    Some(*token),
                    "the attempt carries the grant's token"
                );
                for needed in [ActionKind::ProveBackup, ActionKind::LockOut] {
                    assert!(all_done(old, &|s| s.kind() == needed), "{needed} before the upgrade");
                }
                let mut admits = list.iter().filter(|s| s.action.kind() == ActionKind::AdmitMigration);
                let is_in = |s: &Step| matches!(old.steps[&s.id].phase, StepPhase::Done { .. });
                assert!(
                    admits.all(|s| s.target != step.target || is_in(s)),
                    "admit-holder before the upgrade"
                );
            }
            Action::StopService(a) => {
                let drains = |x: &Action| matches!(x, Action::Drain(d) if d.member == a.member);
                assert!(all_done(old, &drains), "drained_before_stop");
            }
            Action::Admit(a) if self.excluded.contains(&a.member) => {
                panic!("{} is left out and let in", a.member)
            }
            Action::Admit(a) if list != &plan.undo => {
                let proves = |x: &Action| matches!(x, Action::Prove(p) if p.member == a.member);
                // A profile may have checks that people make once users are back.
                let is_later = |s: &Step| s.phase == lockkeeper_core::plan::Phase::After && s.id > id;
                let alike = list.iter().filter(|s| s.ends_stay == step.ends_stay && !is_later(s));
                let mut checks = alike.filter(|s| proves(&s.action)).map(|s| &old.steps[&s.id].phase);
                assert!(checks.all(|phase| matches!(phase, StepPhase::Done { .. })), "proven_before_admit");
            }
            // Before the upgrade every release that runs fits the schema.
            Action::Unlock(_) if self.no_return => {
                let mut left_out = self.excluded.difference(&self.stopped);
                assert_eq!(left_out.next(), None, "a database is opened to a release that does not fit it");
            }
            Action::StartService(a) => {
                self.stopped.remove(&a.member);
                for other in old.plan.targets.members.keys().filter(|m| **m != a.member) {
                    let starting = is(old, &|x| matches!(x, Action::StartService(s) if s.member == *other));
                    let checks = |x: &Action| matches!(x, Action::Prove(p) if p.member == *other);
                    // Those that follow its start at once. A check of the whole cluster comes when all have started.
                    let own = list
                        .iter()
                        .filter(|s| s.ends_stay == step.ends_stay)
                        .skip_while(|s| !matches!(&s.action, Action::StartService(s) if s.member == *other))
                        .take_while(|s| matches!(&s.target, Target::Member(m) if m == other));
                    let own: Vec<StepPhase> =
                        own.filter(|s| checks(&s.action)).map(|s| old.steps[&s.id].phase.clone()).collect();
                    let proving = if own.is_empty() { is(old, &checks) } else { own };
                    let inside = starting.iter().any(|p| begun(p)) && !proving.iter().all(|p| settled(p));
                    let failed = proving.iter().any(|p| matches!(p, StepPhase::Failed { .. }));
                    let inside = inside && !(failed && list != &plan.steps);
                    let has_failed = |s: &lockkeeper_core::plan::Step| {
                        matches!(old.steps[&s.id].phase, StepPhase::Failed { .. })
                    };
                    let is_aside = self.stopped.contains(other)
                        && !plan.policy.on_failure.is_halt()
                        && plan.steps.iter().any(has_failed);
                    let inside = inside && !is_aside;
                    // A profile may let the others start together, once the migrating node has passed its check.
                    let migrated = |x: &Action| matches!(x, Action::Prove(p) if old.grants.values().any(|g| g.member == p.member));
                    let together = forward
                        && step.serial.as_ref().is_some_and(|serial| serial.together)
                        && !old.grants.is_empty()
                        && all_done(old, &migrated);
                    assert!(!inside || together, "serial_start: {} starts while {other} is inside", a.member);
                }
            }
            _ => {}
        }
    }
}

impl Oracle {
    /// Everybody is out and stopped by the restore itself, nothing of the way forward is under way, it has locked
    /// clients out, and what is given up was accepted to the row.
    fn restores(&self, old: &Rollout, done: &dyn Fn(&Rollout, &dyn Fn(&Action) -> bool) -> bool) {
        for needed in
            [ActionKind::Drain, ActionKind::StopService, ActionKind::ProveNoWriters, ActionKind::LockOut]
        {
            assert!(done(old, &|a| a.kind() == needed), "{needed} before the restore");
        }
        let busy =
            old.plan.steps.iter().any(|s| matches!(old.steps[&s.id].phase, StepPhase::Assigned { .. }));
        assert!(!busy, "a step of the way forward is under way");
        let admits = old.plan.steps.iter().filter(|s| s.action.kind() == ActionKind::Admit);
        let served = admits.map(|s| old.steps[&s.id].attempt.0).any(|tries| tries > 0);
        let counted = |name: &str| old.outputs.get(name).is_some_and(|rows| rows == "0");
        let unanswered =
            old.outputs.iter().all(|(name, good)| !name.starts_with("responses.good.") || good == "0");
        let loses_nothing = counted("loss.main") || (counted("loss.main.rest") && unanswered);
        let keeps = old.outputs.contains_key("carry.main.recorded") && !self.discards;
        assert!(
            !served || loses_nothing || keeps || matches!(self.accepted, Some(super::drive::LOSS | u64::MAX)),
            "a loss that nobody accepted"
        );
    }
}

trait Tokens {
    fn rollout_tokens(&self, id: StepId, after: &Rollout) -> Option<Token>;
}

impl Tokens for Rollout {
    fn rollout_tokens(&self, id: StepId, after: &Rollout) -> Option<Token> {
        match &after.steps[&id].phase {
            StepPhase::Assigned { token, .. } => Some(*token),
            _ => None,
        }
    }
}

fn begun(phase: &StepPhase) -> bool {
    !matches!(phase, StepPhase::Pending | StepPhase::NotNeeded)
}

fn settled(phase: &StepPhase) -> bool {
    matches!(phase, StepPhase::Done { .. } | StepPhase::NotNeeded)
}

/// Every step of a way that comes before one, by the plan's edges and barriers.
fn before_in_plan(way: &[Step], id: StepId) -> BTreeSet<StepId> {
    let mut earlier = BTreeSet::from([id]);
    for step in way.iter().rev().filter(|step| step.id <= id) {
        if earlier.contains(&step.id) {
            earlier.extend(&step.after);
            earlier.extend(
                way.iter().map(|s| s.id).filter(|s| step.after_all.is_some_and(|barrier| *s <= barrier)),
            );
        }
    }
    earlier.remove(&id);
    earlier
}
