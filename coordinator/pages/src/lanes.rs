//! The timeline of a rollout: a lane for each member, and one for the users. Colour is never the only sign: each activity
//! also has its own height, and is shown as text.

use super::{
    Clock,
    node::{Element, el, says},
    parts::moment,
};
use lockkeeper_core::{
    rollout::state::FailedAttempt,
    time::span as length,
    view::{
        HaltView, RolloutView,
        lanes::{Doing, Span, lanes},
    },
};

/// Width of the drawing in its own units; it is stretched to the room there is.
const WIDTH: u64 = 1000;
/// Height of a lane.
const HEIGHT: u64 = 20;

/// What a thing is called, and how much of a lane's height it fills.
const fn look(doing: Doing) -> (&'static str, &'static str, u64) {
    match doing {
        Doing::Serving => ("serving", "serving", 20),
        Doing::Draining => ("draining", "drained", 13),
        Doing::Stopped => ("stopped", "stopped", 3),
        Doing::Upgrading => ("upgrading", "migrating", 20),
        Doing::Starting => ("starting", "starting", 8),
        Doing::Proving => ("proving", "health check", 13),
    }
}

/// The picture; none of a rollout that stops and starts nobody.
pub fn picture(
    rollout: &RolloutView,
    halts: &[HaltView],
    failed: &[FailedAttempt],
    now: u64,
    clock: Clock<'_>,
) -> Option<Element> {
    let lanes = lanes(rollout, now);
    let (from, to) = (rollout.started, rollout.ended.unwrap_or(now).max(rollout.started + 1));
    if lanes.is_empty() {
        return None;
    }
    let mut list = el("dl").class("lanes");
    for lane in lanes {
        let name = says("dt", lane.member.clone());
        let failed = failed.iter().filter(|attempt| attempt.member.as_str() == lane.member);
        let failures = failed.clone().map(|attempt| format!("step {} failed", attempt.step));
        let told: Vec<String> = lane.spans.iter().map(told).chain(failures).collect();
        let bars = lane.spans.iter().map(|span| {
            let (class, _, height) = look(span.doing);
            bar((span.from, span.to), (from, to), height).class(class)
        });
        let bars = bars.chain(
            failed.map(|attempt| bar((attempt.began.0, attempt.ended.0), (from, to), 16).class("failed")),
        );
        list = list.put(name).put(el("dd").put(drawing(&told.join(", "), bars)));
    }
    let outages = [
        (rollout.outage_began, rollout.outage_ended),
        (rollout.second_outage_began, rollout.second_outage_ended),
    ];
    let outages: Vec<_> =
        outages.into_iter().filter_map(|(began, ended)| Some((began?, ended.unwrap_or(to)))).collect();
    let halted = halts
        .iter()
        .filter(|halt| halt.recorded)
        .map(|halt| (halt.since, halt.ended.unwrap_or(to)))
        .collect();
    let mut more_signs = Vec::from_iter((!failed.is_empty()).then_some(("failed", "failed step", 16)));
    for (name, periods) in [("outage", outages), ("halted", halted)] {
        if periods.is_empty() {
            continue;
        }
        let total = periods.iter().map(|(began, ended)| ended.saturating_sub(*began)).sum();
        let bars = periods.into_iter().map(|period| bar(period, (from, to), HEIGHT).class(name));
        list = list
            .put(says("dt", name))
            .put(el("dd").put(drawing(&format!("{name} for {}", length(total)), bars)));
        more_signs.push((name, name, HEIGHT));
    }
    let signs =
        [Doing::Serving, Doing::Draining, Doing::Stopped, Doing::Upgrading, Doing::Starting, Doing::Proving];
    let legend = signs.into_iter().map(look).chain(more_signs).map(|(class, word, height)| {
        let sign = drawing("", [bar((0, 1), (0, 1), height).class(class)]).with("class", "sign");
        el("li").put(sign).text(word)
    });
    let axis = el("p").class("axis").put(moment(from, clock)).put(moment(to, clock));
    Some(el("div").class("timeline").put(list).put(axis).put(el("ul").class("legend").all(legend)))
}

fn told(span: &Span) -> String {
    format!("{} for {}", look(span.doing).1, length(span.to - span.from))
}

fn drawing(told: &str, bars: impl IntoIterator<Item = Element>) -> Element {
    let svg = el("svg")
        .with("viewBox", format!("0 0 {WIDTH} {HEIGHT}"))
        .with("preserveAspectRatio", "none")
        .all(bars);
    if told.is_empty() {
        svg.with("aria-hidden", "true")
    } else {
        svg.with("role", "img").with("aria-label", told)
    }
}

fn bar((from, to): (u64, u64), whole: (u64, u64), height: u64) -> Element {
    let place = |at: u64| at.saturating_sub(whole.0) * WIDTH / (whole.1 - whole.0).max(1);
    let (x, end) = (place(from), place(to));
    el("rect")
        .with("x", x.to_string())
        .with("y", (HEIGHT - height).to_string())
        // What was short is seen all the same.
        .with("width", end.saturating_sub(x).max(2).to_string())
        .with("height", height.to_string())
}
