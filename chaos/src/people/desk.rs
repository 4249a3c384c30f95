//! Where a person sits: with a way to every agent's operator API.

use super::{Counter, Deed, Order, Outcome, People, Person, Reaction, Wish, advice::Advice};
use crate::{
    cluster::Cluster,
    sim::{SimClock, clock::EPOCH_MS},
    story::Story,
};
use lockkeeper_core::{
    ids::{MemberName, PlanHash, RolloutId},
    plan::Plan,
    rollout::{Rejection, Reply, advice::Choice, loss::UNCOUNTED, rollback::Method},
    time::Millis,
    view::rollback::{DatabaseLoss, ShownLoss},
};
use lockkeeper_proto::{
    client::operator::{ChangeAnswer, Control},
    port::Clock as _,
};
use std::sync::Arc;
use tonic::Status;

/// Pause between two looks or tries.
const LOOK_EVERY: Millis = Millis(500);

/// How long an approver takes who is not hurried by the operator.
const LATE_APPROVAL: Millis = Millis(1_500);

/// Times a call is repeated with the same id before a person gives up for now.
const TRIES: u32 = 8;

pub struct Desk {
    me: Person,
    people: People,
    clients: Vec<Counter>,
    clock: SimClock,
    requests: u64,
    turn: usize,
}

impl Desk {
    pub const fn new(me: Person, people: People, clients: Vec<Counter>, clock: SimClock) -> Self {
        Self { me, people, clients, clock, requests: 0, turn: 0 }
    }

    async fn rest(&self) {
        self.clock.sleep(LOOK_EVERY).await;
    }

    /// One agent after another.
    fn client(&mut self) -> Option<Counter> {
        self.turn = self.turn.wrapping_add(1);
        let at = self.turn.checked_rem(self.clients.len())?;
        self.clients.get(at).cloned()
    }

    fn request(&mut self) -> String {
        self.requests += 1;
        format!("{}/{}", self.me.name(), self.requests)
    }

    fn note(&self, what: &str, answer: &Result<ChangeAnswer, Status>) -> bool {
        let (answer, applied) = match answer {
            Ok(ChangeAnswer::Reply(Reply::Applied { .. })) => ("applied".to_owned(), true),
            Ok(ChangeAnswer::Reply(Reply::Rejected(rejection))) => {
                (format!("rejected: {}", rejection.code()), false)
            }
            Ok(ChangeAnswer::Faults(faults)) => (format!("faults: {faults}"), false),
            Err(status) => (format!("no answer: {}", status.message()), false),
        };
        let at = self.clock.wall_ms().saturating_sub(EPOCH_MS);
        let deed = Deed { at, what: format!("{} {what}", self.me.name()), answer, applied };
        self.people.lock().deeds.push(deed);
        applied
    }

    /// Asks one agent after another, with the same id, until one answers.
    async fn change<F, Fut>(&mut self, what: &str, ask: F) -> Result<ChangeAnswer, Status>
    where
        F: Fn(Counter, String) -> Fut,
        Fut: Future<Output = Result<ChangeAnswer, Status>>,
    {
        let id = self.request();
        let mut last = Err(Status::unavailable("nobody was asked"));
        for _ in 0..TRIES {
            let Some(client) = self.client() else { break };
            last = ask(client, id.clone()).await;
            if last.is_ok() {
                break;
            }
            self.rest().await;
        }
        self.note(what, &last);
        last
    }

    /// Applies the cluster file, and approves the plan once there is one.
    pub async fn administer(&mut self, cluster: &Cluster) {
        loop {
            let (text, profile) = (cluster.text.clone(), cluster.profile.clone());
            let set = self
                .change("sets the cluster file", move |client, id| {
                    let (text, profile) = (text.clone(), profile.clone());
                    async move { client.cluster_apply(id, text, profile).await }
                })
                .await;
            if matches!(set, Ok(ChangeAnswer::Reply(Reply::Applied { .. }))) {
                break;
            }
            self.rest().await;
        }
        loop {
            let (plan, hasty) = {
                let inner = self.people.lock();
                (inner.plan_text.clone(), inner.hasty)
            };
            if let Some(plan) = plan {
                if hasty {
                    self.clock.sleep(LATE_APPROVAL).await;
                }
                let approved = self
                    .change("approves", move |client, id| {
                        let plan = plan.clone();
                        async move { client.approve(id, plan).await }
                    })
                    .await;
                if matches!(approved, Ok(ChangeAnswer::Reply(Reply::Applied { .. }))) {
                    self.people.lock().approved = true;
                    return;
                }
            }
            self.rest().await;
        }
    }

