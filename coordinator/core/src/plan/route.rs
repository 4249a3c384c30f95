//! From which version, in which hops: what the members have, and what the vendor's ladder allows.

use super::{Hop, observed::PlanInput, planner::hops_text, rolling};
use crate::{
    fault::{Fault, FaultCode, Report},
    ids::MemberName,
    path::lies_in,
    profile::resolve::TemplateScope,
    version::Version,
};
use std::{cmp::Ordering, collections::BTreeMap};

/// The hops and the source version, or why there is no way.
pub(super) fn route(input: &PlanInput<'_>) -> Result<(Vec<Hop>, Version), Report> {
    is_no_link(input)?;
    let from = source(input)?;
    let to = input.to;
    if input.strategy.cycles_members() {
        rolling::fits(input)?;
        if from == *to {
            return Ok((Vec::new(), from));
        }
    }
    if input.adopt && from == *to {
        // Everybody is there already; health check and admission are left.
        return Ok((Vec::new(), from));
    }
    if from == *to {
        return Err(Report::one(
            Fault::new(FaultCode::NothingToDo, format!("nothing to do: every member has {to} already"))
                .help("name another version with --to; --strategy rolling restarts the members at this one"),
        ));
    }
    let order = to.compared(&from);
    if order == Some(Ordering::Equal) {
        return Err(Report::one(
            Fault::new(FaultCode::NothingToDo, format!("nothing to do: every member has {from} already"))
                .found(format!("{to} is another name of {from}"))
                .help(format!("write it as it is installed to restart or adopt: --to {from}")),
        ));
    }
    if order == Some(Ordering::Less) {
        return Err(Report::one(
            Fault::new(FaultCode::Downgrade, format!("{to} is older than the installed version"))
                .found(from.to_string())
                .allowed(format!("a version above {from}"))
                .help("to return to the previous version, use lockkeeper rollback"),
        ));
    }
    let ladder = input.profile.ladder_of(input.cluster).map_err(|fault| Report::one(*fault))?;
    let Some(hops) = ladder.hops(&from, to) else {
        return Err(Report::one(
            Fault::new(FaultCode::OffLadder, format!("the profile has no upgrade path from {from} to {to}"))
                .allowed(ladder.describe())
                .help(match input.profile.rungs.as_str() {
                    "" => "choose a version that the profile supports".to_owned(),
                    key => format!(
                        "choose a version that the profile supports, or add the vendor's later ones to {key}"
                    ),
                }),
        ));
    };
    if let [first, _, ..] = hops.as_slice() {
        return Err(Report::one(
            Fault::new(
                FaultCode::ManyHops,
                format!("{} consecutive upgrades are needed; plan one at a time", hops.len()),
            )
            .found(hops_text(&hops))
            .help(format!("plan --to {} first", first.to)),
        ));
    }
    is_recent_enough(input, &from)?;
    if !input.strategy.migrates() {
        rolling::same_schema(input, &from)?;
        rolling::copies_nothing(input)?;
    }
    Ok((hops, from))
}

/// Refuses a jump that the vendor does not support. One that has begun, by a rollout or by hand, must be able to end.
fn is_recent_enough(input: &PlanInput<'_>, from: &Version) -> Result<(), Report> {
    if input.parent.is_some() || input.adopt {
        return Ok(());
    }
    let is_below = |low: &Version, high: &Version| low.compared(high) == Some(Ordering::Less);
    let paths = input.profile.oldest_of(input.cluster).map_err(|fault| Report::one(*fault))?;
    let Some([target, oldest]) =
        paths.iter().rfind(|[target, oldest]| !is_below(input.to, target) && is_below(from, oldest))
    else {
        return Ok(());
    };
    let key = input.profile.oldest.iter().find_map(|list| list.only_parameter()).unwrap_or("the profile");
    Err(Report::one(
        Fault::new(
            FaultCode::OffLadder,
            format!("the profile has no upgrade path from {from} to {}", input.to),
        )
        .allowed(format!("{target} and later only from {oldest} and later"))
        .help(format!(
            "upgrade to a version in between first; if the vendor supports this jump, correct {key}"
        )),
    ))
}

