//! Reads a cluster file; every fault at once, each with its place, what was found, what is allowed and what to do.

mod accounts;
mod agents;
mod balancers;
mod check;
mod databases;
mod notify;
mod parameters;
mod policy;
mod reboot;
mod switched;
mod trial;
mod values;
mod window;

use super::{ClusterSpec, DatabaseSpec, MemberSpec, Parameter, Voters};
use crate::{
    document::{Document, Section, closest},
    fault::{Fault, FaultCode, Report},
    ids::{BalancerName, ClusterName, DatabaseName, MemberName, ProfileName},
    profile::{
        Profile, ProfileCatalog,
        template::{Template, TemplatePart},
    },
};
use agents::Agents;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};
pub use values::secret as read_secret;

/// Reads a cluster file from its text. With it come the warnings; a file with errors gives all of them and the
/// warnings too.
pub fn read_cluster(
    file: &str,
    text: &str,
    profiles: &ProfileCatalog,
) -> Result<(ClusterSpec, Report), Report> {
    let (document, root) = Document::parse(file, text);
    let spec = cluster(&document.section(String::new(), &root, 0..0), profiles);
    match spec {
        Some(spec) if !document.failed() => Ok((spec, document.finish())),
        Some(_) | None => Err(document.finish()),
    }
}

/// Reads only the `[databases.NAME]` tables of a cluster file, for what needs no cluster. The rest may be missing.
pub fn read_databases(file: &str, text: &str) -> Result<BTreeMap<DatabaseName, DatabaseSpec>, Report> {
    let (document, root) = Document::parse(file, text);
    let databases = databases::read(&document.section(String::new(), &root, 0..0));
    if document.failed() {
        return Err(document.finish());
    }
    Ok(databases.into_iter().map(|(name, database)| (name, database.spec)).collect())
}

/// Everything read so far, with places, for checks that look at the whole.
struct Draft {
    members: Agents,
    witnesses: Agents,
    voters: (Voters, Range<usize>),
    policy: policy::ReadPolicy,
    balancers: BTreeMap<BalancerName, balancers::ReadBalancer>,
    databases: BTreeMap<DatabaseName, databases::ReadDatabase>,
    parameters: BTreeMap<String, (Parameter, Range<usize>)>,
    /// Parameters that stand in the file and were refused.
    refused: BTreeSet<String>,
    /// All agents are known, so that they can be counted and missed. Of two that have one name only one is.
    agents_known: bool,
}

fn cluster(top: &Section<'_>, profiles: &ProfileCatalog) -> Option<ClusterSpec> {
    let name = top.need("cluster", "write cluster = \"NAME\"").and_then(|item| item.name::<ClusterName>());
    let profile = profile(top, profiles);
    let members = agents::read(top, "members");
    let witnesses = agents::read(top, "witnesses");
    let voters = agents::voters(top);
    let policy = policy::read(top);
    let window = window::read(top);
    let notify = notify::read(top);
    let accounts = accounts::read(top);
    let trial = trial::read(top, &accounts);
    let reboot = reboot::read(top);
    let balancers = balancers::read(top);
    let databases = databases::read(top);
    let (parameters, refused) = parameters::read(top, profile.as_ref().and_then(|(_, p)| *p));
    let parameters_from = parameters::read_from(top, profile.as_ref().and_then(|(_, p)| *p));
    top.check_keys();
    let lost = top.document().has(&[FaultCode::Syntax, FaultCode::DuplicateMember]);
    let agents_known = !lost && !members.missing && !witnesses.missing;
    let draft =
        Draft { members, witnesses, voters, policy, balancers, databases, parameters, refused, agents_known };
    check::whole(top.document(), &draft, profile.as_ref().and_then(|(_, p)| *p));
    let parameters_at = top.get("parameters").map_or(0..0, |item| item.span());
    let take = |agents: Agents| -> BTreeMap<MemberName, MemberSpec> {
        agents.all.into_iter().map(|(name, agent)| (name, agent.spec)).collect()
    };
    let (profile_name, profile) = profile?;
    let places: Vec<(Parameter, Range<usize>)> = draft.parameters.values().cloned().collect();
    let spec = ClusterSpec {
        cluster: name?,
        profile: profile_name,
        voters: draft.voters.0,
        members: take(draft.members),
        witnesses: take(draft.witnesses),
        policy: draft.policy.policy,
        window,
        notify,
        accounts,
        trial,
        balancers: draft.balancers.into_iter().map(|(name, b)| (name, b.spec)).collect(),
        databases: draft.databases.into_iter().map(|(name, d)| (name, d.spec)).collect(),
        parameters: draft.parameters.into_iter().map(|(key, (value, _))| (key, value)).collect(),
        parameters_from,
        reboot,
    };
    // Only of a file that is right otherwise: a faulty value would be told twice.
    if let Some(profile) = profile.filter(|_| !top.document().failed()) {
        for fault in crate::plan::unfilled(profile, &spec) {
            let at = place(&fault, &places).unwrap_or_else(|| parameters_at.clone());
            top.document().at(at, fault);
        }
    }
    Some(spec)
}

