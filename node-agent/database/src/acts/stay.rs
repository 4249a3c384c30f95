//! The migration attempt of a first start that stays in service is closed in two steps. The first closes it in the fencing
//! table, which allows the unlock, and keeps the login. The second, with its own token, removes the login.

use super::{Acting, Closes, Dialect, Found, LoginAdapter, Reach, Reached, same_timeline};
use crate::{
    Answer, DatabaseCode,
    lockout::{
        fencing_table::{FencingRows, GrantState},
        sessions::{self, Sessions},
    },
    shared::{evidence, purpose::Purpose},
};
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::plan::StepValue;

impl<E: Dialect> LoginAdapter<E>
where
    Self: Closes,
{
    /// Whether the log says that the upgrade is done and its first start runs on.
    fn stays(&self, work: &Work) -> bool {
        work.inputs.contains_key(&StepValue::StayUnit.of(&self.name))
    }

    /// The login that the first step has kept; whoever is told it is the second.
    pub(super) fn kept_login<'w>(&self, work: &'w Work) -> Option<&'w str> {
        work.inputs.get(&StepValue::StayLogin.of(&self.name)).map(String::as_str)
    }

    /// Closes the attempt in the fencing table only, and returns whether it did. It does not if an earlier try has begun to
    /// lock the migration out, or if the primary is not the one that was upgraded.
    pub(super) async fn keep_login(&self, work: &Work, found: &Found<Self>) -> Answer<bool> {
        if !self.stays(work) {
            return Ok(false);
        }
        let act = self.begin(found).await?;
        let is_open =
            act.rows().grant(&work.cluster, work.token).is_some_and(|row| row.state == GrantState::Open);
        if !is_open || same_timeline(act.rows(), work, found).is_err() {
            act.finish(work, "close-grant", "its first start cannot stay in service").await?;
            return Ok(false);
        }
        let login = self.login_in(act.rows(), work)?;
        let row = act.rows().grant_in(work, GrantState::Closed, found.timeline());
        act.put_grant(&row, &login).await?;
        let detail = format!("{}{login} is kept, its first start stays in service", Self::by_attempt(work));
        act.finish(work, "grant-closed", &detail).await?;
        Ok(true)
    }

    /// Of a closed grant whose login still gets in: the proof that this is meant, and that nobody else is there.
    pub(super) async fn kept_proof(&self, work: &Work, found: &Found<Self>, login: &str) -> Answer<Done> {
        if !self.stays(work) {
            return Err(DatabaseCode::LockoutLeaks
                .refuse(format!("{login} can log in although its migration attempt is closed")));
        }
        let reading = self.prove_quiet(found, Some(login), 1).await?;
        let told = format!(
            "{}: migration attempt {} closed; {login} is kept until the service has taken the place of \
             the first start{}",
            self.spec.name,
            work.token,
            sessions::told(&reading)
        );
        Ok(evidence::done_with(told, [(StepValue::StayLogin.of(&self.name), login.to_owned())]))
    }

    /// The same work under the token of the grant that `login` was made for. Only that login is touched, so a late attempt harms
    /// nobody.
    fn as_grant(&self, work: &Work, rows: &FencingRows, login: &str) -> Answer<Work> {
        let mut ours = rows.grants.iter().filter(|row| row.group == work.cluster);
        let row = ours.find(|row| self.login_of(row.token, &row.member).is_ok_and(|made| made == login));
        let unknown = || {
            DatabaseCode::FencingTable
                .refuse(format!("the fencing table has no migration attempt of {login}"))
        };
        Ok(Work { token: row.ok_or_else(unknown)?.token, ..work.clone() })
    }

    pub(super) async fn drop_precheck(&self, work: &Work, login: &str) -> Answer<Precheck> {
        // Whether it was dropped as well as locked out does not show, and doing it again does no harm.
        let found = self.find_answering(Purpose::FencingTable).await?.0;
        let rows = found.fencing_rows().await?;
        if self.failed_over_since_backup() && !rows.granted_in(&work.cluster, work.rollout) {
            return Ok(Precheck::AlreadyDone(evidence::done(format!(
                "{login} never reached the present primary"
            ))));
        }
        self.as_grant(work, &rows, login)?;
        Ok(Precheck::Ready { captured: String::new() })
    }

    pub(super) async fn drop_perform(&self, work: &Work, login: &str) -> Answer<()> {
        let found = self.find_answering(Purpose::FencingTable).await?.0;
        let act = self.begin(&found).await?;
        let grant = self.as_grant(work, act.rows(), login)?;
        self.keep_migration_out(&grant, &act, login).await?;
        act.finish(work, "close-grant", &format!("{login} may not log in any more")).await?;
        let ended = self.end_migration_sessions(&found, login).await?;
        let act = self.begin(&found).await?;
        let left = self.drop_migration_login(&grant, &act, login).await?;
        act.finish(work, "stay-ended", &format!("{login} {left}, {ended} sessions ended")).await
    }

    pub(super) async fn drop_postcheck(&self, work: &Work, login: &str) -> Answer<Postcheck> {
        let found = self.find_answering(Purpose::FencingTable).await?.0;
        let rows = found.fencing_rows().await?;
        let left = self.left_of_migration(&self.as_grant(work, &rows, login)?, &found, &rows, login).await?;
        Ok(match (left, found.session().of_login(login).await?.first()) {
            (None, _) => Postcheck::NotYet(format!("{login} can still log in")),
            (Some(_), Some(session)) => Postcheck::NotYet(format!("{login} has a session: {session}")),
            (Some(left), None) => Postcheck::Proven(evidence::done(format!(
                "{}: {login} has no session, and is {left}",
                self.spec.name
            ))),
        })
    }
}
