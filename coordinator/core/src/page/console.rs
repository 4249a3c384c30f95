//! The console's page, section by section: whoever watches is sent only those that changed.

use super::{
    Clock, lanes,
    node::{Element, el, says},
    parts::{events, moment, owed, part},
};
use crate::{
    plan::outage,
    rollout::{Rollout, State, Why, why::Owner},
    time::{running, span},
    view::{
        self, EventView, MemberView, RolloutView, StatusView,
        picture::{self, MemberPicture},
    },
};
use std::sync::Arc;

/// Events shown, newest first: enough to see how it came to this.
const EVENTS: usize = 60;
/// Former rollouts shown, newest first.
const FORMER: usize = 20;

/// What the page is made of.
#[derive(Debug, Clone, PartialEq)]
pub struct Page {
    /// As `lockkeeper status` shows it.
    pub status: StatusView,
    /// What happened in the rollout shown, oldest first.
    pub events: Vec<EventView>,
    /// How long its plan said that users would be without service, milliseconds.
    pub forecast_outage: u64,
}

impl Page {
    /// Of the active rollout, else of the last one, whose status this is.
    pub fn of(state: &State, status: StatusView) -> Self {
        let shown = state.rollout.as_ref().or_else(|| state.history.back().map(AsRef::as_ref));
        Self {
            status,
            events: shown.map(view::events).unwrap_or_default(),
            forecast_outage: shown.map_or(0, |rollout| outage(&rollout.plan).0),
        }
    }
}

/// Every section but the last, each with the id of its place in the page.
pub fn sections(page: &Page, clock: Clock<'_>) -> [(&'static str, Element); 6] {
    let now = page.status.stamp.as_of;
    let rollout = page.status.rollout.as_ref();
    [
        ("now", now_part(page, clock)),
        ("why", why(rollout, clock)),
        ("night", night(rollout, now, clock)),
        ("members", members(&page.status, now)),
        ("owed", owed_part(rollout, clock)),
        ("events", part("Events").put(events(page.events.iter().rev().take(EVENTS), clock))),
    ]
}

/// Which cluster, which rollout, how long users have been out.
fn now_part(page: &Page, clock: Clock<'_>) -> Element {
    let status = &page.status;
    let name = if status.cluster.is_empty() { "(not initialised)" } else { &status.cluster };
    let top = el("section").put(says("h1", name));
    let Some(rollout) = &status.rollout else {
        return top
            .put(says("p", "No rollout yet. Make a plan with lockkeeper plan --to VERSION -o night.plan"));
    };
    let state = says("strong", picture::headline(rollout)).class("state").with("data-state", &*rollout.state);
    let who = match rollout.ended {
        Some(ended) => el("span").text("ended ").put(moment(ended, clock)),
        None => el("span")
            .text("started ")
            .put(moment(rollout.started, clock))
            .text(format!(" by {}", rollout.by)),
    };
    let line = el("p")
        .class("headline")
        .put(state)
        .put(says("span", format!("{} → {}", rollout.from, rollout.to)))
        .put(says("span", format!("rollout {}", rollout.id)))
        .put(who);
    top.put(line).put(clocks(page, rollout, clock))
}

/// The outage beside its forecast, progress, and whether there is a way back.
fn clocks(page: &Page, rollout: &RolloutView, clock: Clock<'_>) -> Element {
    let now = page.status.stamp.as_of;
    let fact = |name: &str, value: Element, more: String| {
        el("div").put(says("dt", name)).put(el("dd").put(value).put(says("small", more)))
    };
    let outage = match picture::outage_ms(rollout, now) {
        None => says("b", "not begun"),
        Some(ms) if picture::outage_ended(rollout).or(rollout.ended).is_some() => says("b", running(ms)),
        // Counted on by the browser.
        Some(ms) => says("b", running(ms)).with("data-since", (now - ms).to_string()),
    };
    let forecast = match page.forecast_outage {
        0 => "none planned".to_owned(),
        ms => format!("forecast {}", span(ms)),
    };
    let left = if rollout.state == "running" && rollout.forecast > 0 {
        format!("about {} left", span(rollout.forecast))
    } else {
        String::new()
    };
    let back = match rollout.point_of_no_return {
        Some(at) => el("b").text("passed ").put(moment(at, clock)),
        None => says("b", "not passed"),
    };
    let after = match rollout.point_of_no_return {
        _ if picture::is_over(rollout) => "",
        Some(_) => "left: forward, or a restore",
        None => "abort undoes everything",
    };
    el("dl")
        .class("facts")
        .put(fact("Outage", outage, forecast))
        .put(fact("Steps", says("b", format!("{} of {}", rollout.done, rollout.total)), left))
        .put(fact("Point of no return", back, after.to_owned()))
}

