//! Keys and values that release 0.3.0 renamed. Files may use either name; what is stored and printed as JSON has the former one.

use super::{Item, Section};
use crate::fault::{Fault, FaultCode};

/// Former and current name of each renamed value.
const VALUES: [(&str, &str); 15] = [
    ("path-per-epoch", "rename-file"),
    ("regrant-if-untouched", "retry-if-unmodified"),
    ("restore-and-regrant", "restore-and-retry"),
    ("gate", "action-needed"),
    ("owed-age", "revert-overdue"),
    ("holder", "upgrader"),
    ("prove", "verify"),
    ("prove-no-writers", "verify-no-writers"),
    ("prove-backup", "verify-backup"),
    ("shut-door", "lock-database"),
    ("open-door", "unlock-database"),
    ("mint-credential", "create-login"),
    ("admit-holder", "allow-migration"),
    ("close-grant", "end-migration"),
    ("judge-schema", "check-schema"),
];

/// The name under which the manual lists a value, such as a kind of step. Any other text is returned unchanged.
pub fn current_name(value: &str) -> &str {
    VALUES.iter().find(|(former, _)| *former == value).map_or(value, |(_, current)| current)
}

impl<'d> Section<'d> {
    /// The value of a key that also has a former name. Using both is an error.
    pub fn get_renamed(&self, key: &'static str, former: &'static str) -> Option<Item<'d>> {
        let (current, old) = (self.get(key), self.get_unlisted(former));
        if current.is_some()
            && let Some(old) = &old
        {
            let text = format!("{} has both {key:?} and its former name {former:?}", self.place());
            old.fault(Fault::new(FaultCode::DuplicateKey, text).help(format!("delete {former}")));
        }
        current.or(old)
    }

    /// The same for a required key.
    pub fn need_renamed(&self, key: &'static str, former: &'static str, help: &str) -> Option<Item<'d>> {
        self.get_renamed(key, former).or_else(|| self.need(key, help))
    }
}

impl<'d> Item<'d> {
    /// The text of a value that may have been renamed, by its current name.
    pub fn renamed_text(&self) -> Option<&'d str> {
        self.text().map(current_name)
    }

    /// One of `words`, by either of its names. An error lists the current names only.
    pub fn renamed_word<T: Copy>(&self, words: &[(&str, T)]) -> Option<T> {
        let text = self.renamed_text()?;
        let words: Vec<_> = words.iter().map(|(word, value)| (current_name(word), *value)).collect();
        words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value).or_else(|| self.word(&words))
    }
}
