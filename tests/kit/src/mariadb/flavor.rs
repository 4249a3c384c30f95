//! The same tests on MySQL: `tests/mysql` names its programs in `LOCKKEEPER_MYSQL`, and puts them first in the search path.

use regex::Regex;
use std::{path::PathBuf, sync::LazyLock};

/// The directory of MySQL's programs; none when MariaDB is tested.
pub fn mysql_programs() -> Option<PathBuf> {
    std::env::var_os("LOCKKEEPER_MYSQL").map(PathBuf::from)
}

pub fn is_mysql() -> bool {
    mysql_programs().is_some()
}

/// The value for the server that is tested.
pub fn pick<T>(mariadb: T, mysql: T) -> T {
    if is_mysql() { mysql } else { mariadb }
}

/// Its key in cluster files, which is also the name of its client.
pub fn engine() -> &'static str {
    pick("mariadb", "mysql")
}

/// MariaDB's conveniences that tests use to set things up, and what MySQL needs instead.
const SPELLINGS: [(&str, &str); 10] = [
    (
        r"seq_1_to_(\d+)",
        "json_table(concat('[0', repeat(',0', $1 - 1), ']'), '$$[*]' columns (seq for ordinality)) numbers",
    ),
    (r"mysql\.global_priv", "mysql.user"),
    (r"json_value\(priv, '\$\.account_locked'\)", "(account_locked = 'Y')"),
    (r"create sequence ticket [^;]*", "create table ticket as select 100 as next"),
    (r"do (nextval\(ticket\), )?setval\(ticket, 9000\)", "update ticket set next = 9000"),
    (
        r"kill user (\w+)",
        "set @kill = (select concat('kill ', min(id)) from information_schema.processlist where user = '$1' and command = 'Query'); execute immediate @kill",
    ),
    (r"execute immediate (@\w+)", "prepare once from $1; execute once"),
    (r"create or replace function (\w+)", "drop function $1; create function $1"),
    (
        r"grant ([^;]*) to public",
        "create role if not exists public; set global mandatory_roles = 'public'; grant $1 to public",
    ),
    (r" with admin lockkeeper@'%'| default nextval\(ticket\)| with system versioning", ""),
];

/// A test's own statements, for the server that is tested. Lockkeeper's statements never come through here.
pub fn spelled(sql: &str) -> String {
    static RULES: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
        SPELLINGS.iter().filter(|_| is_mysql()).map(|(from, to)| (Regex::new(from).unwrap(), *to)).collect()
    });
    RULES.iter().fold(sql.to_owned(), |sql, (from, to)| from.replace_all(&sql, *to).into_owned())
}
