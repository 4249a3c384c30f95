//! The profiles there are: the built-in ones and those an operator added.

use super::{Profile, read_profile};
use crate::{
    fault::{Fault, FaultCode, Report},
    ids::{Digest, ProfileName},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

// Beside the profiles, so that no product has a name in this code.
#[path = "../../profiles/built_in.rs"]
mod built_in;

/// The built-in profiles as (file name, whole text).
pub static BUILT_IN: LazyLock<[(&str, &str); built_in::FILES.len()]> = LazyLock::new(|| {
    built_in::FILES.map(|(file, text)| (file, &*super::include::expand(text, &built_in::PARTS).leak()))
});

/// Ends the name of a built-in profile that replaces the one without it.
const SUCCESSOR_SUFFIX: &str = "-v2";

/// Whether a built-in profile of this name was added in 0.3.0.
fn is_new(name: &ProfileName) -> bool {
    is_successor(name) || built_in::ADDED.contains(&name.as_str())
}

/// Whether this is the name of a profile that replaces another.
pub(crate) fn is_successor(name: &ProfileName) -> bool {
    name.as_str().ends_with(SUCCESSOR_SUFFIX)
}

/// The digest by which plans, trials and timings refer to the profile with this text.
pub(super) fn digest(text: &str) -> Digest {
    let digest = Digest::of(text.as_bytes());
    let edit = built_in::COMPATIBLE_EDITS.iter().find(|(edited, _)| *edited == digest.0);
    edit.map_or(digest, |(_, released)| Digest((*released).to_owned()))
}

/// Read once: every agent asks for them whenever it looks at its cluster.
static READ: LazyLock<ProfileCatalog> = LazyLock::new(|| {
    // A built-in profile that does not read is a mistake in this crate; the test `every_built_in_profile_reads` fails
    // then, so that no build of it is ever shipped.
    let read = BUILT_IN.iter().filter_map(|(file, text)| read_profile(file, text).ok());
    let profiles = read.map(|profile| (profile.name.clone(), Arc::new(profile))).collect();
    ProfileCatalog { profiles, own: None }
});

#[derive(Debug, Clone, PartialEq)]
pub struct ProfileCatalog {
    profiles: BTreeMap<ProfileName, Arc<Profile>>,
    /// The one that was added.
    own: Option<ProfileName>,
}

impl ProfileCatalog {
    pub fn built_in() -> Self {
        READ.clone()
    }

    /// Adds a profile from its text. A name that is already there is refused: nobody shall believe in one profile
    /// and get another. One that was built in later gives way, because a site may have used its name first.
    pub fn add(&mut self, file: &str, text: &str) -> Result<ProfileName, Report> {
        let profile = read_profile(file, text)?;
        let name = profile.name.clone();
        let gives_way = is_new(&name) && self.own.as_ref() != Some(&name);
        if self.profiles.contains_key(&name) && !gives_way {
            return Err(Report::one(
                Fault::new(FaultCode::DuplicateName, format!("there are two profiles named {name}"))
                    .found(file)
                    .help("give the profile another name"),
            ));
        }
        self.profiles.insert(name.clone(), Arc::new(profile));
        self.own = Some(name.clone());
        Ok(name)
    }

    /// The profile that was added to the built-in ones. Who gave it means it, so a cluster file must name it.
    pub fn own(&self) -> Option<&ProfileName> {
        self.own.as_ref()
    }

    pub fn get(&self, name: &ProfileName) -> Option<&Profile> {
        self.profiles.get(name).map(Arc::as_ref)
    }

    /// The profile by which a stored cluster's version, schema and service are read. For a removed one that is its successor,
    /// which reads them from the same parameters. Never plan with it: its steps differ.
    pub fn for_observing(&self, name: &ProfileName) -> Option<&Profile> {
        self.get(name).or_else(|| self.get(Self::successor(name)?))
    }

    /// What to write instead of a built-in profile that was removed. None for any other name.
    pub fn removed(name: &ProfileName) -> Option<Fault> {
        let successor = Self::successor(name)?;
        let help = format!(
            "finish or roll back any active rollout; then write profile = \"{successor}\", make the changes that \
             lockkeeper explain LK1330 lists, and apply the cluster file"
        );
        Some(Fault::new(FaultCode::Removed, format!("the profile {name} was removed")).help(help))
    }

    fn successor(name: &ProfileName) -> Option<&'static ProfileName> {
        READ.profiles.keys().find(|next| next.as_str().strip_suffix(SUCCESSOR_SUFFIX) == Some(name.as_str()))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Profile> {
        self.profiles.values().map(Arc::as_ref)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_built_in_profile_reads() {
        for (file, text) in *BUILT_IN {
            if let Err(report) = read_profile(file, text) {
                panic!("{report}");
            }
        }
        assert_eq!(ProfileCatalog::built_in().iter().count(), BUILT_IN.len());
    }
}
