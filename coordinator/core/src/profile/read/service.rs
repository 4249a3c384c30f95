//! How the application is started and stopped.

use super::{Context, table_or_empty};
use crate::{
    document::Section,
    profile::{
        model::{JobsTemplate, ServiceTemplate},
        place::{RuntimeUse, TemplatePosition},
        template::Template,
    },
};

pub(super) fn service(table: &Section<'_>, context: &Context) -> Option<ServiceTemplate> {
    let place = TemplatePosition::PLAIN.of_member().with_versions().with_runtime(RuntimeUse::Everything);
    let kinds = [
        ("process", Kind::Process),
        ("command", Kind::Command),
        ("windows", Kind::Windows),
        ("systemd", Kind::Systemd),
        ("compose", Kind::Compose),
    ];
    let kind = table.need("kind", "write kind = \"process\", \"command\" or \"windows\"");
    let Some(kind) = kind.and_then(|item| item.word(&kinds)) else {
        table.skip(&["command", "log", "stop_wait", "start", "stop", "status"]);
        table.skip(&["sc", "appcmd", "sites", "pools", "services", "wait", "units", "roles"]);
        return None;
    };
    match kind {
        Kind::Process => {
            let command = context.need_command(table, "command", place);
            let log = context.need_text(table, "log", TemplatePosition::PLAIN.of_member().with_versions());
            let stop_wait = context.text_or(table, "stop_wait", "30s", TemplatePosition::PLAIN);
            Some(ServiceTemplate::Process { command: command?, log: log?, stop_wait })
        }
        Kind::Command => {
            let start = context.need_command(table, "start", place);
            let stop = context.need_command(table, "stop", place);
            let status = context.need_command(table, "status", place);
            let log = context.text_or(table, "log", "", TemplatePosition::PLAIN.of_member().with_versions());
            Some(ServiceTemplate::Command { start: start?, stop: stop?, status: status?, log })
        }
        Kind::Windows => windows(table, context),
        Kind::Compose => Some(ServiceTemplate::Compose {
            roles: table_or_empty(table, "roles", context, TemplatePosition::PLAIN),
            wait: context.text_or(table, "wait", "2min", TemplatePosition::PLAIN),
        }),
        Kind::Systemd => {
            let units = table
                .need("units", "write units = [\"NAME\"]")
                .and_then(|item| context.list(&item, TemplatePosition::PLAIN));
            let roles = table_or_empty(table, "roles", context, TemplatePosition::PLAIN);
            let wait = context.text_or(table, "wait", "2min", TemplatePosition::PLAIN);
            let log = context.text_or(table, "log", "", TemplatePosition::PLAIN.of_member().with_versions());
            Some(ServiceTemplate::Systemd { units: units?, roles, wait, log })
        }
    }
}

#[derive(Clone, Copy)]
enum Kind {
    Process,
    Command,
    Windows,
    Systemd,
    Compose,
}

fn windows(table: &Section<'_>, context: &Context) -> Option<ServiceTemplate> {
    let place = TemplatePosition::PLAIN.of_member().with_versions();
    let list = |key: &'static str, otherwise: &[&str]| match table.get(key) {
        Some(item) => context.list(&item, place),
        None => Some(otherwise.iter().map(|text| Template::literal(*text)).collect()),
    };
    let sc = list("sc", &["sc.exe"]);
    let appcmd = list("appcmd", &["C:\\Windows\\System32\\inetsrv\\appcmd.exe"]);
    let (sites, pools, services) = (list("sites", &[]), list("pools", &[]), list("services", &[]));
    // The web server itself gives a pool 90 s.
    let wait = context.text_or(table, "wait", "2min", TemplatePosition::PLAIN);
    let log = context.text_or(table, "log", "", place);
    Some(ServiceTemplate::Windows {
        sc: sc?,
        appcmd: appcmd?,
        sites: sites?,
        pools: pools?,
        services: services?,
        wait,
        log,
    })
}

pub(super) fn jobs(table: Section<'_>, context: &Context) -> JobsTemplate {
    let place = TemplatePosition::PLAIN.of_member().with_versions();
    let query = context.text_or(&table, "query", "", place);
    let [command, before_stop, after_start] = ["command", "before_stop", "after_start"]
        .map(|key| table.get(key).and_then(|item| context.command(&item, place)));
    let [wait, wait_in_outage] =
        ["wait", "wait_in_outage"].map(|key| context.text_or(&table, key, "2min", TemplatePosition::PLAIN));
    table.finish();
    JobsTemplate { query, command, wait, wait_in_outage, before_stop, after_start }
}
