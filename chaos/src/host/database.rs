//! The database in the fake host: writers, backups, lockout, migration attempts. Every change to the last two
//! compares its token with the fencing table when it lands.

use super::{Acted, FakeHost, failure, given_back, proven};
use crate::{
    plant::{self, Planted},
    world::{Change, EffectId, Fact, FencingState, Login, NEW, OLD, Thing, World},
};
use lockkeeper_agent::host::{Blocked, Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    ids::{DatabaseName, LogIndex, Token},
    plan::{StepValue, action::DatabaseAction},
    rollout::other_writes::OtherWrites,
};
use std::collections::BTreeMap;

const OPEN: &str = "open";
const LOCKED_OUT: &str = "shut";

/// How long the session list must stay empty before a migrating node counts as out: longer than a
/// login takes.
const EMPTY_SAMPLES: u32 = 3;

fn lockout(world: &World) -> &'static str {
    if world.database.open { OPEN } else { LOCKED_OUT }
}

/// Counts from the baseline in the log, or else from the last unlock.
pub(super) fn written_since_unlock(
    world: &World,
    database: &DatabaseName,
    outputs: &BTreeMap<String, String>,
) -> Option<u64> {
    let baseline = outputs.get(&StepValue::OpenedMark.of(database)).and_then(|rows| rows.parse().ok());
    Some(world.database.rows.saturating_sub(baseline.or(world.database.opened)?))
}

/// Adds the number of rows written since the unlock.
fn with_loss(world: &World, step: &DatabaseAction, work: &Work, mut done: Done) -> Done {
    if let Some(written) = written_since_unlock(world, &step.database, &work.inputs) {
        done.outputs.insert(StepValue::Loss.of(&step.database), written.to_string());
    }
    done.outputs.extend([other_writes(world).output(&step.database)]);
    done
}

/// What the watch on admitted logins has found.
pub(super) fn other_writes(world: &World) -> OtherWrites {
    if world.database.written_while_locked == 0 || plant::is(Planted::AdmittedUnwatched) {
        OtherWrites::None
    } else {
        OtherWrites::Seen("a job wrote".into())
    }
}

/// Writes a token to the fencing table, or says why not. Equal tokens pass: all steps of a migration
/// attempt share one.
pub(super) fn claim(world: &mut World, by: &EffectId, state: FencingState) -> Result<(), Failure> {
    fresh(world, by)?;
    world.database.fencing_table = Some((by.token, state));
    world.note(None, Some(by), Fact::FencingTable { token: by.token, state });
    Ok(())
}

/// Refuses a token below that in the fencing table.
fn fresh(world: &mut World, by: &EffectId) -> Result<(), Failure> {
    match world.database.fencing_table {
        Some((highest, _)) if by.token < highest && !plant::is(Planted::FencingTakesStale) => {
            world.note(None, Some(by), Fact::FencingRefused { token: by.token, highest });
            Err(failure("SIM30", format!("token {} is below the ledger's {highest}", by.token)))
        }
        Some(_) | None => Ok(()),
    }
}

impl FakeHost {
    /// Sends a statement to the fencing table, and waits for its answer. One that is held up on its way is carried out
    /// later, and its sender learns nothing: it is killed, or its connection is lost.
    pub(super) async fn send(
        &self,
        by: &EffectId,
        change: impl FnOnce(&mut World) -> Result<bool, Failure> + Send + 'static,
    ) -> Acted {
        let hold = if self.power.is_off() { None } else { self.world().hold.take() };
        if let Some(hold) = hold {
            let change: Change = Box::new(|world| change(world).unwrap_or(false));
            self.world().send_late(hold, &self.me, by, change);
            if hold.dies {
                std::future::pending::<()>().await;
            }
            return Err(failure("SIM45", "the connection was lost, nobody knows what was done"));
        }
        let mut answer = Ok(());
        self.land(by, |world, _| match change(world) {
            Ok(changed) => changed,
            Err(refused) => {
                answer = Err(refused);
                false
            }
        });
        answer
    }

    pub(super) async fn look_no_writers(&self) -> Result<Precheck, Failure> {
        self.reach(Thing::Database).await?;
        let world = self.world();
        if world.database.writers().any(|login| *login == Login::UnknownClient) {
            return Ok(Precheck::Blocked(Blocked {
                code: "forgotten-node".into(),
                text: "a session of somebody nobody knows".into(),
                remedy: "end it".into(),
            }));
        }
        Ok(Precheck::Ready { captured: String::new() })
    }

