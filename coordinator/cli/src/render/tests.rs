//! Golden texts of every view, made from fixed JSON at a fixed moment.

use super::{
    changes, doctor, failure, faults, halt, history, impact, locks, members, moment::Moment, paint::Paint,
    status, step, temporary_changes, why,
};
use crate::{error::CliError, out::Style};
use jiff::tz::TimeZone;
use lockkeeper_core::{
    cluster::read_cluster,
    profile::ProfileCatalog,
    rollout::Rejection,
    view::{StatusView, StepState},
};
use serde::de::DeserializeOwned;

/// 2026-11-21 14:14:09 UTC, just after the views' own times.
const NOW: u64 = 1_795_270_449_000;

const PLAIN: Paint = Paint(false);

fn moment() -> Moment {
    Moment { now: NOW, zone: TimeZone::UTC }
}

fn view<T: DeserializeOwned>(text: &str) -> T {
    serde_json::from_str(text).unwrap()
}

macro_rules! shown {
    ($name:literal) => {
        view(include_str!(concat!("tests/views/", $name, ".json")))
    };
}

#[test]
fn status_while_the_database_is_upgraded() {
    insta::assert_snapshot!(status::text(&shown!("running"), &moment(), PLAIN, false));
}

#[test]
fn status_halted_and_stale() {
    insta::assert_snapshot!(status::text(&shown!("halted"), &moment(), PLAIN, false));
}

#[test]
fn status_before_anything() {
    insta::assert_snapshot!(status::text(&shown!("idle"), &moment(), PLAIN, false));
}

#[test]
fn screen_while_the_database_is_upgraded() {
    insta::assert_snapshot!(status::screen(&shown!("running"), &moment(), PLAIN, false).join("\n"));
}

#[test]
fn screen_halted() {
    insta::assert_snapshot!(status::screen(&shown!("halted"), &moment(), PLAIN, false).join("\n"));
}

#[test]
fn ending_completed() {
    insta::assert_snapshot!(status::ending(&shown!("completed"), &moment(), PLAIN, false));
}

#[test]
fn ending_halted() {
    insta::assert_snapshot!(status::ending(&shown!("halted"), &moment(), PLAIN, false));
}

#[test]
fn why_it_runs() {
    insta::assert_snapshot!(why::text(&shown!("running"), &moment(), PLAIN));
}

#[test]
fn why_it_halted() {
    insta::assert_snapshot!(why::text(&shown!("halted"), &moment(), PLAIN));
}

#[test]
fn why_nothing_waits() {
    insta::assert_snapshot!(why::text(&shown!("completed"), &moment(), PLAIN));
}

#[test]
fn members_of_a_cluster() {
    insta::assert_snapshot!(members::text(&shown!("members"), &moment()));
}

#[test]
fn changes_settings() {
    insta::assert_snapshot!(temporary_changes::text(&shown!("owed"), &moment()));
}

#[test]
fn changes_nothing() {
    insta::assert_snapshot!(temporary_changes::text(&shown!("nothing_owed"), &moment()));
}

#[test]
fn locks_of_a_rollout() {
    insta::assert_snapshot!(locks::text(&shown!("locks"), &moment(), false));
}

#[test]
fn locks_none() {
    insta::assert_snapshot!(locks::text(&shown!("no_locks"), &moment(), false));
}

#[test]
fn history_in_lines() {
    insta::assert_snapshot!(history::text(&shown!("history"), history::Detail::Line, &moment(), false));
}

#[test]
fn history_with_what_changed() {
    insta::assert_snapshot!(history::text(&shown!("history"), history::Detail::Diff, &moment(), false));
}

#[test]
fn steps_explained() {
    let (running, halted): (StatusView, StatusView) = (shown!("running"), shown!("halted"));
    let text = |view: &StatusView, number: u32| {
        let rollout = view.rollout.as_ref().unwrap();
        let found = rollout.steps.iter().find(|s| s.id == number).unwrap();
        step::text(view, rollout, found, None, &moment(), false)
    };
    insta::assert_snapshot!([text(&running, 4), text(&running, 17), text(&halted, 12)].join("\n"));
}

#[test]
fn changes_from_the_start_to_the_end() {
    let views: [StatusView; 5] =
        [shown!("idle"), shown!("before"), shown!("running"), shown!("halted"), shown!("completed")];
    let mut text = String::new();
    let mut last = None;
    for view in &views {
        text.push_str(&changes::lines(last, view, false).join("\n"));
        text.push_str("\n--\n");
        last = Some(view);
    }
    insta::assert_snapshot!(text);
}

