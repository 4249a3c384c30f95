//! `[[setting]]`: what a rollout changes outside the application, and the steps that give it back.

use super::Context;
use crate::{
    document::{Item, Section, closest},
    fault::{Fault, FaultCode},
    ids::SettingName,
    profile::{
        model::{On, SettingTemplate, Stage, StepTemplate, With},
        place::TemplatePosition,
    },
    step::ActionKind,
};
use std::collections::BTreeSet;

/// Keys of Lockkeeper's own temporary changes: `MEMBER/service`, `DATABASE/door`.
const TAKEN: [&str; 2] = ["service", "door"];

pub(super) fn list(top: &Section<'_>, context: &Context) -> Vec<SettingTemplate> {
    let Some(items) = top.get("setting").and_then(|item| item.list()) else { return Vec::new() };
    let mut names = BTreeSet::new();
    items.iter().filter_map(|item| setting(item, context, &mut names)).collect()
}

fn setting(item: &Item<'_>, context: &Context, names: &mut BTreeSet<SettingName>) -> Option<SettingTemplate> {
    let table = item.table()?;
    let name = table.need("name", "give the setting a name").and_then(|item| {
        let name = item.name::<SettingName>()?;
        if TAKEN.contains(&name.as_str()) || !names.insert(name.clone()) {
            item.fault(
                Fault::new(
                    FaultCode::DuplicateName,
                    format!("the setting name \"{name}\" is reserved or already used"),
                )
                .help("give the setting another name"),
            );
        }
        Some(name)
    });
    let words = [("each", On::Each), ("database", On::Database)];
    let on = table.get("on").map_or(Some(On::Each), |item| item.word_or_closest(&words));
    let place = match on {
        Some(On::Database) => TemplatePosition::PLAIN.of_database().with_versions(),
        Some(On::Each | On::MigratingNode) | None => TemplatePosition::PLAIN.of_member().with_versions(),
    };
    let read = context.need_command(&table, "read", place);
    let write = context.need_command(&table, "write", place.of_setting());
    // Nobody asks a member's own, so there it is an unknown key.
    let ready = (on != Some(On::Each)).then(|| table.get("ready")).flatten();
    let ready = ready.map_or(Some(None), |item| context.command(&item, place).map(Some));
    let value = context.need_text(&table, "value", place);
    let before = context.text_or(&table, "before", "", place);
    let loses_writes = (on != Some(On::Each)).then(|| table.get("loses_writes")).flatten();
    let loses_writes = loses_writes.and_then(|item| item.flag()).unwrap_or_default();
    table.finish();
    Some(SettingTemplate {
        name: name?,
        on: on?,
        read: read?,
        write: write?,
        ready: ready?,
        value: value?,
        before,
        loses_writes,
    })
}

impl Context {
    pub(super) fn setting_of(&self, step: &Section<'_>) -> Option<&SettingTemplate> {
        let with = step.need("with", "write with = { setting = \"NAME\" }")?.table()?;
        let item = with.need("setting", "write setting = \"NAME\"")?;
        with.finish();
        let name = item.text()?;
        let found = self.settings.iter().find(|setting| setting.name.as_str() == name);
        if found.is_none() {
            let mut fault =
                Fault::new(FaultCode::BadStep, format!("this profile has no [[setting]] named {name:?}"));
            if let Some(word) = closest(name, self.settings.iter().map(|s| s.name.as_str())) {
                fault.message.push_str(&format!("; did you mean {word:?}?"));
            }
            item.fault(fault.help("add it: [[setting]] name, read, write, value"));
        }
        found
    }
}

/// The settings that steps of these kinds name.
fn named<'a>(stages: &'a [Stage], kinds: &[ActionKind]) -> BTreeSet<&'a SettingName> {
    let of = |step: &'a StepTemplate| match &step.with {
        With::Setting(name) if kinds.contains(&step.kind) => Some(name),
        _ => None,
    };
    stages.iter().flat_map(|stage| &stage.steps).filter_map(of).collect()
}

/// What is missing for settings to come back on every way.
pub(super) fn unsettled(stages: &[Stage], undo: &[Stage]) -> Vec<String> {
    let changed = named(stages, &[ActionKind::ChangeSetting]);
    let given = named(stages, &[ActionKind::RestoreSetting, ActionKind::KeepSetting]);
    let undone = named(undo, &[ActionKind::RestoreSetting]);
    let mut missing = Vec::new();
    for name in &changed {
        if !given.contains(name) {
            missing.push(format!(
                "the setting {name} is changed, but no [[stage]] has restore-setting or keep-setting"
            ));
        }
        if !undone.contains(name) {
            missing.push(format!("the setting {name} is changed, but no [[undo]] has restore-setting"));
        }
    }
    for name in given.union(&undone).filter(|name| !changed.contains(*name)) {
        missing.push(format!("the setting {name} is reverted or kept, but no [[stage]] has change-setting"));
    }
    for name in named(undo, &[ActionKind::ChangeSetting, ActionKind::KeepSetting]) {
        missing.push(format!("an [[undo]] can only use restore-setting on the setting {name}"));
    }
    missing
}