    pub(super) async fn prove_no_writers(&self, by: &EffectId) -> Acted {
        self.reach(Thing::Database).await?;
        self.wait(self.chance(5..50)).await;
        self.land(by, |world, _| {
            let none = world.database.writers().next().is_none();
            if none {
                world.note(None, Some(by), Fact::NoWriters);
            }
            none
        });
        Ok(())
    }

    pub(super) async fn no_writers_proven(
        &self,
        step: &DatabaseAction,
        work: &Work,
    ) -> Result<Postcheck, Failure> {
        self.reach(Thing::Database).await?;
        let world = self.world();
        let writers = world.database.writers().count();
        Ok(match writers {
            0 => Postcheck::Proven(with_loss(&world, step, work, proven("no session"))),
            some => Postcheck::NotYet(format!("{some} sessions")),
        })
    }

    pub(super) async fn back_up(&self, step: &DatabaseAction, by: &EffectId) -> Acted {
        self.reach(Thing::Database).await?;
        self.wait(self.chance(50..400)).await;
        fresh(&mut self.world(), by)?;
        self.land(by, |world, site| {
            (world.database.keeper, world.database.record) = (Some(site.clone()), None);
            let rows = world.database.rows;
            let new = world.database.sets.insert(step.set.clone(), rows).is_none();
            world.database.taken.insert(step.set.clone(), by.token);
            // The record of the verification lies in the directory that a new backup replaces.
            world.database.proven.remove(&step.set);
            world.note(None, Some(by), Fact::BackupTaken { set: step.set.clone(), rows });
            new
        });
        Ok(())
    }

    pub(super) fn backup_taken(&self, step: &DatabaseAction) -> Postcheck {
        if self.world().database.sets.contains_key(&step.set) {
            Postcheck::Proven(proven(&step.set))
        } else {
            Postcheck::Refuted(failure("SIM31", "there is no such set"))
        }
    }

    pub(super) async fn prove_backup(&self, step: &DatabaseAction, by: &EffectId) -> Acted {
        self.reach(Thing::Database).await?;
        self.wait(self.chance(50..400)).await;
        // What the core would do without a verification is seen where there is none to be had.
        if plant::is(Planted::UpgradeUnsaved) {
            return Err(failure("SIM46", "the set cannot be read"));
        }
        self.land(by, |world, _| {
            let set = step.set.clone();
            let same = world.database.sets.get(&set) == Some(&world.database.rows);
            let passes = same || plant::is(Planted::ProofUnread);
            if passes {
                world.database.proven.insert(set.clone());
            }
            let fact = if passes { Fact::BackupProven { set } } else { Fact::BackupRefused { set } };
            world.note(None, Some(by), fact);
            passes
        });
        Ok(())
    }

    pub(super) fn backup_proven(&self, step: &DatabaseAction) -> Postcheck {
        if self.world().database.proven.contains(&step.set) {
            Postcheck::Proven(proven("restored and compared"))
        } else {
            Postcheck::Refuted(failure("SIM32", "the set is not what the database holds"))
        }
    }

    pub(super) async fn check_lockout(&self) -> Result<Precheck, Failure> {
        self.reach(Thing::Database).await?;
        // Never "already done": the present state is captured in any case.
        Ok(Precheck::Ready { captured: lockout(&self.world()).to_owned() })
    }

    pub(super) async fn lock_out(&self, by: &EffectId) -> Acted {
        self.reach(Thing::Database).await?;
        self.wait(self.chance(5..60)).await;
        let effect = by.clone();
        self.send(by, move |world| {
            claim(world, &effect, FencingState::Closed)?;
            world.database.lockout = Some(effect.token);
            let was_open = std::mem::replace(&mut world.database.open, false);
            let unknown_clients = !plant::is(Planted::LockoutLeavesClients);
            world.kick(|login| {
                matches!(login, Login::App(_)) || (unknown_clients && *login == Login::UnknownClient)
            });
            world.note(None, Some(&effect), Fact::LockedOut);
            Ok(was_open)
        })
        .await?;
        self.wait(self.chance(1..20)).await;
        Ok(())
    }

