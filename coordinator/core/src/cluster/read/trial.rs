//! `[trial]`.

use crate::{
    document::{Item, Section, is_host},
    fault::{Fault, FaultCode},
    spec::{
        Accounts, CommandKind,
        trial::{TrialService, TrialSettings},
    },
};
use toml::de::DeValue;

pub(super) fn read(top: &Section<'_>, accounts: &Accounts) -> TrialSettings {
    let Some(table) = top.get("trial").and_then(|item| item.table()) else { return TrialSettings::default() };
    let list = |key| table.get(key).and_then(|item| item.list()).unwrap_or_default();
    let start = table.get("start").and_then(|item| match item.value() {
        DeValue::Boolean(starts) => (!starts).then(Vec::new),
        _ => command(&item),
    });
    let smoke = table.get("smoke").and_then(|item| command(&item)).unwrap_or_default();
    let settings = TrialSettings {
        start_user: accounts.of(CommandKind::Trial, start.as_deref().unwrap_or_default()),
        start,
        services: list("services").iter().filter_map(|item| service(item, accounts)).collect(),
        hosts: list("hosts").iter().filter_map(host).collect(),
        database_ports: list("database_ports").iter().filter_map(port).collect(),
        pages: table.get("pages").and_then(|item| pages(&item)),
        smoke_user: accounts.of(CommandKind::Trial, &smoke),
        smoke,
        ca_files: list("ca_files").iter().filter_map(super::values::path).collect(),
        may_empty: list("may_empty").iter().filter_map(table_pattern).collect(),
        exempt_tables: table.get("exempt_tables").and_then(|item| exempt_tables(&item)),
        disk_space: table.get("disk_space").and_then(|item| disk_space(&item)),
    };
    table.finish();
    settings
}

fn command(item: &Item<'_>) -> Option<Vec<String>> {
    let words = item.texts()?;
    if words.is_empty() { item.wrong_type("a program and its arguments") } else { Some(words) }
}

fn pages(item: &Item<'_>) -> Option<Vec<String>> {
    let paths = item.texts()?;
    let is_path = |path: &String| {
        path.starts_with('/') && path.len() <= 200 && path.bytes().all(|byte| byte.is_ascii_graphic())
    };
    if paths.len() <= 10 && paths.iter().all(is_path) {
        return Some(paths);
    }
    item.fault(
        Fault::new(FaultCode::BadText, format!("{:?} is not a short list of paths", item.path()))
            .allowed("at most 10 paths such as \"/login\", each of up to 200 ASCII characters without spaces")
            .help("leave out the scheme and the host, and percent-encode other characters"),
    );
    None
}

fn exempt_tables(item: &Item<'_>) -> Option<Vec<String>> {
    let (tables, most) = (item.texts()?, crate::plan::trial::EXEMPT_BYTES_MAX);
    if tables.iter().any(|table| table.is_empty() || table.contains('*'))
        || serde_json::json!(tables).to_string().len() > most
    {
        return item.wrong_type(&format!("names of tables without patterns, of at most {most} bytes in all"));
    }
    Some(tables)
}

fn table_pattern(item: &Item<'_>) -> Option<String> {
    let pattern = item.text()?;
    if pattern.is_empty() || glob::Pattern::new(pattern).is_err() {
        return item.wrong_type("a table's name, or a pattern such as \"cache_*\"");
    }
    Some(pattern.to_owned())
}

fn disk_space(item: &Item<'_>) -> Option<u64> {
    let bytes = crate::plan::trial::parse_space(item.text()?).ok();
    bytes.or_else(|| item.wrong_type("a size with its unit, such as \"80GB\""))
}

fn host(item: &Item<'_>) -> Option<String> {
    let name = item.text()?;
    if is_host(name) { Some(name.to_owned()) } else { item.wrong_type("a host name without a port") }
}

fn port(item: &Item<'_>) -> Option<u16> {
    item.number(1..=65_535)?.try_into().ok()
}

fn service(item: &Item<'_>, accounts: &Accounts) -> Option<TrialService> {
    let table = item.table()?;
    let command =
        table.need("command", "write command = [\"PROGRAM\", \"ARGUMENT\"]").and_then(|item| command(&item));
    let port = table.need("port", "write the port on which it listens").and_then(|item| port(&item));
    let user = super::accounts::user(&table, "user");
    table.finish();
    let command = command?;
    let user = user.unwrap_or_else(|| accounts.of(CommandKind::Trial, &command));
    Some(TrialService { command, port: port?, user })
}
