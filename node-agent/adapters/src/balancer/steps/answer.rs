//! The maintenance answer as steps: on once the balancer's own checks of it pass, and back to what it was.

use super::named;
use crate::{
    HostCode,
    balancer::Admin,
    steps::{Steps, reading_back},
};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::plan::action::MaintenanceServer;

/// What it was before, else out.
fn before(work: &Work) -> Result<Admin, Failure> {
    work.captured.as_deref().map_or(Ok(Admin::Maint), Admin::parse)
}

/// Never "already done", so that what it was is captured in any case.
pub(crate) async fn look_on(work: &Work, server: &MaintenanceServer) -> Result<Precheck, Failure> {
    let balancer = named(work, &server.balancer)?;
    let name = balancer.name_of(&server.server);
    let expected = format!("server {name} with the word `backup` in the balancer's configuration");
    match balancer.read(&server.server).await {
        Ok(reading) if reading.spare => Ok(Precheck::Ready { captured: reading.admin.as_str().to_owned() }),
        // It would get its share of the users while members are in.
        Ok(_) => Ok(Precheck::Mismatch { expected, found: format!("{name} without it") }),
        Err(failure) if failure.code == HostCode::BalancerNoServer.as_str() => {
            Ok(Precheck::Mismatch { expected, found: failure.to_string() })
        }
        Err(failure) => Err(failure),
    }
}

/// Waits for the balancer's checks, without a limit of its own: nobody is taken out before the page is there.
pub(crate) async fn on(work: &Work, server: &MaintenanceServer) -> Result<String, Failure> {
    let reading = named(work, &server.balancer)?.admit(&server.server, Admin::Ready).await?;
    let told = if reading.checked { "" } else { "the balancer does not check this server" };
    Ok(told.to_owned())
}

pub(crate) async fn look_off(work: &Work, server: &MaintenanceServer) -> Result<Precheck, Failure> {
    let (balancer, before) = (named(work, &server.balancer)?, before(work)?);
    let reading = balancer.read(&server.server).await?;
    if reading.admin == before {
        let evidence = format!("{}: {reading}", balancer.name_of(&server.server));
        let done = Done { evidence, ..Done::default() };
        return Ok(Precheck::AlreadyDone(reading_back(work, done, before.as_str())));
    }
    Ok(Precheck::Ready { captured: reading.admin.as_str().to_owned() })
}

pub(crate) async fn off(work: &Work, server: &MaintenanceServer) -> Result<String, Failure> {
    let _reading = named(work, &server.balancer)?.admit(&server.server, before(work)?).await?;
    Ok(String::new())
}

impl Steps {
    pub(crate) async fn prove_answer(
        &self,
        work: &Work,
        server: &MaintenanceServer,
        turns_on: bool,
    ) -> Result<Postcheck, Failure> {
        let (balancer, before) = (named(work, &server.balancer)?, before(work)?);
        let reading = balancer.read(&server.server).await?;
        let evidence = format!("{}: {reading}", balancer.name_of(&server.server));
        if turns_on && reading.serves() {
            return Ok(Postcheck::Proven(self.attempt(work).done(evidence)?));
        }
        if !turns_on && reading.admin == before {
            let done = self.attempt(work).done(evidence)?;
            return Ok(Postcheck::Proven(reading_back(work, done, before.as_str())));
        }
        Ok(Postcheck::NotYet(evidence))
    }
}