    /// Plans, starts, and then does what is ordered or advised.
    pub async fn operate(&mut self, story: Story) {
        let text = self.plan(story).await;
        if self.people.lock().hasty {
            self.apply(&text).await;
        }
        while !self.people.lock().approved {
            self.rest().await;
        }
        while !self.apply(&text).await {
            self.rest().await;
        }
        loop {
            let (order, advised) = {
                let mut inner = self.people.lock();
                let settling = inner.settling;
                (inner.orders.pop_front().filter(|_| !settling), settling || inner.eager)
            };
            match order {
                Some(order) => self.obey(order, &text).await,
                None if advised => {
                    if let Some(outcome) = self.follow_advice().await {
                        self.people.lock().outcome = Some(outcome);
                        return;
                    }
                }
                None => {}
            }
            self.rest().await;
        }
    }

    async fn plan(&mut self, story: Story) -> String {
        let mut to = story.wish();
        loop {
            self.rest().await;
            let Some(client) = self.client() else { continue };
            let made = client.plan(to.into(), story.strategy()).await;
            let Ok(planned) = made else { continue };
            match serde_json::from_slice::<Plan>(planned.plan.as_bytes()) {
                Ok(plan) => {
                    let mut inner = self.people.lock();
                    inner.plan = Some(Arc::new(plan));
                    inner.plan_text = Some(planned.plan.clone());
                    return planned.plan;
                }
                // Facts are still coming in, or the cluster file has not been applied yet.
                Err(_) => {
                    if planned.faults.contains("upgrades are needed") {
                        to = story.target();
                    }
                    self.people.lock().lost = Some(planned.faults);
                }
            }
        }
    }

    async fn apply(&mut self, text: &str) -> bool {
        let plan = text.to_owned();
        let applied = self
            .change("applies", move |client, id| {
                let plan = plan.clone();
                async move { client.apply(id, plan).await }
            })
            .await;
        let Ok(ChangeAnswer::Reply(Reply::Applied { rollout: Some(rollout), .. })) = applied else {
            return false;
        };
        let mut inner = self.people.lock();
        if let Some(hash) = inner.plan.as_ref().map(|plan| plan.hash.clone()) {
            inner.rollouts.insert(rollout, hash);
        }
        true
    }

    async fn obey(&mut self, order: Order, text: &str) {
        match order {
            Order::Pause => drop(self.control(Control::Pause, "pauses").await),
            Order::Resume => drop(self.control(Control::Resume, "resumes").await),
            Order::Abort => drop(self.control(Control::Abort, "aborts").await),
            Order::Rollback => {
                let latest = self.people.lock().rollouts.keys().next_back().copied();
                if let Some(rollout) = latest {
                    drop(self.roll_back(rollout.0, Method::Restore).await);
                }
            }
            Order::Restore => drop(self.restore(None).await),
            Order::Retry(step) => drop(self.retry(step).await),
            Order::ApplyAgain => drop(self.apply(text).await),
        }
    }

    fn wish(&self, wish: Wish) {
        self.people.lock().wishes.push(wish);
    }

    async fn control(&mut self, what: Control, word: &str) -> Result<ChangeAnswer, Status> {
        self.wish(match what {
            Control::Pause => Wish::Pause,
            Control::Resume => Wish::Resume,
            Control::Abort => Wish::Abort,
        });
        self.change(word, move |client, id| async move { client.control(id, what).await }).await
    }

    async fn restore(&mut self, loss: Option<u64>) -> Result<ChangeAnswer, Status> {
        self.wish(Wish::Restore(loss));
        let restore = move |client: Counter, id| async move { client.restore(id, loss).await };
        self.change("restores", restore).await
    }

    async fn roll_back(&mut self, rollout: u64, method: Method) -> Result<ChangeAnswer, Status> {
        let shown = &if method == Method::Restore { self.preview().await? } else { ShownLoss::default() };
        self.wish(if method == Method::Restore { Wish::Restore(None) } else { Wish::Abort });
        for loss in shown.databases.values() {
            self.wish(if *loss == DatabaseLoss::All { Wish::LoseAll } else { Wish::LoseNewTable });
        }
        self.change("rolls back", |client, id| async move { client.rollback(id, rollout, shown).await }).await
    }

