//! What a status view shows of members, databases and progress, worked out once for the terminal, the console and the report.
//! Holds no text layout.

use super::{MemberView, RolloutView, StatusView, StepView};
use crate::{
    plan::ActionKind,
    rollout::{Why, Word, was_out, why::Owner},
    time::span,
    view::{ChangeState, MemberRole, RolloutState, StepState},
    wording::{label, title_of},
};

/// One member as the rollout left it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberPicture {
    pub name: String,
    /// It is the node of the current or last migration attempt.
    pub upgrader: bool,
    /// `in`, `out` or empty if the rollout has not touched it.
    pub balancer: &'static str,
    /// `running`, `stopped`, `started`, `proven` or empty if the rollout has not touched it.
    pub service: &'static str,
    /// How many milliseconds ago that was observed; none if it follows from the steps.
    pub checked: Option<u64>,
    pub version: String,
    pub doing: String,
}

/// Every member of the view, by name, as of `now`.
pub fn members(view: &StatusView, now: u64) -> Vec<MemberPicture> {
    view.members.iter().map(|m| observed(member(view, m, now), view, m, now)).collect()
}

/// How long after a rollout its last word on the balancers is still shown. `doctor` asks them.
const BALANCER_SHOWN_MS: u64 = 15_000;

/// What the agent has observed takes the place of what steps once did.
fn observed(mut picture: MemberPicture, view: &StatusView, member: &MemberView, now: u64) -> MemberPicture {
    let Some(health) = &member.health else { return picture };
    let ended = view.rollout.as_ref().map(|rollout| rollout.ended);
    // From before the rollout.
    if ended == Some(None) && health.round.is_empty() {
        return picture;
    }
    (picture.service, picture.checked) = (health.state.word(), Some(health.age.0));
    if let Some(running) = &health.running {
        picture.version = running.to_string();
    }
    if ended.flatten().is_some_and(|ended| now.saturating_sub(ended) > BALANCER_SHOWN_MS) {
        picture.balancer = "";
    }
    picture
}

impl MemberPicture {
    /// The service's state, with its age where it was observed.
    pub fn service_text(&self) -> String {
        match self.checked {
            Some(age) => format!("{} ({} s ago)", self.service, age / 1000),
            None => self.service.to_owned(),
        }
    }
}

fn member(view: &StatusView, member: &MemberView, now: u64) -> MemberPicture {
    let mut picture = MemberPicture {
        name: member.name.clone(),
        upgrader: false,
        balancer: match member.in_balancer {
            Some(true) => "in",
            Some(false) => "out",
            None => "",
        },
        service: "",
        checked: None,
        version: member.app_version.clone().unwrap_or_default(),
        doing: String::new(),
    };
    let Some(rollout) = &view.rollout else { return picture };
    picture.upgrader = rollout.grant.values().any(|g| g.member == member.name);
    let (balancer, service) = by_steps(rollout, &member.name);
    picture.service = service;
    if !balancer.is_empty() {
        picture.balancer = balancer;
    }
    picture.doing = doing(rollout, &member.name, now);
    if picture.doing.is_empty() && member.role == MemberRole::Witness {
        picture.doing = "(witness)".to_owned();
    }
    picture
}

/// A member's balancer and service, as the finished steps have left them.
pub(super) fn by_steps(rollout: &RolloutView, member: &str) -> (&'static str, &'static str) {
    let (mut balancer, mut service) = ("", "");
    let stays_out =
        |target: &str| rollout.temporary_changes.iter().any(|o| o.key == target && was_out(&o.captured));
    for step in rollout.steps.iter().filter(|s| s.state == StepState::Done && concerns(s, member)) {
        match step.kind() {
            Some(ActionKind::Drain) => balancer = "out",
            Some(ActionKind::Admit) if !stays_out(&step.target) => balancer = "in",
            Some(ActionKind::StopService) => service = "stopped",
            Some(ActionKind::StartService) => service = "started",
            // Profiles also verify things about a stopped member, such as its files.
            Some(ActionKind::Prove) if service == "started" => service = "healthy",
            _ => {}
        }
    }
    (balancer, service)
}

/// Whether a step acts on this member or its server, or is done by it.
pub fn concerns(step: &StepView, member: &str) -> bool {
    step.target == member || step.target.split_once('/').is_some_and(|(_, server)| server == member)
}

fn doing(rollout: &RolloutView, member: &str, now: u64) -> String {
    let has = |s: &&StepView| s.state == StepState::Assigned && s.member.as_deref() == Some(member);
    let now: Vec<String> = rollout.steps.iter().filter(has).map(|s| under_way(s, now)).collect();
    if !now.is_empty() {
        return now.join("; ");
    }
    let failed = rollout.steps.iter().find(|s| s.state == StepState::Failed && concerns(s, member));
    if let Some(step) = failed {
        return format!("FAILED step {} ({}): {}", step.id, title_of(&step.action), step.text);
    }
    let next = rollout.steps.iter().find(|s| s.state == StepState::Pending && !s.undo && concerns(s, member));
    match next {
        Some(step)
            if !is_over(rollout)
                && ![RolloutState::Aborting, RolloutState::Restoring].contains(&rollout.state) =>
        {
            match rollout.why.iter().find(|w| step_of(w) == Some(step.id)) {
                Some(why) => format!("waiting: {}", why.text),
                None if rollout.state == RolloutState::Running => format!("next: {}", title_of(&step.action)),
                None => format!("{}; next: {}", rollout.state, title_of(&step.action)),
            }
        }
        Some(_) | None => String::new(),
    }
}

