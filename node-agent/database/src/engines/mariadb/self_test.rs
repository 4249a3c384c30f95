//! The self-test's statements for MariaDB and MySQL.

use super::{Flavor, Maria, restore::drop_database, session::MariadbSession, sql};
use crate::{Answer, self_test::advisory::Statements};
use async_trait::async_trait;

/// Of `ALL ON *.*`, what Lockkeeper uses on both: the privileges on a database, since the temporary login gets them all, and those to see
/// sessions and to manage accounts.
const NEEDED: &str = "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, REFERENCES, INDEX, ALTER, CREATE TEMPORARY TABLES, LOCK TABLES, \
    EXECUTE, CREATE VIEW, SHOW VIEW, CREATE ROUTINE, ALTER ROUTINE, EVENT, TRIGGER, PROCESS, CREATE USER";

/// The privileges that only this flavor has or calls so, each followed by those that do as well.
fn needed_by(flavor: Flavor) -> [&'static [&'static str]; 3] {
    flavor.pick(
        [&["CONNECTION ADMIN", "SUPER"], &["SET USER", "SUPER"], &["DELETE HISTORY"]],
        [&["CONNECTION_ADMIN", "SUPER"], &["SET_ANY_DEFINER", "SET_USER_ID", "SUPER"], &["XA_RECOVER_ADMIN"]],
    )
}

/// What the lines of SHOW GRANTS lack on `*.*`.
fn missing(flavor: Flavor, grants: &[String]) -> Vec<String> {
    let global: Vec<(&str, &str)> =
        grants.iter().filter_map(|line| line.strip_prefix("GRANT ")?.split_once(" ON *.* TO ")).collect();
    let held: Vec<&str> = global.iter().flat_map(|(list, _)| list.split(',')).map(str::trim).collect();
    let has = |privilege: &&str| held.contains(privilege) || held.contains(&"ALL PRIVILEGES");
    let own = needed_by(flavor).into_iter().filter(|any| !any.iter().any(has)).map(|any| any[0]);
    // MySQL's dynamic privileges, which have underscores, stand in a line of their own with an option of their own.
    let is_dynamic = |list: &str| list.split(',').all(|privilege| privilege.contains('_'));
    let may_grant =
        global.iter().any(|(list, rest)| !is_dynamic(list) && rest.contains(" WITH GRANT OPTION"));
    let common = NEEDED.split(", ").filter(|privilege| !has(privilege));
    common.chain(own).chain((!may_grant).then_some("GRANT OPTION")).map(str::to_owned).collect()
}

#[async_trait]
impl Statements for Maria {
    const HOME: &'static str = "information_schema";
    const TAKE_TURN: &'static str = "select get_lock('lk_selftest', 0)";
    const DATABASES: &'static str = "select schema_name from information_schema.schemata";
    const LOGINS: &'static str = "select user from mysql.user where host = '%'";
    const FENCING_TABLES: &'static str = "select table_name from information_schema.columns where table_schema = 'lockkeeper' and column_name = 'name'";

    async fn missing_privileges(session: &MariadbSession) -> Answer<Vec<String>> {
        // Without FOR it includes the session's roles.
        let mut missing = missing(session.flavor(), &session.column("show grants").await?);
        if super::managed::has_killer(session).await? {
            missing.retain(|privilege| !privilege.starts_with("CONNECTION"));
        }
        Ok(missing)
    }

    fn create_database(name: &str) -> Vec<String> {
        vec![format!("create database {}", sql::name(name))]
    }

    async fn drop_database(session: &MariadbSession, name: &str) -> Answer<()> {
        drop_database(session, name).await
    }

    async fn drop_login(session: &MariadbSession, name: &str) -> Answer<()> {
        session.run(&format!("drop user if exists {}", sql::account(name))).await
    }
}
