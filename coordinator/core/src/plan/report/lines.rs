//! Groups steps into lines: one for the same thing done side by side, and the serial run told as "first" and
//! "others", because who is first is only known when the upgrader is elected.

use super::{
    ReportLine, Ruler,
    forecast::{member_of, others_together, split, users_wait},
    words::{names, place, what},
};
use crate::{
    ids::{MemberName, StepId},
    plan::{ActionKind, Phase, Plan, Step, Target},
    time::Millis,
};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn forward(plan: &Plan) -> Vec<ReportLine> {
    if plan.strategy.cycles_members() {
        return side_by_side(plan, &plan.steps);
    }
    let (steps, ending_stay) = split(plan);
    // Where users wait for all members no serial run ends with an admission, and there may be one before the upgrade.
    let mut lines = if plan.adopt.is_some() || users_wait(plan) {
        as_it_is(plan, steps)
    } else {
        first_and_others(plan, steps)
    };
    lines.extend(end_of_stay(plan, ending_stay));
    lines
}

/// Only the upgrader passes them, so they are told once.
fn end_of_stay(plan: &Plan, steps: &[Step]) -> Vec<ReportLine> {
    let Some(example) = steps.first().and_then(member_of) else { return Vec::new() };
    let (of_members, shared): (Vec<&Step>, Vec<&Step>) = steps.iter().partition(|s| member_of(s).is_some());
    let of_example: Vec<&Step> =
        of_members.iter().filter(|s| member_of(s) == Some(example)).copied().collect();
    let restart = ReportLine {
        steps: of_members.iter().map(|s| s.id).collect(),
        place: "first".to_owned(),
        about: Millis(of_example.iter().map(|s| s.estimate.0).sum()),
        ..line(plan, &of_example)
    };
    [restart].into_iter().chain(side_by_side(plan, shared)).collect()
}

/// What all pass side by side, then the serial run.
fn first_and_others(plan: &Plan, steps: &[Step]) -> Vec<ReportLine> {
    // A serial stage that a database's step follows, such as an installation, is not the one that ends the outage.
    let start = steps.iter().position(|s| s.action.kind() == ActionKind::StartService).unwrap_or_default();
    let shared = steps.iter().take(start).rposition(|s| matches!(s.target, Target::Database(_)));
    let run = steps.iter().enumerate().position(|(at, s)| Some(at) > shared && s.serial.is_some());
    let run = run.unwrap_or(steps.len());
    let (before, after) = steps.split_at(run);
    let mut lines = side_by_side(plan, before);
    mark(plan, &mut lines);
    lines.extend(serial(plan, after));
    lines.extend(side_by_side(plan, after.iter().filter(|s| is_shared(s))));
    lines
}

/// All is told as it is: an adoption elects nobody, and whoever upgrades first admits nobody first.
fn as_it_is(plan: &Plan, steps: &[Step]) -> Vec<ReportLine> {
    let mut lines = side_by_side(plan, steps);
    mark(plan, &mut lines);
    let admits =
        |line: &ReportLine| plan.steps.iter().any(|s| line.steps.first() == Some(&s.id) && is_admission(s));
    // Past the first admission users are served; what comes next stands behind the line.
    if let Some(at) = lines.iter().position(admits)
        && let Some(next) = lines.get_mut(at + 1)
        && next.before.is_none()
    {
        next.before = Some(Ruler::OutageEnds);
    }
    lines
}

pub(super) fn back(plan: &Plan, steps: &[Step]) -> Vec<ReportLine> {
    side_by_side(plan, steps)
}

/// One line for each kind of step of a stage, and for each thing that is checked, run or done by hand; the steps of a
/// migration attempt and those of a serial run are one line.
fn side_by_side<'a>(plan: &'a Plan, steps: impl IntoIterator<Item = &'a Step>) -> Vec<ReportLine> {
    let mut groups: Vec<Vec<&Step>> = Vec::new();
    for step in steps {
        let together = |other: &Step| {
            other.stage == step.stage
                && step.grant == other.grant
                && ((other.action.kind() == step.action.kind() && reads_alike(other, step))
                    || step.grant.is_some()
                    // Of a rolling plan people want to read what each member passes.
                    || (!plan.strategy.cycles_members() && step.serial.is_some() && other.serial.is_some()))
        };
        // Only the last stage's groups can be meant, so the search is short.
        match groups.iter_mut().rev().take(8).find(|group| group.first().is_some_and(|first| together(first)))
        {
            Some(group) => group.push(step),
            None => groups.push(vec![step]),
        }
    }
    groups.iter().map(|group| line(plan, group)).collect()
}

fn reads_alike(step: &Step, other: &Step) -> bool {
    (&step.about, step.by_hand()) == (&other.about, other.by_hand())
}

