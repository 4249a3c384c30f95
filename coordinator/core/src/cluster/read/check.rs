//! Checks of the cluster file as a whole: references, addresses, voters, policies, lockouts.

use super::{
    Draft,
    values::{Reference, unknown},
};
use crate::{
    cluster::{LockoutMethod, VOTERS_MAX, Voters},
    document::{Document, canonical_host, is_loopback, split_address},
    fault::{Fault, FaultCode},
    ids::{DatabaseName, MemberName},
    profile::{
        Profile,
        model::Eligible,
        template::{Runtime, Slot, Template},
    },
};
use std::{collections::BTreeMap, ops::Range};

pub(super) fn whole(document: &Document<'_>, draft: &Draft, profile: Option<&Profile>) {
    agents(document, draft);
    voters(document, draft);
    policy(document, draft);
    balancers(document, draft);
    databases(document, draft);
    if let Some(profile) = profile {
        upgrader(document, draft, profile);
        credentials(document, draft, profile);
        check_migration_accounts(document, draft, profile);
        named_databases(document, draft);
    }
}

fn agents(document: &Document<'_>, draft: &Draft) {
    let none = draft.members.all.is_empty() && !draft.members.missing;
    if none && (draft.members.present || !document.failed()) {
        document.push(
            Fault::new(FaultCode::NoMembers, "the cluster has no members")
                .help("add [members.n1] with address = \"HOST:7440\""),
        );
    }
    for (name, agent) in &draft.witnesses.all {
        if draft.members.all.contains_key(name) {
            document.at(
                agent.name_at.clone(),
                Fault::new(FaultCode::DuplicateMember, format!("{name} is a member and a witness"))
                    .help("a member votes already; delete the witness or give it another name"),
            );
        }
    }
    let mut seen: BTreeMap<(String, u16), &MemberName> = BTreeMap::new();
    let mut all: Vec<_> = draft.members.all.iter().chain(&draft.witnesses.all).collect();
    all.sort_by_key(|(_, agent)| agent.address_at.start);
    for (name, agent) in all {
        let Some((host, port)) = split_address(&agent.spec.address) else { continue };
        let address = (canonical_host(host), port);
        match seen.get(&address) {
            Some(other) if *other != name => document.at(
                agent.address_at.clone(),
                Fault::new(FaultCode::DuplicateAddress, format!("{name} has the address of {other}"))
                    .found("the same address")
                    .help("give every agent a unique address"),
            ),
            Some(_) => {}
            None => {
                seen.insert(address, name);
            }
        }
    }
    // On one host for a try; among several hosts it leads each to itself.
    if seen.keys().any(|(host, _)| !is_loopback(host)) {
        for (name, agent) in draft.members.all.iter().chain(&draft.witnesses.all) {
            if split_address(&agent.spec.address).is_some_and(|(host, _)| is_loopback(host)) {
                document.at(
                    agent.address_at.clone(),
                    Fault::new(FaultCode::LoopbackAddress, format!("no other host can reach {name}"))
                        .found("a loopback address")
                        .help("write the address under which the others reach it"),
                );
            }
        }
    }
}

fn known(draft: &Draft) -> Vec<&str> {
    draft.members.all.keys().chain(draft.witnesses.all.keys()).map(MemberName::as_str).collect()
}

fn refers(document: &Document<'_>, draft: &Draft, kind: &str, known: &[&str], reference: &Reference) {
    if draft.agents_known && !known.contains(&reference.name.as_str()) {
        document.at(reference.span.clone(), unknown(kind, reference.name.as_str(), known));
    }
}

fn voters(document: &Document<'_>, draft: &Draft) {
    let (voters, at) = &draft.voters;
    let all = known(draft);
    let names: Vec<&MemberName> = match voters {
        Voters::Auto => {
            let count = all.len().min(VOTERS_MAX);
            if count == 2 && draft.agents_known {
                document.push(
                    Fault::new(
                        FaultCode::OneVoter,
                        "with two agents only one votes; if it fails, Lockkeeper stops",
                    )
                    .help("add a witness, for example on the balancer's or the database's host"),
                );
            }
            let odd = if count.is_multiple_of(2) { count.saturating_sub(1) } else { count };
            draft.witnesses.all.keys().chain(draft.members.all.keys()).take(odd).collect()
        }
        Voters::List(names) => {
            for name in names.iter().filter(|name| draft.agents_known && !all.contains(&name.as_str())) {
                document.at(at.clone(), unknown("member or witness", name.as_str(), &all));
            }
            let mut distinct = names.clone();
            distinct.sort();
            distinct.dedup();
            if distinct.len() != names.len() {
                document.at(at.clone(), Fault::new(FaultCode::DuplicateKey, "a voter is named twice"));
            } else if names.len() > VOTERS_MAX {
                document.at(
                    at.clone(),
                    Fault::new(FaultCode::TooManyVoters, "too many voters")
                        .found(names.len().to_string())
                        .allowed("1, 3 or 5"),
                );
            } else if names.len().is_multiple_of(2) {
                document.at(
                    at.clone(),
                    Fault::new(FaultCode::EvenVoters, "the number of voters must be odd")
                        .found(names.len().to_string())
                        .allowed("1, 3 or 5")
                        .help("remove one, or add a witness"),
                );
            }
            names.iter().collect()
        }
    };
    same_host(document, draft, &names);
}

