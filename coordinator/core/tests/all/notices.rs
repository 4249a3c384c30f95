//! What people are told without asking: once for each thing, under an id that no leader changes, until it was taken.

use crate::common::{
    SAMPLE,
    drive::{Group, bad, person},
};
use lockkeeper_core::{
    cluster::Receiver,
    identity::Role,
    ids::MemberName,
    plan::ActionKind,
    rollout::{
        Command, Hours, Word,
        command::AttemptRef,
        limits,
        notices::{CHANGE_OLD_MS, Errand, SendResult},
        why::{undelivered, why},
    },
    time::{LogTime, Millis},
    view::service::errands,
};

const NOTIFY: &str = r#"
[[notify]]
on  = ["halt", "hold", "gate", "owed-age", "done"]
run = ["/usr/local/bin/page-oncall", "--now"]

[[notify]]
on  = ["done"]
run = ["/usr/local/bin/write-mail"]
"#;

fn group(more: &str) -> Group {
    let mut group = Group::new(&format!("{SAMPLE}{NOTIFY}{more}"));
    let plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    group
}

fn due(group: &mut Group) -> Vec<Errand> {
    let facts = group.facts();
    errands(&group.state, &facts, LogTime(group.clock))
}

fn keys(group: &mut Group) -> Vec<String> {
    due(group).into_iter().map(|errand| errand.key).collect()
}

fn told(group: &mut Group, key: &str, error: Option<&str>) {
    group.must(None, Command::Notified(SendResult { key: key.into(), error: error.map(str::to_owned) }));
}

/// Leads and works until nothing moves; the first stop fails if `fails`.
fn work(group: &mut Group, mut fails: bool) {
    loop {
        let led = group.lead().len();
        let assignments = group.assignments();
        if led == 0 && assignments.is_empty() {
            return;
        }
        for assignment in assignments {
            if fails && assignment.step.action.kind() == ActionKind::StopService {
                fails = false;
                group.outcome(&assignment.attempt, bad(None));
            } else {
                group.finish(&assignment);
            }
        }
    }
}

#[test]
fn a_halt_is_told_until_it_is_taken_whoever_leads() {
    let mut group = group("");
    assert_eq!(keys(&mut group), [""; 0]);
    work(&mut group, true);
    let all = due(&mut group);
    let [halt] = all.as_slice() else { panic!("{all:#?}") };
    assert_eq!(halt.to, Receiver::Run(["/usr/local/bin/page-oncall", "--now"].map(Into::into).to_vec()));
    assert_eq!(halt.notice.code, Word::StepFailed.as_str());
    assert!(halt.notice.remedy.contains("lockkeeper retry"), "{}", halt.notice.remedy);
    told(&mut group, &halt.key, Some("nobody is there"));
    // Another leader knows what the first one tried.
    group.leader = MemberName::new("n3").unwrap();
    assert_eq!(due(&mut group), [Errand { tries: 1, ..halt.clone() }]);
    let facts = group.facts();
    assert!(why(&group.state, &facts).iter().any(|why| why.code == Word::NoticeFailed.as_str()));
    told(&mut group, &halt.key, None);
    assert_eq!(keys(&mut group), [""; 0]);
    assert_eq!(undelivered(&group.state, LogTime(0)), []);
}

/// Works until a step of this kind is handed out; answers the attempt, not begun.
fn until(group: &mut Group, kind: ActionKind) -> AttemptRef {
    for _ in 0..200 {
        group.lead();
        let all = group.assignments();
        if let Some(found) = all.iter().find(|a| a.step.action.kind() == kind) {
            return found.attempt.clone();
        }
        for assignment in all {
            group.finish(&assignment);
        }
    }
    panic!("{kind} is never handed out");
}

/// Who was told that a halt needs nobody yet is told when it does.
#[test]
fn a_loss_in_a_halt_is_told_as_well() {
    let mut group = group("");
    let upgrade = until(&mut group, ActionKind::UpgradeDatabase);
    group.outcome(&upgrade, bad(None));
    // The database is checked first: until then nobody knows what there is to do.
    assert_eq!(keys(&mut group), [""; 0]);
    group.clock += 30_000;
    let [halt] = due(&mut group).try_into().unwrap();
    assert_eq!(halt.notice.remedy, "nothing to do");
    told(&mut group, &halt.key, None);
    let closer = until(&mut group, ActionKind::CloseGrant).member;
    assert_eq!(keys(&mut group), [""; 0]);
    group.up.remove(&closer);
    group.clock += 60_000;
    group.lead();
    // Who has to end the halt is known now, and the loss is news of its own.
    let [halt, lost] = due(&mut group).try_into().unwrap();
    assert!(halt.notice.remedy.contains(closer.as_str()), "{}", halt.notice.remedy);
    assert_eq!((lost.notice.kind.as_str(), lost.notice.code.as_str()), ("halt", "member-lost"));
    assert!(lost.notice.remedy.contains(closer.as_str()), "{}", lost.notice.remedy);
}

