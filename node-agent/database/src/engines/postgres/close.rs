//! What becomes of the migration's login when its attempt is closed.

use super::{
    ConnectedServers, Postgres,
    admit::{mark, role_of},
    connect,
    fencing_table::FencedTransaction,
    sql,
};
use crate::{Answer, DatabaseCode, acts::Closes, lockout::fencing_table::FencingRows};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use tokio_postgres::error::SqlState;

/// Whether the audit says that the grant was closed by the attempt `$6`.
const CLOSED_BY: &str = "select (count(*) > 0)::text from ledger_1.audit
    where system = $1 and database = $2 and grp = $3 and generation::text = $4 and idx::text = $5
      and act = 'grant-closed' and starts_with(detail, $6)";

#[async_trait]
impl Closes for Postgres {
    async fn keep_migration_out(&self, work: &Work, act: &FencedTransaction<'_>, login: &str) -> Answer<()> {
        let (session, name) = (act.session(), self.spec.name.as_str());
        if let Some((_can_login, comment)) = role_of(session, login).await?
            && comment == mark(&work.cluster)
        {
            let (role, database) = (sql::name(login), sql::name(name));
            session
                .run(&format!(
                    "alter role {role} nologin; revoke connect on database {database} from {role} cascade"
                ))
                .await?;
        }
        // Its tool acted as the owner, and may have let others in.
        connect::hold(act, &work.cluster, name, None).await
    }

    async fn drop_migration_login(
        &self,
        work: &Work,
        act: &FencedTransaction<'_>,
        login: &str,
    ) -> Answer<String> {
        let session = act.session();
        if role_of(session, login).await?.is_none_or(|(_, comment)| comment != mark(&work.cluster)) {
            return Ok("never created".to_owned());
        }
        session.run("savepoint before_drop").await?;
        match session.try_run(&format!("drop role {}", sql::name(login))).await? {
            Ok(()) => Ok("dropped".to_owned()),
            Err(code) if code == SqlState::DEPENDENT_OBJECTS_STILL_EXIST => {
                session.run("rollback to savepoint before_drop").await?;
                let owner = self.owner(session).await?;
                session.run(&format!("revoke {} from {}", sql::name(&owner), sql::name(login))).await?;
                Ok("kept without log-in, as it owns objects or holds privileges".to_owned())
            }
            Err(code) => {
                Err(DatabaseCode::Statement.refuse(format!("cannot drop {login}: SQLSTATE {}", code.code())))
            }
        }
    }

    async fn left_of_migration(
        &self,
        work: &Work,
        found: &ConnectedServers,
        _rows: &FencingRows,
        login: &str,
    ) -> Answer<Option<&'static str>> {
        Ok(match role_of(&found.primary.session, login).await? {
            None => Some("gone"),
            Some((false, _comment)) => Some("kept, cannot log in"),
            Some((true, comment)) => {
                (comment != mark(&work.cluster)).then_some("an unrelated login of the same name")
            }
        })
    }

    fn by_attempt(work: &Work) -> String {
        format!("attempt {}: ", work.attempt.0)
    }

    async fn closed_by_this(&self, work: &Work, found: &ConnectedServers) -> Answer<bool> {
        let (generation, index) = (work.token.generation.0.to_string(), work.token.index.0.to_string());
        let (place, attempt) = (&found.place, Self::by_attempt(work));
        let closed = found
            .primary
            .session
            .value(
                CLOSED_BY,
                &[&place.system, &place.database, &work.cluster.0, &generation, &index, &attempt],
            )
            .await?;
        Ok(closed == "true")
    }
}
