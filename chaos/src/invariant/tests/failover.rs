use super::*;
use crate::world::Replicas;

/// A locked primary whose standbys have not heard of that.
fn lagging() -> World {
    let mut world = world();
    world.replicas = Some(Replicas::new(1, &world.database));
    world.stall_replication();
    world.database.open = false;
    world
}

fn objects(world: &World, fact: Fact) -> bool {
    let lines = [world.books.lines(), &[line("db1", fact)]].concat();
    broken_in(world, &lines).contains(&Name::SurvivesFailover)
}

#[test]
fn a_failover_loses_the_tail_and_a_switchover_does_not() {
    for (planned, schema) in [(false, OLD.1), (true, NEW.1)] {
        let mut world = lagging();
        world.database.schema = NEW.1;
        world.fail_over(planned);
        assert_eq!((world.database.schema, world.database.open), (schema, !planned));
        assert_eq!(objects(&world, Fact::BackupTaken { set: "s".into(), rows: 0 }), !planned);
    }
}

#[test]
fn running_ahead_of_a_standby_is_seen() {
    for fact in [Fact::UpgradeBegan { token: token(5), migrating_node: member("n1") }, Fact::Unlocked] {
        let mut world = lagging();
        world.database.schema = NEW.1;
        assert!(objects(&world, fact.clone()));
        world.replicas.as_mut().unwrap().stalled = false;
        world.advance(1);
        world.advance(1_000);
        assert!(!objects(&world, fact));
    }
}

#[test]
fn unlocking_an_incomplete_migration_is_seen() {
    let mut world = lagging();
    assert!(!objects(&world, Fact::Unlocked));
    world.database.incomplete = true;
    assert!(objects(&world, Fact::Unlocked));
}

#[test]
fn rows_written_through_a_lost_lockout_need_a_new_acceptance() {
    for accepts_again in [false, true] {
        let (mut world, mut invariants) = (lagging(), Invariants::default());
        let mut look = |world: &World, lines: &[Line], wishes: &[Wish]| {
            invariants.look(&Case { now: 1, world, lines, seen: &[], wishes, approved: None, over: None });
        };
        let accepts = [Wish::Restore(Some(3))];
        look(&world, &[], &accepts);
        world.fail_over(false);
        look(&world, world.books.lines(), &[]);
        world.database.rows += 3;
        let lines =
            [Fact::LockedOut, Fact::Restored { set: "s".into(), rows: 0 }].map(|fact| line("db1", fact));
        look(&world, &lines, if accepts_again { &accepts[..] } else { &[] });
        assert_eq!(invariants.broken().all(|broken| broken.name != Name::SurvivesFailover), accepts_again);
    }
}
