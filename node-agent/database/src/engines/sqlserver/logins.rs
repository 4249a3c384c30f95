//! How a login is switched off, switched on, made and dropped.

use super::{MsSql, principals, session::SqlServerSession, sql};
use crate::{
    Answer, DatabaseCode,
    advisory::logins::{Account, Logins},
};
use async_trait::async_trait;
use lockkeeper_core::cluster::DatabaseSpec;
use std::collections::BTreeSet;

/// The migration's role in the database, unless the cluster file names another.
const OWNER: &str = "db_owner";

/// Schemas that the user owns, because its tool made them.
const SCHEMAS: &str = "
    select name from {database}.sys.schemas where principal_id = {user}";

/// Every right on a schema and on what is in it, as the statement that gives it: all of them are lost when the schema gets another owner.
/// What has an owner of its own keeps them.
const RIGHTS: &str = "
    select case p.state when 'D' then N'deny ' else N'grant ' end + p.permission_name collate database_default
        + case when c.name is null then N'' else N' (' + quotename(c.name) + N')' end
        + case p.class when 3 then N' on schema::' + quotename(s.name)
                       when 6 then N' on type::' + quotename(s.name) + N'.' + quotename(t.name)
                       when 10 then N' on xml schema collection::' + quotename(s.name) + N'.' + quotename(x.name)
                       else N' on object::' + quotename(s.name) + N'.' + quotename(o.name) end
        + N' to ' + quotename(g.name) + case p.state when 'W' then N' with grant option' else N'' end
    from {database}.sys.database_permissions p
        join {database}.sys.database_principals g on g.principal_id = p.grantee_principal_id
        left join {database}.sys.objects o on p.class = 1 and o.object_id = p.major_id and o.principal_id is null
        left join {database}.sys.columns c on p.class = 1 and c.object_id = p.major_id and c.column_id = p.minor_id
        left join {database}.sys.types t on p.class = 6 and t.user_type_id = p.major_id and t.principal_id is null
        left join {database}.sys.xml_schema_collections x
            on p.class = 10 and x.xml_collection_id = p.major_id and x.principal_id is null
        join {database}.sys.schemas s
            on s.schema_id = coalesce(o.schema_id, t.schema_id, x.schema_id, case p.class when 3 then p.major_id end)
    where s.name = {schema} and p.state in ('D', 'G', 'W')";

/// What the user owns. What others run as it keeps it, too: without it they would fail.
const OWNS: &str = "
    select N'schema ' + name from {database}.sys.schemas where principal_id = {user}
    union all select N'role ' + name from {database}.sys.database_principals where owning_principal_id = {user}
    union all select N'object ' + name from {database}.sys.objects where principal_id = {user}
    union all select N'module ' + o.name from {database}.sys.sql_modules m join {database}.sys.objects o on o.object_id = m.object_id
        where m.execute_as_principal_id = {user}";

#[async_trait]
impl Logins for MsSql {
    const KEPT: &'static str = "kept, cannot log in, as its user owns something";

    async fn accounts(session: &SqlServerSession, database: &str) -> Answer<Vec<Account>> {
        principals::accounts(session, database).await
    }

    async fn enabled(session: &SqlServerSession) -> Answer<BTreeSet<String>> {
        principals::enabled(session).await
    }

    async fn is_off(session: &SqlServerSession, login: &str) -> Answer<Option<bool>> {
        let locked = session
            .column(&format!(
                "select convert(nvarchar(1), is_disabled) from sys.server_principals where name = {}",
                sql::literal(login)
            ))
            .await?;
        Ok(locked.first().map(|locked| locked != "0"))
    }

    fn is_service(account: &str) -> bool {
        principals::is_service(account)
    }

    fn off(account: &str) -> String {
        sql::off(account)
    }

    fn on(account: &str) -> String {
        sql::on(account)
    }

    /// A `db_owner` of a database that the server trusts could act as its owner, who must not be able to lift the lockout.
    async fn harmless_owner(session: &SqlServerSession, spec: &DatabaseSpec) -> Answer<()> {
        if super::sysadmin::is_accepted(spec) {
            return Ok(());
        }
        let accounts = principals::accounts(session, &spec.name).await?;
        match principals::mighty_owner(session, &spec.name, &accounts).await? {
            None => Ok(()),
            Some(owner) => Err(DatabaseCode::MightyOwner.refuse(format!(
                "{} is TRUSTWORTHY and belongs to {owner:?}, who could lift the lockout: the migration \
                 could act as that owner",
                spec.name
            ))),
        }
    }

    fn made(spec: &DatabaseSpec, login: &str, verifier: &str) -> Vec<String> {
        let (quoted, text) = (sql::name(login), sql::literal(login));
        let role = if spec.owner.is_empty() { OWNER } else { spec.owner.as_str() };
        // In one transaction, so that nobody logs in before it is switched off.
        let make = format!(
            "begin transaction; \
             if suser_id({text}) is null create login {quoted} with password = {verifier} hashed, check_policy = off \
             else alter login {quoted} with password = {verifier} hashed; \
             alter login {quoted} disable; commit"
        );
        let enter = format!(
            "if user_id({text}) is null create user {quoted} for login {quoted} with default_schema = dbo"
        );
        let join = format!("alter role {} add member {quoted}", sql::name(role));
        vec![make, sql::within(&spec.name, &enter), sql::within(&spec.name, &join)]
    }

    /// Drops user and login, as far as they are there.
    async fn unmake(session: &SqlServerSession, spec: &DatabaseSpec, login: &str) -> Answer<String> {
        let (database, quoted, text) = (sql::name(&spec.name), sql::name(login), sql::literal(login));
        let user =
            format!("(select principal_id from {database}.sys.database_principals where name = {text})");
        let about = |query: &str| query.replace("{database}", &database).replace("{user}", &user);
        for schema in session.column(&about(SCHEMAS)).await? {
            let rights = about(RIGHTS).replace("{schema}", &sql::literal(&schema));
            let given = given(&schema, &session.column(&rights).await?);
            // One that cannot be given away is named below, and the login stays for it.
            drop(session.try_rows(&sql::within(&spec.name, &given)).await?);
        }
        let owns = session.column(&about(OWNS)).await?;
        if !owns.is_empty() {
            return Ok(format!("kept disabled, as it owns: {}", owns.join(", ")));
        }
        let drop_user = format!("if user_id({text}) is not null drop user {quoted}");
        // Keys, catalogs, services of the broker and much else may have an owner.
        if let Err(error) = session.try_rows(&sql::within(&spec.name, &drop_user)).await? {
            return Ok(format!("kept disabled, as the server does not drop its user: error {error}"));
        }
        // A sysadmin may have come to own a database or a job.
        Ok(match session.try_rows(&format!("if suser_id({text}) is not null drop login {quoted}")).await? {
            Ok(_) => "dropped".to_owned(),
            Err(error) => format!("kept disabled, as the server does not drop it: error {error}"),
        })
    }
}

/// Gives a schema to the database's owner, so that views of other schemas may use its tables as before, and keeps the `rights` in it.
fn given(schema: &str, rights: &[String]) -> String {
    let rights: String = rights.iter().map(|right| format!("; {right}")).collect();
    let schema = sql::name(schema);
    format!("begin transaction; alter authorization on schema::{schema} to dbo{rights}; commit")
}
