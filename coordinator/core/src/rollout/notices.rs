//! What people are told without asking: derived from the state, so that every leader finds the same notices under the same
//! ids. Sending them is the shell's business; what came of it is committed ([`Delivery`]).

use super::{
    advice::manual,
    after_completion::Verdict,
    limits,
    next::Facts,
    rules::Wait,
    state::{Rollout, State, Status, Stop},
    why::{Owner, Why, why},
    word::Word,
};
use crate::{
    cluster::{Mail, NoticeKind, NoticeRoute, Notify, Receiver},
    ids::{RolloutId, StepId},
    plan::Direction,
    time::LogTime,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A temporary change counts as old after this many milliseconds: longer than the outage of any usual rollout.
pub const CHANGE_OLD_MS: u64 = 3_600_000;

/// After a halt the rollout often finds out by itself who has to do what: it locks a lost migrating node out and
/// checks the database. Only if that takes longer than this many milliseconds people are told before it is known.
const KNOWN_WITHIN_MS: u64 = 30_000;

/// A rollout that was over so long ago is no news to a group that learnt of `[[notify]]` since.
const NEWS_MS: u64 = 24 * 3_600_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// When it was sent last.
    pub at: LogTime,
    pub tries: u32,
    /// Why the receiver did not take it; none: it did.
    pub error: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SendResult {
    /// Names notice and receiver.
    pub key: String,
    /// Why it was not taken; none: it was.
    pub error: Option<String>,
}

/// One notice, as receivers get it. The keys are stable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Notice {
    /// The same however often it is sent; receivers drop what they have.
    pub id: String,
    pub kind: NoticeKind,
    pub cluster: String,
    pub rollout: RolloutId,
    pub from: String,
    pub to: String,
    /// What it is about: the rollout, a step, a setting.
    pub subject: String,
    /// A word or code with a page (`lockkeeper explain`).
    pub code: String,
    pub text: String,
    pub remedy: String,
    /// Since when, milliseconds since 1970.
    pub since: LogTime,
    pub users: Users,
    /// The cause, what became of the data, and whether users are served; for a rollout that has ended or halted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closing: Option<String>,
}

/// A notice that one receiver did not get yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Errand {
    /// Names notice and receiver; see [`State::notices`].
    pub key: String,
    pub to: Receiver,
    pub route: NoticeRoute,
    pub tries: u32,
    pub notice: Notice,
}

/// The outcome of sending once: why it failed as a whole, or else the mail recipients that were refused, each with the reason.
pub type Sent = Result<BTreeMap<String, String>, String>;

impl Errand {
    /// What to commit, in this order. If a mail reached only some recipients, each of the others gets a key of its own and is
    /// retried alone. Those keys come first, so that a leader that dies in between loses no recipient.
    pub fn results(&self, sent: Sent) -> Vec<SendResult> {
        let whole = |error| SendResult { key: self.key.clone(), error };
        match (sent, &self.to) {
            (Err(error), _) => vec![whole(Some(error))],
            (Ok(refused), Receiver::Mail(mail)) if mail.to.iter().all(|to| refused.contains_key(to)) => {
                let reasons: Vec<String> = refused.iter().map(|(to, why)| format!("{to}: {why}")).collect();
                vec![whole(Some(reasons.join("; ")))]
            }
            (Ok(refused), _) => refused
                .into_iter()
                .map(|(to, why)| SendResult { key: recipient_key(&self.key, &to), error: Some(why) })
                .chain([whole(None)])
                .collect(),
        }
    }
}

