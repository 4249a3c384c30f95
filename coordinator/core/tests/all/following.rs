//! A command follows a rollout for as long as that can go on by itself.

use crate::{
    common::{member, scenario::Scenario},
    recovery::{fail, scenario, scenario_with, settles},
};
use lockkeeper_core::{
    ids::LogIndex,
    plan::ActionKind,
    view::{
        self, Stamp, StatusView,
        end::{End, PATIENCE},
    },
};

pub(crate) fn status(scenario: &mut Scenario) -> StatusView {
    let (facts, as_of) = (scenario.group.facts(), scenario.group.clock);
    let stamp =
        Stamp { source: "n1".into(), as_of, applied: LogIndex(0), leader: None, term: 1, stale: false };
    view::status(&scenario.group.state, stamp, &[], &[].into(), &facts)
}

fn end(scenario: &mut Scenario) -> Option<End> {
    status(scenario).rollout.unwrap().end(scenario.group.clock)
}

/// The balancer's only executor, which also has the backup, is cut off.
fn cut_off(scenario: &mut Scenario) {
    scenario.group.facts();
    scenario.group.up.remove(&member("db1"));
    scenario.group.leader = member("n1");
    scenario.group.clock += 20_000;
    assert_eq!(settles(scenario), "halted");
}

#[test]
fn a_halt_that_waits_for_an_agent_is_followed_to_the_end() {
    for (fails, ending) in [(false, End::Completed), (true, End::Failed)] {
        let mut scenario = scenario();
        if fails {
            scenario.group.left = "25".into();
            fail(&mut scenario, ActionKind::UpgradeDatabase);
            assert_eq!(scenario.until(ActionKind::RestoreDatabase).attempt.member, member("db1"));
        } else {
            scenario.until(ActionKind::Admit);
        }
        cut_off(&mut scenario);
        assert_eq!(end(&mut scenario), None);
        scenario.group.clock += PATIENCE.0;
        assert_eq!(end(&mut scenario), Some(End::Halted), "an agent that stays away needs an operator");
        scenario.ends();
        assert_eq!(end(&mut scenario), Some(ending));
    }
}

#[test]
fn without_the_policy_the_same_halt_is_the_end() {
    let mut scenario = scenario_with("on_failure = \"halt\"", &[]);
    scenario.until(ActionKind::Admit);
    cut_off(&mut scenario);
    assert_eq!(end(&mut scenario), Some(End::Halted));
}