    pub(super) async fn verify_lockout(
        &self,
        step: &DatabaseAction,
        work: &Work,
    ) -> Result<Postcheck, Failure> {
        self.reach(Thing::Database).await?;
        let world = self.world();
        if world.database.open {
            return Ok(Postcheck::Refuted(failure("SIM33", "the door is open")));
        }
        if world.database.lockout != Some(work.token) {
            return Ok(Postcheck::Refuted(failure("SIM33", "the fencing table does not show this lockout")));
        }
        let counts =
            |login: &&Login| **login != Login::UnknownClient || !plant::is(Planted::LockoutLeavesClients);
        Ok(match world.database.writers().filter(counts).count() {
            0 => Postcheck::Proven(with_loss(&world, step, work, proven(LOCKED_OUT))),
            some => Postcheck::NotYet(format!("{some} sessions")),
        })
    }

    pub(super) async fn create_login(&self, by: &EffectId) -> Acted {
        self.wait(self.chance(1..10)).await;
        self.land(by, |world, site| {
            let Some(s) = world.sites.get_mut(site) else { return false };
            // A second run of the same attempt keeps the secret the first one made.
            s.secrets.entry(by.token).or_insert_with(|| format!("v-{site}-{}", by.token));
            true
        });
        Ok(())
    }

    pub(super) fn verify_login_created(&self, step: &DatabaseAction, work: &Work) -> Postcheck {
        let world = self.world();
        match world.sites.get(&self.me).and_then(|s| s.secrets.get(&work.token)) {
            None => Postcheck::Refuted(failure("SIM34", "there is no secret")),
            Some(verifier) => {
                let mut done = proven("minted");
                done.outputs.insert(StepValue::Verifier.of(&step.database), verifier.clone());
                Postcheck::Proven(done)
            }
        }
    }

    pub(super) async fn admit_migration(&self, step: &DatabaseAction, work: &Work, by: &EffectId) -> Acted {
        self.reach(Thing::Database).await?;
        let verifier = work.inputs.get(&StepValue::Verifier.of(&step.database)).cloned();
        let migrating_node = work.grants.get(&step.database).map(|(member, _)| member.clone());
        let (Some(verifier), Some(migrating_node)) = (verifier, migrating_node) else {
            return Err(failure("SIM35", "nobody is to be admitted"));
        };
        self.wait(self.chance(5..60)).await;
        let effect = by.clone();
        self.send(by, move |world| {
            let token = effect.token;
            if world.database.closed == Some(token) {
                return Err(failure("SIM39", format!("grant {token} is closed")));
            }
            claim(world, &effect, FencingState::Open)?;
            world.database.admitted = Some((migrating_node.clone(), token, verifier));
            world.note(None, Some(&effect), Fact::MigrationAdmitted { token, migrating_node });
            Ok(true)
        })
        .await?;
        self.wait(self.chance(1..20)).await;
        Ok(())
    }

    pub(super) async fn verify_admitted_migration(&self, work: &Work) -> Result<Postcheck, Failure> {
        self.reach(Thing::Database).await?;
        Ok(match &self.world().database.admitted {
            Some((_, token, _)) if *token == work.token => Postcheck::Proven(proven("it may come in")),
            Some(_) | None => Postcheck::Refuted(failure("SIM36", "it may not come in")),
        })
    }

    /// `stays`: the migrating node keeps its login, if it still has it.
    pub(super) async fn close_grant(&self, stays: bool, by: &EffectId) -> Acted {
        self.reach(Thing::Database).await?;
        self.wait(self.chance(5..60)).await;
        let effect = by.clone();
        self.send(by, move |world| {
            let by = &effect;
            claim(world, by, FencingState::Closed)?;
            world.database.closed = Some(by.token);
            if plant::is(Planted::CloseLowersToken) {
                let token = Token { index: LogIndex(by.token.index.0 - 1), ..by.token };
                world.database.fencing_table = Some((token, FencingState::Closed));
                world.note(None, Some(by), Fact::FencingTable { token, state: FencingState::Closed });
            }
            let was = world.database.admitted.take();
            if world.database.kept.is_some() || (stays && was.is_some()) {
                world.database.kept = world.database.kept.take().or(was.clone());
                return Ok(was.is_some());
            }
            if !plant::is(Planted::CloseLeavesSessions) {
                world.kick(|login| matches!(login, Login::Grant { .. }));
            }
            if plant::is(Planted::CloseResetsSchema) && world.database.schema < NEW.1 {
                world.database.schema = OLD.1;
            }
            if let Some((_, token, _)) = &was {
                let schema = world.database.schema;
                world.note(None, Some(by), Fact::MigrationLockedOut { token: *token, schema });
            }
            Ok(was.is_some())
        })
        .await?;
        let mut empty = 0;
        while empty < EMPTY_SAMPLES {
            self.wait(40).await;
            let inside = self.migration_connected();
            empty = if inside { 0 } else { empty + 1 };
        }
        Ok(())
    }

