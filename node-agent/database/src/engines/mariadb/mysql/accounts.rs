//! MySQL's accounts and roles. A role is an account too, with a host, and usually locked.

use super::password;
use crate::{
    Answer, DatabaseCode,
    engines::mariadb::{principals::AccountKey, privileges::principal, session::MariadbSession, sql, tokens},
};
use lockkeeper_core::{cluster::DatabaseSpec, ids::DatabaseName};

/// A user name has at most 32 characters. `lk_NAME_GENERATION_INDEX` needs 16 of them besides the name.
const NAME_MAX: usize = 16;

/// The privilege columns of `mysql.user`, in the order of MariaDB's privilege bits.
const PRIVILEGES: &str = "select insert update delete create drop reload shutdown process file grant references index alter \
    show_db super create_tmp_table lock_tables execute repl_slave repl_client create_view show_view create_routine \
    alter_routine create_user event trigger create_tablespace";

/// Accounts that are not locked.
pub const UNLOCKED: &str = "select concat(user, '@', host) from mysql.user where account_locked = 'N'";

/// Which roles an account or role has.
pub const ROLES: &str = "select to_user, to_host, from_user, from_host from mysql.role_edges";

/// Every account with its global privileges as MariaDB's bits. ROLE_ADMIN can grant itself any role, so it counts like CREATE USER.
/// The other dynamic privileges count like PROCESS: they open no database, but show that the account has other work.
pub fn query() -> String {
    let bits: Vec<String> = PRIVILEGES
        .split(' ')
        .enumerate()
        .map(|(bit, name)| format!("({name}_priv = 'Y') << {bit}"))
        .collect();
    format!(
        "select user, host, {} | (select bit_or(1 << if(priv = 'ROLE_ADMIN', 25, 8)) from mysql.global_grants g
                                  where g.user = u.user and g.host = u.host), account_locked = 'Y', 0 from mysql.user u",
        bits.join(" | ")
    )
}

/// The roles that every account has.
pub async fn mandatory_roles(session: &MariadbSession) -> Answer<Vec<AccountKey>> {
    let list = session.value("select @@mandatory_roles").await?;
    Ok(tokens::split(&list, |byte| byte == b',').into_iter().map(role).collect())
}

/// Name and host of a role that is written as `name` or `name@host`.
pub fn role(text: &str) -> AccountKey {
    let mut parts = tokens::split(text, |byte| byte == b'@')
        .into_iter()
        .map(|part| tokens::unquoted(part.trim_matches('\'')));
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_else(|| "%".to_owned()))
}

/// Refuses a name from the cluster file that would make the temporary login's name too long.
pub fn check_name(name: &DatabaseName) -> Answer<()> {
    if name.as_str().len() <= NAME_MAX {
        return Ok(());
    }
    Err(DatabaseCode::LoginName.refuse(format!(
        "the temporary login is named after [databases.{name}], and MySQL limits user names to 32 characters; \
         shorten that key to {NAME_MAX} characters"
    )))
}

/// Creates a locked login with all privileges on the database.
pub fn create(spec: &DatabaseSpec, login: &str, verifier: &str) -> Vec<String> {
    let account = sql::account(login);
    let like = format!(
        "{account} identified with caching_sha2_password as {} with max_user_connections {} password expire never account lock",
        sql::literal(password::hashes(verifier).map_or(verifier, |(sha2, _)| sha2)),
        spec.access.connections()
    );
    // With partial_revokes a database's name is no pattern, and a backslash would be part of it.
    let [plain, escaped] = [sql::name(&spec.name), sql::pattern(&spec.name)]
        .map(|database| sql::literal(&format!("grant all privileges on {database}.* to {account}")));
    let mut statements = vec![
        format!("create user if not exists {like}"),
        format!("alter user {like}"),
        format!("set @lk_grant = if(@@partial_revokes, {plain}, {escaped})"),
        "prepare lk_grant from @lk_grant".to_owned(),
        "execute lk_grant".to_owned(),
    ];
    if !spec.owner.is_empty() {
        let (name, host) = role(&spec.owner);
        let role = principal(&name, &host);
        statements
            .extend([format!("grant {role} to {account}"), format!("set default role {role} to {account}")]);
    }
    statements
}

/// Gives `login` the old authentication plugin if the application's account has it: its driver may know no other.
pub async fn copy_plugin(
    session: &MariadbSession,
    application: &[String; 2],
    login: &str,
    verifier: &str,
) -> Answer<()> {
    let [user, host] = application.each_ref().map(|text| sql::literal(text));
    let uses_native = format!(
        "select count(*) from mysql.user, information_schema.plugins where user = {user} and host = {host}
           and plugin = 'mysql_native_password' and plugin_name = 'mysql_native_password' and plugin_status = 'ACTIVE'"
    );
    if let Some((_, hash)) = password::hashes(verifier)
        && session.value(&uses_native).await? == "1"
    {
        let (account, hash) = (sql::account(login), sql::literal(hash));
        session.run(&format!("alter user {account} identified with mysql_native_password as {hash}")).await?;
    }
    Ok(())
}

/// Adds the application's default roles to those of `login`. SHOW GRANTS does not list them.
pub async fn copy_default_roles(
    session: &MariadbSession,
    application: &[String; 2],
    login: &str,
) -> Answer<()> {
    let [user, host] = application.each_ref().map(|text| sql::literal(text));
    let roles = format!(
        "select distinct default_role_user, default_role_host from mysql.default_roles
         where (user = {user} and host = {host}) or user = {}",
        sql::literal(login)
    );
    let roles: Vec<String> =
        session.texts::<2>(&roles).await?.iter().map(|[name, host]| principal(name, host)).collect();
    let statement = format!("set default role {} to {}", roles.join(", "), sql::account(login));
    if !roles.is_empty()
        && let Err(error) = session.try_rows(&statement).await?
    {
        tracing::warn!(error, "the temporary login does not get the application's default roles");
    }
    Ok(())
}
