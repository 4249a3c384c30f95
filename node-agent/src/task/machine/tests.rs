use super::*;
use std::{collections::BTreeMap, fmt::Write};

fn unit() -> Unit {
    Unit { name: "u1".into(), pid: 7, started: 9, boot: "b".into() }
}

fn failure() -> Failure {
    Failure::new("LK5002", "exit 1")
}

fn blocked(text: &str) -> Blocked {
    Blocked { code: "LK5501".into(), text: text.into(), remedy: "end it".into() }
}

fn done() -> Done {
    Done { evidence: "seen".into(), ..Done::default() }
}

fn stages() -> Vec<AttemptStage> {
    vec![
        AttemptStage::Begin,
        AttemptStage::Look,
        AttemptStage::Tell(Some(blocked("a"))),
        AttemptStage::Tell(None),
        AttemptStage::Rest,
        AttemptStage::Capture("old".into()),
        AttemptStage::RecordChange("old".into()),
        AttemptStage::Confirm,
        AttemptStage::Start { asked: BootTime(5) },
        AttemptStage::Act,
        AttemptStage::Adopt(unit()),
        AttemptStage::Prove,
        AttemptStage::Settle,
        AttemptStage::Kill(unit()),
        AttemptStage::End(Ending::Done(done())),
        AttemptStage::Report(Ending::Done(done())),
        AttemptStage::Close,
        AttemptStage::Refuse(failure()),
        AttemptStage::Over,
    ]
}

fn events() -> Vec<AttemptEvent> {
    vec![
        AttemptEvent::Journalled,
        AttemptEvent::Refused(failure()),
        AttemptEvent::Saw(Precheck::AlreadyDone(done())),
        AttemptEvent::Saw(Precheck::Running(unit())),
        AttemptEvent::Saw(Precheck::Ready { captured: "new".into() }),
        AttemptEvent::Saw(Precheck::Ready { captured: String::new() }),
        AttemptEvent::Saw(Precheck::Mismatch { expected: "a".into(), found: "b".into() }),
        AttemptEvent::Saw(Precheck::Unknown("no answer".into())),
        AttemptEvent::Saw(Precheck::Blocked(blocked("a"))),
        AttemptEvent::Saw(Precheck::Refused(failure())),
        AttemptEvent::Told(true),
        AttemptEvent::Told(false),
        AttemptEvent::Rested,
        AttemptEvent::ChangeRecorded,
        AttemptEvent::Current { asked: BootTime(5) },
        AttemptEvent::NotCurrent,
        AttemptEvent::Late,
        AttemptEvent::Performed(Ok(())),
        AttemptEvent::Performed(Err(failure())),
        AttemptEvent::Proof(Postcheck::Proven(done())),
        AttemptEvent::Proof(Postcheck::NotYet("starting".into())),
        AttemptEvent::Proof(Postcheck::Refuted(failure())),
        AttemptEvent::Killed(Ok(())),
        AttemptEvent::Killed(Err(failure())),
        AttemptEvent::Acknowledged,
        AttemptEvent::Expired,
        AttemptEvent::Unwanted,
    ]
}

const FLAGS: [&str; 6] = ["repeatable", "owes", "captured", "started", "unit", "told"];

/// Every combination of what can be known, with its bits in the order of [`FLAGS`].
fn knowledge() -> Vec<(usize, AttemptFacts)> {
    (0..1 << FLAGS.len())
        .map(|bits| {
            let is = |n: usize| bits & (1 << n) != 0;
            let known = AttemptFacts {
                cancelled: false,
                repeatable: is(0),
                makes_change: is(1),
                captured: is(2).then(|| "old".into()),
                started: is(3),
                in_vain: false,
                unit: is(4).then(unit),
                told: is(5).then(|| blocked("a")),
                unproven: None,
            };
            (bits, known)
        })
        .collect()
}

fn shown(stage: &AttemptStage) -> String {
    match stage {
        AttemptStage::End(Ending::Done(_)) => "end done".into(),
        AttemptStage::End(Ending::Failed { failure, .. }) => format!("end failed {}", failure.code),
        AttemptStage::End(Ending::Dropped) => "end dropped".into(),
        other => other.word().into(),
    }
}