    fn migration_connected(&self) -> bool {
        let migrating_node = |login: &Login| matches!(login, Login::Grant { .. });
        let world = self.world();
        !plant::is(Planted::CloseLeavesSessions)
            && world.database.kept.is_none()
            && world.database.writers().any(migrating_node)
    }

    pub(super) async fn prove_closed(
        &self,
        step: &DatabaseAction,
        work: &Work,
    ) -> Result<Postcheck, Failure> {
        self.reach(Thing::Database).await?;
        let world = self.world();
        if world.database.admitted.is_some()
            || world.database.fencing_table != Some((work.token, FencingState::Closed))
        {
            return Ok(Postcheck::Refuted(failure("SIM37", "the grant is not closed")));
        }
        let migrating_node = |login: &Login| matches!(login, Login::Grant { .. });
        let kept = world.database.kept.is_some();
        if !plant::is(Planted::CloseLeavesSessions) && !kept && world.database.writers().any(migrating_node) {
            return Ok(Postcheck::NotYet("the holder has a session".into()));
        }
        let mut done = Done { evidence: "the holder is out".into(), ..Done::default() };
        done.outputs.insert(StepValue::SchemaFound.of(&step.database), world.database.schema.to_string());
        done.outputs.extend([other_writes(&world).output(&step.database)]);
        if kept && !plant::is(Planted::StayUntold) {
            done.outputs.insert(StepValue::StayLogin.of(&step.database), format!("lk-{}", work.token));
        }
        Ok(Postcheck::Proven(done))
    }

    pub(super) async fn look_open(&self, step: &DatabaseAction, work: &Work) -> Result<Precheck, Failure> {
        self.reach(Thing::Database).await?;
        let present = lockout(&self.world());
        let wanted = work.captured.as_deref().unwrap_or(OPEN);
        // An unlocked database is not enough: the fencing table must have seen this token, or a late statement
        // may still lock clients out.
        let shown =
            self.world().database.fencing_table.as_ref().is_some_and(|(highest, _)| *highest == work.token);
        if present == wanted && (shown || wanted != OPEN) {
            return Ok(Precheck::AlreadyDone(self.unlocked(
                &self.world(),
                step,
                work,
                given_back(work, present),
            )));
        }
        Ok(Precheck::Ready { captured: present.to_owned() })
    }

    pub(super) async fn unlock(&self, step: &DatabaseAction, work: &Work, by: &EffectId) -> Acted {
        self.reach(Thing::Database).await?;
        self.record(step, work, by);
        self.wait(self.chance(5..60)).await;
        let effect = by.clone();
        self.send(by, move |world| {
            claim(world, &effect, FencingState::Closed)?;
            world.database.lockout = Some(effect.token);
            // Said again, it is no second opening: what was written since the first one counts.
            let was_locked_out = !std::mem::replace(&mut world.database.open, true);
            if was_locked_out {
                world.database.opened = Some(world.database.rows);
            }
            world.note(None, Some(&effect), Fact::Unlocked);
            Ok(was_locked_out)
        })
        .await?;
        self.wait(self.chance(1..20)).await;
        Ok(())
    }

    pub(super) async fn prove_open(&self, step: &DatabaseAction, work: &Work) -> Result<Postcheck, Failure> {
        self.reach(Thing::Database).await?;
        let mut world = self.world();
        if plant::is(Planted::BaselineLate) {
            world.database.opened = Some(world.database.rows);
        }
        let present = lockout(&world);
        if present == work.captured.as_deref().unwrap_or(OPEN) {
            Ok(Postcheck::Proven(self.unlocked(&world, step, work, given_back(work, present))))
        } else {
            Ok(Postcheck::Refuted(failure("SIM38", format!("the door is {present}"))))
        }
    }
}
