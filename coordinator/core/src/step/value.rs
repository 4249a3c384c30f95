//! What steps tell later ones: small texts, never secrets, by names that are made and read here alone.

use crate::ids::DatabaseName;

/// What such a text says of a database. The log keeps the names, so they never change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StepValue {
    /// File of a database without a server, as the migrating node opens it.
    Path,
    /// What the server checks the migrating node's secret by.
    Verifier,
    Login,
    /// Directory of the backup set.
    BackupSet,
    /// Digest of the backup's manifest.
    BackupDigest,
    /// Where the database's writes stood when the backup was taken.
    BackupMark,
    /// The database on the server that holds the backup's rows; empty if its directory does.
    BackupCopy,
    /// Input: the copies of earlier backups that have no dump yet, with spaces between them.
    UndumpedCopies,
    /// What a restore has not brought back, a line each.
    NotRestored,
    /// Input of the backup and of the upgrade's unlock: record what the migration changes, so that a rollback can keep later writes.
    Record,
    /// Output of that unlock: the digest of the record, which lies in the backup's directory.
    Recorded,
    /// Input of a restore that keeps later writes: its [`Consent`](crate::carry::Consent), as JSON.
    Carry,
    /// Its output: the [`CarryReport`](crate::carry::CarryReport), as JSON. Empty if later writes were discarded.
    Carried,
    /// Hash of what was copied to this directory.
    Files(String),
    /// Where the writes stood when the database was unlocked.
    OpenedMark,
    /// The same without the exempt tables, and which those are.
    OpenedNotExempt,
    /// Where the writes stood when the database held what its set holds.
    HeldMark,
    /// Where the writes stood when the migration had ended; empty while it may write.
    MigratedMark,
    /// Whether anybody but the migration has written during the lockout, as JSON.
    OtherWrites,
    /// Rows written since the database was unlocked: a number, or another word when they cannot be counted.
    Loss,
    /// The same without the exempt tables.
    LossNotExempt,
    /// The schema's version after a closed migration attempt or a restore; followed by the reason where it reads as before or as
    /// finished and is not.
    SchemaFound,
    /// How the plan asks for the schema's version.
    SchemaQuery,
    /// The plan's answer before the upgrade.
    SchemaBefore,
    /// The plan's answer after it.
    SchemaAfter,
    /// There when a first start makes that answer and was not seen to reach its end.
    SchemaUnended,
    /// Without a schema query: the fingerprint of the catalog when the backup was taken.
    CatalogAtBackup,
    /// The same when the migration had succeeded.
    CatalogMigrated,
    /// The unit in which a first start runs on after its upgrade.
    StayUnit,
    /// The login that such a first start has kept although its migration attempt is closed.
    StayLogin,
    /// The member whose `start-service` found it running, and started nothing.
    StayMember,
    /// There when the plan lets a first start stay in service.
    StayPlanned,
    /// Where the server's log ended when the database was locked.
    LogPosition,
    /// Output: primary and standbys after the step's effect, as JSON.
    Replication,
    /// Input: what the log knows of primary and standbys, as JSON.
    History,
}

impl StepValue {
    /// All but the copied files.
    const FIXED: [StepValue; 34] = [
        StepValue::Record,
        StepValue::Recorded,
        StepValue::Carry,
        StepValue::Carried,
        StepValue::BackupCopy,
        StepValue::UndumpedCopies,
        StepValue::NotRestored,
        StepValue::OpenedNotExempt,
        StepValue::LossNotExempt,
        StepValue::Replication,
        StepValue::History,
        StepValue::Path,
        StepValue::Verifier,
        StepValue::Login,
        StepValue::BackupSet,
        StepValue::BackupDigest,
        StepValue::BackupMark,
        StepValue::OpenedMark,
        StepValue::HeldMark,
        StepValue::MigratedMark,
        StepValue::OtherWrites,
        StepValue::Loss,
        StepValue::SchemaFound,
        StepValue::SchemaQuery,
        StepValue::SchemaBefore,
        StepValue::SchemaAfter,
        StepValue::SchemaUnended,
        StepValue::CatalogAtBackup,
        StepValue::CatalogMigrated,
        StepValue::StayUnit,
        StepValue::StayLogin,
        StepValue::StayMember,
        StepValue::StayPlanned,
        StepValue::LogPosition,
    ];