fn same_host(document: &Document<'_>, draft: &Draft, voters: &[&MemberName]) {
    let agent = |name: &MemberName| draft.members.all.get(name).or_else(|| draft.witnesses.all.get(name));
    let mut hosts: BTreeMap<String, Vec<(&MemberName, Range<usize>)>> = BTreeMap::new();
    for name in voters {
        if let Some(agent) = agent(name)
            && let Some((host, _)) = split_address(&agent.spec.address)
        {
            hosts.entry(canonical_host(host)).or_default().push((name, agent.address_at.clone()));
        }
    }
    for (host, mut here) in hosts {
        here.sort_by_key(|(_, span)| span.start);
        if let [_, .., (_, last)] = here.as_slice() {
            let message = format!("{} voters of {} run on one host ({host})", here.len(), voters.len());
            document.at(
                last.clone(),
                Fault::new(FaultCode::VotersShareHost, message)
                    .help("losing that host loses all of them at once"),
            );
        }
    }
}

fn policy(document: &Document<'_>, draft: &Draft) {
    let members = draft.members.all.len();
    let floor = draft.policy.policy.capacity_floor as usize;
    if draft.agents_known && members > 0 && floor >= members && !draft.policy.capacity_floor_at.is_empty() {
        let (message, found) = if floor > members {
            ("capacity floor is larger than the cluster", format!("{floor}, but there are {members} members"))
        } else {
            ("capacity floor leaves no member to upgrade", format!("{floor} of {members} members"))
        };
        document.at(
            draft.policy.capacity_floor_at.clone(),
            Fault::new(FaultCode::CapacityFloor, message)
                .found(found)
                .allowed(format!("0 to {} with strategy rolling", members.saturating_sub(1)))
                .help("lower the floor or add members"),
        );
    }
    if draft.policy.policy.four_eyes && draft.policy.policy.approvals == 0 {
        document.at(
            draft.policy.four_eyes_at.clone(),
            Fault::new(FaultCode::PolicyConflict, "four_eyes needs at least one approval")
                .found("approvals = 0")
                .allowed("approvals = 1 or more")
                .help("set approvals = 1, or four_eyes = false"),
        );
    }
}

