//! A few pages, as the running release and the new one answer them. The trial compares them, and so does each member's health check.

use crate::{plan::action::Probe, spec::trial::TrialSettings, time::Millis};
use serde::{Deserialize, Serialize};

/// A page that takes so many times as long as before has failed, unless it comes within [`NEVER_SLOW`].
const SLOWER: u64 = 10;
const NEVER_SLOW: Millis = Millis::from_secs(10);

/// One page. A status is that after the redirects, and none if there was no HTTP response.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageStatus {
    pub path: String,
    pub old: Option<u16>,
    pub new: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_detail: Option<PageDetail>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_detail: Option<PageDetail>,
}

/// What a browser would notice of a page besides its status.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageDetail {
    /// Until the last answer of its redirects.
    pub took: Millis,
    pub loops: bool,
    /// The scripts and style sheets that it names.
    pub assets: u32,
    /// Those of them that have arrived, with a type that a browser accepts.
    pub loaded: u32,
    /// Those that have not.
    pub missing: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PageFault {
    /// It gets an error, or no answer.
    Status,
    Loops,
    /// Its scripts and style sheets are gone.
    Assets,
    Slow,
}

impl PageStatus {
    /// Whether the running release answers it without a server error, so that there is something to compare with.
    pub fn works_today(&self) -> bool {
        self.old.is_some_and(|status| status < 500)
    }

    /// Whether the running release shows a page here. A refusal or a redirect may come without the application's code.
    pub fn is_tested(&self) -> bool {
        self.old.is_some_and(|status| (200..300).contains(&status))
    }

    /// Only what the running release has answered.
    #[must_use]
    pub fn before(&self) -> Self {
        Self { new: None, new_detail: None, ..self.clone() }
    }

    /// The longest time that the new release may take.
    pub fn time_limit(&self) -> Millis {
        Millis(self.old_detail.as_ref().map_or(0, |old| old.took.0.saturating_mul(SLOWER))).max(NEVER_SLOW)
    }

    /// How it works today, and would not after the upgrade.
    pub fn fault(&self) -> Option<PageFault> {
        let worst = if self.is_tested() { 400 } else { 500 };
        if self.works_today() && self.new.is_none_or(|status| status >= worst) {
            return Some(PageFault::Status);
        }
        let (old, new) =
            self.old_detail.as_ref().zip(self.new_detail.as_ref()).filter(|_| self.is_tested())?;
        // Where a proxy delivers some of them, the member lacks them today too; `rollout::usage` asks the proxy.
        let lost = if old.missing == 0 { new.missing > 0 } else { new.loaded == 0 && new.missing > 0 };
        if new.loops {
            Some(PageFault::Loops)
        } else if (old.loaded > 0 && lost) || (old.assets > 0 && new.assets == 0 && self.new < Some(300)) {
            Some(PageFault::Assets)
        } else {
            (new.took > self.time_limit()).then_some(PageFault::Slow)
        }
    }

    pub fn is_broken(&self) -> bool {
        self.fault().is_some()
    }

    pub fn text(&self) -> String {
        self.text_of("the running release", "the new one")
    }

    /// The same with other words for who has answered first, and who now.
    pub fn text_of(&self, first: &str, second: &str) -> String {
        let word = |status: Option<u16>| {
            status.map_or_else(|| "no response".to_owned(), |status| status.to_string())
        };
        let (path, old, new) = (&self.path, word(self.old), word(self.new));
        let [before, now] =
            [&self.old_detail, &self.new_detail].map(|detail| detail.clone().unwrap_or_default());
        match self.fault() {
            Some(PageFault::Loops) => {
                format!("page {path} works with {first}, and redirects without end with {second}")
            }
            Some(PageFault::Assets) => format!(
                "page {path} has lost scripts or style sheets: {} of {} loaded with {first}, {} of {} with {second}",
                before.loaded, before.assets, now.loaded, now.assets
            ),
            Some(PageFault::Slow) => {
                format!("page {path} took {} with {first}, and {} with {second}", before.took, now.took)
            }
            None if !self.is_tested() => format!("page {path} tests nothing: {old} from {first}"),
            Some(PageFault::Status) | None => {
                format!("page {path}: {old} from {first}, {new} from {second}")
            }
        }
    }
}

