//! Commands of a profile: an argument vector, or a table with environment, directory and limits.

use super::Context;
use crate::{
    document::{Item, Section},
    fault::{Fault, FaultCode},
    profile::{
        model::{CommandTemplate, TableTemplate},
        place::{RuntimeUse, TemplatePosition},
        template::Template,
    },
};
use std::collections::{BTreeMap, BTreeSet};
use toml::de::DeValue;

/// The highest code of an installer that can be named. Windows has higher ones, for programs that crashed.
const WINDOWS_MAX: u32 = 65_535;

impl Context {
    pub(super) fn need_command(
        &self,
        table: &Section<'_>,
        key: &'static str,
        place: TemplatePosition,
    ) -> Option<CommandTemplate> {
        let item = table.need(key, &format!("write {key} = [\"PROGRAM\", \"ARGUMENT\"]"))?;
        self.command(&item, place)
    }

    /// A command. `place` is that of its environment; arguments never take a password.
    pub(super) fn command(&self, item: &Item<'_>, place: TemplatePosition) -> Option<CommandTemplate> {
        let arguments = place.with_runtime(place.runtime.min(RuntimeUse::Arguments));
        if !matches!(item.value(), DeValue::Table(_)) {
            return Some(CommandTemplate {
                argv: self.list(item, arguments)?,
                env: TableTemplate::Entries(BTreeMap::new()),
                dir: Template::literal(""),
                shell: false,
                timeout: None,
                success: vec![0],
                restart: Vec::new(),
                busy: Vec::new(),
                unit: Template::literal(""),
                user: Template::literal(""),
            });
        }
        let table = item.table()?;
        let argv = table
            .need("argv", "write argv = [\"PROGRAM\", \"ARGUMENT\"]")
            .and_then(|item| self.list(&item, arguments));
        let env = table.get("env").and_then(|item| self.table(&item, place));
        let dir = self.text_or(&table, "dir", "", place.with_runtime(RuntimeUse::Nothing));
        let unit = self.text_or(&table, "unit", "", place.with_runtime(RuntimeUse::Nothing));
        let user = self.text_or(&table, "user", "", place.with_runtime(RuntimeUse::Nothing));
        let shell = table.get("shell").and_then(|item| item.flag()).unwrap_or(false);
        let timeout = table.get("timeout").and_then(|item| self.template(&item, TemplatePosition::PLAIN));
        let success = codes(&table, "success", 255).unwrap_or_else(|| vec![0]);
        let restart = codes(&table, "restart", WINDOWS_MAX).unwrap_or_default();
        let busy = codes(&table, "busy", WINDOWS_MAX).unwrap_or_default();
        let mut told: BTreeSet<i32> = success.iter().copied().collect();
        if let Some(code) = restart.iter().chain(&busy).find(|code| !told.insert(*code % 256)) {
            table.fault(
                Fault::new(
                    FaultCode::BadStep,
                    format!("the exit code {code} cannot be distinguished from another"),
                )
                .help("Linux reports only the low 8 bits of an exit code, so these must differ"),
            );
        }
        table.finish();
        Some(CommandTemplate {
            argv: argv?,
            env: env.unwrap_or(TableTemplate::Entries(BTreeMap::new())),
            dir,
            shell,
            timeout,
            success,
            restart,
            busy,
            unit,
            user,
        })
    }
}

/// Exit codes of one meaning; `None` if the key is not there.
fn codes(table: &Section<'_>, key: &'static str, max: u32) -> Option<Vec<i32>> {
    let items = table.get(key)?.list()?;
    Some(items.iter().filter_map(|item| i32::try_from(item.number(0..=max)?).ok()).collect())
}
