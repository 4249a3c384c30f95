//! Admitting the migration: one login, created for this token alone, in the same transaction as the attempt's row.

use super::{
    ConnectedServers, Postgres, connect,
    fencing_table::FencedTransaction,
    session::{PostgresSession, Purpose},
    settings::LoginSettings,
    sql,
    taken::kept,
};
use crate::{
    Answer, DatabaseCode,
    acts::{Acting, Admits, MigrationLogin},
    lockout::{fencing_table::GrantRow, principals::no_leak, sessions},
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{ids::ClusterId, spec::TEMPORARY_GROUP};
use std::collections::BTreeSet;

/// A role by its name: whether it may log in, and the comment that says whose it is.
const ROLE: &str = "
    select r.rolcanlogin::text, coalesce(shobj_description(r.oid, 'pg_authid'), '')
    from pg_roles r where r.rolname = $1";

/// The owner role, by name or as the database's owner, with what would let it lift the lockout.
const OWNER: &str = "
    select r.rolname::text, r.rolsuper::text, r.rolcreaterole::text from pg_roles r
    where r.rolname = coalesce(nullif($2, ''), (select pg_get_userbyid(datdba)::text from pg_database where datname = $1))";

/// A library that no server has. A login that is set to load it is refused with this name.
const UNDECLARED: &str = "this-database-is-not-in-the-cluster-file";

/// The database in which tools ask whether theirs exists.
pub(super) const MAINTENANCE: &str = "postgres";

#[async_trait]
impl Admits for Postgres {
    async fn harmless_owner(&self, found: &ConnectedServers) -> Answer<()> {
        self.owner(&found.primary.session).await.map(drop)
    }

    async fn usual_path(&self, found: &ConnectedServers) -> Answer<String> {
        let target = self.target(&found.primary.instance, &found.login, Purpose::Value).await?;
        target.value("show search_path", &[]).await
    }

    async fn let_in(
        &self,
        work: &Work,
        found: &ConnectedServers,
        act: &FencedTransaction<'_>,
        MigrationLogin { login, verifier, usual_path, writers }: MigrationLogin<'_>,
        _row: &GrantRow,
    ) -> Answer<String> {
        let (session, admin) = (act.session(), &found.login);
        let owner = self.owner(session).await?;
        // What an older build switched off is the application's all the same.
        let off = kept(work, &act.rows)?.and_then(|taken| taken.logins).unwrap_or_default();
        let settings =
            LoginSettings::of_application(session, &self.spec, &admin.user, &owner, usual_path, &off).await?;
        no_leak(&self.sorted_by(session, admin, writers, Some(login)).await?)?;
        let (role, mark) = (sql::name(login), mark(&work.cluster));
        match role_of(session, login).await? {
            None => {
                session
                    .run(&format!("create role {role}; comment on role {role} is {}", sql::literal(&mark)))
                    .await?;
                session.run(&confined(session, login).await?).await?;
            }
            Some((_can_login, comment)) if comment == mark => {}
            Some((_can_login, comment)) => {
                return Err(DatabaseCode::LoginName.refuse(format!(
                    "the server has a role {login} that Lockkeeper did not create (its comment is {comment:?})"
                )));
            }
        }
        let as_application = settings.statements(login, &self.spec.name);
        session.run(&self.as_upgrader(login, &owner, verifier, &self.spec.name, &as_application)).await?;
        join_temporary_group(session, login).await?;
        let database = sql::name(&self.spec.name);
        session.run(&format!("grant connect on database {database} to {role}")).await?;
        Ok(format!(", acts as {owner}{}", settings.told()))
    }

    async fn can_log_in(&self, found: &ConnectedServers, login: &str) -> Answer<bool> {
        Ok(role_of(&found.primary.session, login).await?.is_some_and(|(can_login, _comment)| can_login))
    }

    async fn turn_out(
        &self,
        work: &Work,
        found: &ConnectedServers,
        act: FencedTransaction<'_>,
        login: &str,
        writers: &BTreeSet<String>,
    ) -> Answer<()> {
        let (session, admin, database) = (act.session(), &found.login, self.spec.name.as_str());
        connect::hold(&act, &work.cluster, database, Some(login)).await?;
        let classifier = self.session_classifier(admin, writers, Some(login));
        let turned_out = sessions::turn_out(session, database, &classifier).await;
        let sorted = self.sorted_by(session, admin, writers, Some(login)).await?;
        act.finish(work, "hold-door", "another client was connected or could connect").await?;
        turned_out.and_then(|()| no_leak(&sorted))
    }
}

impl Postgres {
    /// Makes a role a migration's login, with the application's rights and settings in `database`. It still needs the
    /// privilege to connect.
    pub(super) fn as_upgrader(
        &self,
        login: &str,
        owner: &str,
        verifier: &str,
        database: &str,
        as_application: &[String],
    ) -> String {
        let (role, owner, database) = (sql::name(login), sql::name(owner), sql::name(database));
        let mut statements = vec![
            format!(
                "alter role {role} login connection limit {} password {}",
                self.spec.access.connections(),
                sql::literal(verifier)
            ),
            format!("grant {owner} to {role}"),
            format!("alter role {role} in database {database} set local_preload_libraries from current"),
            format!("alter role {role} in database {database} reset default_transaction_read_only"),
        ];
        statements.extend(as_application.iter().cloned());
        statements.push(format!("alter role {role} in database {database} set role {owner}"));
        statements.join("; ")
    }

    /// The role whose objects the upgrade changes. It must not be able to lift the lockout, unless the
    /// cluster file accepts that.
    pub(super) async fn owner(&self, session: &PostgresSession) -> Answer<String> {
        Ok(self.owner_with_createrole(session).await?.0)
    }

    /// The same, and whether it has CREATEROLE. That is accepted on a provider's server, whose console makes every user so.
    pub(super) async fn owner_with_createrole(&self, session: &PostgresSession) -> Answer<(String, bool)> {
        let accepted = self.spec.access.superuser();
        let named = accepted.filter(|_| self.spec.owner.is_empty()).unwrap_or(&self.spec.owner);
        let rows = session.rows(OWNER, &[&self.spec.name, &named]).await?;
        let Some([Some(owner), superuser, createrole]) =
            rows.into_iter().next().and_then(|row| <[Option<String>; 3]>::try_from(row).ok())
        else {
            return Err(DatabaseCode::Statement
                .refuse(format!("the owner role {named:?} of {} does not exist", self.spec.name)));
        };
        if accepted == Some(&owner) {
            return Ok((owner, false));
        }
        let createrole = createrole.as_deref() == Some("true");
        if superuser.as_deref() == Some("true")
            || createrole && super::managed::provider(session).await?.is_none()
        {
            return Err(DatabaseCode::MightyOwner.refuse(format!(
                "{owner}, which owns {}, is superuser or CREATEROLE: a login that acts as it could lift \
                 the lockout",
                self.spec.name
            )));
        }
        Ok((owner, createrole))
    }
}

/// The statements that keep a new login out of all databases but those of [`Postgres::as_upgrader`], and let it read
/// [`MAINTENANCE`]. No privilege can do that: everybody may connect by default, and the login has the owner's rights everywhere.
pub(super) async fn confined(session: &PostgresSession, login: &str) -> Answer<String> {
    let role = sql::name(login);
    let mut statements =
        vec![format!("alter role {role} set local_preload_libraries to {}", sql::literal(UNDECLARED))];
    if !session.column("select 'yes' from pg_database where datname = $1", &[&MAINTENANCE]).await?.is_empty()
    {
        let settings = ["local_preload_libraries from current", "default_transaction_read_only to on"];
        statements.extend(
            settings.map(|setting| format!("alter role {role} in database {MAINTENANCE} set {setting}")),
        );
    }
    Ok(statements.join("; "))
}

/// Makes `login` a member of [`TEMPORARY_GROUP`], if that exists and the administrator may grant it.
pub(super) async fn join_temporary_group(session: &PostgresSession, login: &str) -> Answer<()> {
    const GRANT: &str = "
        select format('grant %I to %I', rolname, $2::text) from pg_roles where rolname = $1 and not rolsuper and not rolcanlogin
          and (current_setting('server_version_num')::int < 160000 or pg_has_role(oid, 'member with admin option'))";
    session.run_many(&session.column(GRANT, &[&TEMPORARY_GROUP, &login]).await?).await
}

/// Whether a role exists, may log in, and whose it is.
pub(super) async fn role_of(session: &PostgresSession, role: &str) -> Answer<Option<(bool, String)>> {
    let rows = session.rows(ROLE, &[&role]).await?;
    Ok(rows
        .into_iter()
        .next()
        .and_then(|row| <[Option<String>; 2]>::try_from(row).ok())
        .map(|[can_login, comment]| (can_login.as_deref() == Some("true"), comment.unwrap_or_default())))
}

/// What our roles say of themselves.
pub(super) fn mark(group: &ClusterId) -> String {
    format!("made by lockkeeper for group {group}")
}
