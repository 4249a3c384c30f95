//! What a schema version says about an upgrade that may have happened.

use lockkeeper_core::plan::action::SchemaProbe;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SchemaState {
    /// It reads as before. Most tools write it last, so this alone does not tell that nothing was done.
    AsBefore,
    Finished,
    /// Neither; it is resumed or restored, never used.
    Touched,
}

/// Determines the state from `value` by `probe`. Without an expected value after the upgrade, finished means: another value
/// than before, not below it where there is an order, and the tool's exit was a success (`ended_well`). An expected value is
/// enough by itself, unless it is also the one before. A fingerprint need not change, so there the exit alone decides; nor
/// need a version that `may_stay`.
pub fn schema_state(probe: &SchemaProbe, value: &str, ended_well: bool) -> SchemaState {
    let expected = !probe.after.trim().is_empty();
    let is_expected = same(value, &probe.after);
    if ended_well && probe.by_fingerprint() {
        SchemaState::Finished
    } else if same(value, &probe.before) {
        let may_stay = is_expected || (probe.may_stay && !expected);
        if ended_well && may_stay { SchemaState::Finished } else { SchemaState::AsBefore }
    } else if is_expected || (!expected && ended_well && follows(value, &probe.before)) {
        SchemaState::Finished
    } else {
        SchemaState::Touched
    }
}

/// Whether a version reads as `known`. Blanks around it are no part of it: columns of a fixed width add some, and so do people.
/// Nothing is no version.
pub fn same(value: &str, known: &str) -> bool {
    let value = value.trim();
    !value.is_empty() && value == known.trim()
}

/// Whether `value` may come after `before`: another version that is not below it. Only numbers have an order; hashes, names and
/// the like do not.
fn follows(value: &str, before: &str) -> bool {
    let (value, before) = (value.trim(), before.trim());
    if value.is_empty() || before.is_empty() {
        return false;
    }
    match (numbers(value), numbers(before)) {
        (Some(value), Some(before)) => value > before,
        (Some(_), None) | (None, Some(_)) | (None, None) => value != before,
    }
}

/// The numbers of `20.6.1`; none for anything else.
fn numbers(version: &str) -> Option<Vec<u64>> {
    version.split('.').map(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(before: &str, after: &str) -> SchemaProbe {
        SchemaProbe { query: "select 1".into(), before: before.into(), after: after.into(), may_stay: false }
    }

    #[test]
    fn with_an_expected_value_the_exit_status_does_not_matter() {
        for well in [true, false] {
            assert_eq!(schema_state(&probe("23", "26"), "26", well), SchemaState::Finished);
            assert_eq!(schema_state(&probe("23", "26"), "23", well), SchemaState::AsBefore);
            assert_eq!(schema_state(&probe("23", "26"), "24", well), SchemaState::Touched);
            assert_eq!(schema_state(&probe("23", "26"), "", well), SchemaState::Touched);
        }
    }

    #[test]
    fn a_version_that_may_stay_is_finished_only_if_the_migration_ended_well() {
        let hotfix = |after| SchemaProbe { may_stay: true, ..probe("19300", after) };
        assert_eq!(schema_state(&hotfix(""), "19300", true), SchemaState::Finished);
        assert_eq!(schema_state(&hotfix(""), "19300", false), SchemaState::AsBefore);
        assert_eq!(schema_state(&hotfix(""), "failed patch", false), SchemaState::Touched);
        assert_eq!(schema_state(&hotfix("19400"), "19300", true), SchemaState::AsBefore);
    }

    #[test]
    fn an_expected_value_that_was_there_before_shows_no_migration() {
        assert_eq!(schema_state(&probe("26", "26"), "26", false), SchemaState::AsBefore);
        assert_eq!(schema_state(&probe("26", "26"), "26", true), SchemaState::Finished);
    }

    #[test]
    fn without_an_expected_value_it_must_have_risen_and_ended_well() {
        assert_eq!(schema_state(&probe("9", ""), "10", true), SchemaState::Finished);
        assert_eq!(schema_state(&probe("9", ""), "10", false), SchemaState::Touched);
        assert_eq!(schema_state(&probe("9", ""), "9", true), SchemaState::AsBefore);
        assert_eq!(schema_state(&probe("10", ""), "9", true), SchemaState::Touched);
    }

    #[test]
    fn nothing_is_as_before_when_the_plan_could_not_read_it() {
        assert_eq!(schema_state(&probe("", "26"), "23", true), SchemaState::Touched);
        assert_eq!(schema_state(&probe("", ""), "23", true), SchemaState::Touched);
    }
    #[test]
    fn only_numbers_have_an_order() {
        for (before, value) in [
            ("9f31c0ae", "41d27be0"),
            ("v9", "v10"),
            ("2026_12_b", "2026_12_a"),
            ("1.9-rc2", "1.10"),
            ("7", "a1"),
        ] {
            assert_eq!(
                schema_state(&probe(before, ""), value, true),
                SchemaState::Finished,
                "{before} -> {value}"
            );
            assert_eq!(
                schema_state(&probe(before, ""), value, false),
                SchemaState::Touched,
                "{before} -> {value}"
            );
        }
        for (before, value) in [("2.10", "2.9"), ("20.6.1", "20.6"), ("5", ""), ("5", " ")] {
            assert_eq!(
                schema_state(&probe(before, ""), value, true),
                SchemaState::Touched,
                "{before} -> {value}"
            );
        }
    }

    #[test]
    fn blanks_around_a_version_are_no_part_of_it() {
        assert_eq!(schema_state(&probe("4", "5 "), "5", false), SchemaState::Finished);
        assert_eq!(schema_state(&probe("4", "5"), "5         ", false), SchemaState::Finished);
        assert_eq!(schema_state(&probe("4 ", "5"), " 4", true), SchemaState::AsBefore);
        assert_eq!(schema_state(&probe(" ", " "), " ", true), SchemaState::Touched);
    }
}