fn balancers(document: &Document<'_>, draft: &Draft) {
    let agents = known(draft);
    let members: Vec<&str> = draft.members.all.keys().map(MemberName::as_str).collect();
    let count = if draft.agents_known { agents.len() } else { usize::MAX };
    let mut health_urls = std::collections::BTreeSet::new();
    for (name, balancer) in &draft.balancers {
        let mut servers: BTreeMap<&str, &MemberName> = BTreeMap::new();
        for (member, server, at) in &balancer.servers {
            refers(document, draft, "member", &members, member);
            if let Some(other) = servers.insert(server, &member.name) {
                document.at(
                    at.clone(),
                    Fault::new(
                        FaultCode::SharedServer,
                        format!("{} and {other} share a server", member.name),
                    )
                    .found(format!("{server:?} is used twice"))
                    .help("draining one member must not drain another"),
                );
            }
        }
        if let (Some(server), Some(at)) = (&balancer.spec.maintenance, &balancer.maintenance_at)
            && let Some((member, _, _)) =
                balancer.servers.iter().find(|(m, s, _)| s == server || m.name.as_str() == "maintenance")
        {
            let text = format!("the maintenance server and {} share a server or a name", member.name);
            document.at(
                at.clone(),
                Fault::new(FaultCode::SharedServer, text)
                    .found(format!("{server:?}"))
                    .help("name a separate server that serves the maintenance page"),
            );
        }
        for executor in &balancer.executors {
            refers(document, draft, "member or witness", &agents, executor);
        }
        if !balancer.spec.kind.is_set_by_reload() {
            executors(document, &balancer.executors, &format!("balancer {name}"), &balancer.name_at, count);
        } else if balancer.executors.len() != 1 {
            let fault =
                Fault::new(FaultCode::MissingKey, format!("balancer {name} needs exactly one executor"));
            let help = "name the agent on nginx's host in executors; give each nginx an entry of its own";
            document.at(balancer.name_at.clone(), fault.help(help));
        }
        if let crate::spec::BalancerKind::Health { port, .. } = balancer.spec.kind {
            for (member, server, at) in &balancer.servers {
                let Some((host, own)) = crate::document::split_address(server) else { continue };
                if port > 0 && (own == port || !health_urls.insert((host, port))) {
                    let text =
                        format!("the health URL of {} needs port {port} of {host} for itself", member.name);
                    document.at(
                        at.clone(),
                        Fault::new(FaultCode::SharedServer, text).help("choose another port"),
                    );
                }
            }
        }
    }
    // A server that could not be read may be that of a member.
    if !draft.balancers.is_empty() && !draft.balancers.values().any(|balancer| balancer.missing) {
        for (name, agent) in &draft.members.all {
            let role = agent.spec.labels.get("role");
            let has_own_units =
                role.is_some_and(|role| draft.parameters.contains_key(&format!("service.roles.{role}")));
            if !has_own_units
                && !draft.balancers.values().any(|b| b.servers.iter().any(|(m, _, _)| m.name == *name))
            {
                document.at(
                    agent.name_at.clone(),
                    Fault::new(FaultCode::NotBalanced, format!("{name} is not behind any balancer"))
                        .help("add it to servers of a balancer, unless it serves no users"),
                );
            }
        }
    }
}

fn executors(document: &Document<'_>, named: &[Reference], what: &str, at: &Range<usize>, agents: usize) {
    let mut seen: Vec<&MemberName> = Vec::new();
    for reference in named {
        if seen.contains(&&reference.name) {
            let fault = Fault::new(FaultCode::DuplicateKey, format!("{} is named twice", reference.name));
            document.at(reference.span.clone(), fault.found("a second time").help("name it once"));
        }
        seen.push(&reference.name);
    }
    let one = if named.is_empty() { agents < 2 } else { named.len() < 2 };
    // A single agent has nobody to add, and its plan says what that means.
    if one && agents != 1 {
        document.at(
            at.clone(),
            Fault::new(FaultCode::OneExecutor, format!("only one agent may act on {what}"))
                .help("list two in executors, so that changes can be reverted if one host fails"),
        );
    }
}

fn databases(document: &Document<'_>, draft: &Draft) {
    let agents = known(draft);
    let count = if draft.agents_known { agents.len() } else { usize::MAX };
    for (name, database) in &draft.databases {
        for executor in &database.executors {
            refers(document, draft, "member or witness", &agents, executor);
        }
        executors(document, &database.executors, &format!("database {name}"), &database.name_at, count);
        let Some(admin) = &database.spec.admin else { continue };
        let shared = |who: &str| {
            Fault::new(FaultCode::SharedLogin, format!("the login {:?} is shared with {who}", admin.user))
                .help("this login bypasses the lockout; give Lockkeeper its own login")
        };
        if database.spec.lockout == LockoutMethod::Login {
            if [&database.spec.owner, &database.spec.access.application].contains(&&admin.user) {
                document.at(database.admin_at.clone(), shared("the application"));
            }
            if database.spec.infrastructure.iter().any(|i| i.login == admin.user) {
                document.at(database.admin_at.clone(), shared("declared infrastructure"));
            }
            let owners = [database.spec.owner.as_str(), database.spec.access.superuser().unwrap_or_default()];
            if let Some(declared) =
                database.spec.infrastructure.iter().find(|i| owners.contains(&i.login.as_str()))
            {
                let text = format!("the owner's login {:?} is declared infrastructure", declared.login);
                document.at(
                    database.admin_at.clone(),
                    Fault::new(FaultCode::SharedLogin, text).help(
                        "the application could write during the lockout; give the tool a read-only login",
                    ),
                );
            }
        }
    }
}

fn upgrader(document: &Document<'_>, draft: &Draft, profile: &Profile) {
    if let Eligible::Pinned(role) = &profile.upgrader
        && draft.agents_known
        && !draft.members.all.is_empty()
        && !draft.members.all.values().any(|m| m.spec.labels.get("role") == Some(role))
    {
        document.push(
            Fault::new(FaultCode::NoUpgrader, format!("no member has the role {role:?}")).help(format!(
                "the profile upgrades the database there; write labels = {{ role = {role:?} }}"
            )),
        );
    }
}

