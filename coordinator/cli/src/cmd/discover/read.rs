//! Reads the hosts over ssh: first all of them, then the application's URLs, then its database.

use crate::{
    cmd::setup::{SetupError, ssh::Calls, together},
    error::CliError,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use futures::{StreamExt, stream};
use lockkeeper_core::discover::{Proposal, Site, Survey};
use std::net::{Ipv4Addr, SocketAddr};

const FUNCTIONS: &str = include_str!("survey.sh");
/// Below the number of logins at once that a jump host allows.
const AT_ONCE: usize = 8;

async fn call(ssh: &str, function: &str, arguments: &[&str]) -> Result<Survey, SetupError> {
    let mut calls = Calls::default();
    calls.add(function, "read it");
    arguments.iter().for_each(|argument| calls.file(argument.as_bytes()));
    let answer = calls.run_with(FUNCTIONS, ssh, ssh).await?;
    let items = answer.all("item").filter_map(|line| {
        let mut words = line.split(' ');
        let kind = words.next()?.to_owned();
        let mut next = || Some(String::from_utf8_lossy(&STANDARD.decode(words.next()?).ok()?).into_owned());
        Some([kind, next()?, next()?])
    });
    Ok(Survey { ssh: ssh.to_owned(), items: items.collect() })
}

fn site<'a>(hosts: &'a [Survey], unit: &str) -> Result<Site<'a>, CliError> {
    Site::new(hosts, unit).map_err(|text| CliError::Setup { code: "LK7307", text })
}

fn add(hosts: &mut [Survey], more: Survey) {
    if let Some(host) = hosts.iter_mut().find(|host| host.ssh == more.ssh) {
        host.items.extend(more.items);
    }
}

async fn probe(site: &Site<'_>) -> Result<Survey, SetupError> {
    let url = site.port().zip(site.first().address()).map(|((port, local), own)| {
        format!("http://{}", SocketAddr::new(if local { Ipv4Addr::LOCALHOST.into() } else { own }, port))
    });
    let login = site.login();
    call(
        &site.first().ssh,
        "probe",
        &[login.as_ref().map_or("", |login| login.server().0), &url.unwrap_or_default()],
    )
    .await
}

/// As the server's administrator on its host, else as the application. The password goes only to the host that it came from.
async fn database(site: &Site<'_>, unit: &str) -> Result<Survey, SetupError> {
    let Some(login) = site.login() else { return Ok(Survey::default()) };
    let (engine, (host, port)) = (if site.is_postgres() { "postgres" } else { "mysql" }, login.server());
    let ask = async |on: &Survey, role, password| {
        let arguments =
            [unit, host, &port.to_string(), &login.database, &login.user, password, &site.questions()];
        call(&on.ssh, &format!("database {engine} {role}"), &arguments).await
    };
    if let Some(server) = site.database_host() {
        let answer = ask(server, "server", "").await?;
        if !answer.items.is_empty() {
            return Ok(answer);
        }
    }
    ask(site.first(), "client", &login.password).await
}

pub(super) async fn proposal(targets: &[String], unit: &str) -> Result<Proposal, CliError> {
    let surveys = stream::iter(targets).map(async |ssh| call(ssh, "survey", &[unit]).await).buffered(AT_ONCE);
    let mut hosts = together(surveys.collect().await)?;
    let more = probe(&site(&hosts, unit)?).await?;
    add(&mut hosts, more);
    let more = database(&site(&hosts, unit)?, unit).await?;
    add(&mut hosts, more);
    Ok(site(&hosts, unit)?.proposal())
}