#[test]
fn a_failover_is_announced_once() {
    let before: StatusView = shown!("running");
    let mut view = before.clone();
    view.rollout.as_mut().unwrap().failovers.insert("main".into(), "to db2".into());
    assert_eq!(changes::lines(Some(&before), &view, false), ["to db2"]);
    assert!(changes::lines(Some(&view), &view, false).is_empty());
}

#[test]
fn the_same_view_again_changes_nothing() {
    let view: StatusView = shown!("running");
    assert_eq!(changes::lines(Some(&view), &view, false), Vec::<String>::new());
}

#[test]
fn every_action_has_words() {
    for kind in lockkeeper_core::plan::ActionKind::ALL {
        assert!(!step::about(kind.as_str()).contains("unknown to this version"), "{kind} has no words");
    }
}

#[test]
fn errors_and_rejections() {
    let errors = [
        CliError::NoWay {
            socket: "/run/lockkeeper/agent.sock".into(),
            contexts: "/home/alice/.config".into(),
        },
        CliError::NoAnswer {
            what: "read the status",
            tried: vec![
                "10.77.0.11:7440: LK4012: cannot connect to 10.77.0.11:7440: Connection refused".into(),
                "10.77.0.12:7440: LK4003: the peer's certificate has expired".into(),
            ],
            last: Some("LK4003".into()),
            silent: false,
            seen_by: None,
        },
        CliError::NoAnswer {
            what: "apply the cluster file",
            tried: vec!["10.77.0.11:7440: did not answer for 15 s; its host may be busy".into()],
            last: None,
            silent: true,
            seen_by: Some("lockkeeper cluster show"),
        },
        CliError::Answered {
            what: "approve the plan",
            code: Some("LK3027".into()),
            text: "bob has the role viewer; this call needs approver or admin".into(),
        },
        CliError::Read { path: "upgrade.plan".into(), source: std::io::ErrorKind::NotFound.into() },
        CliError::NeedsYes,
    ];
    let mut texts: Vec<String> = errors.iter().map(|e| failure::error(e, PLAIN)).collect();
    texts.push(failure::rejection(&Rejection::NotApproved { found: 0, needed: 1 }, PLAIN));
    texts.push(failure::rejection(&Rejection::PastPointOfNoReturn, Paint(true)));
    insta::assert_snapshot!(texts.join("\n\n"));
}

#[test]
fn faults_are_drawn_on_a_terminal_and_plain_elsewhere() {
    let text = "cluster = \"Library\"\nprofile = \"generic\"\n\n[members.n1]\naddres = \"10.0.0.1:7440\"\n";
    let report = read_cluster("cluster.toml", text, &ProfileCatalog::built_in()).unwrap_err();
    let style = |terminal| Style { terminal, errors_terminal: terminal, colour: false };
    assert_eq!(faults::text(&report, style(false)), report.text());
    insta::assert_snapshot!(faults::text(&report, style(true)));
}

#[test]
fn colours_only_underline_the_words() {
    let coloured = status::text(&shown!("halted"), &moment(), Paint(true), false);
    let stripped = coloured.replace("\u{1b}[1;31m", "").replace("\u{1b}[0m", "");
    assert_ne!(coloured, stripped);
    assert_eq!(stripped, status::text(&shown!("halted"), &moment(), PLAIN, false));
}

#[test]
fn locks_of_other_tools() {
    insta::assert_snapshot!(locks::text(&shown!("foreign_locks"), &moment(), false));
}

#[test]
fn doctor_with_findings() {
    insta::assert_snapshot!(doctor::text(&shown!("doctor"), &moment()));
}

#[test]
fn doctor_with_nothing_wrong() {
    insta::assert_snapshot!(doctor::text(&shown!("doctor_well"), &moment()));
}

#[test]
fn tokens_and_assignments_need_verbose() {
    let (before, running): (StatusView, StatusView) = (shown!("before"), shown!("running"));
    for verbose in [false, true] {
        for text in [
            status::text(&running, &moment(), PLAIN, verbose),
            changes::lines(Some(&before), &running, verbose).join("\n"),
            locks::text(&shown!("locks"), &moment(), verbose),
        ] {
            assert_eq!(text.contains("(1, 4711)"), verbose, "{text}");
        }
    }
}

#[test]
fn a_long_step_gets_a_few_progress_lines() {
    let mut view: StatusView = shown!("running");
    let mut lines = Vec::new();
    for _ in 0..1_200 {
        let before = view.clone();
        view.stamp.as_of += 1_000;
        lines.extend(changes::lines(Some(&before), &view, false));
    }
    assert_eq!(lines.len(), 8, "{lines:#?}");
    assert!(lines.iter().all(|line| line.starts_with("step 12 ")), "{lines:#?}");
}

