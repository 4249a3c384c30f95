//! `status` as text, and the screen that `--follow` and `--watch` redraw.

use super::{
    halt, members,
    moment::{Moment, running, span},
    paint::Paint,
    picture::{self, MemberPicture},
    source,
    table::Table,
};
use lockkeeper_core::rollout::responses::ErrorRate;
use lockkeeper_core::view::{RolloutView, StatusView};
use lockkeeper_core::{
    observe::SiteChange,
    view::{ChangeState, RolloutState},
};

/// Width of the progress bar, in characters.
const BAR: usize = 20;

/// Reasons shown beside the status; `--why` shows all.
const SHOWN: usize = 3;

pub fn text(view: &StatusView, moment: &Moment, paint: Paint, verbose: bool) -> String {
    let mut lines = vec![head(view, moment, paint)];
    if let Some(rollout) = &view.rollout {
        lines.extend(progress(rollout, moment));
    }
    lines.push(String::new());
    lines.push(table(view, moment).trim_end().to_owned());
    let opened = view.members.iter().filter_map(|m| Some((&m.name, m.guard_open.as_ref()?)));
    lines.extend(opened.map(|(name, opening)| super::breakglass::opened(name, opening, moment)));
    if let Some(rollout) = &view.rollout {
        lines.extend(held(rollout, moment, verbose));
    }
    lines.extend(changes(view));
    lines.extend(failure(view, moment, paint));
    lines.push(String::new());
    lines.push(source::line(&view.stamp, moment));
    lines.join("\n") + "\n"
}

/// What would make the next restart or upgrade fail.
fn changes(view: &StatusView) -> impl Iterator<Item = String> {
    view.changes.iter().flat_map(|change| {
        let SiteChange { subject, code, text, remedy, age } = change;
        let line = format!("warning[{code}] {subject}: {text} (seen {} ago)", span(age.0));
        [line].into_iter().chain((!remedy.is_empty()).then(|| format!("  -> {remedy}")))
    })
}

/// The members' part of `status`.
fn table(view: &StatusView, moment: &Moment) -> String {
    let mut table = Table::new(["MEMBER", "ROLE", "VOTER", "APP", "BALANCER", "SERVICE", "SEEN", "DOING"]);
    for (m, p) in view.members.iter().zip(picture::members(view, moment.now)) {
        let service = p.service_text();
        let doing = if p.upgrader { format!("* {}", p.doing) } else { p.doing };
        table.row([
            p.name,
            m.role.to_string(),
            members::yes(m.voter),
            p.version,
            p.balancer.to_owned(),
            service,
            members::seen(m),
            doing,
        ]);
    }
    table.text() + &members::excluded(&view.members, moment) + &members::copies(&view.members, moment)
}

/// The lines of the live screen, each meant to be cut at the terminal's width.
pub fn screen(view: &StatusView, moment: &Moment, paint: Paint, verbose: bool) -> Vec<String> {
    let mut lines = vec![head(view, moment, paint)];
    let Some(rollout) = &view.rollout else {
        lines.push(source::line(&view.stamp, moment).replace('\n', "  "));
        return lines;
    };
    lines.extend(progress(rollout, moment));
    lines.extend(member_lines(&picture::members(view, moment.now)));
    lines.extend(held(rollout, moment, verbose));
    lines.extend(changes(view));
    lines.extend(failure(view, moment, paint));
    lines.push(source::line(&view.stamp, moment).replace('\n', "  "));
    lines
}

/// One line a member, in columns.
fn member_lines(members: &[MemberPicture]) -> Vec<String> {
    let width = |of: &dyn Fn(&MemberPicture) -> usize| members.iter().map(of).max().unwrap_or(0);
    let name = width(&|m| m.name.chars().count());
    let version = width(&|m| m.version.chars().count());
    let line = |m: &MemberPicture| {
        let mark = if m.upgrader { '*' } else { ' ' };
        let text = format!(
            "{:name$} {mark} {:3}  {:7}  {:version$}  {}",
            m.name, m.balancer, m.service, m.version, m.doing
        );
        text.trim_end().to_owned()
    };
    members.iter().map(line).collect()
}

/// The first line: which cluster, which rollout, what it does.
fn head(view: &StatusView, moment: &Moment, paint: Paint) -> String {
    let cluster = if view.cluster.is_empty() { "(not initialised)" } else { &view.cluster };
    let Some(rollout) = &view.rollout else {
        return format!("{cluster}: no rollout yet, cluster file {}", view.cluster_version);
    };
    let word = paint.state(rollout.state, &picture::headline(rollout).to_uppercase());
    let when = match rollout.ended {
        Some(ended) => format!("ended {}", moment.since(ended)),
        None => format!("started {} by {}", moment.since(rollout.started), rollout.by),
    };
    format!("{cluster}: rollout {}  {} -> {}  {word}  {when}", rollout.id, rollout.from, rollout.to)
}

