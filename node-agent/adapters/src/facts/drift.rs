//! Checks what people and configuration management may have changed: boot guards, balancers' files and schemas.

use super::Inspector;
use crate::{
    HostCode,
    balancer::open,
    clock,
    files::blocking,
    steps::engines::Engines,
    systemd::{self, Manager},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    cluster::BalancerSpec,
    compose::GUARD_UNIT,
    ids::MemberName,
    observe::{Drift, DriftQuery, SiteChange},
    plan::action::ServiceSpec,
    time::{BootTime, Millis},
};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// Whatever is not checked by then stays unknown.
const CHECK_WITHIN: Duration = Duration::from_secs(30);

/// The present epoch's last result. Checks run in the background, so that a slow database delays no health report.
#[derive(Clone, Default)]
pub(super) struct DriftWatch(Arc<Mutex<Watched>>);

#[derive(Default)]
struct Watched {
    epoch: String,
    /// When the epoch or the last check began.
    began: BootTime,
    last: Option<(BootTime, Drift)>,
}

impl DriftWatch {
    fn during(&self, epoch: &str) -> MutexGuard<'_, Watched> {
        // The value is whole after every statement.
        let mut watched = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if watched.epoch != epoch {
            *watched = Watched { epoch: epoch.to_owned(), began: clock::boot(), last: None };
        }
        watched
    }

    async fn check(self, query: DriftQuery, engines: Engines, me: MemberName) -> Drift {
        let (began, mut drift) = (clock::boot(), Drift { epoch: query.epoch.clone(), ..Drift::default() });
        let _in_time = tokio::time::timeout(CHECK_WITHIN, check(&query, &engines, &me, &mut drift)).await;
        let mut watched = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if watched.epoch == query.epoch && watched.last.as_ref().is_none_or(|(newest, _)| *newest <= began) {
            watched.last = Some((began, drift.clone()));
        }
        drift
    }
}

impl Inspector {
    /// Checks `now`, or else tells the last result and begins another check if that is due.
    pub(super) async fn drift(&self, query: &DriftQuery, now: bool) -> Option<Drift> {
        let watch = &self.drift;
        let check = || {
            watch.clone().check(
                query.clone(),
                self.steps.engines.for_one_look(),
                self.steps.settings.member.clone(),
            )
        };
        if now {
            return Some(Box::pin(check()).await);
        }
        let mut watched = watch.during(&query.epoch);
        if clock::boot().since(watched.began) >= query.every {
            watched.began = clock::boot();
            tokio::spawn(check());
        }
        watched.last.clone().map(|(began, drift)| drift.aged(clock::boot().since(began)))
    }
}

fn change(subject: &str, code: &str, text: String, remedy: String) -> SiteChange {
    SiteChange { subject: subject.to_owned(), code: code.to_owned(), text, remedy, age: Millis(0) }
}

async fn check(query: &DriftQuery, engines: &Engines, me: &MemberName, drift: &mut Drift) {
    let units = query.service.as_ref().map(systemd::units_of).unwrap_or_default();
    if !units.is_empty() && systemd::is_running() {
        let look = move || Ok(units.iter().filter_map(|unit| Manager::default().lacks_guard(unit)).collect());
        let bare: Vec<String> = blocking(look).await.unwrap_or_default();
        if let Some(first) = bare.first() {
            let text = format!("no boot guard runs before {}", bare.join(", "));
            let remedy = format!(
                "repeat lockkeeper setup; or on {me}, for each unit: lockkeeper guard enable {first}"
            );
            drift.changes.push(change(me.as_str(), SiteChange::GUARD_MISSING, text, remedy));
        }
    }
    if matches!(query.service, Some(ServiceSpec::Compose { .. })) && systemd::is_running() {
        let look = || Ok(Manager::default().show(GUARD_UNIT, "UnitFileState").ok());
        let shown = blocking(look).await.unwrap_or_default();
        if shown.is_some_and(|unit| !unit.all("UnitFileState").any(|state| state == "enabled")) {
            let text =
                format!("{GUARD_UNIT} is not enabled, so no boot guard runs before the containers start");
            let remedy = "repeat lockkeeper setup".to_owned();
            drift.changes.push(change(me.as_str(), SiteChange::GUARD_MISSING, text, remedy));
        }
    }
    for (name, spec) in &query.balancers {
        let Err(failure) = obeys(spec).await else { continue };
        let is = |code: HostCode| failure.code == code.as_str();
        if is(HostCode::NginxSetup) || is(HostCode::BalancerNoServer) {
            let text = format!("Lockkeeper can no longer drain its servers: {}", failure.message());
            drift.changes.push(change(name.as_str(), SiteChange::BALANCER_LOST, text, String::new()));
        } else if is(HostCode::HoldSetup) || is(HostCode::NginxTest) {
            drift.changes.push(change(name.as_str(), &failure.code, failure.message(), String::new()));
        }
    }
    for (name, database) in &query.databases {
        if let Ok(adapter) = engines.open(name, &database.spec)
            && let Ok(facts) = adapter.facts(&database.schema).await
        {
            drift.schemas.insert(name.clone(), facts.schema);
        }
    }
}

async fn obeys(spec: &BalancerSpec) -> Result<(), Failure> {
    open(&spec.kind)?.verify_setup(spec).await
}
