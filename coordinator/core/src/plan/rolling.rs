//! Strategy `rolling`: one member at a time is taken out, restarted or brought to another release, checked and put
//! back, and the database stays as it is.
//!
//! The profile's own steps on members are used, in its order; its steps on databases are left out. So a plan is refused
//! unless the profile says that both versions have one schema.

use super::{action::ActionKind, observed::PlanInput};
use crate::{
    fault::{Fault, FaultCode, Report},
    plan::step::Phase,
    profile::{
        model::{On, Stage, StepTemplate, Wait},
        resolve::TemplateScope,
        template::Template,
    },
    version::Version,
};

pub(super) fn forward(input: &PlanInput<'_>, from: &Version) -> Vec<Stage> {
    let restart = from == input.to;
    let steps = on_members(&input.profile.stages);
    let (stage, rest): (Vec<StepTemplate>, Vec<StepTemplate>) =
        steps.partition(|step| step.kind == ActionKind::StageRelease);
    let pass = rest.into_iter().filter(|step| !(restart && step.kind == ActionKind::SwitchRelease)).collect();
    let pass = if input.reboot { super::reboot::after_stop(input.cluster, pass) } else { pass };
    let stage = if restart { Vec::new() } else { stage };
    // A member is out, through and in again before the next one is taken out.
    [made("stage", false, stage), made("one by one", true, pass)].into_iter().flatten().collect()
}

/// The rollback: the member that is under way is put back as it was. It may be in again by the time of its turn, so with
/// another release it is drained first.
pub(super) fn back(input: &PlanInput<'_>, from: &Version) -> Vec<Stage> {
    let out = [ActionKind::Drain, ActionKind::StopService, ActionKind::SwitchRelease];
    let again = on_members(&input.profile.stages)
        .filter(|step| from != input.to && out.contains(&step.kind))
        .map(|step| StepTemplate { undo: String::new(), ..step });
    made("put back", true, again.chain(on_members(&input.profile.undo)).collect()).into_iter().collect()
}

/// The stages of the profile whose kinds of action agents must be able to do.
pub(super) fn stages(input: &PlanInput<'_>, from: &Version) -> Option<(Vec<Stage>, Vec<Stage>)> {
    input.strategy.cycles_members().then(|| (forward(input, from), back(input, from)))
}

/// Settings stay as they are: they are changed for the sake of a database that is upgraded.
fn on_members(stages: &[Stage]) -> impl Iterator<Item = StepTemplate> {
    let own = |step: &&StepTemplate| step.on == On::Each && !step.kind.is_about_setting();
    stages.iter().flat_map(|stage| &stage.steps).filter(own).cloned()
}

fn made(name: &str, serial: bool, steps: Vec<StepTemplate>) -> Option<Stage> {
    // Users notice nothing of any of it.
    let stage = Stage { serial, phase: Some(Phase::Before), ..Stage::new(name, Wait::All, steps) };
    (!stage.steps.is_empty()).then_some(stage)
}

/// Whether every member can be missed: enough others stay in its balancers. A member that is in none serves no users.
pub(super) fn fits(input: &PlanInput<'_>) -> Result<(), Report> {
    let floor = input.cluster.policy.capacity_floor as usize;
    let balancers = &input.cluster.balancers;
    let mut faults = Vec::new();
    if balancers.values().all(|spec| spec.servers.is_empty()) {
        faults.push(Fault::new(FaultCode::RollingCapacity, "no member is behind a balancer")
.allowed("members that serve users behind a balancer, so that their users go to another one meanwhile")
.help("name their servers in the cluster file, or plan --strategy offline"));
    }
    faults.extend(super::reboot::loses_quorum(input));
    for (name, spec) in balancers.iter().filter(|(_, spec)| !spec.servers.is_empty()) {
        if spec.servers.len() <= floor {
            faults.push(
                Fault::new(FaultCode::RollingCapacity, format!("no member can be taken out of {name}"))
                    .found(format!("{} members are in it, the capacity floor is {floor}", spec.servers.len()))
                    .allowed(format!("a floor up to {}", spec.servers.len() - 1))
                    .help("lower policy.capacity_floor, add members, or plan --strategy offline"),
            );
        }
    }
    if faults.is_empty() { Ok(()) } else { Err(Report::new(faults, String::new())) }
}

/// Refuses versions that the profile does not say to have one schema.
pub(super) fn same_schema(input: &PlanInput<'_>, from: &Version) -> Result<(), Report> {
    let groups = groups(&input.profile.same_schema, input)?;
    if are_together(&groups, from, input.to) {
        return Ok(());
    }
    let said = groups
        .iter()
        .map(|group| group.iter().map(Version::as_str).collect::<Vec<_>>().join(" "))
        .collect::<Vec<_>>();
    Err(Report::one(
        Fault::new(
            FaultCode::RollingSchema,
            format!("{from} -> {} may change the schema: members of both versions cannot run at once", input.to),
        )
        .found(if said.is_empty() { "no versions are declared to use the same schema".to_owned() } else { said.join("; ") })
        .allowed("versions listed together in the profile's upgrade_paths.same_schema")
        .help(match input.profile.same_schema.iter().find_map(Template::only_parameter) {
            Some(key) => format!(
                "plan --strategy offline; or, if the vendor says that both use the same schema, list them together in {key}"
            ),
            None => "plan --strategy offline; this profile has no rolling upgrade between them".to_owned(),
        }),
    ))
}

/// Files are copied only while all members are stopped, and the new release would look for the copy.
pub(super) fn copies_nothing(input: &PlanInput<'_>) -> Result<(), Report> {
    let scope = TemplateScope::new(input.profile, input.cluster);
    if !input.profile.steps_of(ActionKind::CopyFiles).any(|step| scope.holds(&step.when)) {
        return Ok(());
    }
    let fault = Fault::new(
        FaultCode::RollingSchema,
        "a rolling upgrade cannot copy the files that all members share",
    );
    Err(Report::one(fault.help("plan --strategy offline, or let both releases use the same directories")))
}

pub(super) fn are_together(groups: &[Vec<Version>], from: &Version, to: &Version) -> bool {
    let names = |group: &[Version], version: &Version| group.iter().any(|named| named.is_same(version));
    groups.iter().any(|group| names(group, from) && names(group, to))
}

/// The versions that have one schema, group by group.
pub(super) fn groups(listed: &[Template], input: &PlanInput<'_>) -> Result<Vec<Vec<Version>>, Report> {
    let unreadable = |found: String| {
        Report::one(
            Fault::new(FaultCode::Unfilled, "the list of versions with the same schema cannot be read")
                .found(found)
                .allowed("strings of space-separated versions, such as \"26.5.0 26.5.1\"")
                .help("see schema.same or the profile's upgrade_paths.same_schema"),
        )
    };
    let texts = TemplateScope::new(input.profile, input.cluster).list(listed);
    let texts = texts.map_err(|error| unreadable(error.to_string()))?;
    let versions = |text: &String| text.split_whitespace().map(Version::new).collect::<Result<Vec<_>, _>>();
    texts.iter().map(|text| versions(text).map_err(|error| unreadable(error.to_string()))).collect()
}
