//! Health checks of a profile: `prove = [{ http = "…" }, …]` or `until = […]`, with `settle` and
//! `interval`.

use super::Context;
use crate::{
    document::{Item, Section},
    fault::{Fault, FaultCode},
    profile::{
        model::{Alternative, TableTemplate},
        place::TemplatePosition,
        proof::{ProbeTemplate, ProofTemplate, UntilTemplate},
        template::Template,
    },
};
use std::collections::BTreeMap;

impl Context {
    /// The health checks of a step, if it has any.
    pub(super) fn proof(&self, step: &Section<'_>, place: TemplatePosition) -> Option<ProofTemplate> {
        let (settle, interval) = self.pace(step);
        let within = self.text_or(step, "within", "5min", TemplatePosition::PLAIN);
        let probes = self.probes(&step.get_renamed("verify", "prove")?, place)?;
        Some(ProofTemplate { probes, settle, interval, within })
    }

    /// When a command that goes on serving has done its work, if the table says it.
    pub(super) fn until(&self, with: &Section<'_>, place: TemplatePosition) -> Option<UntilTemplate> {
        let item = with.get("until")?;
        let probes = self.probes(&item, place).unwrap_or_default();
        if probes.iter().any(|probe| matches!(probe.what, ProbeTemplate::Sql { .. })) {
            item.fault(
                Fault::new(FaultCode::BadStep, "an sql check is not allowed in until").help(
                    "other logins are locked out at that time; use http, tcp, command, log or settings",
                ),
            );
        }
        let (settle, interval) = self.pace(with);
        let stop_wait = self.text_or(with, "stop_wait", "1min", TemplatePosition::PLAIN);
        let log = self.text_or(with, "log", "", place);
        Some(UntilTemplate { probes, settle, interval, stop_wait, log, stays: Template::literal("false") })
    }

    /// How long probes must hold, and how often they are tried.
    fn pace(&self, table: &Section<'_>) -> (Template, Template) {
        (
            self.text_or(table, "settle", "0s", TemplatePosition::PLAIN),
            self.text_or(table, "interval", "500ms", TemplatePosition::PLAIN),
        )
    }

    fn probes(&self, list: &Item<'_>, place: TemplatePosition) -> Option<Vec<Alternative<ProbeTemplate>>> {
        let probe = |item: &Item<'_>| {
            let table = item.table()?;
            let when = self.condition(&table);
            let what = self.probe(&table, item, place);
            if what.is_none() {
                table.skip(&["status", "contains", "headers", "json", "timeout", "equals"]);
                table.skip(&["must", "must_not", "harmless", "values"]);
            }
            table.finish();
            Some(Alternative { when, what: what? })
        };
        Some(list.list()?.iter().filter_map(probe).collect())
    }

    fn probe(&self, table: &Section<'_>, item: &Item<'_>, place: TemplatePosition) -> Option<ProbeTemplate> {
        let none = || TableTemplate::Entries(BTreeMap::new());
        if let Some(url) = table.get("http") {
            return Some(ProbeTemplate::Http {
                url: self.template(&url, place)?,
                status: self.text_or(table, "status", "200", place),
                contains: self.text_or(table, "contains", "", place),
                headers: table.get("headers").and_then(|i| self.table(&i, place)).unwrap_or_else(none),
                json: table.get("json").and_then(|i| self.table(&i, place)).unwrap_or_else(none),
                timeout: self.text_or(table, "timeout", "5s", TemplatePosition::PLAIN),
            });
        }
        if let Some(address) = table.get("tcp") {
            let address = self.template(&address, place)?;
            return Some(ProbeTemplate::Tcp {
                address,
                timeout: self.text_or(table, "timeout", "5s", TemplatePosition::PLAIN),
            });
        }
        if let Some(query) = table.get("sql") {
            let place = place.of_database();
            let query = self.template(&query, place)?;
            return Some(ProbeTemplate::Sql { query, equals: self.need_text(table, "equals", place)? });
        }
        if let Some(command) = table.get("command") {
            let command = self.command(&command, place)?;
            return Some(ProbeTemplate::Command {
                command,
                contains: self.text_or(table, "contains", "", place),
            });
        }
        if let Some(file) = table.get("log") {
            let list = |key| -> Vec<Template> {
                table.get(key).and_then(|item| self.list(&item, place)).unwrap_or_default()
            };
            return Some(ProbeTemplate::Log {
                file: self.template(&file, place)?,
                must: list("must"),
                must_not: list("must_not"),
                harmless: list("harmless"),
            });
        }
        if let Some(file) = table.get("settings") {
            let file = self.template(&file, place)?;
            let values = table.need("values", "write values = { \"KEY\" = \"VALUE\" }")?;
            return Some(ProbeTemplate::Settings { file, values: self.table(&values, place)? });
        }
        if let Some(directory) = table.get("unused") {
            return Some(ProbeTemplate::Unused(self.template(&directory, place)?));
        }
        item.wrong_type("a health check: a table with one of http, tcp, sql, command, log, settings, unused")
    }
}
