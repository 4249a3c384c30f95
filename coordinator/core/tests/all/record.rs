//! The flight recorder: a rollout replays to the bit, and what is not as recorded is found.

use crate::common::{SAMPLE, drive::Group};
use lockkeeper_core::{
    ids::{ClusterId, Digest, LogIndex},
    record::{Decision, Head, ReplayDifference, Script, ScriptEntry, parse, play, render, seal},
    rollout::{Command, State, apply},
};

/// More turns of the leader than the sample's rollout takes.
const WHOLE: usize = 1_000;

/// The record of a group from its founding, with at most `turns` turns of the leader in a rollout.
fn recorded(turns: usize) -> Script {
    let mut group = Group::new(SAMPLE);
    let plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    let mut decisions = Vec::new();
    while group.state.rollout.is_some() && decisions.len() < turns {
        let (after, facts) = (group.state.applied, group.facts());
        let commands = group.lead().into_iter().map(|(command, _)| command).collect();
        decisions.push(Decision { after, facts, commands });
        for assignment in group.assignments() {
            group.finish(&assignment);
        }
    }
    let head = Head {
        record: 1,
        build: "test".into(),
        cluster_id: ClusterId("c-1".into()),
        source: "n1".into(),
        from: LogIndex(0),
        to: group.state.applied,
        live: Some(group.state.digest()),
    };
    let mut state = State::default();
    let entries = group.log.into_iter().map(|(index, envelope)| {
        apply(&mut state, index, &envelope);
        ScriptEntry { index, envelope, state: Digest(String::new()), audit: Some(state.audit.clone()) }
    });
    seal(Script { head, base: State::default(), entries: entries.collect(), decisions }).unwrap()
}

#[test]
fn a_recorded_rollout_replays_identically() {
    let script = recorded(WHOLE);
    assert!(script.decisions.len() < WHOLE, "the rollout did not end");
    assert_eq!(parse(&render(&script).unwrap()).unwrap(), script);
    let played = play(&script).unwrap();
    assert_eq!(played.entries, script.entries.len() as u64);
    assert_eq!(played.audited, played.entries);
    assert_eq!(played.decisions, script.decisions.len() as u64);
}

/// One thing is changed in a record; playing must name the place.
#[test]
fn the_first_difference_is_located() {
    let script = recorded(WHOLE);
    let at = script.entries.len() / 2;
    let index = script.entries[at].index;
    let changed = |change: &dyn Fn(&mut Script)| {
        let mut other = script.clone();
        change(&mut other);
        play(&other).unwrap_err()
    };
    let found = changed(&|s| s.entries[at].state = Digest::of(b"another"));
    assert!(matches!(&found, ReplayDifference::State { index: i, .. } if *i == index), "{found}");
    let found = changed(&|s| s.entries[at].envelope.time.0 += 1);
    assert!(matches!(&found, ReplayDifference::Audit { index: i, .. } if *i == index), "{found}");
    // Without an entry the leader decides otherwise at once, too; that is looked at below.
    let silent = |s: &mut Script| s.decisions.clear();
    let found = changed(&|s| {
        silent(s);
        s.entries.remove(at);
    });
    assert!(matches!(&found, ReplayDifference::Audit { index: i, .. } if i.0 == index.0 + 1), "{found}");
    let found = changed(&|s| {
        silent(s);
        s.entries.swap(at, at + 1);
    });
    assert!(matches!(&found, ReplayDifference::Audit { index: i, .. } if i.0 == index.0 + 1), "{found}");
    let found = changed(&|s| s.head.live = Some(Digest::of(b"another")));
    assert!(matches!(found, ReplayDifference::Live { .. }), "{found}");
    let decided = script
        .decisions
        .iter()
        .position(|d| d.commands.iter().any(|c| matches!(c, Command::Elect { .. })))
        .unwrap();
    let found = changed(&|s| s.decisions[decided].commands.clear());
    assert!(
        matches!(&found, ReplayDifference::Decision { after, .. } if *after == script.decisions[decided].after),
        "{found}"
    );
    // What the leader saw is part of the decision.
    let lost = script.decisions[decided].facts.members.keys().next().unwrap().clone();
    let found = changed(&|s| {
        for decision in &mut s.decisions {
            decision.facts.members.retain(|m, _| *m == lost);
            decision.facts.leading_since.0 = 0;
        }
    });
    assert!(matches!(found, ReplayDifference::Decision { .. }), "{found}");
}

#[test]
fn a_changed_or_cut_off_file_is_refused() {
    let script = recorded(3);
    let text = render(&script).unwrap();
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let mut refused = 0;
    for at in 0..lines.len() {
        let mut less = lines.clone();
        less.remove(at);
        assert!(parse(&less.concat()).is_err(), "line {} removed", at + 1);
        let middle: usize = lines[..at].iter().map(|l| l.len()).sum::<usize>() + lines[at].len() / 2;
        let mut bytes = text.clone().into_bytes();
        bytes[middle] = if bytes[middle] == b'0' { b'1' } else { b'0' };
        assert!(String::from_utf8(bytes).is_ok_and(|t| parse(&t).is_err()), "line {} changed", at + 1);
        refused += 2;
    }
    assert!(parse("").is_err());
    println!("{refused} changes of {} lines refused", lines.len());
}
