//! The maintenance steps of a balancer that holds requests.

use super::{answer, hold_watch};
use crate::{
    HostCode,
    balancer::{
        Admin, Balancer as _, Haproxy, Nginx, admit,
        gate::{CAPACITY_MAX, Gate, Opening},
        hold::{self, Saved, uploads},
        open,
    },
    spawn::spool::{read_optional, write_json},
    steps::{Steps, reading_back},
};
use lockkeeper_agent::host::{Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    plan::action::MaintenanceServer,
    rollout::hold::{FIGURES, HoldFigures, OPEN},
    spec::{BalancerSpec, Hold},
};

/// What is captured of nginx, which has a gate only during a rollout.
const NO_GATE: &str = "no gate";

pub(super) enum HoldingBalancer {
    Haproxy(Haproxy),
    Nginx(Box<Nginx>),
}

impl HoldingBalancer {
    pub(super) fn of(spec: &BalancerSpec) -> Result<(Self, Hold), Failure> {
        let balancer = open(&spec.kind)?;
        match (balancer.as_kind::<Haproxy>(), balancer.as_kind::<Nginx>(), spec.hold) {
            (Some(haproxy), _, Some(hold)) => Ok((Self::Haproxy(haproxy.clone()), hold)),
            (_, Some(nginx), Some(hold)) => Ok((Self::Nginx(nginx.clone().into()), hold)),
            _ => Err(HostCode::HoldSetup.failure("this balancer cannot hold requests")),
        }
    }
}

/// The balancer of a maintenance step, if it holds requests.
pub(crate) fn spec<'a>(work: &'a Work, server: &MaintenanceServer) -> Option<&'a BalancerSpec> {
    work.targets.balancers.get(&server.balancer).filter(|spec| spec.hold.is_some())
}

fn id(work: &Work) -> &str {
    work.inputs.get(OPEN).map_or("", String::as_str)
}

pub(crate) async fn look_on(
    work: &Work,
    server: &MaintenanceServer,
    spec: &BalancerSpec,
) -> Result<Precheck, Failure> {
    let (HoldingBalancer::Haproxy(haproxy), hold) = HoldingBalancer::of(spec)? else {
        return Ok(Precheck::Ready { captured: NO_GATE.to_owned() });
    };
    match hold::setup::check(&haproxy, spec, hold).await {
        Err(failure) if failure.code == HostCode::HoldSetup.as_str() => {
            return Ok(Precheck::Refused(failure));
        }
        checked => checked?,
    };
    Ok(match answer::look_on(work, server).await? {
        Precheck::Ready { .. } => Precheck::Ready { captured: Saved::of(&haproxy, spec).await?.to_string() },
        other => other,
    })
}

/// What is to be restored. Without a captured value: both servers off, the limits as they are.
async fn before(work: &Work, haproxy: &Haproxy, spec: &BalancerSpec) -> Result<Saved, Failure> {
    if let Some(captured) = &work.captured {
        return Saved::parse(captured);
    }
    let mut saved = Saved::of(haproxy, spec).await?;
    saved.states.iter_mut().for_each(|(_, state)| *state = Admin::Maint);
    Ok(saved)
}

pub(super) async fn switch_on(haproxy: &Haproxy, spec: &BalancerSpec, gate: &Gate) -> Result<(), Failure> {
    uploads::switch_on(haproxy, gate).await?;
    admit::admit_at_once(haproxy, Hold::SERVER).await?;
    if let Some(server) = &spec.maintenance {
        haproxy.admit(server, Admin::Ready).await?;
    }
    Ok(())
}

impl Steps {
    pub(crate) async fn hold_on(
        &self,
        work: &Work,
        server: &MaintenanceServer,
        spec: &BalancerSpec,
    ) -> Result<String, Failure> {
        let ((holding, hold), settings) = (HoldingBalancer::of(spec)?, &self.settings);
        let directory = settings.data_dir.join("hold");
        let opening = Opening { id: id(work).to_owned(), round: work.token, hold, directory };
        match holding {
            HoldingBalancer::Nginx(nginx) => nginx.open_gate(&settings.program, opening).await?,
            HoldingBalancer::Haproxy(haproxy) => {
                let gate = uploads::gate(&settings.data_dir, &server.balancer);
                if let Some(members) = uploads::members(&haproxy, spec).await
                    && let Err(failure) = gate.open(&settings.program, opening, members, CAPACITY_MAX).await
                {
                    tracing::warn!(%failure, "without the gate, large requests get 503 during the outage");
                }
                switch_on(&haproxy, spec, &gate).await?;
            }
        }
        Ok(String::new())
    }

    pub(crate) async fn prove_hold_on(&self, work: &Work, spec: &BalancerSpec) -> Result<Postcheck, Failure> {
        let (holding, hold) = HoldingBalancer::of(spec)?;
        let holds = match holding {
            HoldingBalancer::Nginx(nginx) => nginx.has_gate().await?,
            HoldingBalancer::Haproxy(haproxy) => haproxy.read(Hold::SERVER).await?.serves(),
        };
        if !holds {
            return Ok(Postcheck::Refuted(
                HostCode::BalancerReadBack.failure("the hold was switched on, but is off"),
            ));
        }
        Ok(Postcheck::Proven(
            self.attempt(work).done(format!("requests will wait for up to {}", hold.budget))?,
        ))
    }

    pub(crate) async fn hold_off(
        &self,
        work: &Work,
        server: &MaintenanceServer,
        spec: &BalancerSpec,
    ) -> Result<String, Failure> {
        let figures = match HoldingBalancer::of(spec)? {
            (HoldingBalancer::Nginx(nginx), _) => nginx.close_gate().await?,
            (HoldingBalancer::Haproxy(haproxy), hold) => {
                let saved = before(work, &haproxy, spec).await?;
                // HAProxy counts the gate's requests too.
                let gate = uploads::gate(&self.settings.data_dir, &server.balancer);
                let (released, closed) = tokio::join!(hold::release(&haproxy, &saved, hold), gate.close());
                released.and(closed)?;
                for (server, state) in &saved.states {
                    haproxy.set(server, *state).await?;
                }
                uploads::switch_off(&haproxy).await?;
                let file = hold_watch::file(&self.settings.data_dir, &server.balancer);
                hold_watch::figures(&file, id(work), &haproxy, spec).await
            }
        };
        write_json(&self.attempt(work).file("hold.json"), &figures)?;
        Ok(figures.map_or_else(
            || "the held requests were not counted".to_owned(),
            |figures| format!("requests: {figures}"),
        ))
    }

    pub(crate) async fn prove_hold_off(
        &self,
        work: &Work,
        spec: &BalancerSpec,
    ) -> Result<Postcheck, Failure> {
        let now = match HoldingBalancer::of(spec)?.0 {
            HoldingBalancer::Nginx(nginx) => {
                if nginx.has_gate().await? { "gate" } else { NO_GATE }.to_owned()
            }
            HoldingBalancer::Haproxy(haproxy) => {
                before(work, &haproxy, spec).await?.read_again(&haproxy).await?.to_string()
            }
        };
        let attempt = self.attempt(work);
        let figures: Option<HoldFigures> = read_optional(&attempt.file("hold.json"))?.flatten();
        let mut done = reading_back(work, attempt.done(now.clone())?, &now);
        done.outputs
            .insert(format!("{FIGURES}{}", work.step.0), serde_json::to_string(&figures).unwrap_or_default());
        Ok(Postcheck::Proven(done))
    }
}
