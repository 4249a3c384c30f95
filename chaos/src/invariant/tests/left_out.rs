//! Members that people go on without.

use super::*;
use crate::{
    watch::{Observation, Seen},
    world::Service,
};

#[test]
fn who_is_left_out_is_neither_forgotten_nor_left_with_changes_to_revert() {
    let (before, mut after) = (world(), world());
    after.take_out(1);
    after.sites.get_mut(&member("n1")).unwrap().link = NEW.0.into();
    let found = |text: &str| {
        let event = Seen::Event { index: LogIndex(9), step: None, text: text.to_owned() };
        let seen = [Observation { at: 1, who: member("n1"), seen: event }];
        let proved = [line("n1", Fact::Proved { version: NEW.0.into() })];
        let case =
            Case { now: 1, world: &before, lines: &[], seen: &[], wishes: &[], approved: None, over: None };
        let mut invariants = Invariants::default();
        invariants.look(&case);
        invariants.look(&Case {
            world: &after,
            lines: &proved,
            seen: &seen,
            over: Some(&Outcome::Completed),
            ..case
        });
        let names = invariants.broken().map(|violation| violation.name);
        names.filter(|name| [Name::ChangesReverted, Name::NobodyForgotten].contains(name)).collect::<Vec<_>>()
    };
    assert!(found("n2 is excluded by ola: as advised").is_empty());
    assert_eq!(found("n2 is away"), [Name::ChangesReverted, Name::NobodyForgotten]);
}

/// It was cut off while the others were upgraded, and the database was opened without asking for it.
#[test]
fn who_writes_with_its_old_release_after_a_cut_is_seen() {
    let mut world = world();
    world.unplug(&member("n2"));
    world.set_service(&member("n1"), Service::Stopped);
    world.kick(|_| true);
    world.database.schema = NEW.1;
    world.advance(1);
    assert!(broken_in(&world, &[]).is_empty(), "it reaches nothing");
    world.plug_in(&member("n2"));
    world.advance(2);
    assert_eq!(broken_in(&world, &[]), [Name::VersionMatch]);
}

#[test]
fn the_late_stop_of_who_is_left_out_is_no_way_forward() {
    for (token_index, broken) in [(100, vec![]), (101, vec![Name::AbortIsFinal])] {
        let mut scenario = Scenario::new();
        let stop = scenario.step(Direction::Forward, ActionKind::StopService);
        scenario.look(&[], &[], &[Wish::Abort]);
        scenario.tell(1_000, None, "aborted by ola: as ordered");
        let by = EffectId {
            rollout: RolloutId(100),
            step: stop.id,
            attempt: Attempt(9),
            token: token(token_index),
            kind: stop.action.kind(),
            target: stop.target.clone(),
        };
        let begun = Line { at: 9_000, site: Some(member("n1")), by: Some(by), fact: Fact::Begun };
        scenario.look(&[], &[begun], &[]);
        assert_eq!(scenario.broken(), broken);
    }
}
