//! A copy of a member's disk starts no application, at whatever step of a product's rollout it is made.

use crate::{
    common::drive::Group,
    products::{PRODUCTS, planned, sample},
};
use lockkeeper_core::{
    guard::{
        Databases, GuardFacts, GuardVerdict, IdentityMatch, Knowledge, MemberStanding, Reason, guard,
        standing, unread,
    },
    rollout::State,
    view::rollout_view,
};
use std::collections::BTreeSet;

/// What the boot guard would say on a copy of each member's disk, made now and booted within a day; answers how these members
/// stand.
fn copied(state: &State) -> BTreeSet<MemberStanding> {
    let rollout = state.rollout.as_ref().or_else(|| state.history.back().map(AsRef::as_ref));
    let view = rollout.map(rollout_view);
    let mut stand = BTreeSet::new();
    for member in state.config.as_ref().unwrap().spec.members.keys() {
        let standing = standing(view.as_ref(), member.as_str());
        let boot = |identity: IdentityMatch, databases: Databases| {
            guard(GuardFacts { identity, standing, knowledge: Knowledge::Young, databases, opened: false })
        };
        let place = format!("{member}, {standing:?}, entry {}", state.applied);
        // Another machine, or another one answers under its name.
        let noticed = boot(IdentityMatch::Suspicious, Databases::Fit);
        assert_eq!(noticed, GuardVerdict::Refuse(Reason::Identity), "{place}");
        // Nothing tells it from the original and no agent is in its reach, but a copy of the database is.
        let unnoticed = boot(IdentityMatch::InOrder, unread(true));
        assert!(!unnoticed.starts(), "{place}: {unnoticed:?}");
        // Without any database it harms none; in the middle of a rollout it does not start even so.
        let alone = boot(IdentityMatch::InOrder, unread(false));
        assert_eq!(alone.starts(), standing == MemberStanding::Idle, "{place}: {alone:?}");
        stand.insert(standing);
    }
    stand
}

#[test]
fn a_copy_booted_at_any_phase_starts_no_application() {
    for product in PRODUCTS {
        let mut group = Group::new(&sample(product.0));
        let plan = group.bound_here(planned(product).0);
        let mut seen = copied(&group.state);
        group.approve_and_start(&plan);
        while let Some(rollout) = &group.state.rollout {
            let status = format!("{}: {:?}", product.0, rollout.status());
            let led = group.lead().len();
            seen.extend(copied(&group.state));
            let assignments = group.assignments();
            assert!(led + assignments.len() > 0, "it stands still: {status}");
            for assignment in assignments {
                group.finish(&assignment);
                seen.extend(copied(&group.state));
            }
        }
        let all = [
            MemberStanding::Idle,
            MemberStanding::Untouched,
            MemberStanding::Stopped,
            MemberStanding::Starting,
            MemberStanding::Started,
        ];
        assert_eq!(seen, all.into(), "{}", product.0);
    }
}
