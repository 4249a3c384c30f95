//! What browsers get of a whole rollout: the same facts as the command line, and everybody's text as
//! text.

use crate::common::{
    SAMPLE,
    drive::{Group, bad, person},
    scenario::Scenario,
};
use lockkeeper_core::{
    audit::Trail,
    identity::{Actor, Role},
    plan::ActionKind,
    rollout::{Command, apply_audited},
    view::{
        Stamp, history,
        lanes::{Doing, lanes},
        rollout_view, status,
    },
};
use lockkeeper_pages::{Element, Page, actions::Visitor, former, personal_sections, report, sections};
use std::collections::BTreeMap;

/// What somebody may type as a reason.
const TYPED: &str = "He said \"stop\"\n<script>alert('now')</script> & went";

pub fn stamp(group: &Group) -> Stamp {
    Stamp {
        source: "n1".into(),
        as_of: group.clock,
        applied: group.state.applied,
        leader: Some("n1".into()),
        term: 1,
        stale: false,
    }
}

/// Every section as HTML, by its id.
fn shown(group: &mut Group) -> BTreeMap<&'static str, String> {
    shown_to(group, &person("vera", Role::Viewer))
}

pub fn shown_to(group: &mut Group, actor: &Actor) -> BTreeMap<&'static str, String> {
    elements(group, actor).into_iter().map(|(id, section)| (id, section.html())).collect()
}

pub fn elements(group: &mut Group, actor: &Actor) -> BTreeMap<&'static str, Element> {
    let facts = group.facts();
    let status = status(&group.state, stamp(group), &[], &BTreeMap::new(), &facts);
    let page = Page::of(&group.state, status);
    let clock = |at: u64| at.to_string();
    let mut all = BTreeMap::from(sections(&group.state, &page, &clock));
    let visitor = Visitor { state: &group.state, actor, quorum: true };
    all.extend(personal_sections(&page, &visitor, &clock));
    all.insert("former", former(&group.state, &clock));
    all
}

/// Seconds pass with each turn of the leader, and every agent does what it has to.
fn carry_on(group: &mut Group, turns: usize) {
    for _ in 0..turns {
        group.clock += 1_000;
        let led = group.lead().len();
        let assignments = group.assignments();
        if led == 0 && assignments.is_empty() {
            return;
        }
        group.clock += 1_000;
        for assignment in assignments {
            group.finish(&assignment);
        }
    }
}

#[test]
fn a_rollout_is_shown_and_told_with_everybody_s_text_as_text() {
    let mut group = Group::new(SAMPLE);
    assert!(shown(&mut group)["now"].contains("No rollout yet"));
    let plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    carry_on(&mut group, 3);
    group.must(Some(&person("ola", Role::Operator)), Command::Pause { reason: TYPED.into() });

    let page = shown(&mut group);
    let safe = "He said &quot;stop&quot;\n&lt;script&gt;alert(&#39;now&#39;)&lt;/script&gt; &amp; went";
    assert!(page["why"].contains(safe) && page["events"].contains(safe), "{page:#?}");
    assert!(!page.values().any(|html| html.contains("<script")), "{page:#?}");
    assert!(page["now"].contains("data-state=\"paused\"") && page["now"].contains("20.6.1 → 26.5.0"));

    group.must(Some(&person("ola", Role::Operator)), Command::Resume);
    carry_on(&mut group, 500);
    let rollout = group.state.history.back().expect("it is over").clone();
    let view = rollout_view(&rollout);
    assert_eq!(view.state.as_str(), "completed");
    assert!(shown(&mut group)["former"].contains(&format!("--report {}", view.id)));

    // Each member went out, was down, and serves again; one of them upgraded the database.
    let lanes = lanes(&view, group.clock);
    let order = |doings: &[Doing], lane: usize| {
        let mut found = lanes[lane].spans.iter().map(|span| span.doing);
        doings.iter().all(|doing| found.any(|other| other == *doing))
    };
    let (members, whole) = (lanes.len(), [Doing::Serving, Doing::Draining, Doing::Stopped, Doing::Serving]);
    assert!(members > 1 && (0..members).all(|lane| order(&whole, lane)), "{lanes:#?}");
    let upgraders: Vec<usize> = (0..members).filter(|lane| lanes[*lane].upgrader).collect();
    assert!(matches!(upgraders[..], [one] if order(&[Doing::Stopped, Doing::Upgrading], one)), "{lanes:#?}");
    for lane in &lanes {
        assert!(lane.spans.windows(2).all(|pair| pair[0].to == pair[1].from), "{lane:#?}");
    }

    // The audit remembers who signed, the state does not.
    let (mut state, mut trail) = (lockkeeper_core::rollout::State::default(), Trail::default());
    for (index, envelope) in &group.log {
        if let (_, Some(entry)) = apply_audited(&mut state, *index, envelope) {
            trail.push(entry);
        }
    }
    let told = history(&state, &trail, stamp(&group));
    let html = report("library", &told.rollouts[0], &told.stamp, &|at| at.to_string());
    for part in [safe, "bea", "CHG-1", "Upgrade of library 20.6.1 → 26.5.0", "completed", "than the forecast"]
    {
        assert!(html.contains(part), "{part:?} is not in the report:\n{html}");
    }
    // It needs nothing else, and runs nothing.
    for part in ["<script", "http://", "https://", "src=", "href=", "url("] {
        assert!(!html.contains(part), "{part:?} is in the report");
    }
}

#[test]
fn it_says_what_users_get_and_which_way_a_rollback_goes() {
    let mut group = Group::new(&SAMPLE.replace("[balancers.front]", "[balancers.front]\nhold = \"30s\""));
    group.approve_and_start(&group.plan("26.5.0"));
    let mut scenario = Scenario { group };
    let shows = |scenario: &mut Scenario, part: &str| {
        let now = shown(&mut scenario.group).remove("now").unwrap();
        assert!(now.contains(part), "{part} is not in {now}");
    };
    shows(&mut scenario, "data-users=\"served\"");
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    shows(&mut scenario, "data-users=\"held\"");
    scenario.group.outcome(&migration.attempt, bad(None));
    scenario.close();
    shows(&mut scenario, "data-users=\"not served\"");
    let rollback =
        Command::Rollback { rollout: scenario.rollout().id, reason: "bad".into(), accept_loss: false };
    scenario.group.must(Some(&person("ola", Role::Operator)), rollback);
    shows(&mut scenario, "26.5.0 → 20.6.1");
}
