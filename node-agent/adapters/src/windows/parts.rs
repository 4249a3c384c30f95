//! The sites, pools and services that an application consists of on this server, found by their names.

use super::{
    SC, aliases, application,
    iis::{self, IisApplication},
    same, services,
};
use crate::{HostCode, service_state::ServiceState};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{plan::action::WindowsService, time::Millis};

/// The web server's own service.
const WEB_SERVER: &str = "W3SVC";

/// How long each part may take: IIS gives a pool 90 s.
const WAIT: Millis = Millis::from_secs(120);

/// What people call the parts. Every name may be several: `Old Name|New Name`.
#[derive(Debug, Clone, Default)]
pub struct PartNames {
    /// Whole sites, with the pools of all their applications.
    pub sites: Vec<String>,
    /// `SITE/PATH`: the pools of this application and of those below it. Its site goes on serving others.
    pub applications: Vec<String>,
    /// By the key name, or by the one that is shown.
    pub services: Vec<String>,
    /// What is not there is left out, and no mistake.
    pub if_there: bool,
}

/// What is there of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PresentParts {
    pub sites: Vec<String>,
    pub pools: Vec<String>,
    /// Key names of services.
    pub services: Vec<String>,
    /// IIS knows no state of its sites.
    unknown: bool,
}

fn add(list: &mut Vec<String>, name: &str) {
    if !list.iter().any(|other| same(other, name)) {
        list.push(name.to_owned());
    }
}

/// Whether an application is `outer`, or below it.
fn lies_in(application: &IisApplication, outer: &str) -> bool {
    let (name, outer) = (application.name.to_lowercase(), outer.trim_end_matches('/').to_lowercase());
    name.strip_prefix(&outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The pools of what lies in these places. One that serves others too would take them down with it.
fn pools(all: &[IisApplication], places: &[&str]) -> Result<Vec<String>, Failure> {
    let (ours, others): (Vec<_>, Vec<_>) =
        all.iter().partition(|application| places.iter().any(|place| lies_in(application, place)));
    let mut pools = Vec::new();
    for IisApplication { name, pool } in ours {
        if let Some(other) = others.iter().find(|other| same(&other.pool, pool)) {
            let text = format!("the pool {pool:?} of {name:?} serves {:?} too", other.name);
            return Err(HostCode::PartUnknown.failure(text));
        }
        add(&mut pools, pool);
    }
    Ok(pools)
}

impl PartNames {
    pub async fn find(&self) -> Result<PresentParts, Failure> {
        if self.sites.is_empty() && self.applications.is_empty() && self.services.is_empty() {
            // Of nothing it would be true that all of it is stopped.
            return Err(HostCode::PartUnknown.failure("no site, no application and no service is named"));
        }
        let mut parts = PresentParts::default();
        if !(self.sites.is_empty() && self.applications.is_empty()) {
            self.find_in_iis(&mut parts).await?;
        }
        for name in &self.services {
            let mut found = false;
            for alias in aliases(name) {
                if let Some(key) = services::key(alias).await? {
                    found = true;
                    add(&mut parts.services, &key);
                }
            }
            if !found && !self.if_there {
                return Err(HostCode::PartUnknown.failure(format!("there is no service {name:?}")));
            }
        }
        Ok(parts)
    }

    async fn find_in_iis(&self, parts: &mut PresentParts) -> Result<(), Failure> {
        let (sites, all) = (iis::sites().await?, iis::applications().await?);
        parts.unknown = sites.iter().any(|site| site.state == "Unknown");
        for name in &self.sites {
            let there: Vec<_> = aliases(name).filter_map(|alias| iis::named(&sites, alias).ok()).collect();
            if there.is_empty() && !self.if_there {
                return Err(iis::no_site(&sites, name));
            }
            there.iter().for_each(|site| add(&mut parts.sites, &site.name));
        }
        let mut places: Vec<&str> = parts.sites.iter().map(String::as_str).collect();
        for name in &self.applications {
            let is_there = |alias| all.iter().any(|application| lies_in(application, alias));
            if !aliases(name).any(is_there) && !self.if_there {
                return Err(HostCode::PartUnknown.failure(format!("IIS has no application {name:?}")));
            }
            places.extend(aliases(name));
        }
        parts.pools = pools(&all, &places)?;
        Ok(())
    }
}

fn service(sites: &[String], pools: &[String], services: &[String]) -> WindowsService {
    WindowsService {
        sc: vec![SC.to_owned()],
        appcmd: vec![iis::appcmd()],
        sites: sites.to_vec(),
        pools: pools.to_vec(),
        services: services.to_vec(),
        wait: WAIT,
        log: String::new(),
    }
}

fn web_server() -> WindowsService {
    service(&[], &[], &[WEB_SERVER.to_owned()])
}

impl PresentParts {
    /// For people; empty if nothing is there.
    pub fn told(&self) -> String {
        let all = service(&self.sites, &self.pools, &self.services);
        application::parts(&all).iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }

    /// Whether nothing of IIS can run, as after a boot at which the boot guard refused the web server.
    pub async fn is_web_server_stopped(&self) -> bool {
        self.unknown && matches!(application::state(&web_server()).await, ServiceState::Stopped { .. })
    }

    /// Those that may run.
    async fn live(&self) -> WindowsService {
        if self.is_web_server_stopped().await {
            service(&[], &[], &self.services)
        } else {
            service(&self.sites, &self.pools, &self.services)
        }
    }

    /// Stopped only if all of them are.
    pub async fn state(&self) -> ServiceState {
        application::state(&self.live().await).await
    }

    /// Sites, then pools, then services.
    pub async fn stop(&self) -> Result<(), Failure> {
        application::stop(&self.live().await).await
    }

    /// Without the disabled services.
    pub async fn enabled(&self) -> Result<Self, Failure> {
        let mut enabled = Vec::new();
        for key in &self.services {
            if services::start_type(key).await? != "disabled" {
                enabled.push(key.clone());
            }
        }
        Ok(Self { services: enabled, ..self.clone() })
    }

    /// In the opposite order to [`Self::stop`]. A disabled service stays off, as at a boot.
    pub async fn start(&self) -> Result<(), Failure> {
        let enabled = self.enabled().await?;
        if self.is_web_server_stopped().await {
            application::start(&web_server()).await?;
        }
        application::start(&service(&self.sites, &self.pools, &enabled.services)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> Vec<IisApplication> {
        let all = [
            ("Web/", "Default"),
            ("Web/App", "App"),
            ("Web/App/api", "Api"),
            ("Web/Apple", "Apple"),
            ("Web2/", "Apple"),
        ];
        all.map(|(name, pool)| IisApplication { name: name.into(), pool: pool.into() }).into()
    }

    #[test]
    fn an_application_has_the_pools_of_those_below_it_and_no_others() {
        assert_eq!(pools(&all(), &["web/app"]).unwrap(), ["App", "Api"]);
        assert_eq!(pools(&all(), &["Web/Ap"]).unwrap(), [""; 0]);
        assert_eq!(pools(&all(), &["Web", "Web2"]).unwrap(), ["Default", "App", "Api", "Apple"]);
    }

    #[test]
    fn a_pool_that_serves_others_is_refused() {
        let refused = pools(&all(), &["Web"]).unwrap_err();
        assert!(refused.code == "LK5104" && refused.text.contains("\"Web2/\" too"), "{refused}");
    }
}