fn line(plan: &Plan, group: &[&Step]) -> ReportLine {
    // Of a migration attempt the upgrade is what people read; of others, everything once.
    let shown: Vec<&&Step> = match group.iter().find(|s| s.irreversible) {
        Some(_) => group.iter().filter(|s| s.irreversible).collect(),
        None => group.iter().collect(),
    };
    let mut texts: Vec<String> = Vec::new();
    for step in &shown {
        let text = what(plan, step);
        if !texts.contains(&text) {
            texts.push(text);
        }
    }
    let serial = group.iter().any(|s| s.serial.is_some());
    // What a person has to do is not looked for in the middle of a sentence.
    let own_lines = shown.iter().any(|s| !s.by_hand().is_empty() || !s.about.is_empty());
    ReportLine {
        before: None,
        steps: group.iter().map(|s| s.id).collect(),
        place: place(plan, group),
        what: texts.join(if own_lines { "\n" } else { ", " }),
        serial,
        undo: shown
            .iter()
            .map(|s| s.undo.as_str())
            .find(|u| !u.is_empty())
            .map(|undo| crate::wording::label(undo).to_owned())
            .unwrap_or_default(),
        about: lane_time(group),
        each: serial,
    }
}

/// How long the slowest member (or database) takes through all its steps of the group.
fn lane_time(group: &[&Step]) -> Millis {
    let mut times: BTreeMap<&Target, u64> = BTreeMap::new();
    for step in group {
        *times.entry(&step.target).or_insert(0) += step.estimate.0;
    }
    Millis(times.into_values().max().unwrap_or(0))
}

fn mark(plan: &Plan, lines: &mut [ReportLine]) {
    // Numbers are dense from 1, so a step's place is its number.
    let step = |id: &StepId| usize::try_from(id.0).ok().and_then(|n| plan.steps.get(n.checked_sub(1)?));
    let any = |line: &ReportLine, test: fn(&Step) -> bool| line.steps.iter().filter_map(step).any(test);
    let ahead = plan.last_ahead();
    if let Some(line) = lines
        .iter_mut()
        .find(|line| line.steps.first() > ahead.as_ref() && any(line, |s| s.phase == Phase::Outage))
    {
        line.before = Some(Ruler::OutageBegins);
    }
    if let Some(line) = lines.iter_mut().find(|line| any(line, |s| s.irreversible)) {
        line.before = Some(Ruler::PointOfNoReturn);
    }
}

/// The serial run and what follows it: once for the first member, once for the others.
fn serial(plan: &Plan, steps: &[Step]) -> Vec<ReportLine> {
    let members: BTreeSet<&MemberName> = steps.iter().filter_map(member_of).collect();
    let members: Vec<MemberName> = members.into_iter().cloned().collect();
    let upgraders: Option<BTreeSet<&MemberName>> =
        plan.policy.upgraders.values().next().map(|upgraders| upgraders.iter().collect());
    let first: Vec<MemberName> = match upgraders {
        Some(may) => members.iter().filter(|m| may.contains(m)).cloned().collect(),
        None => members.clone(),
    };
    let Some(example) = first.first().or(members.first()) else { return side_by_side(plan, steps) };
    let of_example: Vec<&Step> = steps.iter().filter(|s| member_of(s) == Some(example)).collect();
    let all: Vec<&Step> = steps.iter().filter(|s| !is_shared(s)).collect();
    let word = if members.len() == 1 { example.to_string() } else { "first".to_owned() };
    let mut lines: Vec<ReportLine> = Vec::new();
    for (part, kinds) in [(true, false), (false, true)] {
        let chosen: Vec<&Step> = of_example.iter().filter(|s| is_admission(s) == kinds).copied().collect();
        if chosen.is_empty() {
            continue;
        }
        let ids = all.iter().filter(|s| is_admission(s) == kinds).map(|s| s.id).collect();
        let made = line(plan, &chosen);
        lines.push(ReportLine {
            steps: ids,
            place: word.clone(),
            serial: part && members.len() > 1,
            each: false,
            ..made
        });
    }
    let one_by_one = !others_together(plan);
    let how = if one_by_one { "one at a time" } else { "all at once" };
    let first_end = ReportLine {
        before: Some(Ruler::OutageEnds),
        steps: all.iter().map(|s| s.id).collect(),
        place: "others".to_owned(),
        what: format!("the same, {how} ({})", names(&members)),
        serial: one_by_one,
        undo: lines.first().map(|l| l.undo.clone()).unwrap_or_default(),
        about: lines.first().map(|l| l.about).unwrap_or_default(),
        each: one_by_one,
    };
    if members.len() > 1 {
        lines.push(first_end);
    }
    lines
}

/// The maintenance answer and a database's settings are no part of any member's pass.
fn is_shared(step: &Step) -> bool {
    member_of(step).is_none()
}

fn is_admission(step: &Step) -> bool {
    step.action.kind() == ActionKind::Admit
}
