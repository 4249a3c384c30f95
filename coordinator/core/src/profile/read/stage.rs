//! Stages and steps of a profile.

use super::Context;
use crate::step::properties::{Performer, PlacedBy};
use crate::{
    document::{Item, Section, closest, current_name},
    fault::{Fault, FaultCode},
    profile::{
        model::{Members, On, Stage, StepTemplate, Wait, With},
        place::{RuntimeUse, TemplatePosition},
        proof::{ProbeTemplate, ProofTemplate, UntilTemplate},
        template::Template,
    },
    step::{ActionKind, Phase},
};
use std::collections::BTreeSet;

pub(super) fn list(top: &Section<'_>, key: &'static str, context: &Context) -> Vec<Stage> {
    let Some(items) = top.get(key).and_then(|item| item.list()) else { return Vec::new() };
    let mut names = BTreeSet::new();
    items.iter().filter_map(|item| stage(item, context, &mut names)).collect()
}

fn stage(item: &Item<'_>, context: &Context, names: &mut BTreeSet<String>) -> Option<Stage> {
    let table = item.table()?;
    let name = table.need("name", "give the stage a name").and_then(|item| {
        let name = item.filled()?.to_owned();
        if !names.insert(name.clone()) {
            item.fault(Fault::new(FaultCode::DuplicateName, format!("there are two stages named {name:?}")));
        }
        Some(name)
    });
    let about = table.get("about").and_then(|i| i.text()).unwrap_or_default().to_owned();
    let wait = table.get("wait").and_then(|i| i.word(&[("all", Wait::All), ("own", Wait::Own)]));
    let serial = table.get("serial").and_then(|i| i.flag()).unwrap_or(false);
    let first = table.get("first").and_then(|i| i.word_or_closest(&[("upgrader", true)])).unwrap_or(false);
    let others = table.get("others");
    let together = others.as_ref().and_then(|i| i.word(&[("one-by-one", false), ("together", true)]));
    if let Some(others) = others.filter(|_| !first) {
        others.fault(
            Fault::new(FaultCode::BadStep, "\"others\" requires \"first\"").help("add first = \"upgrader\""),
        );
    }
    let phases = [("before", Phase::Before), ("outage", Phase::Outage), ("after", Phase::After)];
    let phase = table.get("phase").and_then(|i| i.word(&phases));
    let affects_trial = table.get("affects_trial").and_then(|i| i.flag());
    let items = table.need("step", "give the stage at least one [[…step]]").and_then(|i| i.list());
    let steps: Vec<StepTemplate> =
        items.unwrap_or_default().iter().filter_map(|item| step(item, context)).collect();
    if first && !serial {
        table.fault(
            Fault::new(FaultCode::BadStep, "a stage with a first member must be serial")
                .help("add serial = true"),
        );
    }
    // A stage is one lane for each member or one for each database; both at once would have no order.
    if steps.windows(2).any(|pair| (pair[0].on == On::Each) != (pair[1].on == On::Each)) {
        table.fault(
            Fault::new(FaultCode::BadStep, "a stage's steps are either all on members or all on databases")
                .help("split it into two stages"),
        );
    }
    table.finish();
    Some(Stage {
        name: name?,
        about,
        wait: wait.unwrap_or(Wait::All),
        serial,
        first_upgrader: first,
        together: together.unwrap_or(false),
        phase,
        affects_trial: affects_trial.unwrap_or(true),
        steps,
    })
}

