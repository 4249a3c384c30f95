//! Gives a temporary login the privileges of the application's account.

use super::{privileges::principal, session::MariadbSession, sql, tokens};
use crate::Answer;
use lockkeeper_core::cluster::DatabaseSpec;
use std::collections::BTreeSet;

/// With privileges whose names begin so, a login could change a database that has no backup. It has all privileges on those that it migrates anyway.
const WRITING: [&str; 10] =
    ["INSERT", "UPDATE", "DELETE", "DROP", "INDEX", "EXECUTE", "CREATE", "ALTER", "EVENT", "TRIGGER"];

/// `GRANT … ON …` without the privileges that write; none if nothing is left.
fn reading(grant: &str) -> Option<String> {
    let words = tokens::words(grant);
    let on = words.iter().position(|word| *word == "ON")?;
    let (privileges, object) = (words.get(1..on)?.join(" "), words.get(on..)?.join(" "));
    let kept =
        tokens::split(&privileges, |byte| byte == b',').into_iter().map(str::trim).filter_map(|name| {
            match name.split([' ', '(']).next().unwrap_or_default() {
                "ALL" => Some("SELECT, SHOW VIEW"),
                first if WRITING.contains(&first) => None,
                _ => Some(name),
            }
        });
    let kept = Vec::from_iter(kept);
    (!kept.is_empty()).then(|| format!("GRANT {} {object}", kept.join(", ")))
}

async fn give(session: &MariadbSession, grant: &str, to: &str) -> Answer<()> {
    // Such as a privilege on a table that is gone. The migration may well do without.
    if let Err(error) = session.try_rows(&format!("{grant} TO {to}")).await? {
        tracing::warn!(grant, error, "the temporary login does not get this privilege of the application");
    }
    Ok(())
}

/// For a migration: what the account and its roles may do, except writing. The roles themselves could write.
pub(super) async fn copy_reading(
    session: &MariadbSession,
    [user, host]: &[String; 2],
    login: &str,
) -> Answer<()> {
    let to = sql::account(login);
    let (mut due, mut seen) = (vec![principal(user, host)], BTreeSet::new());
    while let Some(grantee) = due.pop() {
        if !seen.insert(grantee.clone()) {
            continue;
        }
        for line in session.column(&format!("show grants for {grantee}")).await? {
            let words = tokens::words(&line);
            let Some(end) = words.iter().position(|word| ["TO", "FROM"].contains(word)) else { continue };
            match &words[..end] {
                ["GRANT", "PROXY", ..] => {}
                grant @ ["GRANT", ..] if grant.contains(&"ON") => {
                    if let Some(grant) = reading(&grant.join(" ")) {
                        give(session, &grant, &to).await?;
                    }
                }
                ["GRANT", roles @ ..] => {
                    let roles = roles.join(" ");
                    due.extend(tokens::split(&roles, |byte| byte == b',').into_iter().map(str::to_owned));
                }
                // MySQL's exception to a global privilege. It fails for one that was not given.
                revoke @ ["REVOKE", ..] => {
                    if let Some(revoke) = reading(&revoke.join(" ")) {
                        let revoke = revoke.replacen("GRANT", "REVOKE", 1);
                        session.run(&format!("{revoke} FROM {to}")).await?;
                    }
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// All privileges and roles of the account, also those on other databases.
pub(super) async fn copy_all(
    session: &MariadbSession,
    spec: &DatabaseSpec,
    [user, host]: &[String; 2],
    login: &str,
) -> Answer<()> {
    let (from, to) = (format!(" TO {}@{}", sql::name(user), sql::name(host)), sql::account(login));
    for line in session.column(&format!("show grants for {}", principal(user, host))).await? {
        // What follows the account is its password and its limits.
        if let Some((grant, _)) = line.split_once(&from).filter(|_| !line.starts_with("GRANT PROXY ")) {
            give(session, grant, &to).await?;
        } else if let Some((revoke, _)) = line.rsplit_once(" FROM ").filter(|_| line.starts_with("REVOKE ")) {
            session.run(&format!("{revoke} FROM {to}")).await?;
        } else if let Some((role, _)) = line
            .rsplit_once(" FOR ")
            .filter(|_| line.starts_with("SET DEFAULT ROLE ") && spec.owner.is_empty())
            && let Err(error) = session.try_rows(&format!("{role} FOR {to}")).await?
        {
            tracing::warn!(role, error, "the temporary login does not get the application's default role");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::reading;

    #[test]
    fn only_privileges_that_do_not_write_are_left() {
        for (grant, left) in [
            ("GRANT ALL PRIVILEGES ON `a ON b`.*", Some("GRANT SELECT, SHOW VIEW ON `a ON b`.*")),
            (
                "GRANT SELECT (a, b), UPDATE (c), CREATE VIEW ON `x`.`t`",
                Some("GRANT SELECT (a, b) ON `x`.`t`"),
            ),
            ("GRANT INSERT, PROCESS, DELETE HISTORY ON *.*", Some("GRANT PROCESS ON *.*")),
            ("GRANT EXECUTE ON PROCEDURE `x`.`p`", None),
        ] {
            assert_eq!(reading(grant).as_deref(), left);
        }
    }
}
