//! Commands whose account the cluster file does not declare.

use super::{Finding, FindingVerdict, Looks, code};
use crate::{
    ids::MemberName,
    observe::{AccountQuery, SeenAccount},
    profile::{Profile, VersionQuery},
    spec::ClusterSpec,
    step::{action::CommandSpec, limits, release::ReleaseKind},
};
use std::collections::{BTreeMap, BTreeSet};

/// How much of a command a finding quotes, in characters.
const QUOTED_MAX: usize = 100;

/// A member's commands that are in no plan: the version command, and those of `[trial]`.
pub(super) fn outside_plans(spec: &ClusterSpec, profile: &Profile, member: &MemberName) -> Vec<AccountQuery> {
    if !spec.members.contains_key(member) {
        return Vec::new();
    }
    let plain = |argv: &[String], user: &str| CommandSpec {
        user: user.to_owned(),
        ..CommandSpec::plain(argv.to_vec(), limits::COMMAND)
    };
    let version = match profile.version_query(spec, member) {
        Ok(VersionQuery::Command(command)) => Some(command),
        Ok(VersionQuery::Release(release)) => match release.kind {
            ReleaseKind::InPlace(tree) if !spec.parameters.contains_key("version.file") => {
                Some(CommandSpec { dir: tree.path, ..plain(&tree.version, &tree.version_user) })
            }
            _ => None,
        },
        _ => None,
    };
    let trial = &spec.trial;
    let mut all = vec![
        ("trial.start", plain(trial.start.as_deref().unwrap_or_default(), &trial.start_user)),
        ("trial.smoke", plain(&trial.smoke, &trial.smoke_user)),
    ];
    all.extend(
        trial.services.iter().map(|service| ("trial.services", plain(&service.command, &service.user))),
    );
    all.extend(version.map(|command| ("version", command)));
    all.iter().filter_map(|(purpose, command)| AccountQuery::about(purpose, command, true)).collect()
}

fn quoted(query: &AccountQuery) -> String {
    let line = query.command.argv.join(" ");
    let short: String = line.chars().take(QUOTED_MAX).collect();
    format!("{} {short:?}{}", query.purpose, if short.len() < line.len() { "…" } else { "" })
}

/// One finding for the commands that get root, and one for each path that keeps commands from getting it.
pub(super) fn findings(looks: &Looks) -> Vec<Finding> {
    let mut groups = BTreeMap::<_, (BTreeSet<&str>, BTreeSet<String>)>::new();
    for (member, look) in looks {
        for SeenAccount { query, user, is_root, writable } in look.iter().flat_map(|facts| &facts.accounts) {
            // The agent runs systemctl as root for every site.
            let is_systemctl = query.command.argv.first().is_some_and(|program| {
                ["systemctl", "/bin/systemctl", "/usr/bin/systemctl"].contains(&program.as_str())
            });
            if writable.is_some() || (*is_root && !is_systemctl) {
                let (members, commands) = groups.entry((writable, user)).or_default();
                members.insert(member.as_str());
                commands.insert(quoted(query));
            }
        }
    }
    let mut all = Vec::new();
    for ((writable, user), (members, commands)) in groups {
        let (members, commands) = (Vec::from_iter(members).join(", "), Vec::from_iter(commands).join(", "));
        let (code, how) = match writable {
            None => (code::UNDECLARED_ROOT, "get root, and the cluster file does not say so".to_owned()),
            Some(path) => (
                code::UNDECLARED_ACCOUNT,
                format!("run as {user}, because not only root can change {path:?}"),
            ),
        };
        let remedy = format!("name their accounts under [accounts]; see lockkeeper explain {code}");
        let text = format!("on {members} these commands {how}: {commands}");
        all.push(Finding::new("accounts", FindingVerdict::Warning, code, text, remedy));
    }
    all
}
