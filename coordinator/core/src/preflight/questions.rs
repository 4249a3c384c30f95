//! What an agent is asked, by the cluster file, the profile and the plan that is about to begin. Pure: nobody is asked here.

use super::Needs;
use crate::{
    cluster::{BalancerKind, BalancerSpec, ClusterSpec, DatabaseSpec},
    ids::{BalancerName, DatabaseName, MemberName, SettingName},
    observe::{ApplicationQuery, DatabaseQuery, FactsQuery, SiteQuery},
    plan::{
        self,
        action::{CommandSpec, ServiceSpec},
    },
    profile::Profile,
    step::Precondition,
    version::Version,
};
use std::collections::BTreeMap;

pub fn query(
    spec: &ClusterSpec,
    profile: &Profile,
    member: &MemberName,
    to: Option<&Version>,
) -> Result<FactsQuery, String> {
    let mut query = FactsQuery::default();
    if spec.members.contains_key(member) {
        query.version = Some(profile.version_query(spec, member).map_err(|e| e.to_string())?);
        query.shared = super::shared::paths(profile, spec, member, to);
        // What was assembled earlier may be out of date, so only a trial or the first member says what is expected.
        if let Some(to) = to.filter(|_| profile.has_release_directories(spec) && !profile.assembles(spec)) {
            query.release = profile.release_directory(spec, member, to).map_err(|e| e.to_string())?;
            query.own = profile.release_own(spec).map_err(|e| e.to_string())?;
        }
    }
    if to.is_some() {
        query.balancers = balancers_of(spec, member);
    }
    query.databases = databases(spec, profile, |database| {
        if database.engine.has_server() {
            is_executor(spec, &database.executors, member)
        } else {
            // A file has no sessions to spare, and the commands of a member's application name its place.
            may_look(&database.executors, member)
        }
    })?;
    Ok(query)
}

/// How a member's application is controlled and checked with the version that it told last; none where it told
/// none.
pub fn application(
    spec: &ClusterSpec,
    profile: &Profile,
    member: &MemberName,
    installed: Option<&str>,
) -> Result<Option<ApplicationQuery>, String> {
    let Some(version) = installed.and_then(|version| Version::new(version).ok()) else { return Ok(None) };
    if !spec.members.contains_key(member) {
        return Ok(None);
    }
    let service = plan::service_of(profile, spec, member, &version)?;
    let settings = profile.own_setting_looks(spec, member).map_err(|e| e.to_string())?;
    Ok(Some(ApplicationQuery { service, ready: plan::ready_of(profile, spec, member, &version)?, settings }))
}

/// Whether an agent may be told to act on a database or a balancer with these `executors`, as plans have it. Others need neither the
/// way there nor the programs, and each that looks costs a server sessions.
pub fn is_executor(spec: &ClusterSpec, executors: &[MemberName], member: &MemberName) -> bool {
    spec.executors(executors).contains(member)
}

/// Whether the cluster file lets an agent inspect a database or a balancer with these `executors`.
pub fn may_look(executors: &[MemberName], member: &MemberName) -> bool {
    executors.is_empty() || executors.contains(member)
}

/// What the agent that a person asks looks at itself: no voter may be left that could.
pub fn own_query(spec: &ClusterSpec, profile: &Profile, me: &MemberName) -> Result<FactsQuery, String> {
    let balancers = spec.balancers.iter().filter(|(_, balancer)| may_look(&balancer.executors, me));
    Ok(FactsQuery {
        databases: databases(spec, profile, |database| may_look(&database.executors, me))?,
        balancers: balancers.map(|(name, balancer)| (name.clone(), balancer.clone())).collect(),
        ..query(spec, profile, me, None)?
    })
}

/// The balancers this agent may act on. Also those that would be another one on each host, unless executors are named: only by
/// asking everybody is it found that there are several.
pub fn balancers_of(spec: &ClusterSpec, member: &MemberName) -> BTreeMap<BalancerName, BalancerSpec> {
    let mine = spec.balancers.iter().filter(|(_, balancer)| {
        is_executor(spec, &balancer.executors, member) || balancer.executors.is_empty() && is_local(balancer)
    });
    mine.map(|(name, balancer)| (name.clone(), balancer.clone())).collect()
}

