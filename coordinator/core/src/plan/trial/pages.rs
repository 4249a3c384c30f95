//! A few pages, as the running release and the new one answer them.

use crate::{plan::action::Probe, spec::trial::TrialSettings};
use serde::{Deserialize, Serialize};

/// One page. A status is none if there was no HTTP response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageStatus {
    /// Its path.
    pub path: String,
    /// From the running release.
    pub old: Option<u16>,
    /// From the new one, in the sandbox.
    pub new: Option<u16>,
}

impl PageStatus {
    /// Whether the running release answers it without a server error, so that there is something to compare with.
    pub fn works_today(&self) -> bool {
        self.old.is_some_and(|status| status < 500)
    }

    /// Whether it works today, and would not after the upgrade.
    pub fn is_broken(&self) -> bool {
        self.works_today() && self.new.is_none_or(|status| status >= 500)
    }

    /// One line.
    pub fn text(&self) -> String {
        let word = |status: Option<u16>| {
            status.map_or_else(|| "no response".to_owned(), |status| status.to_string())
        };
        let Self { path, old, new } = self;
        if self.works_today() {
            format!("page {path}: {} from the running release, {} from the new one", word(*old), word(*new))
        } else {
            format!("page {path} was not compared: {} from the running release", word(*old))
        }
    }
}

impl TrialSettings {
    /// The paths to compare.
    pub fn page_paths(&self) -> Vec<String> {
        self.pages.clone().unwrap_or_else(|| vec!["/".to_owned()])
    }
}

/// Scheme, host and port of the application, as its health check knows them.
pub fn origin(probes: &[Probe]) -> Option<String> {
    let (urls, ports): (Vec<&str>, Vec<&str>) =
        probes.iter().filter_map(Probe::address).partition(|address| address.contains("://"));
    let address = urls.into_iter().chain(ports).next()?;
    let (scheme, rest) = address.split_once("://").unwrap_or(("http", address));
    Some(format!("{scheme}://{}", rest.split(['/', '?', '#']).next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_page_that_works_today_can_break() {
        for (old, new, broken) in [
            (Some(200), Some(500), true),
            (Some(404), Some(503), true),
            (Some(302), None, true),
            (Some(200), Some(302), false),
            (Some(500), Some(500), false),
            (None, None, false),
        ] {
            assert_eq!(PageStatus { path: "/".into(), old, new }.is_broken(), broken, "{old:?} {new:?}");
        }
    }
}
