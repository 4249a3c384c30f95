//! The console's page, section by section: whoever watches is sent only those that changed.

use super::{
    Clock,
    actions::Visitor,
    cards, halts, lanes,
    node::{Element, el, says},
    parts::{approvals, events, fact, folded, moment, part, requests, temporary_changes},
    plan,
};
use lockkeeper_core::{
    ids::RolloutId,
    plan::outage,
    rollout::{Rollout, State, state::FailedAttempt},
    time::{LogTime, running, span},
    view::{
        self, ApprovalView, EventView, HaltView, MemberView, RolloutState, RolloutView, StatusView,
        pending::standing,
        picture::{self, MemberPicture},
        service::{self, SILENT_MS, Service, Users},
    },
};
use std::{collections::BTreeSet, sync::Arc};

/// Events shown, newest first: enough to see how it came to this.
const EVENTS: usize = 30;
/// Former rollouts shown, newest first.
const FORMER: usize = 20;
/// Members named beside what users get.
const MEMBERS_NAMED: usize = 3;

#[derive(Debug, Clone, PartialEq)]
pub struct Page {
    /// As `lockkeeper status` shows it.
    pub status: StatusView,
    /// What happened in the rollout shown, oldest first.
    pub events: Vec<EventView>,
    /// How long its plan said that users would be without service, milliseconds.
    pub forecast_outage: u64,
    /// Whether requests wait while no member serves.
    pub holding: bool,
    pub halts: Vec<HaltView>,
    pub failed_attempts: Vec<FailedAttempt>,
    pub approvals: Vec<ApprovalView>,
}

impl Page {
    /// Of the active rollout, else of the last one, whose status this is.
    pub fn of(state: &State, status: StatusView) -> Self {
        let shown = state.rollout.as_ref().or_else(|| state.history.back().map(AsRef::as_ref));
        Self {
            status,
            holding: state.rollout.as_ref().is_some_and(Rollout::is_holding),
            halts: shown.map(view::halts).unwrap_or_default(),
            failed_attempts: shown
                .map(|rollout| rollout.incidents.failed_attempts.clone())
                .unwrap_or_default(),
            approvals: shown.iter().flat_map(|rollout| &rollout.approvals).map(ApprovalView::from).collect(),
            events: shown.map(view::events).unwrap_or_default(),
            forecast_outage: shown.map_or(0, |rollout| outage(&rollout.plan).0),
        }
    }
}

/// The sections that are the same for everybody, each with the id of its place in the page.
pub fn sections(state: &State, page: &Page, clock: Clock<'_>) -> [(&'static str, Element); 7] {
    let now = page.status.stamp.as_of;
    let rollout = page.status.rollout.as_ref();
    let timeline =
        rollout.and_then(|rollout| lanes::picture(rollout, &page.halts, &page.failed_attempts, now, clock));
    let newest = page.events.iter().rev().filter(|event| !event.detail).take(EVENTS);
    let has_plan =
        state.submission.as_ref().is_some_and(|submission| standing(state, submission).0.is_open());
    [
        ("now", now_part(page, has_plan, clock)),
        ("pending", plan::submitted(state, LogTime(now), clock)),
        ("night", unless_empty("Timeline", timeline.unwrap_or(el("div")))),
        ("members", members(&page.status, now)),
        ("approvals", unless_empty("Approvals", approvals(&page.approvals, clock))),
        ("owed", changes_part(rollout, clock)),
        ("events", unless_empty("Events", events(newest, clock))),
    ]
}

