//! Plans, status, events and rejections use none of the words that only the source code knows.

use crate::common::{
    self, SAMPLE,
    drive::Group,
    play::{Play, moves, policy},
    scenario::Scenario,
};
use lockkeeper_core::{
    plan::ActionKind,
    rollout::{EventKind, Reply, State, apply, why},
    view::{self, picture},
    wording,
};
use proptest::prelude::*;
use std::{fs, path::Path};

const PRIVATE: &str = "night,by day,way back,door,doors,shut,reopen,grant,holder,upgrader,minted,prove,proven,proof,\
                       look,owed,owes,stranger,strangers,the set,judge,judged,touched,untouched,room,mend,in force,\
                       ledger,anew,heard of,handed to,given back";

/// The first private word in `text`. Released names (`shut-door`, `main/door`) do not count.
fn private_word(text: &str) -> Option<&'static str> {
    let text = text.to_lowercase().replace("(prove ", "");
    let words =
        text.split(|c: char| !c.is_alphanumeric() && !"-_/".contains(c)).filter(|word| !word.is_empty());
    let words = format!(" {} ", Vec::from_iter(words).join(" "));
    PRIVATE.split(',').find(|word| words.contains(&format!(" {word} ")))
}

/// The golden files are what the tests of each profile and strategy render.
#[test]
fn rendered_plans_are_plain() {
    let files = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/all/snapshots")).unwrap();
    let mut plans = 0;
    for path in files.map(|file| file.unwrap().path()) {
        let golden = fs::read_to_string(&path).unwrap();
        let Some((_, plan)) = golden.split_once("\nPLAN ") else { continue };
        assert_eq!(private_word(plan), None, "{}", path.display());
        plans += 1;
    }
    assert!(plans >= 10, "{plans} plans");
}

#[test]
fn events_are_stored_as_values_and_only_assignments_are_details() {
    let mut scenario = Scenario::new(|_| {});
    scenario.until(ActionKind::UpgradeDatabase);
    let stored = &scenario.rollout().events;
    assert!(stored.iter().any(|event| matches!(event.kind, EventKind::ChangeRecorded { .. })));
    for (stored, shown) in stored.iter().zip(view::events(scenario.rollout())) {
        assert!(!matches!(stored.kind, EventKind::Text(_)), "{stored:?}");
        let assigns = matches!(stored.kind, EventKind::Assigned { .. } | EventKind::ExecutorChosen { .. });
        assert_eq!(shown.detail, assigns, "{}", shown.text);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: common::cases(16), max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn status_events_and_rejections_are_plain(schedule in moves(), policy in policy()) {
        let group = Group::new(SAMPLE);
        let (mut play, _) = Play::of(group, policy);
        let mut texts = std::collections::BTreeSet::new();
        for step in &schedule {
            play.make(step);
            let facts = play.group.facts();
            for wait in why(&play.group.state, &facts) {
                texts.extend(wait.actions.into_iter().map(|advice| advice.effect).chain([wait.text, wait.remedy]));
            }
            texts.extend(play.group.state.rollout.iter().map(|rollout| picture::headline(&view::rollout_view(rollout))));
        }
        play.group.work(|_| false);
let rollouts = play.group.state.history.iter().map(AsRef::as_ref).chain(&play.group.state.rollout);
        let events = rollouts.flat_map(view::events);
        texts.extend(events.map(|event| event.text));
        let mut state = State::default();
        for (index, envelope) in &play.group.log {
            if let Reply::Rejected(rejection) = apply(&mut state, *index, envelope) {
                texts.insert(rejection.to_string());
            }
        }
        texts.retain(|text| private_word(text).is_some());
        prop_assert!(texts.is_empty(), "{:#?}", texts);
    }
}

#[test]
fn a_script_is_named_on_one_line() {
    assert_eq!(
        wording::command(&["sh", "-c", "while start <<END |\r\nEND\ndone\n"]),
        "sh -c while start <<END | ..."
    );
    assert_eq!(wording::command(&["sh", "-c", "migrate\n"]), "sh -c migrate");
}