fn under_way(step: &StepView, now: u64) -> String {
    let since = step.began.map(|at| span(now.saturating_sub(at))).unwrap_or_default();
    let tries = if step.attempts > 1 { format!(", attempt {}", step.attempts) } else { String::new() };
    let why = match (step.text.as_str(), step.not_yet.as_str()) {
        ("", "") => String::new(),
        ("", not_yet) => format!("  not yet: {not_yet}"),
        (blocked, _) => format!("  BLOCKED: {blocked}"),
    };
    format!("{} ({})  {since}{tries}{why}", title_of(&step.action), step.target)
}

/// Whether nothing of the rollout will move again.
pub fn is_over(rollout: &RolloutView) -> bool {
    rollout.ended.is_some() || rollout.state.is_final()
}

/// The step a reason is about: subjects read `step 8 (drain front/n1)`.
pub fn step_of(why: &Why) -> Option<u32> {
    why.subject.strip_prefix("step ")?.split(' ').next()?.parse().ok()
}

/// Whether only a person can end the wait.
pub const fn is_persons(why: &Why) -> bool {
    match why.owner {
        Owner::Person => true,
        Owner::Agent(_) | Owner::Rollout => false,
    }
}

/// Whether something waits for nothing but those before it, as most of a healthy rollout does.
pub fn waits_its_turn(why: &Why) -> bool {
    !is_persons(why) && [Word::Order.as_str(), Word::Serial.as_str()].contains(&why.code.as_str())
}

/// What the rollout is doing, in one or two words: the stages under way, else its state.
pub fn headline(rollout: &RolloutView) -> String {
    if rollout.state != RolloutState::Running {
        return rollout.state.to_string();
    }
    let mut stages: Vec<&str> = Vec::new();
    for step in rollout.steps.iter().filter(|s| s.state == StepState::Assigned) {
        if !stages.contains(&step.stage.as_str()) {
            stages.push(&step.stage);
        }
    }
    if stages.is_empty() {
        rollout.state.to_string()
    } else {
        Vec::from_iter(stages.into_iter().map(label)).join(", ")
    }
}

/// How long users have been without service, also during a restore; none before it began.
pub fn outage_ms(rollout: &RolloutView, now: u64) -> Option<u64> {
    let end = rollout.outage_ended.or(rollout.ended).unwrap_or(now);
    let second_end = rollout.second_outage_ended.or(rollout.ended).unwrap_or(now);
    let second = rollout.second_outage_began.map_or(0, |began| second_end.saturating_sub(began));
    let others: u64 = rollout.other_outages.iter().map(|(began, ended)| ended.saturating_sub(*began)).sum();
    Some(end.saturating_sub(rollout.outage_began?) + others + second)
}

/// How many settings were changed, and how many of them are still to be reverted.
pub fn change_counts(rollout: &RolloutView) -> (usize, usize) {
    (
        rollout.temporary_changes.len(),
        rollout.temporary_changes.iter().filter(|o| o.state == ChangeState::ToRevert).count(),
    )
}

/// `[########------------]`.
pub fn bar(done: u32, total: u32, width: usize) -> String {
    let share = if total == 0 {
        0
    } else {
        width * usize::try_from(done.min(total)).unwrap_or(0) / usize::try_from(total).unwrap_or(1)
    };
    format!("[{}{}]", "#".repeat(share), "-".repeat(width - share))
}

/// When users were last let in; none while they are out, also for a second time.
pub const fn outage_ended(rollout: &RolloutView) -> Option<u64> {
    if rollout.second_outage_began.is_some() { rollout.second_outage_ended } else { rollout.outage_ended }
}

/// Whether the rollout takes back a release, rather than only its preparations.
pub fn is_rollback(rollout: &RolloutView) -> bool {
    [RolloutState::Restoring, RolloutState::Restored].contains(&rollout.state)
        || rollout.turned_back.as_ref().is_some_and(|turn| turn.is_rollback)
}

/// The state for people. In the log, a rollback that restores no backup is an abort.
pub fn state_word(rollout: &RolloutView) -> &'static str {
    match rollout.state {
        RolloutState::Restoring | RolloutState::Aborting if is_rollback(rollout) => "rolling back",
        RolloutState::Restored | RolloutState::Aborted if is_rollback(rollout) => "rolled back",
        other => other.as_str(),
    }
}

/// The time of `upgrade --at`, while the rollout still waits for it.
pub fn scheduled(rollout: &RolloutView, now: u64) -> Option<u64> {
    rollout.start_at.filter(|start| *start > now && !rollout.goes_back && !is_over(rollout))
}

/// By how much a step may exceed its estimate before that is mentioned.
const LATE_MS: u64 = 5_000;

/// How long the remaining steps will take; none while the rollout does not move. Nobody knows when a late step will end.
pub fn time_left(rollout: &RolloutView, now: u64) -> Option<String> {
    let moves = [RolloutState::Running, RolloutState::Aborting, RolloutState::Restoring];
    if !moves.contains(&rollout.state) || scheduled(rollout, now).is_some() {
        return None;
    }
    let (mut left, mut latest) = (rollout.forecast, None);
    for current in &rollout.current {
        let Some(estimate) = current.estimate else { continue };
        let spent = now.saturating_sub(current.since);
        left = left.saturating_sub(spent.min(estimate));
        latest = latest.max(Some((spent.saturating_sub(estimate), current.step)));
    }
    match latest.filter(|(over, _)| *over >= LATE_MS) {
        Some((over, step)) => {
            let after =
                if left > 0 { format!("; about {} left after it", span(left)) } else { String::new() };
            Some(format!("step {step} is {} over its estimate{after}", span(over)))
        }
        None => (left > 0).then(|| format!("about {} left", span(left))),
    }
}