#[test]
fn a_database_is_called_unmodified_only_when_that_was_determined() {
    use lockkeeper_core::rollout::command::Verdict;
    let mut view: StatusView = shown!("halted");
    for verdict in [None, Some(Verdict::Untouched), Some(Verdict::Touched), Some(Verdict::Finished)] {
        view.rollout.as_mut().unwrap().grant.get_mut("main").unwrap().verdict = verdict;
        let text = halt::lines(&view, &moment(), PLAIN, 3).join("\n");
        assert_eq!(text.contains("was not modified"), verdict == Some(Verdict::Untouched), "{text}");
    }
}

#[test]
fn silent_members_do_not_count_as_serving() {
    let mut view: StatusView = shown!("completed");
    let users = |view: &StatusView| impact::users(view, view.rollout.as_ref().unwrap(), &moment());
    assert!(users(&view).contains("is up"), "{}", users(&view));
    view.members.iter_mut().for_each(|member| member.last_seen = Some(60_000));
    assert!(users(&view).contains("may be down"), "{}", users(&view));
}

#[test]
fn a_member_whose_stop_has_begun_does_not_count_as_serving() {
    let mut view: StatusView = shown!("completed");
    let rollout = view.rollout.as_mut().unwrap();
    for step in rollout.steps.iter_mut().filter(|step| !step.undo) {
        (step.state, step.began) = match step.action.as_str() {
            "stop-service" => (StepState::Assigned, step.began),
            _ => (StepState::Pending, None),
        };
    }
    view.members.iter_mut().for_each(|member| member.in_balancer = None);
    let users = impact::users(&view, view.rollout.as_ref().unwrap(), &moment());
    assert!(users.contains("may be down"), "{users}");
}

#[test]
fn attaching_shows_past_steps_at_their_own_time() {
    let mut view: StatusView = shown!("running");
    let ended = view.stamp.as_of - 1;
    view.rollout.as_mut().unwrap().steps[0].ended = Some(ended);
    let lines = changes::timed(None, &view, false);
    assert!(lines.is_sorted_by_key(|(time, _)| *time), "{lines:#?}");
    assert!(lines.iter().any(|(time, line)| *time == ended && line.starts_with("step 1 ")), "{lines:#?}");
}

#[test]
fn a_step_that_keeps_failing_its_check_gets_the_screen_once() {
    use lockkeeper_core::{ids::StepId, rollout::advice::Choice};
    let mut early: StatusView = shown!("running");
    let rollout = early.rollout.as_mut().unwrap();
    let step = rollout.steps.iter_mut().find(|step| step.id == 12).unwrap();
    (step.not_yet, step.began) = ("stopped".into(), Some(early.stamp.as_of));
    let why = rollout.why.iter_mut().find(|why| super::picture::step_of(why) == Some(12)).unwrap();
    why.actions = vec![Choice::Cancel { step: StepId(12) }.into()];
    let mut late = early.clone();
    late.stamp.as_of += 60_000;
    assert!(halt::news(None, &early, &moment()).is_empty());
    assert!(halt::news(Some(&early), &late, &moment()).concat().contains("lockkeeper cancel 12"));
    assert!(halt::news(Some(&late), &late, &moment()).is_empty());
}

#[test]
fn the_failure_screen_keeps_the_lines_of_a_traceback() {
    let mut view: StatusView = shown!("halted");
    let text = "migrate exited with status 1; output: Traceback:\r\n  File \"m.py\"\nKeyError: \u{1b}[2K";
    let rollout = view.rollout.as_mut().unwrap();
    rollout
        .steps
        .iter_mut()
        .for_each(|step| (step.text, step.output) = (text.to_owned(), lockkeeper_core::output::of(text)));
    rollout.why.iter_mut().for_each(|why| why.text = text.to_owned());
    let view = crate::cmd::parse_visible("status", &serde_json::to_string(&view).unwrap()).unwrap();
    let lines = halt::lines(&view, &moment(), PLAIN, 3);
    let expected = ["  output: Traceback:", "            File \"m.py\"", "          KeyError: \\e[2K"];
    assert!(lines.windows(3).any(|three| three == expected), "{lines:#?}");
}

#[test]
fn the_outage_ends_without_a_balancer_too() {
    let (before, mut after): (StatusView, StatusView) = (shown!("running"), shown!("completed"));
    let ends = |after: &StatusView| {
        changes::lines(Some(&before), after, false).join("\n").matches("outage ends").count()
    };
    assert_eq!(ends(&after), 1);
    after.rollout.as_mut().unwrap().outage_ended = None;
    assert_eq!(ends(&after), 1);
}