    /// What stands before and after the database's name.
    fn words(&self) -> (&str, Option<&str>) {
        match self {
            StepValue::Path => ("database", Some("path")),
            StepValue::Verifier => ("grant", Some("verifier")),
            StepValue::Login => ("grant", Some("login")),
            StepValue::BackupSet => ("backup", Some("set")),
            StepValue::BackupDigest => ("backup", Some("digest")),
            StepValue::BackupMark => ("backup", Some("mark")),
            StepValue::BackupCopy => ("backup", Some("copy")),
            StepValue::UndumpedCopies => ("backup", Some("undumped")),
            StepValue::NotRestored => ("restore", Some("missing")),
            StepValue::Record => ("carry", Some("record")),
            StepValue::Recorded => ("carry", Some("recorded")),
            StepValue::Carry => ("carry", Some("consent")),
            StepValue::Carried => ("carry", Some("report")),
            StepValue::Files(directory) => ("files", Some(directory)),
            StepValue::OpenedMark => ("opened", Some("mark")),
            StepValue::OpenedNotExempt => ("opened", Some("rest")),
            StepValue::LossNotExempt => ("loss", Some("rest")),
            StepValue::HeldMark => ("held", Some("mark")),
            StepValue::MigratedMark => ("migrated", Some("mark")),
            StepValue::OtherWrites => ("others", Some("writes")),
            StepValue::Loss => ("loss", None),
            StepValue::SchemaFound => ("judge", None),
            StepValue::SchemaQuery => ("schema", Some("query")),
            StepValue::SchemaBefore => ("schema", Some("before")),
            StepValue::SchemaAfter => ("schema", Some("after")),
            StepValue::SchemaUnended => ("schema", Some("unended")),
            StepValue::CatalogAtBackup => ("catalog", Some("backup")),
            StepValue::CatalogMigrated => ("catalog", Some("migrated")),
            StepValue::StayUnit => ("stay", Some("unit")),
            StepValue::StayLogin => ("stay", Some("login")),
            StepValue::StayMember => ("stay", Some("member")),
            StepValue::StayPlanned => ("stay", Some("planned")),
            StepValue::LogPosition => ("log", Some("position")),
            StepValue::Replication => ("replication", Some("seen")),
            StepValue::History => ("replication", Some("history")),
        }
    }

    /// The name of this value of a database.
    pub fn of(&self, database: &DatabaseName) -> String {
        match self.words() {
            (before, Some(after)) => format!("{before}.{database}.{after}"),
            (before, None) => format!("{before}.{database}"),
        }
    }

    /// Whether a name is that of a baseline which an unlock has taken.
    pub fn is_of_unlock(name: &str) -> bool {
        name.split('.').next() == Some(StepValue::OpenedMark.words().0)
    }

    /// What a name stands for; nothing for one that this build does not know.
    pub fn read(name: &str) -> Option<(StepValue, DatabaseName)> {
        let (before, rest) = name.split_once('.')?;
        // A database's name has no dot, a directory may have some.
        let (database, after) = match rest.split_once('.') {
            Some((database, after)) => (database, Some(after)),
            None => (rest, None),
        };
        let value = match (before, after) {
            ("files", Some(directory)) => StepValue::Files(directory.to_owned()),
            words => StepValue::FIXED.into_iter().find(|value| value.words() == words)?,
        };
        Some((value, DatabaseName::new(database).ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::StepValue;
    use crate::ids::DatabaseName;

    #[test]
    fn names_are_those_that_logs_hold() {
        let names = [
            ("database.a-b.path", StepValue::Path),
            ("grant.a-b.verifier", StepValue::Verifier),
            ("grant.a-b.login", StepValue::Login),
            ("backup.a-b.set", StepValue::BackupSet),
            ("backup.a-b.digest", StepValue::BackupDigest),
            ("backup.a-b.mark", StepValue::BackupMark),
            ("backup.a-b.copy", StepValue::BackupCopy),
            ("backup.a-b.undumped", StepValue::UndumpedCopies),
            ("restore.a-b.missing", StepValue::NotRestored),
            ("files.a-b./srv/app-2.0/files.d", StepValue::Files("/srv/app-2.0/files.d".into())),
            ("carry.a-b.record", StepValue::Record),
            ("carry.a-b.recorded", StepValue::Recorded),
            ("carry.a-b.consent", StepValue::Carry),
            ("carry.a-b.report", StepValue::Carried),
            ("opened.a-b.mark", StepValue::OpenedMark),
            ("held.a-b.mark", StepValue::HeldMark),
            ("migrated.a-b.mark", StepValue::MigratedMark),
            ("others.a-b.writes", StepValue::OtherWrites),
            ("loss.a-b", StepValue::Loss),
            ("opened.a-b.rest", StepValue::OpenedNotExempt),
            ("loss.a-b.rest", StepValue::LossNotExempt),
            ("judge.a-b", StepValue::SchemaFound),
            ("schema.a-b.query", StepValue::SchemaQuery),
            ("schema.a-b.before", StepValue::SchemaBefore),
            ("schema.a-b.after", StepValue::SchemaAfter),
            ("schema.a-b.unended", StepValue::SchemaUnended),
            ("catalog.a-b.backup", StepValue::CatalogAtBackup),
            ("catalog.a-b.migrated", StepValue::CatalogMigrated),
            ("stay.a-b.unit", StepValue::StayUnit),
            ("stay.a-b.login", StepValue::StayLogin),
            ("stay.a-b.member", StepValue::StayMember),
            ("stay.a-b.planned", StepValue::StayPlanned),
            ("log.a-b.position", StepValue::LogPosition),
            ("replication.a-b.seen", StepValue::Replication),
            ("replication.a-b.history", StepValue::History),
        ];
        let database = DatabaseName::new("a-b").unwrap();
        assert_eq!(names.len(), StepValue::FIXED.len() + 1);
        for (name, value) in names {
            assert_eq!(value.of(&database), name);
            assert_eq!(StepValue::read(name), Some((value, database.clone())));
        }
    }

    #[test]
    fn a_database_has_no_dot_in_its_name_so_that_names_are_read_in_one_way() {
        assert!(DatabaseName::new("a.b").is_err());
        for unknown in
            ["", "judge", "judge.", "judge.a.b", "loss.A", "backup.a", "grant.a.b.login", "capacity.floor"]
        {
            assert_eq!(StepValue::read(unknown), None, "{unknown}");
        }
    }
}
