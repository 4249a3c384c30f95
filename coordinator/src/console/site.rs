//! The certificate that browsers see: the site's own, or one of the cluster's authority for this node's address and name.

use crate::{api::Api, limits, pki::console::ConsoleCertificate};
use lockkeeper_core::{observe::SettingProblem, rollout::people::CredentialKind, time::LogTime};
use lockkeeper_proto::{
    port::Group as _,
    transport::{Guests, SiteCertificate, Tls},
};
use std::{collections::BTreeSet, path::PathBuf, sync::Arc};
use tokio::sync::watch;
use tracing::warn;

pub struct CertificateSource {
    /// The site's own chain and key.
    pub own: Option<(PathBuf, PathBuf)>,
    /// The names in one that the agent issues.
    pub hosts: BTreeSet<String>,
    /// Where that one is kept.
    pub file: PathBuf,
    /// What is wrong with the site's own, for `doctor`.
    pub problem: watch::Sender<Option<SettingProblem>>,
}

/// Shows browsers a certificate, and the next one in time, until its task is ended.
pub async fn keep(api: Api, tls: Tls, source: CertificateSource) {
    let asked = api.clone();
    let guests: Guests = Arc::new(move || admits_guests(&asked));
    let show =
        |ConsoleCertificate { chain, key }| tls.show(SiteCertificate { chain, key, guests: guests.clone() });
    let mut issued = ConsoleCertificate::load(&source.file, &source.hosts);
    // Once it is shown it stays, also while a renewal has replaced only one of its files.
    let mut shows_own = false;
    loop {
        let now = LogTime(api.clock.wall_ms());
        if let Some((certificate, key)) = &source.own {
            let result = ConsoleCertificate::read(certificate, key).and_then(|own| {
                let expired = own.validity().is_some_and(|validity| validity.not_after < now);
                show(own).map_err(|error| {
                    format!("{} cannot be used with {}: {error}", certificate.display(), key.display())
                })?;
                shows_own = true;
                if expired { Err(format!("{} has expired", certificate.display())) } else { Ok(()) }
            });
            source.report(result.err());
        }
        if !shows_own {
            source.renew(&api, &mut issued, now);
            if let Some(mut issued) = issued.clone() {
                // With the root, so that a person can compare its fingerprint in a browser that does not know it.
                issued.chain.extend(api.keys.roots().pop());
                if let Err(error) = show(issued) {
                    warn!(%error, "the console has no certificate");
                }
            }
        }
        api.clock.sleep(limits::SITE_LOOK).await;
    }
}

/// The log is asked as well, because a link outlives a restart of all agents.
fn admits_guests(api: &Api) -> bool {
    let (now, state) = (api.clock.wall_ms(), api.group.follow().borrow().state.clone());
    let mut links =
        state.trust.credentials.values().filter(|credential| credential.kind == CredentialKind::Link);
    api.public_url.get().is_some()
        || api.guests.are_welcome(now)
        || links.any(|link| link.revoked.is_none() && now < link.expires.0)
}

impl CertificateSource {
    fn renew(&self, api: &Api, issued: &mut Option<ConsoleCertificate>, now: LogTime) {
        let Some(issuing) = api.keys.issuing() else { return };
        if issued.as_ref().is_some_and(|issued| issued.is_current(&issuing, now)) {
            return;
        }
        let new = ConsoleCertificate::issue(&issuing, &self.hosts, now);
        if let Err(error) = new.and_then(|new| issued.insert(new).save(&self.file, &self.hosts)) {
            warn!(%error, "cannot renew or save the console's certificate");
        }
    }

    fn report(&self, error: Option<String>) {
        let problem = error.map(|error| SettingProblem {
            code: "LK7141".to_owned(),
            text: format!("[console] certificate: {error}"),
            remedy: "fix the files; the agent reads them again every minute".to_owned(),
        });
        if self.problem.send_replace(problem.clone()) != problem
            && let Some(problem) = problem
        {
            warn!(code = problem.code, "{}", problem.text);
        }
    }
}