fn recipient_key(key: &str, address: &str) -> String {
    format!("{key}/{address}")
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Users {
    /// At least one member serves.
    Served,
    /// Members get requests, and clearly more of those fail than before the upgrade.
    Failing,
    NotServed,
    /// No member is known to, but one may.
    #[default]
    Unknown,
}

/// Everything that is still to be sent. `users` is only asked if there is something.
pub(crate) fn errands(
    state: &State,
    facts: &Facts,
    now: LogTime,
    users: impl FnOnce() -> Users,
) -> Vec<Errand> {
    let Some(config) = state.config.as_ref().filter(|config| !config.spec.notify.is_empty()) else {
        return Vec::new();
    };
    let mut notices = notices(state, facts, now);
    if !notices.is_empty() {
        let users = users();
        let shown = state.rollout.as_ref().or(state.history.back().map(AsRef::as_ref));
        let closing = shown.and_then(|rollout| {
            let responses = super::responses::analyse(rollout, &facts.responses, &facts.usage, now);
            Some((rollout.id, super::closing::closing(rollout, users, responses.as_ref())?))
        });
        for notice in &mut notices {
            notice.users = users;
            let is_whole = notice.subject == format!("rollout {}", notice.rollout);
            let own = closing.as_ref().filter(|(id, _)| is_whole && *id == notice.rollout);
            notice.closing = own.map(|(_, text)| text.clone());
        }
    }
    let receivers = config.spec.notify.iter().enumerate();
    let all = receivers.flat_map(|(at, notify)| {
        let wanted = notices.iter().filter(move |notice| notify.on.contains(&notice.kind));
        wanted.map(move |notice| (format!("{}/{at}", notice.id), notify, notice))
    });
    all.flat_map(|(key, notify, notice)| pending(state, key, notify, notice)).collect()
}

/// What is left to send of one notice to one `[[notify]]`.
fn pending(state: &State, key: String, notify: &Notify, notice: &Notice) -> Vec<Errand> {
    let errand =
        |key, to, tries| Errand { key, to, route: notify.route.clone(), tries, notice: notice.clone() };
    let retry = |key: String, to| {
        let last = state.notices.get(&key)?;
        (last.error.is_some() && last.tries < limits::NOTICE_TRIES).then(|| errand(key, to, last.tries))
    };
    match (state.notices.get(&key), &notify.to) {
        (None, to) => vec![errand(key, to.clone(), 0)],
        (Some(Delivery { error: None, .. }), Receiver::Mail(mail)) => {
            let alone = |to: &String| Receiver::Mail(Mail { to: vec![to.clone()], ..mail.clone() });
            let recipients: BTreeSet<&String> = mail.to.iter().collect();
            recipients.into_iter().filter_map(|to| retry(recipient_key(&key, to), alone(to))).collect()
        }
        (Some(_), to) => retry(key, to.clone()).into_iter().collect(),
    }
}

fn notices(state: &State, facts: &Facts, now: LogTime) -> Vec<Notice> {
    let mut all: Vec<Notice> = Vec::new();
    if let Some(last) = state.history.back() {
        all.extend(done(last, now));
    }
    all.extend(failed_since(state, facts, now));
    all.extend(errors_since(state, facts, now));
    let shown = state.rollout.as_ref().or(state.history.back().map(AsRef::as_ref));
    all.extend(shown.into_iter().flat_map(|rollout| recourses(state, rollout, now)));
    let Some(rollout) = &state.rollout else { return all };
    all.extend(long_unreverted(rollout, now));
    let waits = why(state, facts);
    let outage = waits.iter().find(|why| Word::is_long_outage(&why.code));
    all.extend(
        outage.map(|why| {
            notice(rollout, NoticeKind::Halt, &format!("{}-{}", why.code, plain(&why.subject)), why)
        }),
    );
    if let Some(Stop::Halted { since, .. }) = &rollout.stop {
        let whole = format!("rollout {}", rollout.id);
        let halt = waits.iter().find(|why| why.subject == whole);
        all.extend(halt.and_then(|why| match why.owner {
            Owner::Person => Some(notice(rollout, NoticeKind::Halt, &since.0.to_string(), why)),
            Owner::Agent(_) | Owner::Rollout => {
                let long = now.0.saturating_sub(since.0) >= KNOWN_WITHIN_MS;
                // Under another id: who has to act afterwards is told then.
                long.then(|| notice(rollout, NoticeKind::Halt, &format!("{}-undecided", since.0), why))
            }
        }));
        // Whoever was told that there is nothing to do has to do something after all.
        let is_missed = |why: &&Why| why.subject != whole && Word::is_missed(&why.code);
        all.extend(waits.iter().filter(is_missed).map(|why| {
            // Lost, heard of and lost again is news.

            let about = |id: StepId| why.subject.starts_with(&format!("step {id} "));
            let said =
                rollout.events.iter().rev().find(|event| {
                    event.kind.blocked_code() == Some(&why.code) && event.step.is_some_and(about)
                });
            let mark =
                format!("{}-{}-{}", why.code, said.map_or(0, |event| event.index.0), plain(&why.subject));
            notice(rollout, NoticeKind::Halt, &mark, why)
        }));
        return all;
    }
    for (kind, why) in waits.iter().filter_map(|why| Some((kind(why)?, why))) {
        // Many steps may wait for one thing; the first speaks for all.
        if !all.iter().any(|notice| notice.kind == kind && notice.code == why.code) {
            let mark = format!("{}-{}{}", why.code, plain(&why.subject), repetition(rollout, why));
            all.push(notice(rollout, kind, &mark, why));
        }
    }
    all
}

/// Tells a manual step that is tried again from its first attempt, because it needs somebody again.
fn repetition(rollout: &Rollout, why: &Why) -> String {
    if why.code != Word::ByHand.as_str() {
        return String::new();
    }
    let record = rollout.steps.iter().find(|(id, _)| why.subject.starts_with(&format!("step {id} ")));
    let attempt = record.map(|(_, record)| record.attempt.0).filter(|attempt| *attempt > 1);
    attempt.map(|attempt| format!("-attempt-{attempt}")).unwrap_or_default()
}

/// What a wait is to people; none for what goes on by itself, what they did, and what a halt tells.
fn kind(why: &Why) -> Option<NoticeKind> {
    if why.holds && why.code != Word::Recheck.as_str() {
        return Some(NoticeKind::Hold);
    }
    let is = |word: &Word| word.as_str() == why.code;
    let quiet = [Word::Paused, Word::Halted, Word::NoGrant, Word::NoticeFailed].iter().any(is);
    (why.owner == Owner::Person && !quiet).then_some(NoticeKind::Gate)
}

fn notice(rollout: &Rollout, kind: NoticeKind, mark: &str, why: &Why) -> Notice {
    // Whoever reads a chat or a mailbox has no role.
    let mut text = why.text.clone();
    crate::output::withhold(&mut text);
    Notice {
        id: format!("{kind}-{}-{mark}", rollout.id),
        kind,
        cluster: rollout.plan.cluster.to_string(),
        rollout: rollout.id,
        from: rollout.plan.from.to_string(),
        to: rollout.plan.to.to_string(),
        subject: why.subject.clone(),
        code: why.code.clone(),
        text,
        remedy: why.remedy.clone(),
        since: why.since,
        users: Users::Unknown,
        closing: None,
    }
}

fn done(rollout: &Rollout, now: LogTime) -> Option<Notice> {
    let Some(Stop::Ended { at }) = &rollout.stop else { return None };
    let word = rollout.status().word();
    let (from, to) = (&rollout.plan.from, &rollout.plan.to);
    let ended = match rollout.status() {
        Status::Aborted { .. } => "was aborted",
        Status::Restored { .. } => "was rolled back",
        _ => word,
    };
    let wait = match &rollout.automatic.cause {
        Some(cause) => {
            let cause = super::automatic::describe(rollout, cause);
            let text = format!(
                "The upgrade to {to} failed, and was rolled back to {from} automatically. Cause: {cause}."
            );
            Wait::for_rollout(Word::AutomaticRollback, text)
        }
        None => Wait::for_rollout(word, format!("The rollout from {from} to {to} {ended}.")),
    };
    let why = Why::new(format!("rollout {}", rollout.id), *at, wait);
    (now.0.saturating_sub(at.0) < NEWS_MS).then(|| notice(rollout, NoticeKind::Done, word, &why))
}

/// Begins the mark of a notice about the watch. What was told of the new release is news again about the old one.
fn after(rollout: &Rollout) -> &'static str {
    if rollout.way() == Direction::Forward { "after" } else { "rolled-back" }
}

