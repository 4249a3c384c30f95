//! Names, literals and the few statements that people type as well.

pub fn name(text: &str) -> String {
    format!("[{}]", text.replace(']', "]]"))
}

pub fn literal(text: &str) -> String {
    format!("N'{}'", text.replace('\'', "''"))
}

/// A statement that runs in another database, while the session stays where it is.
pub fn within(database: &str, statement: &str) -> String {
    format!("exec {}.sys.sp_executesql {}", name(database), literal(statement))
}

/// Keeps a login out from now on. A group cannot be switched off, but loses its right to connect. A denial would keep out its members
/// that have a login of their own, too. To be run in `master`.
pub fn off(login: &str) -> String {
    let quoted = name(login);
    by_kind(login, &format!("revoke connect sql from {quoted}"), &format!("alter login {quoted} disable"))
}

/// Lets a login in again that [`off`] kept out.
pub fn on(login: &str) -> String {
    let quoted = name(login);
    by_kind(login, &format!("grant connect sql to {quoted}"), &format!("alter login {quoted} enable"))
}

/// Makes a login a sysadmin.
pub fn elevate(login: &str) -> String {
    format!("alter server role sysadmin add member {}", name(login))
}

/// Reverts [`elevate`], if the login still exists.
pub fn demote(login: &str) -> String {
    format!(
        "if suser_id({}) is not null alter server role sysadmin drop member {}",
        literal(login),
        name(login)
    )
}

fn by_kind(login: &str, group: &str, other: &str) -> String {
    format!(
        "if exists (select 1 from sys.server_principals where name = {} and type in ('G', 'X')) {group} else {other}",
        literal(login)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_cannot_be_left() {
        assert_eq!(name("a]; drop login x; --"), "[a]]; drop login x; --]");
        assert_eq!(literal("a'; drop login x; --"), "N'a''; drop login x; --'");
        assert_eq!(within("app", "drop user [x']"), "exec [app].sys.sp_executesql N'drop user [x'']'");
        assert_eq!(
            off("FIRM\\staff"),
            "if exists (select 1 from sys.server_principals where name = N'FIRM\\staff' and type in ('G', 'X')) \
             revoke connect sql from [FIRM\\staff] else alter login [FIRM\\staff] disable"
        );
    }
}