/// The sections with buttons, which depend on who looks.
pub fn personal_sections(
    page: &Page,
    visitor: &Visitor<'_>,
    clock: Clock<'_>,
) -> [(&'static str, Element); 3] {
    let shown = page.status.rollout.as_ref();
    let waits = visitor
        .state
        .rollout
        .as_ref()
        .zip(shown)
        .map(|(active, view)| cards::merged(active, &view.why))
        .unwrap_or_default();
    let on_cards: Vec<_> = waits.iter().flat_map(|why| &why.actions).map(|advice| &advice.choice).collect();
    let cards = waits.iter().filter_map(|why| Some(cards::card(why, shown?, visitor, clock)));
    let earlier = page.halts.iter().filter(|halt| halt.ended.is_some()).map(|halt| {
        let failed = page.failed_attempts.iter().find(|attempt| halts::caused(attempt, halt));
        let log = failed
            .zip(shown)
            .and_then(|(failed, view)| visitor.log_button(RolloutId(view.id), failed.step, failed.attempt));
        halts::halt(halt, page.status.stamp.as_of, clock).all(log)
    });
    [
        ("asks", el("div").class("buttons").all(visitor.toolbar(&on_cards))),
        ("why", el("ul").class("waits").all(cards)),
        ("halts", unless_empty("Earlier halts", el("ul").class("rows").all(earlier))),
    ]
}

fn unless_empty(title: &str, content: Element) -> Element {
    if content.is_empty() { el("div") } else { part(title).put(content) }
}

/// Which cluster, which rollout, how long users have been out.
fn now_part(page: &Page, has_plan: bool, clock: Clock<'_>) -> Element {
    let status = &page.status;
    let name = if status.cluster.is_empty() { "(not initialised)" } else { &status.cluster };
    let changes = status.changes.iter().map(|change| {
        let seen = format!("{} · seen {} ago", change.code, span(change.age.0));
        el("p")
            .put(says("b", format!("{}: ", change.subject)))
            .text(format!("{} ", change.text))
            .put(says("small", seen))
    });
    let top = el("section").put(says("h1", name)).all(changes);
    let Some(rollout) = &status.rollout else {
        let hint =
            says("p", "No rollout yet. To begin one: ").put(says("code", "lockkeeper upgrade --to VERSION"));
        return top.all((!has_plan).then_some(hint));
    };
    let start = picture::scheduled(rollout, status.stamp.as_of);
    let word = match rollout.state {
        RolloutState::Running if start.is_some() => "scheduled".to_owned(),
        RolloutState::Running => picture::headline(rollout),
        _ => picture::state_word(rollout).to_owned(),
    };
    let at = |what: String, at: u64| says("span", what).put(moment(at, clock));
    let who = match (&rollout.turned_back, start) {
        (Some(turn), _) => at(format!("{} by {} at ", turn.word(), turn.by), turn.at),
        (None, Some(start)) => at(format!("by {}, starts at ", rollout.by), start),
        (None, None) => at(format!("started by {} at ", rollout.by), rollout.started),
    };
    let line = el("p")
        .class("headline")
        .put(says("strong", word).class("state").with("data-state", rollout.state.as_str()))
        .put(says("span", versions(rollout)))
        .put(says("span", format!("rollout {}", rollout.id)))
        .put(who.class("who"))
        .all(rollout.ended.map(|ended| at("ended ".to_owned(), ended)));
    let closing = rollout.closing.as_deref().map(|text| says("p", text).class("closing"));
    // The figures of a past rollout would be mistaken for those of the plan below them.
    let has_figures = !has_plan || rollout.ended.is_none();
    top.put(line).all(closing).all(has_figures.then(|| clocks(page, rollout, clock)))
}

fn versions(rollout: &RolloutView) -> String {
    let RolloutView { from, to, .. } = rollout;
    if picture::is_rollback(rollout) { format!("{to} → {from}") } else { format!("{from} → {to}") }
}

/// What users get now, and which members do not serve them.
fn users(page: &Page, rollout: &RolloutView) -> (Element, String) {
    let word = match service::users(&page.status, rollout) {
        Users::Served => "served",
        Users::Failing => "failing",
        Users::Unknown => "unknown",
        Users::NotServed if page.holding => "held",
        Users::NotServed => "not served",
    };
    let others =
        service::members(&page.status, rollout).into_iter().filter(|(_, state)| *state != Service::Serving);
    let others: Vec<String> = others.map(|(name, state)| format!("{name} is {}", state.text())).collect();
    let more = others.len().saturating_sub(MEMBERS_NAMED);
    let named = others.into_iter().take(MEMBERS_NAMED).chain((more > 0).then(|| format!("and {more} more")));
    (says("b", word).with("data-users", word), Vec::from_iter(named).join("; "))
}

/// The outage beside its forecast, progress, and whether a rollback is possible.
fn clocks(page: &Page, rollout: &RolloutView, clock: Clock<'_>) -> Element {
    let now = page.status.stamp.as_of;
    let outage = match picture::outage_ms(rollout, now) {
        None => says("b", "none"),
        Some(ms) if picture::outage_ended(rollout).or(rollout.ended).is_some() => says("b", running(ms)),
        // Counted on by the browser.
        Some(ms) => says("b", running(ms)).with("data-since", (now - ms).to_string()),
    };
    let forecast = match page.forecast_outage {
        0 => "none planned".to_owned(),
        ms => format!("forecast {}", span(ms)),
    };
    let steps = says("b", format!("{} of {}", rollout.done, rollout.total));
    let left = picture::time_left(rollout, now).unwrap_or_default();
    let back = match rollout.point_of_no_return {
        Some(at) => el("b").text("passed ").put(moment(at, clock)),
        None => says("b", "not passed"),
    };
    let after = match rollout.point_of_no_return {
        _ if picture::is_over(rollout) => "",
        Some(_) => "a rollback restores the backup",
        None => "a rollback needs no restore",
    };
    let users =
        rollout.ended.is_none().then(|| users(page, rollout)).map(|(word, who)| fact("Users", word, who));
    el("dl")
        .class("facts")
        .all(users)
        .put(fact("Outage", outage, forecast))
        .all(rollout.hold.iter().map(requests))
        .put(fact(if rollout.goes_back { "Steps back" } else { "Steps" }, steps, left))
        .put(fact("Point of no return", back, after))
}

fn members(status: &StatusView, now: u64) -> Element {
    let over = status.rollout.as_ref().is_none_or(picture::is_over);
    let all = status.members.iter().zip(picture::members(status, now)).map(|(view, mut picture)| {
        // After a rollout only what agents observe is shown, not what its steps once did.
        if over {
            (picture.upgrader, picture.balancer) = (false, "");
            picture.service = picture.checked.map_or("", |_| picture.service);
        }
        member(view, picture)
    });
    part("Members").put(el("ul").class("rows members").all(all))
}

fn member(view: &MemberView, picture: MemberPicture) -> Element {
    let service = picture.service_text();
    let balancer = match picture.balancer {
        "in" => "in the balancer",
        "out" => "out of the balancer",
        other => other,
    };
    let left = view.excluded.as_ref().map(|left| format!("excluded by {}: {}", left.by, left.reason));
    let notes = [
        picture.upgrader.then(|| "migrating node".to_owned()),
        view.isolated.then(|| "isolated".to_owned()),
        view.last_seen
            .filter(|silent| *silent > SILENT_MS)
            .map(|ms| format!("agent not heard for {}", span(ms))),
        left,
    ];
    let notes = notes.into_iter().flatten().map(|note| says("b", note));
    el("li")
        .put(says("b", picture.name))
        .put(says("span", picture.version))
        .put(says("span", balancer))
        .put(says("span", service))
        .put(el("span").class("said").all(notes).text(picture.doing))
}

fn changes_part(rollout: Option<&RolloutView>, clock: Clock<'_>) -> Element {
    let Some(rollout) = rollout.filter(|rollout| !rollout.temporary_changes.is_empty()) else {
        return el("div");
    };
    let (changed, open) = picture::change_counts(rollout);
    part("Temporary changes").put(
        folded(format!("{open} of {changed} still to be reverted"))
            .put(temporary_changes(&rollout.temporary_changes, clock)),
    )
}

/// The last section: rollouts that are over, newest first. It changes only when one ends.
pub fn former(state: &State, clock: Clock<'_>) -> Element {
    let one = |over: &Arc<Rollout>| {
        let (rollout, forecast) = (view::rollout_view(over), outage(&over.plan).0);
        let outage = match picture::outage_ms(&rollout, rollout.started) {
            Some(ms) => format!("outage {}, forecast {}", span(ms), span(forecast)),
            None => "no outage".to_owned(),
        };
        let turn = rollout.turned_back.as_ref();
        let (by, at) = turn.map_or((&rollout.by, rollout.started), |turn| (&turn.by, turn.at));
        let started = turn.map(|_| {
            says("small", format!("started by {} at ", rollout.by)).put(moment(rollout.started, clock))
        });
        let approvers =
            BTreeSet::from_iter(over.approvals.iter().map(|approval| approval.actor.name.as_str()));
        let approved = (!approvers.is_empty())
            .then(|| says("small", format!("approved by {}", Vec::from_iter(approvers).join(", "))));
        el("li")
            .put(moment(at, clock))
            .put(says("span", versions(&rollout)))
            .put(says("b", picture::state_word(&rollout)))
            .put(says("span", outage))
            .put(says("span", format!("by {by}")).class("said who"))
            .all(started)
            .all(approved)
            .put(says("code", format!("lockkeeper history --report {}", rollout.id)))
    };
    let list = el("ul").class("rows").all(state.history.iter().rev().take(FORMER).map(one));
    unless_empty("History", list)
}
