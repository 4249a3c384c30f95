//! Directories that all members must share.

use super::{Finding, FindingVerdict, Looks, code};
use crate::{
    cluster::ClusterSpec,
    ids::MemberName,
    observe::{APPLICATION, DirectoryFacts},
    plan::trial::{Trial, TrialHistory},
    profile::{
        Profile,
        resolve::{TemplateScope, Versions},
    },
    rollout::files::CARRIED_MAX,
    version::Version,
};
use std::collections::BTreeSet;

/// Those that a member is asked about. A path with a version in it needs `to`.
pub(super) fn paths(
    profile: &Profile,
    spec: &ClusterSpec,
    member: &MemberName,
    to: Option<&Version>,
) -> Vec<String> {
    let scope = TemplateScope::new(profile, spec).of_member(member);
    let scope = to.map_or(scope, |to| scope.with_versions(Versions { from: to, to, version: to }));
    let paths = profile.shared.iter().filter(|_| !scope.is_worker());
    paths.flat_map(|path| scope.list(std::slice::from_ref(path))).flatten().collect()
}

/// Those in which the migration has changed too much in a trial. Members are asked about them too, for the plan that it vouches for.
pub fn too_large(trial: &Trial) -> &[String] {
    trial.report.written.as_ref().map_or(&[], |written| &written.too_large)
}

/// One finding for each path that leads two members to different directories.
pub(super) fn findings(looks: &Looks, trials: &TrialHistory) -> Vec<Finding> {
    let paths: BTreeSet<&String> = looks.values().flatten().flat_map(|facts| facts.shared.keys()).collect();
    let apart = paths.into_iter().filter_map(|path| {
        let seen: Vec<(&MemberName, &DirectoryFacts)> = looks
            .iter()
            .filter_map(|(member, look)| Some((member, look.as_ref().ok()?.shared.get(path)?)))
            .collect();
        let mut pairs = seen.iter().flat_map(|one| seen.iter().map(move |other| (one, other)));
        let (one, other) = pairs.find(|((_, one), (_, other))| one.differs_from(other))?;
        let [one, other] =
            [one, other].map(|(member, own)| format!("{} on {member} ({})", own.path, own.file_system));
        if trials.iter().any(|(_, trial)| too_large(trial).contains(path)) {
            let limit = CARRIED_MAX >> 20;
            let text = format!("the migration changes more than {limit} MiB in {path}, and would do so on one member only: {one} and {other} are different directories");
            let remedy = "put that directory on storage that all members share";
            return Some(Finding::new(APPLICATION, FindingVerdict::Blocked, code::NOT_CARRIED, text, remedy));
        }
        let text = format!("{path} is not shared: {one} and {other} are different directories");
        let remedy = "mount the same storage there on every member, or choose a path inside the mount";
        Some(Finding::new(APPLICATION, FindingVerdict::Blocked, code::NOT_SHARED, text, remedy))
    });
    apart.collect()
}