/// The link to the release in use stands among the releases, and looks like one. The switch would make it point to itself.
fn is_no_link(input: &PlanInput<'_>) -> Result<(), Report> {
    let (profile, cluster, to) = (input.profile, input.cluster, input.to);
    if !profile.has_release_directories(cluster) {
        return Ok(());
    }
    let link = cluster.members.keys().find_map(|member| {
        let link = TemplateScope::new(profile, cluster).of_member(member).release_link().ok()?;
        let directory = profile.release_directory(cluster, member, to).ok()?;
        (lies_in(&link, &directory) && lies_in(&directory, &link)).then_some(link)
    });
    let Some(link) = link else { return Ok(()) };
    Err(Report::one(
        Fault::new(
            FaultCode::BadVersion,
            format!("{to} is not a version, but the link to the release in use"),
        )
        .found(link)
        .help("give --to the version of the new release"),
    ))
}

/// A warning where neither the names nor the vendor's ladder tell that the way leads up.
pub(super) fn unsure(input: &PlanInput<'_>, from: &Version) -> Option<Fault> {
    let to = input.to;
    let said = input.profile.ladder.has_order();
    (!said && to.compared(from).is_none()).then(|| {
        Fault::new(
            FaultCode::OrderUnsure,
            format!("cannot tell from their names whether {to} is newer than {from}"),
        )
        .help(format!("approve this plan only if {to} is the newer one; to go back, use lockkeeper rollback"))
    })
}

/// The one version all members have; in an adoption the one that those have which have not the new one.
fn source(input: &PlanInput<'_>) -> Result<Version, Report> {
    let mut faults = Vec::new();
    let mut versions: BTreeMap<&Version, Vec<&MemberName>> = BTreeMap::new();
    for member in input.cluster.members.keys() {
        let missing =
            |text: String, help: &str| Fault::new(FaultCode::MemberNotObserved, text).help(help.to_owned());
        match input.observed.members.get(member) {
            None => faults
                .push(missing(format!("{member} is not enrolled"), "lockkeeper token create, then join")),
            Some(seen) if !seen.reachable => {
                faults.push(missing(
                    format!("the agent of {member} does not answer"),
                    "see lockkeeper members",
                ));
            }
            Some(seen) => match &seen.version {
                Some(version) => versions.entry(version).or_default().push(member),
                None => faults.push(missing(
                    format!("the installed version of {member} could not be read"),
                    "see the profile's [[version]] and lockkeeper check",
                )),
            },
        }
    }
    for database in input.cluster.databases.keys() {
        if !input.observed.databases.contains_key(database) {
            faults.push(
                Fault::new(
                    FaultCode::DatabaseNotObserved,
                    format!("no agent could read the database {database}"),
                )
                .help("see lockkeeper check"),
            );
        }
    }
    if input.adopt && versions.len() > 1 {
        versions.remove(input.to);
    }
    // The same version by another name is not its own release directory.
    let other_name = versions.keys().copied().find(|v| input.to.is_same(v) && *v != input.to);
    if versions.len() > 1 {
        let list = |names: &[&MemberName]| names.iter().map(|m| m.as_str()).collect::<Vec<_>>().join(" ");
        let found = versions.iter().map(|(v, names)| format!("{v} on {}", list(names))).collect::<Vec<_>>();
        faults.push(
            Fault::new(FaultCode::MixedVersions, "members have different versions")
                .found(found.join(", "))
                .allowed(if input.adopt {
                    "at most one old version besides the new one"
                } else {
                    "one version on all members"
                })
                .help(if let Some(name) = other_name {
                    format!("{} is installed as {name}: lockkeeper plan --to {name} --adopt", input.to)
                } else if input.adopt {
                    "bring those to one of the two by the vendor's guide, then plan --adopt".to_owned()
                } else {
                    format!(
                        "if the upgrade was begun by hand: lockkeeper plan --to {} --adopt continues it",
                        input.to
                    )
                }),
        );
    }
    match versions.into_keys().next() {
        Some(version) if faults.is_empty() => Ok(version.clone()),
        Some(_) => Err(Report::new(faults, String::new())),
        None => {
            if faults.is_empty() {
                faults.push(Fault::new(FaultCode::MemberNotObserved, "the cluster has no members"));
            }
            Err(Report::new(faults, String::new()))
        }
    }
}
