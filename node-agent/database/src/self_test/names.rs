//! What a run calls the things that it creates, and how a later run recognises them.

use lockkeeper_core::ids::DatabaseName;
use regex::Regex;
use std::sync::LazyLock;

/// Begins the scratch database's name, which is also that of the run's rows in the fencing table.
pub(crate) const PREFIX: &str = "lk_selftest";

/// Ends the name of a login whose existence says that a self-test caused the fencing table's database to be created.
const FENCING: &str = "_fencing";

/// The adapter names its copies `lk_KIND_KEY_…`, and its temporary logins `lk_KEY_…`.
static OURS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^lk_([a-z]+_)?selftest[0-9a-f]{8}(_[a-z0-9_]+)?$").expect("the pattern is valid")
});

/// The names of one run. All contain `selftest` and its eight random digits.
#[derive(Debug, Clone)]
pub struct ScratchNames {
    /// 16 characters, the most that MySQL allows.
    key: DatabaseName,
}

impl ScratchNames {
    pub fn random() -> Self {
        let key = DatabaseName::new(format!("selftest{:08x}", rand::random::<u32>()));
        Self { key: key.expect("letters and digits are a name") }
    }

    /// Whether any run could have given this name. Such a name needs no quoting.
    pub fn is_scratch(name: &str) -> bool {
        OURS.is_match(name)
    }

    /// What a cluster file would call the scratch database.
    pub(crate) fn key(&self) -> DatabaseName {
        self.key.clone()
    }

    /// The scratch database. Every login of the run begins with this name.
    pub fn database(&self) -> String {
        format!("lk_{}", self.key)
    }

    /// The name of another of the run's objects.
    pub fn of(&self, what: &str) -> String {
        format!("{}_{what}", self.database())
    }

    /// The login that stands for the application.
    pub(crate) fn application(&self) -> String {
        self.of("app")
    }

    /// A second database, and the login that uses only that one.
    pub(crate) fn neighbour(&self) -> String {
        Self::neighbour_of(&self.database())
    }

    /// The same, of any run's scratch database.
    pub(crate) fn neighbour_of(database: &str) -> String {
        format!("{database}_neighbour")
    }

    /// The login that a run creates if it finds no fencing table on the server.
    pub(crate) fn fencing_marker(&self) -> String {
        self.database() + FENCING
    }

    /// Whether this is that login, of any run.
    pub(crate) fn is_fencing_marker(login: &str) -> bool {
        Self::is_scratch(login) && login.ends_with(FENCING)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_runs_are_recognised() {
        let names = ScratchNames::random();
        let key = names.key();
        for ours in [
            names.database(),
            names.neighbour(),
            format!("lk_{key}_1_20"),
            format!("lk_restore_{key}_1_30_0a1b2c3d4e"),
            format!("lk_{key}__failed_1_30"),
        ] {
            assert!(ours.len() <= 63 && ScratchNames::is_scratch(&ours), "{ours}");
        }
        assert!(names.neighbour().len() <= 32, "MySQL's limit for a login");
        for other in [
            "lockkeeper",
            "lk_main_1_20",
            "lk_selftest",
            "lk_selftest_1_20",
            "my_lk_selftest0123abcd",
            "lk_selftest0123abcd_a;b",
        ] {
            assert!(!ScratchNames::is_scratch(other), "{other}");
        }
    }
}