/// Whether a HAProxy's socket leads each agent to its own host.
fn is_local(balancer: &BalancerSpec) -> bool {
    let BalancerKind::Haproxy { socket, .. } = &balancer.kind else { return false };
    ["unix:", "tcp://localhost:", "tcp://127.", "tcp://[::1]:"].iter().any(|own| socket.starts_with(own))
}

/// What this agent may have to change for all members, and how that is asked whether it could be. The commands need not be where
/// nobody will ever be told to run them.
fn settings(
    spec: &ClusterSpec,
    profile: &Profile,
    member: &MemberName,
) -> Result<BTreeMap<DatabaseName, BTreeMap<SettingName, CommandSpec>>, String> {
    let mine = spec.databases.iter().filter(|(_, database)| is_executor(spec, &database.executors, member));
    mine.map(|(name, _)| {
        let looks = profile.setting_looks(spec, name).map_err(|e| e.to_string())?;
        Ok((name.clone(), looks))
    })
    .collect()
}

pub fn databases(
    spec: &ClusterSpec,
    profile: &Profile,
    wanted: impl Fn(&DatabaseSpec) -> bool,
) -> Result<BTreeMap<DatabaseName, DatabaseQuery>, String> {
    let wanted = spec.databases.iter().filter(|(_, database)| wanted(database));
    wanted
        .map(|(name, database)| {
            let schema = profile.schema_query(spec, name).map_err(|e| e.to_string())?;
            Ok((name.clone(), DatabaseQuery { spec: database.clone(), schema }))
        })
        .collect()
}

/// What the cluster file says of the site. None unless it names systemd units or a Compose project, which are what a host can compare.
fn site(
    spec: &ClusterSpec,
    profile: &Profile,
    me: &MemberName,
    installed: Option<&str>,
) -> Option<Box<SiteQuery>> {
    let is_member = spec.members.contains_key(me);
    let member = if is_member { me } else { spec.members.keys().next()? };
    // The names of units do not depend on the version.
    let units = match plan::service_of(profile, spec, member, &Version::new("0").ok()?).ok()?.service {
        ServiceSpec::Systemd { units, .. } if is_member => units,
        ServiceSpec::Systemd { .. } => Vec::new(),
        ServiceSpec::Compose { project, .. } if is_member => {
            return Some(Box::new(SiteQuery { project: Some(project), ..SiteQuery::default() }));
        }
        _ => return None,
    };
    let installed = installed.and_then(|version| Version::new(version).ok()).filter(|_| is_member);
    let release = installed.and_then(|version| profile.linked_release(spec, me, &version));
    let pools = spec.balancers.values().map(|balancer| match &balancer.kind {
        BalancerKind::Haproxy { backend: name, .. }
        | BalancerKind::Nginx { upstream: name, .. }
        | BalancerKind::Apache { balancer: name, .. } => Some(name.clone()),
        _ => None,
    });
    // A balancer that is drained by other means has no name here, so any pool may be that one.
    let (pools, members) = match pools.collect() {
        Some(pools) => (pools, spec.members.values().map(|member| member.host.clone()).collect()),
        None => Default::default(),
    };
    let databases = spec.databases.values().flat_map(|database| database.instances.clone()).collect();
    Some(Box::new(SiteQuery { units, databases, members, pools, release, project: None }))
}

