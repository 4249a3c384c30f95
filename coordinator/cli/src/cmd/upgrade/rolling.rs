//! Whether an upgrade needs a pause at all, by what its trial has shown.

use super::{NOT_STARTED, Reason, Stop, Upgrade};
use crate::{
    cmd::{parse_visible, trial},
    exit::Exit,
    out,
};
use lockkeeper_core::plan::{
    Plan, Strategy,
    trial::{Tried, changes_database},
};
use lockkeeper_proto::{client::operator::Planned, pb::OperatorTrialRequest};

impl Upgrade<'_> {
    /// None unless a trial of this offline plan is known to have passed.
    async fn migration_changes(&self, offline: &Plan) -> Option<bool> {
        if self.args.no_trial {
            return None;
        }
        let json = trial::begin(&self.session, OperatorTrialRequest::default()).await.ok()?.ok()?;
        changes_database(offline, &parse_visible::<Tried>("the trial", &json).ok()?.trials)
    }

    /// The rolling plan, if the policy takes it instead of `offline`. Otherwise it may be proposed.
    pub(super) async fn instead_of(&self, offline: &Plan) -> Result<Option<(Plan, Planned)>, Stop> {
        if self.args.strategy.is_some() || self.migration_changes(offline).await != Some(false) {
            return Ok(None);
        }
        let found = "The trial's migration changed nothing";
        let command = self.context.place.command(&format!("{} --strategy rolling", self.again()));
        match self.possible(Strategy::Rolling).await? {
            Some(rolling) if offline.policy.prefer_rolling => {
                out::say(&format!("{found}, so members are upgraded one at a time, without a pause."));
                return Ok(Some(rolling));
            }
            Some(_) => out::say(&format!("{found}. To upgrade without a pause: {command}")),
            None => out::say(&format!(
                "{found}. If the vendor says that both versions can run at once, list them in schema.same, and upgrade \
                 without a pause: {command}"
            )),
        }
        Ok(None)
    }

    /// A rolling upgrade runs no migration. One that may run unattended tries it anyway, to see that there is none.
    pub(super) async fn test_rolling(&self) -> Result<bool, Stop> {
        let Some((offline, _)) = self.possible(Strategy::Offline).await? else {
            out::say("Skipped, because a trial needs an offline plan, and none can be made.");
            return Ok(false);
        };
        let tried = self.try_if_needed(&offline).await?;
        if self.migration_changes(&offline).await == Some(true) {
            out::say(&format!(
                "The migration changed the database or files in the trial, and a rolling upgrade would not run it. {NOT_STARTED}\n\
                 Correct schema.same, or add --no-trial."
            ));
            return Err(Stop::Refused(Exit::Blocked, Reason::SchemaChanges));
        }
        Ok(tried)
    }
}
