//! A plan and its trial as an approver reads them, at any width.

use super::{
    Clock,
    node::{Element, el, says},
    parts::{approvals, capitalised, fact, folded, moment, paragraph, part},
};
use lockkeeper_core::{
    ids::{DatabaseName, StepId},
    plan::{
        ActionKind, Plan, PlanReport, PlannedCommand, commands,
        report::{ReportLine, Ruler},
        trial::{StartState, Trial, TrialVerdict, Trials, size},
    },
    rollout::State,
    time::{LogTime, span},
    view::pending::{self, PendingState, standing},
};

/// The submitted plan; empty if there is none.
pub(super) fn submitted(state: &State, now: LogTime, clock: Clock<'_>) -> Element {
    let Some(submission) = &state.submission else { return el("div") };
    let (plan, (standing, reason)) = (&submission.plan, standing(state, submission));
    let (word, heading) = match standing {
        PendingState::Waiting => ("waiting", "Waiting for approval"),
        PendingState::Approved => ("approved", "Ready to start"),
        PendingState::Withdrawn => ("withdrawn", "Not approved"),
        PendingState::Outdated => ("outdated", "Out of date"),
    };
    let origin = format!("Plan {}, submitted by {} at ", plan.hash.short(), submission.by.name);
    part(&format!("{heading}: {}", title(plan)))
        .class("pending")
        .with("data-state", word)
        .put(says("small", origin).put(moment(submission.at.0, clock)))
        .all((!reason.is_empty()).then(|| paragraph(capitalised(&reason))))
        .all(standing.is_open().then(|| review(state, plan, now, clock)))
}

pub(super) fn title(plan: &Plan) -> String {
    match &plan.parent {
        _ if plan.is_clean_up() => "clean-up of old releases and backups".to_owned(),
        Some(_) => format!("amended upgrade {} → {}", plan.from, plan.to),
        None if plan.is_reboot() => "reboot of the members".to_owned(),
        None if plan.from == plan.to => format!("restart of {}", plan.to),
        None => format!("upgrade {} → {}", plan.from, plan.to),
    }
}

/// Everything that a decision about a plan rests on.
pub(super) fn review(state: &State, plan: &Plan, now: LogTime, clock: Clock<'_>) -> Element {
    let (report, given) = (PlanReport::new(plan, None, Vec::new()), pending::approvals(state, &plan.hash));
    let fact = |name: &str, value: String| fact(name, says("b", value), "");
    let outage = match report.forecast.outage.0 {
        0 => "none".to_owned(),
        ms => span(ms),
    };
    let members: Vec<&str> = plan.bound.members.keys().map(|member| member.as_str()).collect();
    let facts = el("dl")
        .class("facts")
        .put(fact("Expected outage", outage))
        .put(fact("Expected duration", span(report.forecast.total.0)))
        .put(fact("Members", members.join(", ")))
        .put(fact("Approvals", format!("{} of {}", given.len(), plan.policy.approvals)));
    let holds = report.hold.iter().map(|hold| {
        let text = says("p", format!("Requests are held at {hold}."));
        if hold.fits { text } else { text.class("warn") }
    });
    let rollback = match report.point_of_no_return {
        _ if report.clean_up => {
            "This cannot be undone, and the last upgrade can no longer be rolled back.".to_owned()
        }
        _ if plan.adopt.is_some() => {
            "The database was migrated by hand, so this plan cannot roll it back.".to_owned()
        }
        Some(step) => {
            format!("Step {step} is the point of no return: from there on, a rollback restores the backup.")
        }
        None => "Every step can be undone.".to_owned(),
    };
    let migrates = plan.steps.iter().any(|step| step.action.kind() == ActionKind::UpgradeDatabase);
    let warnings = report
        .warnings
        .iter()
        .map(|w| says("p", format!("Warning {}: {}; {}", w.code, w.message, w.help)).class("warn"));
    let tried = state.trials.of_plan(plan, now);
    // The trial comes first, so that a phone shows its verdict without scrolling.
    el("div")
        .all((migrates || !tried.is_empty()).then(|| trials(&tried, Changes::Folded, clock)))
        .put(facts)
        .put(approvals(&given, clock))
        .all(warnings)
        .all(holds)
        .all(report.client_wait.map(|wait| paragraph(wait.to_string())))
        .all(report.window.iter().map(|window| paragraph(format!("Maintenance window: {window}"))))
        .put(paragraph(rollback))
        .put(folded(format!("Steps ({})", plan.steps.len())).put(lines(&report.lines)))
        .all(
            [("Rollback steps", &report.undo), ("Restore steps", &report.restore)]
                .into_iter()
                .filter(|(_, steps)| !steps.is_empty())
                .map(|(title, steps)| folded(title).put(lines(steps))),
        )
        .put(folded("Commands").put(el("ul").class("rows").all(commands(plan).iter().map(command))))
        .put(folded("Safeguards").all(safeguards(&report)))
}