/// Members that fail soon after an upgrade or a rollback, each told once, to whoever wants to hear of halts.
fn failed_since(state: &State, facts: &Facts, now: LogTime) -> Vec<Notice> {
    let Some(rollout) = super::health::watched(state, now) else { return Vec::new() };
    let failing = facts
        .health
        .iter()
        .flatten()
        .filter(|(_, health)| health.round.is_empty() && health.state.is_failure());
    let told = failing.map(|(member, health)| {
        let (ended, remedy) = if rollout.way() == Direction::Forward {
            (
                "the completed rollout",
                "lockkeeper doctor; to return to the previous release: lockkeeper rollback",
            )
        } else {
            ("the rollback", super::responses::remedy(rollout))
        };
        let text = format!("{member} fails its health check after {ended}: {}", health.text);
        let wait = Wait::for_person(Word::MemberFailed, text, [manual(remedy)]);
        let why = Why::new(member.to_string(), LogTime(now.0.saturating_sub(health.age.0)), wait);
        notice(rollout, NoticeKind::Halt, &format!("{}-{member}", after(rollout)), &why)
    });
    told.collect()
}

fn errors_since(state: &State, facts: &Facts, now: LogTime) -> Option<Notice> {
    let (rollout, analysis) = super::responses::risen_since(state, &facts.responses, &facts.usage, now)?;
    let text = match &facts.after_completion {
        Some(Verdict::Pending | Verdict::RollBack(_)) => return None,
        Some(Verdict::Declined(reason)) => format!("{}; no automatic rollback: {reason}", analysis.text()),
        None => analysis.text(),
    };
    let remedy = manual(super::responses::remedy(rollout));
    let why =
        Why::new(format!("rollout {}", rollout.id), now, Wait::for_person(analysis.word(), text, [remedy]));
    let what = if analysis.word() == Word::ErrorsRose { "errors" } else { "refusals" };
    Some(notice(rollout, NoticeKind::Halt, &format!("{}-{what}", after(rollout)), &why))
}