fn why(rollout: Option<&RolloutView>, clock: Clock<'_>) -> Element {
    let part = part("What waits");
    let waits = rollout.filter(|rollout| !picture::is_over(rollout)).map_or(&[][..], |rollout| &rollout.why);
    let (turns, told): (Vec<&Why>, Vec<&Why>) = waits.iter().partition(|why| picture::waits_its_turn(why));
    let list = el("ul").class("waits").all(told.into_iter().map(|why| one(why, clock)));
    let part = match (list.is_empty(), turns.len()) {
        (true, 0) => return part.put(says("p", "Nothing waits.")),
        (true, _) => part,
        (false, _) => part.put(list),
    };
    match turns.len() {
        0 => part,
        1 => part.put(says("p", "One step waits its turn.")),
        many => part.put(says("p", format!("{many} steps wait their turn."))),
    }
}

fn one(why: &Why, clock: Clock<'_>) -> Element {
    let (best, others) = why.advice();
    let (class, who) = match &why.owner {
        Owner::Person => ("person", "needs a person".to_owned()),
        Owner::Agent(name) => ("agent", format!("{name} works on it")),
        Owner::Rollout => ("itself", "goes on by itself".to_owned()),
    };
    el("li")
        .class(class)
        .put(says("b", who))
        .put(says("span", &*why.subject))
        .put(says("span", &*why.text).class("said"))
        .put(el("span").text("then: ").put(says("code", best)))
        .all(others.iter().map(|advice| {
            el("span").text("or: ").put(says("code", advice.to_string())).text(format!(" {}", advice.effect))
        }))
        .put(el("small").text(format!("{} since ", why.code)).put(moment(why.since.0, clock)))
}

fn night(rollout: Option<&RolloutView>, now: u64, clock: Clock<'_>) -> Element {
    let part = part("The night");
    match rollout.and_then(|rollout| lanes::picture(rollout, now, clock)) {
        Some(picture) => part.put(picture),
        None => part.put(says("p", "No member was stopped or started.")),
    }
}

fn members(status: &StatusView, now: u64) -> Element {
    let all =
        status.members.iter().zip(picture::members(status, now)).map(|(view, picture)| member(view, picture));
    part("Members").put(el("ul").class("rows members").all(all))
}

fn member(view: &MemberView, picture: MemberPicture) -> Element {
    let service = picture.service_text();
    let balancer = match picture.balancer {
        "in" => "in the balancer",
        "out" => "out of the balancer",
        other => other,
    };
    let left = view.excluded.as_ref().map(|left| format!("left out by {}: {}", left.by, left.reason));
    let notes = [
        picture.upgrader.then(|| "the upgrader".to_owned()),
        view.isolated.then(|| "isolated".to_owned()),
        view.last_seen.filter(|silent| *silent > SILENT_MS).map(|ms| format!("silent for {}", span(ms))),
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

/// Agents speak once a second: one that was silent for so long is worth a word.
const SILENT_MS: u64 = 5_000;

fn owed_part(rollout: Option<&RolloutView>, clock: Clock<'_>) -> Element {
    let part = part("Owed");
    match rollout {
        Some(rollout) if !rollout.owed.is_empty() => {
            let (changed, open) = picture::owed(rollout);
            let told = format!("{changed} settings were changed, {open} of them are not restored yet.");
            part.put(says("p", told)).put(owed(&rollout.owed, clock))
        }
        Some(_) | None => part.put(says("p", "No setting was changed.")),
    }
}

/// The last section: rollouts that are over, newest first. It changes only when one ends.
pub fn former(state: &State, clock: Clock<'_>) -> Element {
    let part = part("Former rollouts");
    let one = |over: &Arc<Rollout>| {
        let (rollout, forecast) = (view::rollout_view(over), outage(&over.plan).0);
        let outage = match picture::outage_ms(&rollout, rollout.started) {
            Some(ms) => format!("outage {}, forecast {}", span(ms), span(forecast)),
            None => "no outage".to_owned(),
        };
        el("li")
            .put(moment(rollout.started, clock))
            .put(says("span", format!("{} → {}", rollout.from, rollout.to)))
            .put(says("b", rollout.state))
            .put(says("span", outage))
            .put(says("span", format!("by {}", rollout.by)).class("said"))
            .put(says("code", format!("lockkeeper history --report {}", rollout.id)))
    };
    let list = el("ul").class("rows").all(state.history.iter().rev().take(FORMER).map(one));
    if list.is_empty() { part.put(says("p", "There is none.")) } else { part.put(list) }
}