fn lines(all: &[ReportLine]) -> Element {
    let rows = all.iter().flat_map(|line| {
        let ruler = line.before.map(|ruler| match ruler {
            Ruler::OutageBegins => "Outage begins",
            Ruler::PointOfNoReturn => "Point of no return",
            Ruler::OutageEnds => "Outage ends",
        });
        let row = el("li")
            .put(says("small", numbers(&line.steps)))
            .put(says("b", &*line.place))
            .put(says("span", &*line.what).class("said"))
            .put(says("small", format!("{}{}", line.about, if line.each { " each" } else { "" })));
        ruler.map(|text| says("li", text).class("ruler")).into_iter().chain([row])
    });
    el("ol").class("rows steps").all(rows)
}

/// Such as `5, 7, 9–12`.
fn numbers(steps: &[StepId]) -> String {
    let ranges = steps.chunk_by(|step, next| step.0 + 1 == next.0).map(|range| match range {
        [first, .., last] => format!("{first}–{last}"),
        one => one.iter().map(ToString::to_string).collect(),
    });
    Vec::from_iter(ranges).join(", ")
}

/// Quoted, so that no character of a command is hidden.
fn command(planned: &PlannedCommand) -> Element {
    let hosts: Vec<&str> = planned.hosts.iter().map(|host| host.as_str()).collect();
    let mut words = Vec::from_iter((!planned.dir.is_empty()).then(|| format!("cd {:?} &&", planned.dir)));
    words.extend(planned.env.iter().map(|(name, value)| format!("{name}={value:?}")));
    words.extend(planned.shell.then(|| "sh -c".to_owned()));
    words.extend(planned.argv.iter().map(|word| format!("{word:?}")));
    el("li")
        .all(planned.step.map(|step| says("small", step.to_string())))
        .put(says("span", format!("{} on {}, as {}", planned.purpose, hosts.join(" or "), planned.user)))
        .put(says("code", words.join(" ")).class("said"))
}

fn safeguards(report: &PlanReport) -> Vec<Element> {
    let topics: [(&str, &[String]); 9] = [
        ("Adopts", &report.adopts),
        ("Order", &report.serial),
        ("Capacity", &report.floor),
        ("Lockout", &report.lockout),
        ("If a host fails", &report.loss),
        ("Exclusions", &report.exclude),
        ("Halts", std::slice::from_ref(&report.stop)),
        ("Keeps", &report.retention),
        ("Needs", std::slice::from_ref(&report.needs)),
    ];
    let told = topics.into_iter().filter(|(_, lines)| !lines.is_empty());
    told.map(|(topic, lines)| {
        el("p").class("said").put(says("b", format!("{topic}: "))).text(lines.join("\n"))
    })
    .collect()
}

/// How a trial shows what the migration changed. Paper cannot be clicked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Changes {
    Folded,
    Open,
}

pub(super) fn trials(all: &Trials, shown: Changes, clock: Clock<'_>) -> Element {
    if all.is_empty() {
        return says("p", "No trial of this upgrade is recorded.").class("warn");
    }
    el("div").all(all.iter().filter_map(|(database, one)| trial(database, one, shown, clock)))
}

fn trial(database: &DatabaseName, trial: &Trial, shown: Changes, clock: Clock<'_>) -> Option<Element> {
    let (end, report) = (trial.end.as_ref()?, &trial.report);
    let verdict = match end.verdict {
        TrialVerdict::Succeeded if report.backup_only => says("b", "Only the backup was tried").class("warn"),
        TrialVerdict::Succeeded => says("b", "Trial passed").class("good"),
        TrialVerdict::Failed => says("b", "Trial failed").class("bad"),
        TrialVerdict::Open => says("b", "Trial inconclusive").class("warn"),
    };
    let (size, took) = (size(trial.bytes), span(trial.whole().0));
    let head = el("p")
        .put(verdict)
        .text(format!(" on a copy of \"{database}\" ({size}, {took}, on {}) at ", trial.on));
    let mut notes = vec![end.told.clone()];
    notes.extend(
        (report.start == Some(StartState::Healthy))
            .then(|| "the new release started on the copy and passed its health check".to_owned()),
    );
    notes.extend(report.errors.iter().chain(&report.notes).cloned());
    notes.extend(report.written.as_ref().and_then(|written| written.summary()));
    notes.extend(report.refused.iter().map(|what| format!("refused by the sandbox: {what}")));
    let changes = report.changes.iter().map(|one| {
        el("li")
            .put(says("span", format!("{} {}", one.change, one.kind)))
            .put(says("code", &*one.name))
            .put(says("span", &*one.detail).class("said"))
    });
    let more = (report.more_changes > 0).then(|| says("li", format!("and {} more", report.more_changes)));
    let changes = el("ul").class("rows").all(changes).all(more);
    let details = folded("What the migration changed");
    let details = if shown == Changes::Open { details.with("open", "") } else { details };
    Some(
        el("div")
            .with("data-trial", end.verdict.as_str())
            .put(head.put(moment(end.at.0, clock)))
            .all(report.loss_warning().map(|warning| says("p", warning).class("warn")))
            .put(el("ul").all(notes.into_iter().map(|note| says("li", note).class("said"))))
            .all((!changes.is_empty()).then(|| details.put(changes))),
    )
}
