//! Asks the hosts whether somebody has reopened the site; see `lockkeeper_core::rollout::reopened`.

use crate::{
    api::{Api, plans::observed_by},
    planning,
};
use futures::{
    StreamExt as _,
    future::{BoxFuture, pending},
    stream::FuturesUnordered,
};
use lockkeeper_core::{
    ids::{MemberName, RolloutId},
    observe::{FactsQuery, HostFacts},
    preflight::questions::is_executor,
    profile::Profile,
    rollout::{
        Facts, State, Status, health,
        reopened::{self, PAUSE, Site, SiteLook},
    },
    time::{BootTime, Millis},
    version::Version,
};

/// How often the site is looked at while the rollout stands still.
const EVERY: Millis = Millis::from_secs(10);

/// A member is drained once more only after a look that is younger than this.
const FRESH: Millis = Millis::from_secs(3);

/// The leader may be waiting, so what is not answered by then stays unknown.
const ANSWER_WITHIN: Millis = Millis::from_secs(8);

/// When a look ended, and the member that it found serving.
type Answer = (BootTime, Option<MemberName>);

#[derive(Default)]
pub(super) struct SiteLooks {
    /// The leader's previous turn.
    turn: Option<BootTime>,
    /// What question and answer are about. An operator's decision voids both.
    of: Option<(RolloutId, Status)>,
    /// Whether no look has ended since a pause.
    after_pause: bool,
    asked: Option<BoxFuture<'static, Answer>>,
    answer: Option<Answer>,
}

impl SiteLooks {
    pub(super) fn state(&mut self, api: &Api, state: &State, facts: &Facts) -> Option<SiteLook> {
        let has_woken = self.turn.replace(facts.now).is_none_or(|last| facts.now.since(last) > PAUSE);
        let Some(rollout) = reopened::subject(state) else {
            *self = Self { turn: self.turn, ..Self::default() };
            return None;
        };
        let of = Some((rollout.id, rollout.status()));
        if has_woken || self.of != of {
            (self.of, self.asked, self.answer) = (of, None, None);
        }
        self.after_pause |= has_woken && facts.wall.is_some_and(|now| reopened::was_quiet(rollout, now));
        if let Some((_, Some(member))) = &self.answer {
            return Some(SiteLook::Reopened(member.clone()));
        }
        let is_older = |than| self.answer.as_ref().is_none_or(|(at, _)| facts.now.since(*at) >= than);
        let waits = self.after_pause || (!facts.strayed.is_empty() && is_older(FRESH));
        let is_due = waits || (rollout.stands_still() && is_older(EVERY));
        if is_due && self.asked.is_none() {
            let (api, state, after_pause) = (api.clone(), state.clone(), self.after_pause);
            self.asked = Some(Box::pin(async move {
                let serving = look(&api, &state, Site { after_pause, ..Site::default() }).await;
                (api.clock.boot(), serving)
            }));
        }
        waits.then_some(SiteLook::UnderWay)
    }

    /// Ends when the hosts have answered; never while they are not asked.
    pub(super) async fn ended(&mut self) {
        match &mut self.asked {
            Some(asked) => self.answer = Some(asked.await),
            None => pending().await,
        }
        (self.asked, self.after_pause) = (None, false);
    }
}

/// Balancers, applications and databases in turn. Each is asked only if the answers so far leave the suspicion.
async fn look(api: &Api, state: &State, mut site: Site) -> Option<MemberName> {
    let (rollout, (config, profile)) = (state.rollout.as_ref()?, observed_by(state).ok()?);
    let targets = &rollout.plan.targets;

    let mut questions = Vec::new();
    for member in state.nodes.keys() {
        let mut balancers = targets.balancers.clone();
        balancers.retain(|_, balancer| is_executor(&config.spec, &balancer.executors, member));
        if !balancers.is_empty() {
            questions.push(ask(api, state, member, FactsQuery { balancers, ..FactsQuery::default() }));
        }
    }
    gather(api, questions, |_, facts| {
        site.servers.extend(facts.balancers.into_iter().filter_map(|(name, seen)| Some((name, seen.ok()?))));
        site.servers.len() == targets.balancers.len()
    })
    .await;

    let mut questions = Vec::new();
    for member in site.reachable(rollout) {
        questions.push(ask_health(api, state, &profile, member));
    }
    gather(api, questions, |member, facts| {
        site.health.extend(facts.health.map(|health| (member, health.state)));
        site.running(rollout).is_some()
    })
    .await;
    site.running(rollout)?;

    let (locked, mut questions) = (reopened::locked(rollout), Vec::new());
    for member in state.nodes.keys() {
        let mut lockouts = targets.databases.clone();
        lockouts
            .retain(|name, spec| locked.contains(name) && is_executor(&config.spec, &spec.executors, member));
        if !lockouts.is_empty() {
            questions.push(ask(api, state, member, FactsQuery { lockouts, ..FactsQuery::default() }));
        }
    }
    gather(api, questions, |_, facts| {
        site.locked.extend(facts.locked);
        site.locked.len() == locked.len()
    })
    .await;
    site.reopened(rollout).cloned()
}

type Question<'a> = BoxFuture<'a, Option<(MemberName, HostFacts)>>;

fn ask<'a>(api: &'a Api, state: &'a State, member: &'a MemberName, query: FactsQuery) -> Question<'a> {
    Box::pin(async move { Some((member.clone(), planning::ask(api, state, member, &query).await.ok()?)) })
}

/// Of the release that the member has now, which a person may have changed.
fn ask_health<'a>(
    api: &'a Api,
    state: &'a State,
    profile: &'a Profile,
    member: &'a MemberName,
) -> Question<'a> {
    Box::pin(async move {
        let version = profile.version_query(&state.config.as_ref()?.spec, member).ok();
        let (_, facts) = ask(api, state, member, FactsQuery { version, ..FactsQuery::default() }).await?;
        let installed = Version::new(facts.version?.ok()?).ok()?;
        let health = health::query(state, profile, member, Some(&installed));
        ask(api, state, member, FactsQuery { health, ..FactsQuery::default() }).await
    })
}

/// Hands the answers to `take` as they come, until that has enough.
async fn gather(
    api: &Api,
    questions: Vec<Question<'_>>,
    mut take: impl FnMut(MemberName, HostFacts) -> bool,
) {
    let mut answers = FuturesUnordered::from_iter(questions);
    let all = async {
        while let Some(answer) = answers.next().await {
            if answer.is_some_and(|(member, facts)| take(member, facts)) {
                break;
            }
        }
    };
    tokio::select! {
        biased;
        () = all => {}
        () = api.clock.sleep(ANSWER_WITHIN) => {}
    }
}
