//! A release directory that each member builds from a vendor's archive and from the release in use.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How. All paths without a leading `/` are relative to an installation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assembly {
    /// The link to the release in use.
    pub link: String,
    /// The archive of the release in use. It tells the site's edits from the vendor's.
    pub previous: String,
    /// A directory whose files are put into the result last; empty: none.
    pub additions: String,
    /// Where a top directory of the archive goes, or with `*.ENDING` a file at the top of the additions.
    pub places: BTreeMap<String, String>,
    /// Directories of modules, each with the web archive into which they are installed.
    pub modules: BTreeMap<String, String>,
    /// Installs a module. It is followed by the module, the web archive and `options`.
    pub tool: Vec<String>,
    /// See `tool`.
    pub options: Vec<String>,
    /// Paths and ids of modules that the new release does not get.
    pub omit: Vec<String>,
    /// A properties file; empty: none.
    pub settings: String,
    /// What it must say in the new release.
    pub values: BTreeMap<String, String>,
    /// Paths that are not copied, because the releases share them.
    pub data: Vec<String>,
}

/// What the new release gets at one path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Take {
    Nothing,
    /// The file of the release in use.
    Site,
    /// The file of the new archive.
    Vendor,
    /// Both have changed it.
    Merge,
}

impl Take {
    /// Decides by the contents of the `old` archive, the `new` one and the `site`. `has_directory`: the site has the directory of the
    /// path, so a file that it lacks there was left out on purpose.
    pub fn of<T: PartialEq>(old: Option<T>, new: Option<T>, site: Option<T>, has_directory: bool) -> Self {
        match (&new, &site) {
            (None, None) => Self::Nothing,
            (None, Some(_)) if site == old => Self::Nothing,
            (None, Some(_)) => Self::Site,
            (Some(_), None) if old.is_some() && has_directory => Self::Nothing,
            (Some(_), None) => Self::Vendor,
            _ if new == old || new == site => Self::Site,
            _ if site == old => Self::Vendor,
            _ => Self::Merge,
        }
    }
}

impl Assembly {
    /// Where a path of an archive or of the additions goes.
    pub fn place(&self, path: &str) -> String {
        let placed = match path.split_once('/') {
            Some((top, rest)) => self.places.get(top).map(|place| format!("{place}/{rest}")),
            None => path.rsplit_once('.').and_then(|(_, ending)| {
                Some(format!("{}/{path}", self.places.get(&format!("*.{}", ending.to_lowercase()))?))
            }),
        };
        placed.unwrap_or_else(|| path.to_owned())
    }

    /// Whether the additions take the place of this file of the site. They are the whole list of its modules.
    pub fn is_superseded(&self, path: &str) -> bool {
        fn top(path: &str) -> &str {
            path.split('/').next().unwrap_or_default()
        }
        let loose = self.places.iter().filter(|(from, _)| from.starts_with("*.")).map(|(_, place)| place);
        !self.additions.is_empty() && loose.chain(self.modules.keys()).any(|place| top(place) == top(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_is_never_dropped_and_a_new_file_never_overwritten() {
        let (a, b, c) = (Some('a'), Some('b'), Some('c'));
        for (old, new, site, take) in [
            (a, a, a, Take::Site),
            (a, b, a, Take::Vendor),
            (a, a, c, Take::Site),
            (a, b, b, Take::Site),
            (a, b, c, Take::Merge),
            (None, b, c, Take::Merge),
            (None, b, None, Take::Vendor),
            (None, None, c, Take::Site),
            (a, None, a, Take::Nothing),
            (a, None, c, Take::Site),
            (a, b, None, Take::Nothing),
        ] {
            assert_eq!(Take::of(old, new, site, true), take, "{old:?} {new:?} {site:?}");
        }
        assert_eq!(Take::of(a, a, None, false), Take::Vendor);
    }
}
