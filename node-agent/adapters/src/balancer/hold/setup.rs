//! Whether a backend can hold requests. The runtime API shows its servers; the other lines are only in HAProxy's files.

use super::uploads;
use crate::{
    HostCode,
    balancer::{Haproxy, haproxy::answer::Stat},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::spec::{BalancerSpec, Hold};
use lockkeeper_setup::haproxy::{Backend, RETRY_AFTER_LINE, SERVER_LINE, names_retry_after, oldest_first};

/// Fails with the lines that are missing. Otherwise returns what was verified, and warnings.
pub async fn check(
    haproxy: &Haproxy,
    spec: &BalancerSpec,
    hold: Hold,
) -> Result<(String, Vec<String>), Failure> {
    let (stat, seconds) = (haproxy.stat().await?, hold.configured_seconds());
    let files = haproxy.files().await.unwrap_or_default();
    let configuration: Vec<String> = files.into_iter().map(|(_, text)| text).collect();
    let settings = Backend::of(&configuration, haproxy.backend());
    let mut missing = Vec::new();
    if stat.text(Stat::BACKEND, "mode") != "http" {
        missing.push("`mode http`".to_owned());
    }
    let is_later = |page: &&String| (1..stat.count(Hold::SERVER, "sid")).contains(&stat.count(page, "sid"));
    if stat.text(Hold::SERVER, "bck") != "1" || haproxy.read(Hold::SERVER).await?.checked {
        missing.push(format!("`{SERVER_LINE}`"));
    } else if let Some(page) = spec.maintenance.iter().find(is_later) {
        missing.push(format!("`{SERVER_LINE}` before server {page}"));
    }
    let version = haproxy.info("Version").await?;
    let unseen = Backend::unseen(seconds, &version);
    match &settings {
        Some(settings) => missing.extend(settings.missing(seconds, &version)),
        None if !missing.is_empty() => missing.extend(unseen.iter().cloned()),
        None => {}
    }
    let lacks_retry_after =
        spec.maintenance.is_none() && !names_retry_after(&configuration, haproxy.backend());
    if !missing.is_empty() {
        missing.extend(lacks_retry_after.then(|| format!("`{RETRY_AFTER_LINE}`")));
        if !configuration.iter().any(|text| text.contains("set-priority-class")) {
            missing.push(format!("`{}`", oldest_first(haproxy.backend())));
        }
        let offer = if hold.auto { "; lockkeeper setup adds them" } else { "" };
        let text =
            format!("to hold requests, backend {} needs: {}{offer}", haproxy.backend(), missing.join(", "));
        return Err(HostCode::HoldSetup.failure(text));
    }
    let mut warnings = settings.as_ref().map(|settings| settings.warnings(seconds)).unwrap_or_default();
    if lacks_retry_after && settings.is_some() {
        warnings.push(format!(
            "no line adds Retry-After to the 503 that ends a hold; write `{RETRY_AFTER_LINE}`"
        ));
    }
    let needed = stat.count(Stat::BACKEND, "rate") * hold.budget.0.div_ceil(1000);
    if let Some(limit) = haproxy.info("Maxconn").await?.parse().ok().filter(|limit: &u64| *limit < needed) {
        warnings.push(format!(
            "at the present rate a hold needs {needed} connections, but HAProxy's maxconn is {limit}"
        ));
    }
    let seen = match settings {
        Some(_) if uploads::members(haproxy, spec).await.is_some() => "it can hold requests".to_owned(),
        Some(_) if uploads::has_lines(haproxy).await? => {
            "it can hold requests, but large ones get 503".to_owned()
        }
        Some(_) => "it can hold requests, but large ones are ended; lockkeeper setup adds the lines for them"
            .to_owned(),
        None => format!(
            "it has the hold server; only an executor on HAProxy's host can verify {}",
            unseen.join(", ")
        ),
    };
    Ok((seen, warnings))
}