/// What the policy has done that leaves work for an operator, told at once.
fn recourses(state: &State, rollout: &Rollout, now: LogTime) -> Vec<Notice> {
    let excluded = rollout.excluded_unasked().filter_map(|member| {
        let since = state.excluded.get(member).filter(|known| now.0.saturating_sub(known.at.0) < NEWS_MS)?.at;
        let text = format!("{member} does not answer, and the rollout continues without it");
        let wait =
            Wait::for_person(Word::Excluded, text, [manual(super::closing::how_to_readmit(rollout, member))]);
        Some(notice(
            rollout,
            NoticeKind::Halt,
            &format!("without-{member}"),
            &Why::new(member.to_string(), since, wait),
        ))
    });
    let is_returning = rollout.goes_on() && super::reinstate::halt(rollout).is_some();
    let reinstated =
        rollout.automatic.reinstated.as_ref().filter(|_| is_returning).map(|(since, obstacle)| {
            let text = format!(
                "{}; no rollback: {}. The new release is started again",
                super::reinstate::cause(rollout),
                super::closing::obstacle(rollout, obstacle)
            );
            let wait = Wait::for_person(Word::BackInService, text, super::rules::remedy::rollback(rollout));
            notice(
                rollout,
                NoticeKind::Halt,
                &format!("reinstated-{}", since.0),
                &Why::new(format!("rollout {}", rollout.id), *since, wait),
            )
        });
    excluded.chain(reinstated).collect()
}

/// One notice for all temporary changes that stay unreverted for long, named after the oldest.
fn long_unreverted(rollout: &Rollout, now: LogTime) -> Option<Notice> {
    let old = rollout
        .changes_to_revert()
        .filter(|(_, change)| now.0.saturating_sub(change.since.0) >= CHANGE_OLD_MS);
    let old: Vec<_> = old.map(|(key, change)| (change.since, key)).collect();
    let (since, _) = old.iter().min()?;
    let keys: Vec<&str> = old.iter().map(|(_, key)| key.0.as_str()).collect();
    let changes: Vec<String> = keys.iter().map(|key| crate::wording::change(key)).collect();
    let text = format!("temporary changes not reverted for more than an hour: {}", changes.join(", "));
    let wait = Wait::for_person(
        Word::NotReverted,
        text,
        [manual("lockkeeper status --why shows how to revert them")],
    );
    let why = Why::new(keys.first().copied().unwrap_or_default().to_owned(), *since, wait);
    Some(notice(rollout, NoticeKind::ChangeAge, &since.0.to_string(), &why))
}

/// A subject as part of an id: `step 4 (drain front/n1)` is `step-4-drain-front-n1`.
fn plain(subject: &str) -> String {
    let words = subject.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-")
}