fn step(item: &Item<'_>, context: &Context) -> Option<StepTemplate> {
    let table = item.table()?;
    let kind = table.need("do", "write do = \"KIND OF STEP\"").and_then(|item| kind(&item));
    let on = table.get("on").and_then(|i| {
        i.renamed_word(&[("each", On::Each), ("database", On::Database), ("upgrader", On::MigratingNode)])
            .map(|on| (on, i))
    });
    let when = context.condition(&table);
    let members = table.get("members").and_then(|item| members(&item));
    let place = |on: On| match on {
        On::Each => TemplatePosition::PLAIN.of_member().with_versions(),
        On::Database => TemplatePosition::PLAIN.of_database().with_versions(),
        On::MigratingNode => TemplatePosition::PLAIN.of_member().of_database().with_versions(),
    };
    let setting = kind.filter(|kind| kind.is_about_setting()).map(|_| context.setting_of(&table));
    let natural = match setting {
        Some(Some(setting)) => setting.on,
        Some(None) | None => kind.map_or(On::Each, natural),
    };
    let chosen = match on {
        // What all members share is worked once, by whoever works the database.
        Some((On::Database, _)) if kind == Some(ActionKind::Run) => On::Database,
        Some((found, at)) if found != natural && kind.is_some() => {
            let word = |on: On| match on {
                On::Each => "each",
                On::Database => "database",
                On::MigratingNode => "upgrader",
            };
            at.fault(
                Fault::new(FaultCode::BadStep, "this kind of step cannot run there")
                    .found(format!("{:?}", word(found)))
                    .allowed(format!("on = {:?}", word(natural))),
            );
            natural
        }
        Some((found, _)) if kind.is_none() => found,
        Some(_) | None => natural,
    };
    let with = match setting {
        Some(setting) => setting.map(|setting| With::Setting(setting.name.clone())),
        None => with(&table, kind, place(chosen), context),
    };
    let prove = context.proof(&table, place(chosen));
    let proves_itself = matches!(&with, Some(With::Run { until: Some(_), .. }));
    if matches!(kind, Some(ActionKind::Prove | ActionKind::Run)) && prove.is_none() && !proves_itself {
        table.fault(
            Fault::new(FaultCode::BadStep, "this step has no health check")
                .help("add verify = [{ http = \"…\" }] or another check"),
        );
    }
    if prove.is_some() && chosen != On::Each && kind.is_some_and(|kind| kind != ActionKind::Run) {
        table.fault(Fault::new(
            FaultCode::BadStep,
            "only steps on members and run steps can have health checks",
        ));
    }
    if let Some(members) = table.get("members").filter(|_| chosen != On::Each) {
        members.fault(Fault::new(FaultCode::BadStep, "this step does not run on members"));
    }
    let by_hand = table.get("by_hand").and_then(|item| {
        let upgrades = kind == Some(ActionKind::UpgradeDatabase);
        let sets = matches!(kind, Some(ActionKind::ChangeSetting | ActionKind::RestoreSetting));
        if !upgrades && !sets && kind.is_some_and(|kind| kind != ActionKind::Prove) {
            item.fault(
                Fault::new(
                    FaultCode::BadStep,
                    "by_hand is allowed only in verify, upgrade-database, change-setting and restore-setting",
                )
                .help("add a separate step: do = \"verify\", by_hand = […], verify = […]"),
            );
        }
        let logs = |proof: &ProofTemplate| {
            proof.probes.iter().any(|probe| matches!(probe.what, ProbeTemplate::Log { .. }))
        };
        if prove.as_ref().is_some_and(logs) {
            item.fault(
                Fault::new(FaultCode::BadStep, "a log check cannot verify a manual step")
                    .help("only lines written after the step starts are read; use another check"),
            );
        }
        // A plan leaves open who is elected, so whoever that is reads the same.
        context.list(&item, place(if upgrades { On::Database } else { chosen }))
    });
    let undo = table.get("undo").and_then(|i| i.text()).unwrap_or_default().to_owned();
    let about = table.get("about").and_then(|i| i.text()).unwrap_or_default().to_owned();
    let facts = table.get("facts").and_then(|i| i.texts()).unwrap_or_default();
    let duration = |key| -> Option<Template> {
        table.get(key).and_then(|i| context.template(&i, TemplatePosition::PLAIN))
    };
    let (soft, hard, estimate) = (duration("soft"), duration("hard"), duration("estimate"));
    table.finish();
    Some(StepTemplate {
        kind: kind?,
        on: chosen,
        when,
        members,
        with: with?,
        prove,
        by_hand: by_hand.unwrap_or_default(),
        undo,
        about,
        facts,
        soft,
        hard,
        estimate,
    })
}

