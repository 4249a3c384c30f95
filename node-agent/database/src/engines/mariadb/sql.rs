//! Names and literals inside statements, quoted for a session whose `sql_mode` reads backslashes, as it does by default.

pub fn name(text: &str) -> String {
    format!("`{}`", text.replace('`', "``"))
}

/// A database's name in a GRANT, where `_` and `%` would stand for others as well.
pub fn pattern(text: &str) -> String {
    name(&text.replace('\\', "\\\\").replace('_', "\\_").replace('%', "\\%"))
}

pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// A query with the name of a database, as a literal, wherever it says `{database}`.
pub fn about(query: &str, database: &str) -> String {
    query.replace("{database}", &literal(database))
}

/// An account as statements take it, from `login@host`. A host holds no `@`, a login may.
pub fn account(text: &str) -> String {
    let (login, host) = text.rsplit_once('@').unwrap_or((text, "%"));
    format!("{}@{}", literal(login), literal(host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_cannot_be_left() {
        assert_eq!(name("a`; drop user x; --"), "`a``; drop user x; --`");
        assert_eq!(literal("a'; drop user x; --\\'"), "'a''; drop user x; --\\\\'''");
        assert_eq!(pattern("app_db"), "`app\\_db`");
        assert_eq!(account("me@home@10.0.0.%"), "'me@home'@'10.0.0.%'");
        assert_eq!(account("@localhost"), "''@'localhost'");
    }
}
