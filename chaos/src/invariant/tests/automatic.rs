//! Automatic rollbacks.

use super::*;

#[test]
fn rows_that_a_restore_loses_without_consent_are_seen() {
    for (lost, wish, is_broken) in [
        (0, Wish::Restore(None), false),
        (3, Wish::Restore(None), true),
        (3, Wish::LoseNewTable, false),
        (7, Wish::LoseNewTable, true),
        (7, Wish::LoseAll, false),
        (7, Wish::Restore(Some(7)), false),
        (7, Wish::Restore(Some(6)), true),
        (7, Wish::Restore(Some(u64::MAX)), true),
    ] {
        for is_automatic in [false, true] {
            let mut scenario = Scenario::new();
            scenario.world.database.new_table_rows = 3;
            scenario.look(&[], &[], &[wish]);
            if is_automatic {
                scenario.tell(1, None, "automatic rollback begins: step-failed");
            } else {
                scenario.look(&[], &[line("n1", Fact::Answer { version: NEW.0.into(), well: true })], &[]);
            }
            scenario.world.database.rows -= lost;
            let rows = scenario.world.database.rows;
            scenario.look(&[], &[line("n1", Fact::Restored { set: "s".into(), rows })], &[]);
            assert_eq!(scenario.broken().contains(&Name::NoWriteLost), is_broken, "{lost}, {wish:?}");
        }
    }
}

#[test]
fn an_operators_rollback_is_given_up_unasked_only_after_its_restore_has_refused() {
    for (fact, is_broken) in [(Fact::RestoreRefused, false), (Fact::NoWriters, true)] {
        let mut scenario = Scenario::new();
        scenario.tell(1, None, "restore by ola");
        scenario.look(&[], &[line("db1", fact)], &[]);
        scenario.tell(2, None, "the new release is put back in service");
        scenario.does(4_000, &scenario.step(Direction::Forward, ActionKind::StartService), Fact::Begun);
        assert_eq!(scenario.broken().contains(&Name::AbortIsFinal), is_broken);
    }
}

#[test]
fn only_a_failed_health_check_in_a_rollback_lets_the_next_member_start() {
    let starting = |site: &str| line(site, Fact::Starting { version: OLD.0.into(), by_itself: false });
    for (decision, failure, is_broken) in [
        ("aborted by ola", "prove n1 failed: SIM02", false),
        ("aborted by ola", "prove n3 failed: SIM02", true),
        ("aborted by ola", "start-service n1 failed: SIM03", true),
        ("resumed by ola", "prove n1 failed: SIM02", true),
    ] {
        let mut scenario = Scenario::new();
        scenario.tell(1, None, decision);
        scenario.look(&[], &[starting("n1")], &[]);
        scenario.tell(2, None, failure);
        scenario.look(&[], &[starting("n2")], &[]);
        assert_eq!(scenario.broken().contains(&Name::SerialStart), is_broken, "{decision}, {failure}");
    }
}

#[test]
fn an_outage_that_needs_no_operator_and_does_not_end_is_seen() {
    let broken_after = |now, change: &dyn Fn(&mut World)| {
        let (mut world, mut invariants) = (world(), Invariants::default());
        let backup = [line("db1", Fact::BackupTaken { set: "s".into(), rows: world.database.rows })];
        world.is_alone = true;
        change(&mut world);
        for (now, lines) in [(1, &backup[..]), (now, &[])] {
            invariants.look(&Case {
                now,
                world: &world,
                lines,
                seen: &[],
                wishes: &[],
                approved: None,
                over: None,
            });
        }
        invariants.broken().any(|violation| violation.name == Name::ServedAgain)
    };
    assert!(!broken_after(19_000, &|_| ()));
    assert!(broken_after(21_000, &|world| world.power_off(&member("n1"))));
    assert!(!broken_after(21_000, &|world| world.power_off(&member("db1"))), "the backup is gone");
    let written = |world: &mut World| {
        (world.database.rows, world.cannot_start) = (99_999, [member("n1"), member("n2")].into())
    };
    assert!(!broken_after(21_000, &written));
}