fn with(
    table: &Section<'_>,
    kind: Option<ActionKind>,
    place: TemplatePosition,
    context: &Context,
) -> Option<With> {
    let needs = match kind {
        Some(ActionKind::UpgradeDatabase | ActionKind::Run) => {
            table.need("with", "write with = { command = [\"…\"] }")?.table()?
        }
        Some(ActionKind::CopyFiles) => {
            let needs = table.need("with", "write with = { from = \"…\", to = \"…\" }")?.table()?;
            let from = context.need_text(&needs, "from", place);
            let to = context.need_text(&needs, "to", place);
            let ahead = context.text_or(&needs, "ahead", "false", TemplatePosition::PLAIN);
            needs.finish();
            return Some(With::Copy { from: from?, to: to?, ahead });
        }
        Some(_) => return Some(With::Nothing),
        None => {
            table.skip(&["with"]);
            return None;
        }
    };
    let run_time =
        if kind == Some(ActionKind::UpgradeDatabase) { RuntimeUse::Everything } else { RuntimeUse::Nothing };
    let command = context.need_command(&needs, "command", place.with_runtime(run_time));
    let until = context.until(&needs, place);
    let with = if kind == Some(ActionKind::UpgradeDatabase) {
        let resumes = context.text_or(&needs, "resumes", "false", TemplatePosition::PLAIN.of_database());
        let until = until.map(|until| UntilTemplate {
            stays: context.text_or(&needs, "stays", "false", TemplatePosition::PLAIN),
            ..until
        });
        command.map(|command| With::Upgrade { command, resumes, until })
    } else {
        command.map(|command| With::Run { command, until })
    };
    needs.finish();
    with
}

/// `members = "LABEL = VALUE"` or `"LABEL != VALUE"`.
fn members(item: &Item<'_>) -> Option<Members> {
    let text = item.text()?;
    let parts = text.split_once("!=").map(|parts| (parts, false));
    let parts = parts.or_else(|| text.split_once('=').map(|parts| (parts, true)));
    match parts {
        Some(((label, value), has)) if !label.trim().is_empty() && !value.trim().is_empty() => {
            Some(Members { label: label.trim().to_owned(), value: value.trim().to_owned(), has })
        }
        Some(_) | None => {
            item.fault(
                Fault::new(FaultCode::BadStep, "invalid member selector").found(format!("{text:?}")).allowed(
                    "\"LABEL = VALUE\" or \"LABEL != VALUE\", by the members' labels in the cluster file",
                ),
            );
            None
        }
    }
}

fn kind(item: &Item<'_>) -> Option<ActionKind> {
    let text = item.renamed_text()?;
    let name = |kind: ActionKind| current_name(kind.as_str());
    let open = || ActionKind::ALL.into_iter().filter(|kind| !reserved(*kind));
    match ActionKind::ALL.into_iter().find(|kind| name(*kind) == text) {
        Some(kind) if reserved(kind) => {
            item.fault(
                Fault::new(FaultCode::ReservedStep, format!("the step {text:?} cannot be used in a profile"))
                    .help("delete it; the planner adds it where it is needed"),
            );
            None
        }
        Some(kind) => Some(kind),
        None => {
            let mut fault = Fault::new(FaultCode::UnknownStep, format!("unknown step {text:?}"));
            if let Some(word) = closest(text, open().map(name)) {
                fault.message.push_str(&format!("; did you mean {word:?}?"));
            }
            item.fault(fault.allowed(open().map(name).collect::<Vec<_>>().join(", ")));
            None
        }
    }
}

const fn reserved(kind: ActionKind) -> bool {
    matches!(kind.properties().placed_by, PlacedBy::Planner)
}

/// What a kind of step is repeated for.
const fn natural(kind: ActionKind) -> On {
    match kind.properties().by {
        Performer::Member | Performer::Server | Performer::MemberOrShared => On::Each,
        Performer::Shared => On::Database,
        Performer::Migrator | Performer::BesideMigrator => On::MigratingNode,
    }
}