    /// What `rollback --yes` accepts.
    async fn preview(&mut self) -> Result<ShownLoss, Status> {
        for _ in 0..TRIES {
            let Some(client) = self.client() else { break };
            if let Ok(preview) = client.preview().await {
                return Ok(preview.loss.unwrap_or_default().at_any_count());
            }
            self.rest().await;
        }
        Err(Status::unavailable("there is no preview"))
    }

    async fn retry(&mut self, step: u32) -> Result<ChangeAnswer, Status> {
        self.wish(Wish::Retry);
        self.change(&format!("retries {step}"), move |client, id| async move { client.retry(id, step).await })
            .await
    }

    async fn take_over(&mut self, database: String, restore_first: bool) -> Result<ChangeAnswer, Status> {
        self.wish(Wish::Takeover);
        if restore_first {
            self.wish(Wish::RestoreFirst);
        }
        let what = format!("takes {database} over");
        let ask = move |client: Counter, id| {
            let database = database.clone();
            async move { client.takeover(id, database, restore_first).await }
        };
        self.change(&what, ask).await
    }

    async fn exclude(&mut self, member: MemberName, powered_off: bool) -> Result<ChangeAnswer, Status> {
        self.wish(Wish::Exclude);
        let off = if powered_off { ", whose host is off" } else { "" };
        let what = format!("goes on without {member}{off}");
        let ask = move |client: Counter, id| {
            let member = member.clone();
            async move { client.exclude(id, member, powered_off).await }
        };
        self.change(&what, ask).await
    }

    async fn exclude_instance(&mut self, instance: &str) -> Result<ChangeAnswer, Status> {
        let ask = |client: Counter, id| async move { client.exclude_instance(id, instance.to_owned()).await };
        self.change(&format!("excludes instance {instance}"), ask).await
    }

    /// Looks once and does the next thing that is asked of a person.
    async fn follow_advice(&mut self) -> Option<Outcome> {
        let client = self.client()?;
        let json = client.status().await.ok()?;
        let advice = Advice::read(&json)?;
        {
            let mut inner = self.people.lock();
            inner.waits.clone_from(&advice.waits);
            for wait in &advice.waits {
                if !inner.told.contains(&wait.code) {
                    inner.told.insert(wait.code.clone());
                }
            }
            if let (Some(id), Some(hash)) = (advice.rollout, advice.plan.clone()) {
                inner.rollouts.insert(RolloutId(id), PlanHash(hash));
            }
        }
        match advice.state.as_deref() {
            Some("completed") => return Some(Outcome::Completed),
            Some("aborted") => return Some(Outcome::Aborted),
            Some("restored") => return Some(Outcome::Restored),
            Some(_) | None => {}
        }
        if let Some((member, powered_off)) = self.people.leaves_out(&advice) {
            drop(self.exclude(member, powered_off).await);
            return None;
        }
        let reaction = advice.may_give_up().then(|| std::mem::take(&mut self.people.lock().reaction));
        let answer = match advice.next()? {
            _ if reaction == Some(Reaction::GiveUp) => self.control(Control::Resume, "gives up").await,
            _ if reaction == Some(Reaction::Discard) => self.restore(None).await,
            Choice::Retry { step } => self.retry(step.0).await,
            Choice::Resume => self.control(Control::Resume, "resumes").await,
            Choice::Abort => self.control(Control::Abort, "aborts").await,
            Choice::Takeover { database, restore_first } => {
                self.take_over(database.to_string(), *restore_first).await
            }
            Choice::Rollback { method } => self.roll_back(advice.rollout?, *method).await,
            Choice::AcceptLoss { rows } => self.restore(Some(rows.unwrap_or(UNCOUNTED))).await,
            Choice::ExcludeInstance { instance } => self.exclude_instance(instance).await,
            _ => return None,
        };
        match answer {
            // This rollout can no longer be rolled back.
            Ok(ChangeAnswer::Reply(Reply::Rejected(rejection @ Rejection::BadPlan(_)))) => {
                Some(Outcome::NeedsPerson(rejection.code().to_owned()))
            }
            Ok(_) | Err(_) => None,
        }
    }
}