/// The whole machine as text: a changed edge shows in review. Conditions name only what matters to the edge.
fn table() -> String {
    let mut text = String::new();
    for stage in stages() {
        for event in events() {
            let results: BTreeMap<usize, String> = knowledge()
                .into_iter()
                .filter_map(|(bits, known)| {
                    Some((bits, shown(&stage.clone().next(event.clone(), &known).ok()?)))
                })
                .collect();
            if results.is_empty() {
                continue;
            }
            assert_eq!(results.len(), 1 << FLAGS.len(), "an edge is possible or not, whatever is known");
            let matters: Vec<usize> = (0..FLAGS.len())
                .filter(|n| results.iter().any(|(bits, r)| results[&(bits ^ (1 << n))] != *r))
                .collect();
            let mut rows = BTreeMap::new();
            for (bits, result) in results {
                let when: Vec<String> = matters
                    .iter()
                    .map(|n| format!("{}{}", if bits & (1 << n) == 0 { "!" } else { "" }, FLAGS[*n]))
                    .collect();
                rows.insert(when.join(" "), result);
            }
            for (when, result) in rows {
                let line = format!("{:<14}{:<14}{:<22}{when}", stage.word(), event.word(), result);
                writeln!(text, "{}", line.trim_end()).unwrap();
            }
        }
    }
    text
}

#[test]
fn the_table_prints_itself() {
    let table = table();
    let golden = concat!(env!("CARGO_MANIFEST_DIR"), "/src/task/machine/table.txt");
    if std::env::var_os("LOCKKEEPER_BLESS").is_some() {
        std::fs::write(golden, &table).unwrap();
    }
    assert_eq!(
        table,
        std::fs::read_to_string(golden).unwrap(),
        "bless with LOCKKEEPER_BLESS=1, then read the diff"
    );
}

/// All edges, with what is known.
fn edges() -> Vec<(AttemptStage, AttemptEvent, AttemptFacts, AttemptStage)> {
    let mut edges = Vec::new();
    for (_, known) in knowledge() {
        for stage in stages() {
            for event in events() {
                if let Ok(next) = stage.clone().next(event.clone(), &known) {
                    edges.push((stage.clone(), event, known.clone(), next));
                }
            }
        }
    }
    edges
}

#[test]
fn only_a_journalled_start_leads_to_the_effect() {
    for (stage, event, _, next) in edges() {
        if next == AttemptStage::Act && stage != AttemptStage::Act {
            assert!(matches!((stage, event), (AttemptStage::Start { .. }, AttemptEvent::Journalled)));
        }
    }
}

#[test]
fn only_a_confirmed_attempt_starts() {
    for (stage, event, _, next) in edges() {
        if matches!(next, AttemptStage::Start { .. }) {
            assert!(matches!((stage, event), (AttemptStage::Confirm, AttemptEvent::Current { .. })));
        }
    }
}

#[test]
fn what_changes_a_setting_records_it_before() {
    // From the look to the confirmation there is no way around capture and intent.
    for (stage, event, known, next) in edges() {
        if known.makes_change && next == AttemptStage::Confirm && stage != AttemptStage::Confirm {
            let from =
                matches!(stage, AttemptStage::RecordChange(_)) || matches!(stage, AttemptStage::Start { .. });
            assert!(from, "{} {}", stage.word(), event.word());
        }
        if let (AttemptStage::Look, AttemptStage::RecordChange(value)) = (&stage, &next) {
            assert_eq!(value, "old", "the first captured value is the original");
        }
    }
}

#[test]
fn a_database_upgrade_that_may_have_started_never_starts_again() {
    for (stage, event, known, next) in edges() {
        if known.started && !known.repeatable && stage == AttemptStage::Look {
            let on = matches!(
                next,
                AttemptStage::Capture(_)
                    | AttemptStage::RecordChange(_)
                    | AttemptStage::Confirm
                    | AttemptStage::Tell(None)
            );
            assert!(!on, "{} {} -> {}", stage.word(), event.word(), next.word());
        }
    }
}

#[test]
fn what_others_were_in_the_way_of_is_told_and_counts_as_not_started() {
    let busy = Failure::new(BUSY, "another installation");
    for stage in [AttemptStage::Act, AttemptStage::Adopt(unit())] {
        let known = AttemptFacts { started: true, unit: Some(unit()), ..AttemptFacts::default() };
        let next = stage.next(AttemptEvent::Performed(Err(busy.clone())), &known).unwrap();
        assert!(matches!(&next, AttemptStage::Tell(Some(told)) if told.code == BUSY), "{}", next.word());
        // What the driver knows once that is journalled.
        let known = AttemptFacts { in_vain: true, ..AttemptFacts::default() };
        let rest = next.next(AttemptEvent::Told(true), &known).unwrap();
        assert_eq!(
            rest.clone().next(AttemptEvent::Unwanted, &known).unwrap(),
            AttemptStage::End(Ending::Dropped)
        );
        // Also an upgrade is started again, which is never repeated otherwise.
        let look = rest.next(AttemptEvent::Rested, &known).unwrap();
        let ready = AttemptEvent::Saw(Precheck::Ready { captured: String::new() });
        assert_eq!(look.next(ready, &known).unwrap(), AttemptStage::Confirm);
    }
}

