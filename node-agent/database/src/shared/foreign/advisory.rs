//! Advisory locks (PostgreSQL): a number that a session holds. Some tools' numbers are known; the others may be a
//! migration's or the application's daily work.

use super::{
    Advisory, AdvisoryLockKey, Around, ForeignLock, ForeignSession, Life, Tool, ToolTable, golang_migrate,
    not_dead,
};
use std::collections::BTreeSet;

/// Flyway's number is `Flyway` in bytes, plus a hash of its history's name.
const FLYWAY: i64 = 0x46_6C_79_77_61_79;
/// golang-migrate's factor.
const GOLANG_MIGRATE: u32 = 1_486_364_155;
/// Rails' factor.
const RAILS: i64 = 2_053_462_845;
/// Prisma's number, always the same.
const PRISMA: i64 = 72_707_369;

/// One for each that is held, but those that say why a flag in a table is set.
pub fn locks(tables: &[ToolTable], around: &Around) -> Vec<ForeignLock> {
    let places = tables.iter().filter(|t| t.name.eq_ignore_ascii_case(golang_migrate::NAME));
    let told: BTreeSet<AdvisoryLockKey> = places
        .clone()
        .filter(|table| !golang_migrate::locks(table, around).is_empty())
        .map(|table| self::golang_migrate(&around.database, &table.schema, &table.name))
        .collect();
    let mut migrate: BTreeSet<AdvisoryLockKey> =
        places.map(|table| self::golang_migrate(&around.database, &table.schema, &table.name)).collect();
    migrate.insert(self::golang_migrate(&around.database, "public", golang_migrate::NAME));
    let held = around.advisory.iter().flatten().filter(|held| !told.contains(&held.key));
    held.map(|held| lock(held, tool(held.key, &migrate, &around.database), around)).collect()
}

fn tool(key: AdvisoryLockKey, migrate: &BTreeSet<AdvisoryLockKey>, database: &str) -> Tool {
    match key {
        key if is_flyway(key) => Tool::Flyway,
        key if migrate.contains(&key) => Tool::GolangMigrate,
        AdvisoryLockKey::One(PRISMA) => Tool::Prisma,
        AdvisoryLockKey::One(number) if number == RAILS * i64::from(crc32fast::hash(database.as_bytes())) => {
            Tool::Rails
        }
        AdvisoryLockKey::One(_) | AdvisoryLockKey::Two(..) => Tool::Advisory,
    }
}

fn lock(held: &Advisory, tool: Tool, around: &Around) -> ForeignLock {
    let waiting = match held.waiting {
        0 => String::new(),
        some => format!(", {some} waiting"),
    };
    let (life, proof, next, sql) = match &held.session {
        Some(session) => {
            let (next, sql) = not_dead(around, Life::Alive, &[session]);
            (Life::Alive, format!("{} is connected", session.told()), next, sql)
        }
        None => (
            Life::Unknown,
            "a prepared transaction holds it, which belongs to no session".to_owned(),
            "ask its owner, then run COMMIT PREPARED or ROLLBACK PREPARED".to_owned(),
            vec![
                "SELECT gid, prepared, owner FROM pg_prepared_xacts WHERE database = current_database();"
                    .to_owned(),
            ],
        ),
    };
    ForeignLock {
        tool,
        lock: format!(
            "advisory lock {}{waiting}",
            match held.key {
                AdvisoryLockKey::One(number) => number.to_string(),
                AdvisoryLockKey::Two(first, second) => format!("({first}, {second})"),
            }
        ),
        held_by: held.session.as_ref().map(describe_session).unwrap_or_default(),
        since: String::new(),
        life,
        proof,
        next: match tool {
            Tool::Advisory => {
                format!("check whether a migration holds it; if not, it may stay. If so, {next}")
            }
            _ => next,
        },
        sql,
    }
}

fn describe_session(session: &ForeignSession) -> String {
    format!("{}@{}", session.login, session.address)
}

/// Whether Flyway takes such a number.
pub fn is_flyway(key: AdvisoryLockKey) -> bool {
    matches!(key, AdvisoryLockKey::One(number) if number.abs_diff(FLYWAY) <= 1 << 31)
}

/// golang-migrate's number for a table of versions.
pub fn golang_migrate(database: &str, schema: &str, table: &str) -> AdvisoryLockKey {
    let sum = crc32fast::hash([schema, table, database].join("\0").as_bytes());
    AdvisoryLockKey::One(i64::from(sum.wrapping_mul(GOLANG_MIGRATE)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_the_tools_own() {
        assert_eq!(FLYWAY, 77_431_708_279_161);
        assert!(
            is_flyway(AdvisoryLockKey::One(FLYWAY + i64::from(i32::MIN)))
                && !is_flyway(AdvisoryLockKey::One(FLYWAY + (1 << 32)))
        );
        assert!(!is_flyway(AdvisoryLockKey::Two(18_028, 2_037_866_873)));
    }
}