/// Progress, outage clock, point of no return.
fn progress(rollout: &RolloutView, moment: &Moment) -> Vec<String> {
    let back = rollout.goes_back
        || [RolloutState::Aborting, RolloutState::Aborted, RolloutState::Restoring, RolloutState::Restored]
            .contains(&rollout.state);
    let way = if back { "rollback " } else { "" };
    let mut parts = vec![format!(
        "{way}{} {} of {} steps",
        picture::bar(rollout.done, rollout.total, BAR),
        rollout.done,
        rollout.total
    )];
    if let Some(outage) = picture::outage_ms(rollout, moment.now) {
        let over = if picture::outage_ended(rollout).is_some() { " (over)" } else { "" };
        parts.push(format!("outage {}{over}", running(outage)));
    }
    parts.extend(picture::time_left(rollout, moment.now));
    if !back && !picture::is_over(rollout) {
        parts.push(match rollout.point_of_no_return {
            Some(_) => "a rollback restores the backup".to_owned(),
            None => "a rollback needs no restore".to_owned(),
        });
    }
    let cause = rollout.automatic_rollback.iter().flat_map(|cause| {
        [format!("automatic rollback: {}", cause.text)]
            .into_iter()
            .chain(super::visible::block(&cause.output, SHOWN))
    });
    let start = picture::scheduled(rollout, moment.now);
    let start = start.map(|time| format!("starts at {}", moment.full(time)));
    let responses = rollout.responses.as_ref().map(|found| match found.error_rate {
        ErrorRate::Risen => format!("MORE ERRORS: {}", found.text()),
        ErrorRate::Doubtful => format!("more requests are refused: {}", found.text()),
        ErrorRate::Steady => format!("errors have not risen: {}", found.text()),
        ErrorRate::Unknown => format!("too little traffic to compare errors: {}", found.text()),
    });
    let hold = rollout.hold.map(|hold| format!("requests: {hold}"));
    [parts.join("   ")].into_iter().chain(cause).chain(start).chain(hold).chain(responses).collect()
}

/// The failure screen after an empty line, if something is wrong.
fn failure(view: &StatusView, moment: &Moment, paint: Paint) -> Vec<String> {
    let lines = halt::lines(view, moment, paint, SHOWN);
    (!lines.is_empty()).then(String::new).into_iter().chain(lines).collect()
}

/// Temporary changes, and with `verbose` the migration attempts.
fn held(rollout: &RolloutView, moment: &Moment, verbose: bool) -> Vec<String> {
    let mut lines: Vec<String> = rollout
        .grant
        .iter()
        .filter(|_| verbose)
        .map(|(database, g)| {
            let since = moment.since(g.since);
            format!(
                "{database}: migration attempt {} on {}, token {}, since {since}",
                g.state, g.member, g.token
            )
        })
        .collect();
    let no_return = rollout.point_of_no_return.filter(|_| verbose);
    lines.extend(no_return.map(|at| format!("point of no return passed {}", moment.since(at))));
    let (changed, open) = picture::change_counts(rollout);
    if open > 0 || (verbose && changed > 0) {
        let keys: Vec<&str> = rollout
            .temporary_changes
            .iter()
            .filter(|o| o.state == ChangeState::ToRevert)
            .map(|o| o.key.as_str())
            .collect();
        let list = if keys.is_empty() || !verbose { String::new() } else { format!(": {}", keys.join(", ")) };
        lines.push(format!("{open} of {changed} temporary changes left for Lockkeeper to revert{list}"));
    }
    lines
}

/// What a finished or halted rollout leaves to say, for the end of `--follow`.
pub fn ending(view: &StatusView, moment: &Moment, paint: Paint, verbose: bool) -> String {
    let Some(rollout) = &view.rollout else { return String::new() };
    let mut text = head(view, moment, paint) + "\n" + &progress(rollout, moment).join("\n") + "\n";
    let mut table = Table::new(["MEMBER", "BALANCER", "SERVICE", "APP"]);
    for m in picture::members(view, moment.now) {
        table.row([m.name, m.balancer.to_owned(), m.service.to_owned(), m.version]);
    }
    text.push_str(&table.text());
    for line in held(rollout, moment, verbose) {
        text.push_str(&(line + "\n"));
    }
    text.extend(failure(view, moment, paint).into_iter().map(|line| line + "\n"));
    text
}