/// Where accounts are declared, whoever may be elected needs one, and it is nobody else's way in.
fn check_migration_accounts(document: &Document<'_>, draft: &Draft, profile: &Profile) {
    let members: Vec<&str> = draft.members.all.keys().map(MemberName::as_str).collect();
    for database in draft.databases.values().filter(|_| draft.agents_known) {
        let (spec, say) = (&database.spec, |fault| document.at(database.name_at.clone(), fault));
        let accounts = &spec.access.migration_accounts;
        let others =
            || spec.infrastructure.iter().map(|i| &i.login).chain(spec.admin.iter().map(|a| &a.user));
        let service = &spec.access.service_login;
        if others().chain(accounts.values()).any(|other| other.to_lowercase() == service.to_lowercase()) {
            say(Fault::new(
                FaultCode::SharedLogin,
                format!("the service login {service} cannot be locked out"),
            )
            .help(
                "use a login that is not the administrator, a migration account or declared infrastructure",
            ));
        }
        for (member, account) in accounts {
            if !members.contains(&member.as_str()) {
                say(unknown("member", member.as_str(), &members));
            }
            if others().any(|other| other.to_lowercase() == account.to_lowercase()) {
                say(Fault::new(
                    FaultCode::SharedLogin,
                    format!("the migration account {account} cannot be locked out"),
                )
                .help("use an account that is neither the administrator nor declared infrastructure"));
            }
        }
        for (name, member) in draft.members.all.iter().filter(|_| !accounts.is_empty()) {
            let may = match &profile.upgrader {
                Eligible::Any | Eligible::ByRole(_) => true,
                Eligible::Pinned(role) => member.spec.labels.get("role") == Some(role),
            };
            if may && !accounts.contains_key(name) {
                say(Fault::new(
                    FaultCode::CredentialMissing,
                    format!("{name} may run the migration but has no account"),
                )
                .help(format!(r"add {name} = 'DOMAIN\NAME' to migration_accounts")));
            }
        }
    }
}

/// A lockout by logins creates a temporary login, which is useless unless it can be passed to the product.
fn credentials(document: &Document<'_>, draft: &Draft, profile: &Profile) {
    let set = |key: &str| {
        draft
            .parameters
            .keys()
            .chain(&draft.refused)
            .any(|k| k == key || k.strip_prefix(key).is_some_and(|rest| rest.starts_with('.')))
            || profile.parameters.get(key).is_some_and(|decl| decl.default.is_some())
    };
    let delivered = profile.credential.iter().any(|alternative| match &alternative.when {
        // The planner finds out whether one that is made of others holds.
        crate::profile::model::Condition::Always
        | crate::profile::model::Condition::Not(_)
        | crate::profile::model::Condition::All(_) => true,
        crate::profile::model::Condition::Set(key) | crate::profile::model::Condition::Is(key, _) => set(key),
    });
    for (name, database) in &draft.databases {
        if database.spec.lockout == LockoutMethod::Login
            && !delivered
            && database.spec.access.migration_accounts.is_empty()
        {
            document.at(
                database.lockout_at.clone(),
                Fault::new(
                    FaultCode::CredentialMissing,
                    format!("the temporary login for database {name} is not passed to the migration command"),
                )
                .allowed("a parameter that passes it, such as upgrade.template or upgrade.environment")
                .help("all other logins are locked out during the migration; see lockkeeper profile show"),
            );
        }
    }
}

fn named_databases(document: &Document<'_>, draft: &Draft) {
    let names: Vec<&str> = draft.databases.keys().map(DatabaseName::as_str).collect();
    for (value, span) in draft.parameters.values() {
        let texts: Vec<&str> = match value {
            crate::cluster::Parameter::Text(text) => vec![text],
            crate::cluster::Parameter::List(texts) => texts.iter().map(String::as_str).collect(),
            crate::cluster::Parameter::Number(_) | crate::cluster::Parameter::Flag(_) => Vec::new(),
        };
        for template in texts.iter().filter_map(|text| Template::parse(text).ok()) {
            for slot in template.slots() {
                if let Slot::Runtime(Runtime::DatabasePath(name)) = slot
                    && !names.contains(&name.as_str())
                {
                    document.at(span.clone(), unknown("database", name, &names));
                }
            }
        }
    }
}
