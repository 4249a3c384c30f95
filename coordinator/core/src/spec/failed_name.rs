//! What a failed database is called while it is kept aside: its own name with something behind it. A server takes names up to a
//! length, so a long one is cut and gets a sign by which it is found again.

use super::{DatabaseSpec, Engine};
use crate::ids::Token;

/// What stands between the name of a failed PostgreSQL database and that of the backup which took its place.
pub const POSTGRES_MARK: &str = "_failed_";

/// What stands between the name of a failed MariaDB or MySQL database and the token of its restore.
pub const MYSQL_MARK: &str = "__failed_";

/// The bytes of a name in PostgreSQL, which cuts longer ones without an error.
pub const POSTGRES_NAME_MAX: usize = 63;

/// The characters of a database's name in MariaDB and MySQL. All of ours are ASCII.
pub const MYSQL_NAME_MAX: usize = 64;

/// It leaves room for the number that is added when the same backup is restored again.
pub fn on_postgres(live: &str, set: &str) -> String {
    let room = POSTGRES_NAME_MAX.saturating_sub(POSTGRES_MARK.len() + set.len() + "_99".len());
    format!("{}{POSTGRES_MARK}{set}", within(live, room))
}

/// Where the restore with this token keeps the tables of `live`.
pub fn on_mysql(live: &str, token: Token) -> String {
    let end = format!("{MYSQL_MARK}{}_{}", token.generation.0, token.index.0);
    format!("{}{end}", within(live, MYSQL_NAME_MAX.saturating_sub(end.len())))
}

/// The name that the restore of this backup gave it, on the engines whose failed databases Lockkeeper drops.
pub fn of(database: &DatabaseSpec, set: &str, token: Token) -> Option<String> {
    match database.engine {
        Engine::Postgres => Some(on_postgres(&database.name, set)),
        Engine::Mariadb | Engine::Mysql => Some(on_mysql(&database.name, token)),
        Engine::Sqlite | Engine::Sqlserver => None,
    }
}

/// What of `name` fits into `room` bytes: all of it, or its beginning and its sign.
fn within(name: &str, room: usize) -> String {
    if name.len() <= room {
        return name.to_owned();
    }
    let sign = sign(name);
    let end = name.floor_char_boundary(room.saturating_sub(sign.len()));
    format!("{}{sign}", name.get(..end).unwrap_or_default())
}

/// What stands for the end of a name that was cut.
pub fn sign(name: &str) -> String {
    format!("~{}", &blake3::hash(name.as_bytes()).to_hex()[..5])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_name_is_cut_between_letters_and_keeps_its_sign() {
        assert_eq!(within("shop", 4), "shop");
        let name = "größe der bestellungen";
        for room in 6..name.len() {
            let cut = within(name, room);
            assert!(cut.len() <= room && cut.ends_with(&sign(name)), "{room}: {cut}");
        }
        assert_ne!(sign("shop"), sign("shop2"));
    }
}
