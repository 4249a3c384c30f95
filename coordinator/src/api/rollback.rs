//! Rollbacks at the API. The request names a rollout and nothing to execute.

use super::{
    Api,
    answer::{bad, group_status},
    plans::{observed_by, precondition},
    rights,
};
use crate::planning;
use lockkeeper_core::{
    identity::Actor,
    ids::{MemberName, RolloutId},
    observe::FactsQuery,
    plan::Direction,
    preflight::rollback::{NOT_READY, is_confirmed, may_begin, subject},
    rollout::{
        Command, Rollout, State,
        rollback::{Method, ROLLBACK_FEATURE, approval_subject, candidate},
    },
    time::Millis,
    version::Version,
    view::{
        Audience,
        rollback::{RollbackView, ShownLoss, rollback, rollback_query},
    },
};
use lockkeeper_proto::{pb::OperatorRollbackRequest, port::Group as _};
use tonic::{Request, Status};

impl Api {
    pub(super) async fn rollback_json(&self, to: &str, audience: Audience) -> Result<String, Status> {
        serde_json::to_string(&self.rollback_view(to, audience).await?)
            .map_err(|e| Status::internal(e.to_string()))
    }

    pub(super) async fn rollback_view(&self, to: &str, audience: Audience) -> Result<RollbackView, Status> {
        let to = (!to.is_empty()).then(|| Version::new(to)).transpose().map_err(|e| bad("to", e))?;
        let view = self.group.read().await.map_err(|e| group_status(&e))?;
        let rollout =
            candidate(&view.state, to.as_ref()).map_err(|no| precondition(no.code(), no.to_string()))?;
        let mut preview = self.ask_hosts(&view.state, rollout, true).await?;
        audience.filter(preview.backups.values_mut().flat_map(|backup| &mut backup.carry_unknown));
        audience.filter(&mut preview.problems);
        audience.filter(preview.files.values_mut().flat_map(|files| &mut files.unknown));
        Ok(preview)
    }

    /// Refuses a command that would stop members for a rollback that cannot succeed. All other commands pass.
    pub(super) async fn may_go_back(&self, by: &Actor, command: &Command) -> Result<(), Status> {
        let view = self.group.read().await.map_err(|e| group_status(&e))?;
        let Some(rollout) = subject(&view.state, by, command) else { return Ok(()) };
        if rollout.way() == Direction::Restore {
            return Ok(());
        }
        let preview = self.ask_hosts(&view.state, rollout, false).await?;
        may_begin(&preview).map_err(|why| precondition(NOT_READY, why.to_string()))
    }

    /// The command for a request, unless that would fail, or lose more than the request has confirmed.
    pub(super) async fn checked_rollback(
        &self,
        by: &Actor,
        asked: OperatorRollbackRequest,
    ) -> Result<Command, Status> {
        let anyway = asked.anyway();
        if asked.loss_json.is_empty() {
            let command = self.rollback_command(asked);
            if !anyway {
                self.may_go_back(by, &command).await?;
            }
            return Ok(command);
        }
        let shown: ShownLoss =
            serde_json::from_slice(asked.loss_json.as_bytes()).map_err(|e| bad("loss_json", e))?;
        let view = self.group.read().await.map_err(|e| group_status(&e))?;
        let is_repeated = view.state.requests.iter().any(|(id, _)| id.0 == asked.request_id);
        let command = match shown.command(&view.state, RolloutId(asked.rollout), asked.reason.clone()) {
            Command::Rollback { accept_loss, .. } => {
                self.rollback_command(OperatorRollbackRequest { accept_loss, ..asked })
            }
            accepting => accepting,
        };
        if let Some(rollout) = subject(&view.state, by, &command).filter(|_| !is_repeated) {
            let preview = self.preview(&view.state, rollout).await?;
            if !anyway {
                may_begin(&preview).map_err(|why| precondition(NOT_READY, why.to_string()))?;
            }
            is_confirmed(&shown, &preview).map_err(|why| precondition(NOT_READY, why.to_string()))?;
        }
        Ok(command)
    }

    /// A preview that is not pending. That can take as long as a restore.
    pub(crate) async fn preview(&self, state: &State, rollout: &Rollout) -> Result<RollbackView, Status> {
        loop {
            let preview = self.ask_hosts(state, rollout, true).await?;
            if !preview.pending {
                return Ok(preview);
            }
            self.clock.sleep(Millis(200)).await;
        }
    }

    /// Without `with_carry` the hosts do not find out what can be kept.
    async fn ask_hosts(
        &self,
        state: &State,
        rollout: &Rollout,
        with_carry: bool,
    ) -> Result<RollbackView, Status> {
        let (config, profile) = observed_by(state)?;
        let query = |member: &MemberName| {
            let version = profile
                .version_query(&config.spec, member)
                .ok()
                .filter(|_| config.spec.members.contains_key(member));
            let mut rollback = rollback_query(state, rollout, member);
            if let Some(query) = rollback.as_mut().filter(|_| !with_carry) {
                query.keeping.clear();
            }
            Ok(FactsQuery { rollback, version, ..FactsQuery::default() })
        };
        let answers =
            planning::asked_of(self, state, |member| rollback_query(state, rollout, member).is_some(), query)
                .await;
        Ok(rollback(state, rollout, &answers))
    }

    pub(super) async fn rollback_approval(
        &self,
        by: &Actor,
        request: &Request<OperatorRollbackRequest>,
    ) -> Result<Command, Status> {
        let (asked, view) = (request.get_ref(), self.group.read().await.map_err(|e| group_status(&e))?);
        let rollout = view.state.history.iter().find(|past| past.id.0 == asked.rollout);
        let rollout = rollout
            .ok_or_else(|| bad("rollout", "only the rollback of a finished rollout needs an approval"))?;
        let (plan, policy) = approval_subject(&view.state, rollout);
        rights::counts(by, &policy)?;
        let reference = format!("rollback of rollout {} {}", rollout.id, asked.reason).trim_end().to_owned();
        Ok(Command::Approve { plan, reference, credential: rights::credential(request) })
    }

    fn rollback_command(&self, asked: OperatorRollbackRequest) -> Command {
        let OperatorRollbackRequest { rollout, reason, accept_loss, .. } = asked;
        let state = self.group.follow().borrow().state.clone();
        // A rollout that an earlier release began goes back by that release's commands.
        let older = state
            .rollout
            .as_ref()
            .filter(|active| active.id.0 == rollout && state.floor() < ROLLBACK_FEATURE);
        match older.map(|active| active.rollback_method()) {
            Some(Method::Abort) => Command::Abort { reason },
            Some(Method::Restore) => Command::Restore { reason, accept_loss: None },
            Some(Method::SwitchBack) | None => {
                Command::Rollback { rollout: RolloutId(rollout), reason, accept_loss }
            }
        }
    }
}