/// What an agent has to try for the steps that it may get, besides what it is `asked` to read. `installed` is the version that it told last.
pub fn trying(
    spec: &ClusterSpec,
    profile: &Profile,
    needs: &Needs,
    (member, installed): (&MemberName, Option<&str>),
    asked: FactsQuery,
) -> Result<FactsQuery, String> {
    let mut balancers = balancers_of(spec, member);
    balancers.retain(|name, _| needs.any(&Precondition::Balancer(name.clone())));
    let mut settings = settings(spec, profile, member)?;
    for commands in settings.values_mut() {
        commands.retain(|name, _| needs.has(member, &Precondition::Setting(name.clone())));
    }
    let mut enter = spec.databases.clone();
    enter.retain(|name, _| needs.has(member, &Precondition::Migratable(name.clone())));
    let untouched = spec.databases.keys().filter(|name| !needs.any(&Precondition::Database((*name).clone())));
    Ok(FactsQuery {
        site: site(spec, profile, member, installed),
        hosts: spec.members.iter().map(|(name, member)| (name.clone(), member.host.clone())).collect(),
        prove: Some(balancers),
        settings,
        enter,
        elsewhere: untouched.cloned().collect(),
        requires: needs.on_host(member),
        launches: needs.launches(member),
        accounts: needs.accounts(member),
        application: application(spec, profile, member, installed)?
            .filter(|_| needs.has(member, &Precondition::Application)),
        ..asked
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{cluster::read_cluster, profile::ProfileCatalog};

    /// Who of seven members is asked about the balancer, and who about the database, with `more` at the balancer.
    fn asked(
        socket: &str,
        more: &str,
        query: impl Fn(&ClusterSpec, &Profile, &MemberName) -> FactsQuery,
    ) -> [String; 2] {
        let members: String =
            (1..=7).map(|n| format!("[members.n{n}]\naddress = \"10.0.0.{n}:7440\"\n")).collect();
        let servers: Vec<String> = (1..=7).map(|n| format!("n{n} = \"n{n}\"")).collect();
        let text = format!(
            r#"cluster = "seven"
profile = "generic"
{members}
[balancers.front]
kind    = "haproxy"
socket  = "{socket}"
backend = "app"
servers = {{ {} }}
{more}
[databases.main]
engine    = "postgres"
instances = ["10.0.0.20:5432"]
name      = "app"
admin     = {{ user = "lockkeeper", password = "file:/etc/lockkeeper/secrets/pg" }}
[parameters]
release = {{ directory = "/opt/app" }}
service = {{ kind = "command", start = ["/opt/s", "start"], stop = ["/opt/s", "stop"], status = ["/opt/s", "status"] }}
schema  = {{ query = "select version from schema" }}
upgrade = {{ command = ["{{release}}/migrate"], environment = {{ U = "{{credential.user}}", P = "{{credential.password}}" }} }}
ready   = {{ http = "http://{{member.host}}:8080/" }}
"#,
            servers.join(", ")
        );
        let catalog = ProfileCatalog::built_in();
        let (spec, _) =
            read_cluster("cluster.toml", &text, &catalog).map_err(|report| report.text()).unwrap();
        let profile = catalog.get(&spec.profile).unwrap();
        let who = |is_asked: fn(FactsQuery) -> bool| {
            let members = spec.members.keys().filter(|member| is_asked(query(&spec, profile, member)));
            members.map(MemberName::as_str).collect::<Vec<_>>().join(" ")
        };
        [who(|query| !query.balancers.is_empty()), who(|query| !query.databases.is_empty())]
    }

    #[test]
    fn only_who_may_be_told_to_act_has_to_reach_balancer_and_database() {
        let (voters, all, tcp) = ("n1 n2 n3 n4 n5", "n1 n2 n3 n4 n5 n6 n7", "tcp://10.0.0.10:9999");
        let to = Version::new("2.0").unwrap();
        let usual = |spec: &_, profile: &_, member: &_| query(spec, profile, member, Some(&to)).unwrap();
        assert_eq!(asked(tcp, "", usual), [voters, voters]);
        assert_eq!(asked(tcp, r#"executors = ["n6", "n7"]"#, usual), ["n6 n7", voters]);
        for own in ["unix:/run/haproxy.sock", "tcp://127.0.0.1:9999", "tcp://localhost:9999"] {
            assert_eq!(asked(own, "", usual), [all, voters], "{own}");
        }
        let by_a_person = |spec: &_, profile: &_, member: &_| own_query(spec, profile, member).unwrap();
        assert_eq!(asked(tcp, "", by_a_person), [all, all]);
        assert_eq!(asked(tcp, r#"executors = ["n6", "n7"]"#, by_a_person), ["n6 n7", all]);
    }
}
