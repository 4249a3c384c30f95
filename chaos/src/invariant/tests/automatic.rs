//! Automatic rollbacks.

use super::*;

#[test]
fn rows_that_an_automatic_rollback_discards_are_seen() {
    for (lost, wishes, is_broken) in
        [(0, &[][..], false), (7, &[], true), (7, &[Wish::Restore(Some(7))], false)]
    {
        let mut night = Night::new();
        night.tell(1, None, "automatic rollback begins: step-failed");
        night.look(&[], &[], wishes);
        night.world.database.rows -= lost;
        let rows = night.world.database.rows;
        night.look(&[], &[line("n1", Fact::Restored { set: "s".into(), rows })], &[]);
        assert_eq!(night.broken().contains(&Name::NoWriteLost), is_broken);
    }
}
