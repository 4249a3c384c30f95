//! The self-test's site and pool in IIS, and what it does with a site, a pool or a service.

use super::{
    iis,
    parts::{PartNames, PresentParts},
    start_types, told,
};
use crate::{HostCode, service_state::ServiceState};
use lockkeeper_agent::host::Failure;
use lockkeeper_database::self_test::{ScratchNames, left_behind, unexpected};
use std::{net::TcpListener, path::Path};

/// Starts and stops parts, and switches their automatic start, as the steps of a profile do. They are stopped afterwards.
pub async fn exercise(parts: &PresentParts) -> Result<(), Failure> {
    parts.start().await?;
    if !matches!(parts.state().await, ServiceState::Running { .. }) {
        return Err(unexpected(format!("not running after the start: {}", parts.told())));
    }
    for wanted in ["auto", "demand"] {
        start_types::write(parts, wanted).await?;
        let found = start_types::read(parts).await?;
        if found != wanted {
            return Err(unexpected(format!("the start type was set to {wanted}, and reads {found}")));
        }
    }
    parts.stop().await?;
    if !matches!(parts.state().await, ServiceState::Stopped { .. }) {
        return Err(unexpected(format!("not stopped after the stop: {}", parts.told())));
    }
    Ok(())
}

fn is_installed() -> bool {
    Path::new(&iis::appcmd()).exists()
}

/// Why IIS cannot be tried here, if that is so.
pub async fn obstacle() -> Option<&'static str> {
    if !is_installed() {
        return Some("IIS is not installed");
    }
    // Starting a site would start the web server, and with it everybody's sites.
    let web_server = PartNames { services: vec!["W3SVC".to_owned()], if_there: true, ..PartNames::default() };
    let web_server = web_server.find().await.ok().filter(|found| !found.services.is_empty())?;
    matches!(web_server.state().await, ServiceState::Stopped { .. }).then_some("the service W3SVC is stopped")
}

/// Creates a site with a pool of its own on a free port of the loopback address, and exercises both. `root` must not exist.
pub async fn try_out(names: &ScratchNames, root: &Path) -> Result<String, Failure> {
    let (name, appcmd) = (names.of("site"), iis::appcmd());
    std::fs::create_dir(root).map_err(super::files(root))?;
    let port = TcpListener::bind("127.0.0.1:0")
        .and_then(|free| free.local_addr())
        .map_err(|error| HostCode::ServiceNotStarted.failure(format!("there is no free port: {error}")))?
        .port();
    let (named, binding) = (format!("/name:{name}"), format!("/bindings:http/127.0.0.1:{port}:"));
    told(&[&appcmd, "add", "apppool", &named]).await?;
    told(&[&appcmd, "add", "site", &named, &binding, &format!("/physicalPath:{}", root.display())]).await?;
    iis::set("app", &format!("{name}/"), "applicationPool", &name).await?;
    let parts = PartNames { sites: vec![name.clone()], ..PartNames::default() }.find().await?;
    if parts.pools != [name.as_str()] {
        return Err(unexpected("the scratch site is not in its own pool, so nothing was stopped"));
    }
    // IIS starts a new site by itself.
    parts.stop().await?;
    exercise(&parts).await?;
    Ok("a site and its pool were started and stopped, and their automatic start was switched".to_owned())
}

/// The sites and pools of self-tests, as the kind and the name of each; the sites first.
async fn leftovers() -> Result<Vec<(&'static str, String)>, Failure> {
    let mut found = Vec::new();
    if is_installed() {
        for kind in ["site", "apppool"] {
            let names = iis::list(kind).await?.into_iter().map(|(name, _)| name);
            found.extend(names.filter(|name| ScratchNames::is_scratch(name)).map(|name| (kind, name)));
        }
    }
    Ok(found)
}

/// Deletes the sites and pools of all self-tests, and reads that back. Answers how many there were.
pub async fn remove_all() -> Result<usize, Failure> {
    let found = leftovers().await?;
    for (kind, name) in &found {
        let deleted = told(&[&iis::appcmd(), "delete", kind, &format!("/{kind}.name:{name}")]).await;
        deleted.map_err(|failure| left_behind(format!("{kind} {name} remains: {}", failure.message())))?;
    }
    match leftovers().await?.first() {
        Some((kind, name)) => Err(left_behind(format!("{kind} {name} remains"))),
        None => Ok(found.len()),
    }
}
