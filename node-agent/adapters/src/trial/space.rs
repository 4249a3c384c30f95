//! Keeps a trial within the free disk space.

use super::{Tries, open, run::Outcome, uncopied};
use crate::HostCode;
use lockkeeper_core::{
    ids::DatabaseName,
    plan::trial::{RollbackTrial, TrialOrder, TrialPart, TrialVerdict},
};
use lockkeeper_database::{Copier, DatabaseCode};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a server that has crashed is given to recover, and the pause between two attempts to reach it.
const RECOVERY: (Duration, Duration) = (Duration::from_secs(120), Duration::from_secs(1));

impl Tries {
    /// Runs `trial` if its copy fits, and for as long as it does.
    pub(super) async fn within_space(
        &self,
        order: &TrialOrder,
        database: &DatabaseName,
        copier: &dyn Copier,
        trial: impl Future<Output = Outcome<String>>,
    ) -> Outcome<String> {
        let lacking = |why: String| Err(open(HostCode::TrialRoom.failure(why)));
        let (room, unreached) = (order.disk_space(database), |refusal| uncopied(order, database, refusal));
        let mut disks = copier.disks().await.map_err(unreached)?;
        if disks.too_small(room).is_some() && disks.has_copies() && copier.clean().await.is_ok() {
            disks = copier.disks().await.map_err(unreached)?;
        }
        if let Some(why) = disks.too_small(room) {
            return lacking(format!("not started: {why}"));
        }
        if let Some(trial) = self.known().get_mut(database) {
            trial.report.unknown_space = disks.unknown().filter(|_| room.is_none());
            if !trial.report.backup_only && !order.setup.local && !disks.has_room_for_rollback(room) {
                let reason = "the disk space may not suffice for a second copy".to_owned();
                trial.report.rollback = Some(RollbackTrial::NotTried { reason });
            }
        }
        // What the tool writes lies beside the agent's log.
        disks.seen.push(self.place.clone());
        // It outlives the trial: a question that is given up would end its session, like a crash of the server.
        let mut watch = std::pin::pin!(disks.running_out(room));
        let (verdict, failure) = tokio::select! {
            ended = trial => match ended {
                Ok(told) => return Ok(told),
                Err(failed) => failed,
            },
            why = &mut watch => open(HostCode::TrialRoom.failure(format!("cancelled: {why}"))),
        };
        if order.targets.databases.get(database).is_some_and(|spec| spec.trial_server.is_some()) {
            return Err((verdict, failure));
        }
        // Nothing comes before this: the server goes on with the migration's statement until the copy is dropped.
        let is_cancelled = failure.code == HostCode::TrialRoom.as_str();
        if is_cancelled && copier.clean().await.is_ok() {
            return Err((verdict, failure));
        }
        if is_cancelled || tokio::select! { lost = disks.is_server_lost() => lost, _ = watch => true } {
            let copy = remove_after_recovery(copier).await;
            let why = format!(
                "the server failed during the trial, and its disk may be full; {copy}. {}",
                failure.message()
            );
            return Err((verdict, HostCode::TrialRoom.failure(why)));
        }
        let was_restoring =
            self.known().get(database).is_some_and(|trial| trial.part == TrialPart::ProveBackup);
        let is_unexplained = verdict == TrialVerdict::Open && failure.code == DatabaseCode::Program.as_str();
        if was_restoring && is_unexplained && disks.unknown().is_some() {
            return lacking(format!(
                "the copy could not be restored, and the server's disk may be full: {}",
                failure.message()
            ));
        }
        Err((verdict, failure))
    }
}

/// Says what became of the copy.
async fn remove_after_recovery(copier: &dyn Copier) -> String {
    let until = Instant::now() + RECOVERY.0;
    loop {
        match copier.clean().await {
            Ok(()) => return "the copy was removed".to_owned(),
            Err(_) if Instant::now() < until => sleep(RECOVERY.1).await,
            Err(refusal) => {
                return format!("the copy, a database named lk_trial_*, could NOT be removed ({refusal})");
            }
        }
    }
}