/// Nobody is woken to read that there is nothing to do, and whoever was is told once there is.
#[test]
fn a_failed_upgrade_is_told_with_its_remedy() {
    for early in [false, true] {
        let mut group = group("");
        let upgrade = until(&mut group, ActionKind::UpgradeDatabase);
        group.outcome(&upgrade, bad(None));
        if early {
            group.clock += 30_000;
            let [halt] = due(&mut group).try_into().unwrap();
            told(&mut group, &halt.key, None);
        }
        work(&mut group, false);
        let [halt] = due(&mut group).try_into().unwrap();
        assert!(halt.notice.remedy.contains("lockkeeper "), "{}", halt.notice.remedy);
        told(&mut group, &halt.key, None);
        assert_eq!(keys(&mut group), [""; 0]);
    }
}

#[test]
fn who_never_takes_it_is_left_alone_and_told_of() {
    let mut group = group("");
    work(&mut group, true);
    let key = keys(&mut group).remove(0);
    for _ in 0..limits::NOTICE_TRIES {
        assert_eq!(keys(&mut group), [key.as_str()]);
        told(&mut group, &key, Some("no such file"));
    }
    assert_eq!(keys(&mut group), [""; 0]);
    let [failed] = undelivered(&group.state, LogTime(0)).try_into().unwrap();
    assert!(failed.text.contains("giving up: no such file"), "{}", failed.text);
}

#[test]
fn an_old_temporary_change_and_the_end_are_told() {
    let mut group = group("");
    work(&mut group, true);
    let halt = keys(&mut group).remove(0);
    told(&mut group, &halt, None);
    group.clock += CHANGE_OLD_MS;
    let [old] = due(&mut group).try_into().unwrap();
    assert!(old.key.starts_with("owed-age-"), "{}", old.key);
    let abort = Command::Abort { reason: "tomorrow".into() };
    group.must(Some(&person("ola", Role::Operator)), abort);
    work(&mut group, false);
    let done = due(&mut group);
    assert_eq!(
        done.iter().map(|e| e.to.to_string()).collect::<Vec<_>>(),
        ["/usr/local/bin/page-oncall", "/usr/local/bin/write-mail"]
    );
    assert_eq!(done[0].notice, done[1].notice);
    assert_eq!(done[0].notice.text, "The rollout from 20.6.1 to 26.5.0 was aborted.");
}

#[test]
fn only_a_refused_recipient_is_sent_the_mail_again() {
    let text = format!(
        "{SAMPLE}\n[[notify]]\non = ['halt']\nmail = ['a@x', 'b@x']\nfrom = 'lk@x'\nserver = 'mail:25'\n"
    );
    let mut group = Group::new(&text);
    let plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    work(&mut group, true);
    let (both, one) = (&["a@x", "b@x"][..], &["b@x"][..]);
    for (wanted, refused) in [(both, both), (both, one), (one, one), (one, &[])] {
        let [errand] = due(&mut group).try_into().unwrap();
        assert!(matches!(&errand.to, Receiver::Mail(mail) if mail.to == wanted), "{errand:?}");
        for result in errand.results(Ok(refused.iter().map(|to| (to.to_string(), "450".into())).collect())) {
            group.must(None, Command::Notified(result));
        }
        assert_eq!(undelivered(&group.state, LogTime(0)).is_empty(), refused.is_empty());
    }
    assert_eq!(keys(&mut group), [""; 0]);
}

/// Three drains wait for one window: one notice.
#[test]
fn a_hold_is_told_once() {
    let window = "[window]\ntz = \"UTC\"\nstart = \"22:00\"\nend = \"05:00\"\n";
    let mut group = group(window);
    group.hours = Some(Hours::Closed { again: Millis(60_000) });
    work(&mut group, false);
    let [hold] = due(&mut group).try_into().unwrap();
    assert_eq!((hold.notice.kind.as_str(), hold.notice.code.as_str()), ("hold", "window"));
}

#[test]
fn a_notice_does_not_call_users_unserved_behind_a_balancer_that_no_longer_obeys() {
    use lockkeeper_core::{
        observe::{Drift, SiteChange},
        preflight::drift,
        view::{Sighting, service::Users},
    };
    let mut scenario = crate::common::scenario::Scenario { group: group("") };
    let check = scenario.until(ActionKind::Prove);
    scenario.group.outcome(&check.attempt, bad(None));
    let now = drift::epoch(&scenario.group.state);
    let mut told = |code: &str, epoch: &str| {
        let changes = vec![crate::drift::change("front", code)];
        let drift = Some(Drift { epoch: epoch.to_owned(), changes, ..Drift::default() });
        let seen = [(check.attempt.member.clone(), Sighting { drift, ..Sighting::default() })].into();
        let mut facts = scenario.group.facts();
        facts.balancer_lost = drift::balancer_lost(&scenario.group.state, &seen);
        errands(&scenario.group.state, &facts, LogTime(scenario.group.clock))[0].notice.users
    };
    assert_eq!(told(SiteChange::BALANCER_LOST, &now), Users::Unknown);
    assert_eq!(told(SiteChange::BALANCER_LOST, "earlier"), Users::NotServed);
    assert_eq!(told("LK8027", &now), Users::NotServed);
}
