//! Reads the hosts: first all of them, then the database servers' sessions, the application's database, and its URLs.

use crate::{
    error::CliError,
    host::{HostError, HostRequest, Observation, Remotes, together},
};
use futures::future::join_all;
use lockkeeper_core::compose::Container;
use lockkeeper_discover::{DiscoveredSite, Given, Proposal, Survey, application_unit};
use lockkeeper_setup::THIS_HOST;

/// What messages call a host.
pub(super) fn shown(ssh: &str) -> &str {
    if ssh == THIS_HOST { "this host" } else { ssh }
}

async fn observe(remotes: &Remotes, ssh: &str, observation: Observation) -> Result<Survey, HostError> {
    let survey = remotes.ask_at((shown(ssh), ssh), HostRequest::Observe(observation), "read it").await?;
    Ok(Survey { ssh: ssh.to_owned(), ..survey })
}

fn refused(text: String) -> CliError {
    CliError::Setup { code: "LK7307", text }
}

fn add(hosts: &mut [Survey], later: Vec<Survey>) {
    for more in later {
        if let Some(host) = hosts.iter_mut().find(|host| host.ssh == more.ssh) {
            host.absorb(more);
        }
    }
}

async fn surveys(
    remotes: &Remotes,
    targets: &[String],
    unit: &str,
    configs: &[String],
) -> Result<Vec<Survey>, HostError> {
    let site = || Observation::Site { unit: unit.to_owned(), configs: configs.to_vec() };
    together(join_all(targets.iter().map(|ssh| observe(remotes, ssh, site()))).await)
}

/// Who is logged in to each database server, and which addresses the names have.
async fn sessions(
    remotes: &Remotes,
    site: &DiscoveredSite<'_>,
    hosts: &[Survey],
) -> Result<Vec<Survey>, HostError> {
    let ask = async |host: &Survey| {
        let mut all = observe(remotes, &host.ssh, Observation::Names(site.names_to_resolve(host))).await?;
        for (port, family) in host.database_servers() {
            let service = host.server_at(port).map(Container::host).unwrap_or_default();
            all.absorb(observe(remotes, &host.ssh, Observation::Sessions(family, port, service)).await?);
        }
        Ok(all)
    };
    together(join_all(hosts.iter().map(ask)).await)
}

/// The first answer, or else why each way has failed.
async fn database(remotes: &Remotes, site: &DiscoveredSite<'_>) -> Result<Vec<Survey>, HostError> {
    let mut failed = Vec::new();
    for (host, questions) in site.questions() {
        let answer = observe(remotes, &host.ssh, Observation::Database(Box::new(questions))).await?;
        if answer.database.is_some() {
            return Ok(vec![answer]);
        }
        failed.push(answer);
    }
    Ok(failed)
}

pub(super) async fn proposal(
    remotes: &Remotes,
    targets: &[String],
    mut given: Given,
    configs: &[String],
) -> Result<Proposal, CliError> {
    let mut hosts = surveys(remotes, targets, &given.unit, configs).await?;
    given.unit = application_unit(&hosts, &given.unit).map_err(refused)?;
    if let Some(unit) = DiscoveredSite::new(&hosts, &given).map_err(refused)?.better_unit().map(str::to_owned)
    {
        given.unit = unit;
        hosts = surveys(remotes, targets, &given.unit, configs).await?;
    }
    let site = DiscoveredSite::new(&hosts, &given).map_err(refused)?;
    if let Some(file) = configs.iter().find(|file| !site.first().has_read(file)) {
        let host = &site.first().ssh;
        return Err(refused(format!(
            "--config {file} is no text file of up to 256 kB on {host}, or the application cannot read it"
        )));
    }
    let more = sessions(remotes, &site, &hosts).await?;
    add(&mut hosts, more);
    let more = database(remotes, &DiscoveredSite::new(&hosts, &given).map_err(refused)?).await?;
    add(&mut hosts, more);
    let site = DiscoveredSite::new(&hosts, &given).map_err(refused)?;
    let more = observe(remotes, &site.first().ssh, Observation::Responses(site.requests())).await?;
    add(&mut hosts, vec![more]);
    Ok(DiscoveredSite::new(&hosts, &given).map_err(refused)?.proposal())
}