/// Says so if no page shows that the release works.
pub fn untested(pages: &[PageStatus]) -> Option<&'static str> {
    (!pages.iter().any(PageStatus::is_tested)).then_some(
        "warning: no page was tested, so a release whose pages fail would pass; name one that needs no login in trial.pages",
    )
}

impl TrialSettings {
    /// The paths to compare. By default they are `/` and the first directory of the health check's URL, where an application
    /// below a path has its start page.
    pub fn page_paths(&self, probes: &[Probe]) -> Vec<String> {
        let directory = || {
            let path = probes
                .iter()
                .filter_map(Probe::address)
                .find_map(|url| url.split_once("://")?.1.split_once('/'))?
                .1;
            let (first, _) = path.split(['?', '#']).next()?.split_once('/')?;
            Some(format!("/{first}/"))
        };
        self.pages.clone().unwrap_or_else(|| ["/".to_owned()].into_iter().chain(directory()).collect())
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
    use super::{PageFault::*, *};

    #[test]
    fn only_a_page_that_works_today_can_break() {
        for (old, new, broken) in [
            (Some(200), Some(500), true),
            (Some(200), Some(400), true),
            (Some(200), Some(404), true),
            (Some(404), Some(503), true),
            (Some(302), None, true),
            (Some(401), Some(403), false),
            (Some(200), Some(302), false),
            (Some(500), Some(500), false),
            (None, None, false),
        ] {
            let page = PageStatus { old, new, ..PageStatus::default() };
            assert_eq!(page.is_broken(), broken, "{old:?} {new:?}");
            assert_eq!(untested(&[page]).is_none(), old == Some(200));
        }
    }

    #[test]
    fn a_page_fails_in_the_ways_that_a_browser_shows() {
        let with = |assets, loaded, missing| PageDetail { assets, loaded, missing, ..PageDetail::default() };
        let taking = |ms| PageDetail { took: Millis(ms), ..PageDetail::default() };
        for (old, new, fault) in [
            (taking(0), PageDetail { loops: true, ..taking(0) }, Some(Loops)),
            (taking(5), taking(9_000), None),
            (taking(5), taking(45_000), Some(Slow)),
            (taking(6_000), taking(45_000), None),
            (with(3, 3, 0), with(3, 2, 1), Some(Assets)),
            (with(3, 3, 0), with(0, 0, 0), Some(Assets)),
            (with(3, 3, 0), with(1, 1, 0), None),
            (with(3, 3, 0), with(2, 0, 0), None),
            (with(3, 0, 3), with(4, 0, 4), None),
            (with(3, 2, 1), with(4, 2, 2), None),
            (with(3, 2, 1), with(3, 0, 3), Some(Assets)),
        ] {
            let (old_detail, new_detail) = (Some(old), Some(new));
            let page =
                PageStatus { path: "/".into(), old: Some(200), new: Some(200), old_detail, new_detail };
            assert_eq!(page.fault(), fault, "{page:?}");
        }
    }

    #[test]
    fn an_application_below_a_path_is_asked_for_that_path() {
        for (address, paths) in [
            ("http://n1:8000/jupyter/hub/health", &["/", "/jupyter/"][..]),
            ("http://n1/shop/", &["/", "/shop/"]),
            ("http://n1/health?of=a/b", &["/"]),
            ("n1:8000", &["/"]),
        ] {
            let probes = [Probe::Tcp { address: address.into(), timeout: Millis(1) }];
            assert_eq!(TrialSettings::default().page_paths(&probes), paths);
        }
    }
}