/// Where the parameter stands that a fault's value was made of, as far as its text tells.
fn place(fault: &Fault, parameters: &[(Parameter, Range<usize>)]) -> Option<Range<usize>> {
    if !matches!(fault.code, FaultCode::BadText | FaultCode::OutOfRange | FaultCode::ProgramWithBlanks) {
        return None;
    }
    let found = fault.found.trim_matches('"');
    // The text around its placeholders is there as it was written.
    let made = |text: &str| {
        let Ok(template) = Template::parse(text) else { return false };
        let mut rest = Some(found);
        let mut literal = 0;
        for part in template.parts() {
            if let TemplatePart::Text(text) = part {
                literal += text.len();
                rest = rest.and_then(|rest| rest.split_once(text.as_str())).map(|(_, rest)| rest);
            }
        }
        text == found || (text.contains('{') && literal > 1 && rest.is_some())
    };
    let fits = |parameter: &Parameter| match parameter {
        Parameter::Text(text) => made(text),
        Parameter::List(texts) => texts.first().is_some_and(|text| made(text)),
        Parameter::Number(number) => number.to_string() == found,
        Parameter::Flag(_) => false,
    };
    parameters.iter().find(|(parameter, _)| !found.is_empty() && fits(parameter)).map(|(_, at)| at.clone())
}

fn profile<'p>(
    top: &Section<'_>,
    profiles: &'p ProfileCatalog,
) -> Option<(ProfileName, Option<&'p Profile>)> {
    let item = top.need("profile", "write profile = \"NAME\", see lockkeeper profile list")?;
    let name = item.name::<ProfileName>()?;
    let profile = profiles.get(&name);
    if let Some(fault) = ProfileCatalog::removed(&name).filter(|_| profile.is_none()) {
        item.fault(fault);
    } else if profile.is_none() {
        let known: Vec<&str> = profiles.iter().map(|p| p.name.as_str()).collect();
        let mut fault =
            Fault::new(FaultCode::UnknownProfile, format!("there is no profile {:?}", name.as_str()));
        if let Some(word) = closest(name.as_str(), known.iter().copied()) {
            fault.message.push_str(&format!("; did you mean {word:?}?"));
        }
        item.fault(fault.allowed(known.join(", ")).help("see lockkeeper profile list"));
    } else if let Some(own) = profiles.own().filter(|own| **own != name) {
        let text = format!("this file names the profile {name}, but the profile file defines {own}");
        let fault = Fault::new(FaultCode::OtherProfile, text).allowed(own.as_str());
        item.fault(fault.help("correct the name, or do not pass the profile file"));
    }
    Some((name, profile))
}
