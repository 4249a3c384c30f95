//! Asks the hosts what `lockkeeper_core::rollout::after_completion` wants to know.

use super::rollback_look;
use crate::{
    api::{Api, plans::observed_by},
    planning,
};
use futures::future::{BoxFuture, pending};
use lockkeeper_core::{
    ids::MemberName,
    preflight::neighbours,
    rollout::{
        Facts, Rollout, State,
        after_completion::{Question, Verdict, Watch, subject},
        exempt::is_unused,
    },
    time::LogTime,
};

#[derive(Default)]
pub(super) struct AfterCompletion {
    watch: Watch,
    /// It runs to its end, also if its answer is no longer wanted.
    asked: Option<BoxFuture<'static, Option<String>>>,
    is_wanted: bool,
    /// What the hosts have against the rollback, once they have answered.
    answer: Option<Option<String>>,
}

impl AfterCompletion {
    pub(super) fn verdict(&mut self, api: &Api, state: &State, facts: &Facts) -> Option<Verdict> {
        if let Some(obstacle) = self.answer.take().filter(|_| self.is_wanted) {
            self.watch.answer(obstacle, facts.now);
        }
        let verdict = self.watch.observe(state, facts);
        match self.watch.question() {
            None => self.is_wanted = false,
            Some(question) if self.asked.is_none() => {
                let now = facts.wall?;
                let rollout = subject(state, now)?.clone();
                let (api, state, unused) =
                    (api.clone(), state.clone(), is_unused(&rollout, &facts.responses));
                self.is_wanted = true;
                self.asked = Some(Box::pin(async move {
                    match question {
                        Question::Neighbours => ask_neighbours(api, state, rollout, now).await,
                        Question::Preview => rollback_look::ask(api, state, rollout, unused).await,
                    }
                }));
            }
            Some(_) => {}
        }
        verdict
    }

    /// Ends when the hosts have answered; never while they are not asked.
    pub(super) async fn ended(&mut self) {
        match &mut self.asked {
            Some(asked) => self.answer = Some(asked.await),
            None => pending().await,
        }
        self.asked = None;
    }
}

async fn ask_neighbours(api: Api, state: State, rollout: Rollout, now: LogTime) -> Option<String> {
    let (config, profile) = match observed_by(&state) {
        Ok(known) => known,
        Err(status) => return Some(status.message().to_owned()),
    };
    let query = |member: &MemberName| neighbours::query(&config.spec, &profile, member);
    let is_asked = |member: &MemberName| {
        !rollout.excluded.has(member)
            && !query(member).is_ok_and(|query| query.databases.is_empty() && query.balancers.is_empty())
    };
    let looks = planning::asked_of(&api, &state, is_asked, query).await;
    neighbours::trouble(&rollout, &looks, now)
}
