//! The questions that the console asks before it changes something.

use super::{
    Clock,
    actions::{Visitor, label, needs_reason},
    node::{Element, el, says},
    parts::{capitalised, moment, paragraph},
    plan::{review, title},
};
use lockkeeper_core::{
    identity::Right,
    ids::{DatabaseName, PlanHash, RolloutId},
    plan::{Plan, render},
    preflight::rollback::may_begin,
    rollout::{
        Rejection,
        advice::{Advice, Choice},
        rollback::{Method, candidate},
    },
    time::LogTime,
    view::rollback::{BackupView, DatabaseLoss, RollbackView, ShownLoss, TABLES_SHOWN},
    wording::count,
};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// What a person confirms with a click. The page fills in `reason` and `reference`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
pub enum Confirmation {
    /// Approves a plan, given as its file.
    Approve {
        plan: String,
        reference: String,
    },
    /// Starts it.
    Apply {
        plan: String,
    },
    /// Withdraws or rejects the submitted plan.
    Withdraw {
        hash: PlanHash,
        reason: String,
    },
    Pause {
        reason: String,
    },
    Resume,
    /// Reverts the temporary changes.
    Abort {
        reason: String,
    },
    /// Follows advice about the rollout that was on the page.
    Advice {
        rollout: RolloutId,
        choice: Choice,
        reason: String,
    },
    /// Rolls back. A loss is accepted only if the preview has announced one.
    Rollback {
        rollout: RolloutId,
        accept_loss: bool,
        loss: Option<ShownLoss>,
        reason: String,
    },
    /// Approves the rollback of a rollout that has ended.
    ApproveRollback {
        rollout: RolloutId,
        reason: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Dialog {
    pub title: String,
    /// What the person has to know.
    pub body: Element,
    /// The label of the text field; empty for no field.
    pub field: &'static str,
    pub required: bool,
    /// The buttons, each with its label.
    pub choices: Vec<(String, Confirmation)>,
    /// Whether the page has to ask for it again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pending: bool,
}

impl Dialog {
    fn with_reason(title: String, text: &str, label: &str, ask: Confirmation) -> Self {
        Self {
            title,
            body: paragraph(text),
            field: "Reason",
            required: true,
            choices: vec![(label.to_owned(), ask)],
            pending: false,
        }
    }
}

/// A rejection with its code.
pub fn refusal(rejection: &Rejection) -> String {
    format!("{}: {rejection}", rejection.code())
}

pub fn pause() -> Dialog {
    let text = "Running steps finish and no new step starts. If the outage has begun, it continues.";
    Dialog::with_reason(
        "Pause the rollout?".to_owned(),
        text,
        "Pause",
        Confirmation::Pause { reason: String::new() },
    )
}

pub fn withdraw(visitor: &Visitor<'_>, hash: PlanHash) -> Dialog {
    let (label, text) =
        (visitor.withdraw_label(), "The plan loses its approvals. Nothing changes on any host.");
    Dialog::with_reason(
        format!("{label} plan {}?", hash.short()),
        text,
        label,
        Confirmation::Withdraw { hash, reason: String::new() },
    )
}

pub fn advice(rollout: RolloutId, advice: &Advice) -> Dialog {
    let (choice, label) = (advice.choice.clone(), label(&advice.choice));
    let first = if advice.first.is_empty() { String::new() } else { format!("{}, then ", advice.first) };
    let required = needs_reason(&choice);
    Dialog {
        title: format!("{label}?"),
        body: el("div")
            .put(paragraph(capitalised(&format!("{first}{}.", advice.effect))))
            .put(says("code", &*advice.command)),
        field: match choice {
            Choice::Retry { .. } | Choice::Resume => "",
            _ if required => "Reason",
            _ => "Reason (optional)",
        },
        required,
        choices: vec![(label, Confirmation::Advice { rollout, choice, reason: String::new() })],
        pending: false,
    }
}

/// Before a plan is approved or started. The buttons carry the plan itself, so that nobody approves one that replaced it.
pub fn plan(visitor: &Visitor<'_>, plan: &Plan, now: LogTime, clock: Clock<'_>) -> Dialog {
    let mut body = el("div")
        .put(says("small", format!("Plan {} for {}", plan.hash.short(), plan.cluster)))
        .put(review(visitor.state, plan, now, clock));
    let (mut choices, mut field) = (Vec::new(), "");
    if visitor.may_approve(&plan.hash, &plan.policy) {
        choices.push((
            "Approve".to_owned(),
            Confirmation::Approve { plan: render(plan), reference: String::new() },
        ));
        field = "Ticket or reason for your approval (optional)";
        let other = if plan.policy.four_eyes { ", by somebody other than you" } else { "" };
        body = body.put(paragraph(format!("Once approved, it can be started at once{other}.")));
    }
    match visitor.may(Right::Operate).then(|| visitor.try_start(plan)) {
        Some(Ok(())) => choices.push(("Start".to_owned(), Confirmation::Apply { plan: render(plan) })),
        Some(Err(rejection)) => {
            body = body.put(paragraph(format!("You cannot start it now. {}", refusal(&rejection))))
        }
        None => {}
    }
    Dialog { title: capitalised(&title(plan)), body, field, required: false, choices, pending: false }
}

pub fn rollback(visitor: &Visitor<'_>, view: &RollbackView, clock: Clock<'_>) -> Dialog {
    let (rollout, mut choices, mut notes) = (view.rollout, Vec::new(), Vec::new());
    let title = format!("Roll back from {} to {}?", view.from, view.to);
    if view.pending {
        let body = paragraph(
            "Trying the later writes on a copy of the backup. That can take as long as a restore …",
        );
        return Dialog { title, body, field: "", required: false, choices, pending: true };
    }
    let has_no_limit = |loss: &DatabaseLoss| matches!(loss, DatabaseLoss::Tables(tables) if tables.values().all(Option::is_none));
    if view.loss.iter().flat_map(|loss| loss.databases.values()).any(has_no_limit) {
        notes.push("The loss includes what users still write to these tables.".to_owned());
    }
    if view.cluster_file_changed {
        notes.push(
            "The cluster file has changed since. The rollback runs the commands of the upgrade's plan."
                .to_owned(),
        );
    }
    if view.approvals_needed > 0 {
        let by =
            if view.approved_by.is_empty() { "nobody yet".to_owned() } else { view.approved_by.join(", ") };
        notes.push(format!("Approvals needed: {}; approved by {by}.", view.approvals_needed));
    }
    if candidate(visitor.state, None)
        .is_ok_and(|last| last.id == rollout && visitor.may_approve_rollback(last))
    {
        choices
            .push(("Approve".to_owned(), Confirmation::ApproveRollback { rollout, reason: String::new() }));
    }
    let ask = Confirmation::Rollback {
        rollout,
        accept_loss: view.accepts_any_loss(),
        loss: view.loss.clone(),
        reason: String::new(),
    };
    match visitor.may(Right::Operate).then(|| visitor.try_rollback(rollout)) {
        Some(Ok(_)) if may_begin(view).is_err() => {
            notes.push("Fix the problems first, or run: lockkeeper rollback --anyway".to_owned())
        }
        Some(Ok(true)) if view.loses_data => choices.push(("Roll back and lose this data".to_owned(), ask)),
        Some(Ok(true)) => choices.push(("Roll back".to_owned(), ask)),
        Some(Ok(false)) => {
            notes.push("The migration attempt has to end first. This pauses the rollout; then choose Roll back again.".to_owned());
            choices.push(("Pause for a rollback".to_owned(), ask));
        }
        Some(Err(rejection)) => notes.push(format!("You cannot start it now. {}", refusal(&rejection))),
        None => {}
    }
    let method = match view.method {
        Method::Abort => "No database was migrated. The temporary changes are reverted; no data is lost.",
        Method::SwitchBack => {
            "One member after another returns to the old release. The database stays as it is."
        }
        Method::Restore => {
            "This stops all members. The application will be down until the backup is restored."
        }
    };
    let body = el("div")
        .put(paragraph(method))
        .all(view.backups.iter().map(|(database, one)| backup(database, one, view.loses_rows(), clock)))
        .all(view.about_files().into_iter().map(|line| says("p", line).class("said")))
        .all(view.problems.iter().map(|problem| says("p", format!("Problem: {problem}")).class("said bad")))
        .all(notes.into_iter().map(paragraph));
    let field = if choices.is_empty() { "" } else { "Reason (optional)" };
    Dialog { title, body, field, required: false, choices, pending: false }
}

fn backup(database: &DatabaseName, backup: &BackupView, loses_data: bool, clock: Clock<'_>) -> Element {
    let newer = if backup.keeps_newer { "kept" } else { "overwritten" };
    let taken = says("p", format!("The backup of \"{database}\" was taken on {} at ", backup.host))
        .put(moment(backup.taken.0, clock))
        .text(format!(". The newer database will be {newer}."));
    let writes = backup.about_writes();
    if !writes.is_empty() {
        let parts = writes.into_iter().map(|(text, is_loss, items)| {
            let items = items.into_iter().map(|item| says("li", item).class("said"));
            let text = says("b", text).class(if is_loss { "said bad" } else { "said" });
            el("div").put(el("p").put(text)).put(el("ul").all(items))
        });
        return el("div").put(taken).all(parts);
    }
    let loss = match backup.lost.rows {
        Some(0) if !loses_data => {
            says("b", "The database has been locked since; no rows are lost.").class("good")
        }
        Some(rows) => says(
            "b",
            format!(
                "You will lose everything written since the backup. The server has counted {}, not yet the latest.",
                count(rows, "row change")
            ),
        )
        .class("bad"),
        None => says("b", "You will lose everything written since the backup. How much is unknown.").class("bad"),
    };
    let mut tables: Vec<_> = backup.lost.tables.iter().collect();
    tables.sort_by_key(|(_, rows)| Reverse(**rows));
    let more = (tables.len() > TABLES_SHOWN)
        .then(|| says("li", format!("and in {} more tables", tables.len() - TABLES_SHOWN)));
    let rows = tables
        .iter()
        .take(TABLES_SHOWN)
        .map(|(table, rows)| says("li", format!("{rows} in {table}")).class("said"));
    el("div").put(taken).put(el("p").put(loss)).put(el("ul").all(rows).all(more))
}