#[test]
fn what_started_is_never_called_dropped() {
    for (stage, event, known, next) in edges() {
        let called = known.started && next == AttemptStage::End(Ending::Dropped);
        assert!(!called, "{} {}", stage.word(), event.word());
    }
}

#[test]
fn done_needs_positive_proof() {
    for (stage, event, _, next) in edges() {
        if matches!(next, AttemptStage::End(Ending::Done(_))) {
            let proof = matches!(
                event,
                AttemptEvent::Saw(Precheck::AlreadyDone(_)) | AttemptEvent::Proof(Postcheck::Proven(_))
            );
            assert!(proof, "{} {}", stage.word(), event.word());
        }
    }
}

#[test]
fn past_its_deadline_a_known_unit_is_ended_and_proven_gone() {
    for (stage, event, known, next) in edges() {
        if event == AttemptEvent::Expired && known.unit.is_some() {
            assert!(matches!(next, AttemptStage::Kill(_)), "{}", stage.word());
        }
    }
}

#[test]
fn every_stage_can_be_left_and_every_way_leads_out() {
    // From every stage some sequence of events reaches the end, whatever is known.
    for (_, known) in knowledge() {
        let mut good = vec![AttemptStage::Over.word()];
        loop {
            let before = good.len();
            for stage in stages() {
                let leads = events().into_iter().any(|event| {
                    stage.clone().next(event, &known).is_ok_and(|next| good.contains(&next.word()))
                });
                if leads && !good.contains(&stage.word()) {
                    good.push(stage.word());
                }
            }
            if good.len() == before {
                break;
            }
        }
        assert_eq!(good.len(), stages().len(), "{good:?}");
    }
}

#[test]
fn what_the_state_would_not_take_is_not_sent() {
    let many = Done { outputs: (0..17).map(|n| (n.to_string(), String::new())).collect(), ..Done::default() };
    assert!(matches!(bounded(many), Ending::Failed { .. }));
    let long = Done { outputs: [("a".to_owned(), "x".repeat(TEXT_MAX + 1))].into(), ..Done::default() };
    assert!(matches!(bounded(long), Ending::Failed { .. }));
    let wordy = Done { evidence: "é".repeat(TEXT_MAX), ..Done::default() };
    assert!(matches!(bounded(wordy), Ending::Done(done) if done.evidence.len() == TEXT_MAX));
    let huge = Precheck::Ready { captured: "x".repeat(TEXT_MAX + 1) };
    let next = AttemptStage::Look.next(AttemptEvent::Saw(huge), &AttemptFacts::default()).unwrap();
    assert_eq!(shown(&next), "end failed LK6109");
}

#[test]
fn a_deadline_says_what_was_waited_for() {
    let known =
        AttemptFacts { told: Some(blocked("no answer from the balancer")), ..AttemptFacts::default() };
    let AttemptStage::End(Ending::Failed { failure, .. }) =
        AttemptStage::Rest.next(AttemptEvent::Expired, &known).unwrap()
    else {
        panic!()
    };
    assert!(failure.text.ends_with("the hard deadline passed: no answer from the balancer"), "{failure}");
}

#[test]
fn every_ending_fits_into_the_journal() {
    use crate::journal::{AttemptKey, Record, convert::to_bytes};
    use lockkeeper_core::ids::{Attempt, Generation, LogIndex, RolloutId, StepId, Token};
    let token = Token { generation: Generation(1), index: LogIndex(u64::MAX) };
    let key = AttemptKey { token, rollout: RolloutId(1), step: StepId(1), attempt: Attempt(1) };
    let text = "x".repeat(TEXT_MAX);
    let with_outputs = |count: usize| {
        let outputs = (0..count).map(|n| (n.to_string(), text.clone())).collect();
        Postcheck::Proven(Done {
            evidence: text.clone(),
            read_back: Some(text.clone()),
            outputs,
            action_ms: None,
        })
    };
    let line_per_file = AgentCode::StateUnknown.failure("/srv/é is missing\n".repeat(200_000));
    for result in (0..=OUTPUTS_MAX).map(with_outputs).chain([Postcheck::Refuted(line_per_file)]) {
        let Ok(AttemptStage::End(ending)) =
            AttemptStage::Prove.next(AttemptEvent::Proof(result), &AttemptFacts::default())
        else {
            panic!()
        };
        to_bytes(&Record::End { key, ending }).unwrap();
    }
}
