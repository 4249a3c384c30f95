//! Whether the first start that upgrades the database can stay in service, which saves the outage a stop and a second start.
//!
//! It rests on the cluster file and the profile alone, so an amended plan has the same steps.

use super::{action::ActionKind, observed::PlanInput};
use crate::{
    fault::{Fault, FaultCode},
    profile::{
        model::{StepTemplate, With},
        proof::{ProbeTemplate, ProofTemplate},
        resolve::TemplateScope,
    },
    spec::Engine,
};

/// The steps of the way forward that apply.
fn steps<'a>(input: &PlanInput<'a>) -> impl Iterator<Item = &'a StepTemplate> + Clone {
    let scope = TemplateScope::new(input.profile, input.cluster);
    input.profile.stages.iter().flat_map(|stage| &stage.steps).filter(move |step| scope.holds(&step.when))
}

/// The steps behind the upgrade and before the admission.
fn until_admission<'a>(input: &PlanInput<'a>) -> impl Iterator<Item = &'a StepTemplate> + Clone {
    let behind = steps(input).skip_while(|step| step.kind != ActionKind::UpgradeDatabase).skip(1);
    behind.take_while(|step| step.kind != ActionKind::Admit)
}

/// What keeps it from staying; nothing if it can.
pub(super) fn obstacle(input: &PlanInput<'_>) -> Option<String> {
    let cluster = input.cluster;
    let engines: Vec<Engine> = cluster.databases.values().map(|database| database.engine).collect();
    if !matches!(engines[..], [engine] if engine.capabilities().first_start_can_stay) {
        let able = Engine::titles(|can| can.first_start_can_stay).join(" or ");
        return Some(format!("it needs exactly one database, of {able}"));
    }
    for member in cluster.members.keys() {
        let mut behind =
            cluster.balancers.values().filter(|spec| spec.servers.contains_key(member)).peekable();
        if behind.peek().is_none() || behind.any(|spec| spec.servers.len() < 2) {
            return Some(format!("no other member would get the users of {member} while its service starts"));
        }
    }
    let scope = TemplateScope::new(input.profile, input.cluster);
    let asks = |proof: &ProofTemplate| {
        let mut probes = proof.probes.iter().filter(|probe| scope.holds(&probe.when));
        probes.any(|probe| matches!(probe.what, ProbeTemplate::Http { .. } | ProbeTemplate::Tcp { .. }))
    };
    let mut started = false;
    for step in until_admission(input) {
        match step.kind {
            ActionKind::Unlock | ActionKind::SwitchRelease => continue,
            ActionKind::StartService => started = true,
            ActionKind::Prove if started => {}
            kind => {
                return Some(format!(
                    "the profile has {kind} between the migration and the return to the balancer"
                ));
            }
        }
        if step.prove.as_ref().is_some_and(|proof| !asks(proof)) {
            return Some("a health check after the start has neither an http nor a tcp probe".to_owned());
        }
    }
    None
}

/// Tells people that the profile asks for it in vain.
pub(super) fn warning(input: &PlanInput<'_>) -> Option<Fault> {
    let scope = TemplateScope::new(input.profile, input.cluster);
    let wishes = |step: &StepTemplate| match &step.with {
        With::Upgrade { until: Some(until), .. } => scope.flag(&until.stays).unwrap_or(false),
        _ => false,
    };
    let wished = input.strategy.migrates() && !input.adopt && steps(input).any(wishes);
    let why = wished.then(|| obstacle(input)).flatten()?;
    let fault =
        Fault::new(FaultCode::CannotStay, format!("the migrating process cannot stay in service: {why}"));
    Some(fault.help("it is stopped and the service is started, which makes the outage longer by one start"))
}

/// What a member passes so that its service takes the place of the first start.
pub(super) fn restart(input: &PlanInput<'_>) -> Vec<StepTemplate> {
    let of = |kind: ActionKind| steps(input).filter(move |step| step.kind == kind);
    let up = until_admission(input).filter(|step| match step.kind {
        ActionKind::StartService => true,
        // What a person did stays done.
        ActionKind::Prove => step.by_hand.is_empty(),
        _ => false,
    });
    let all = of(ActionKind::Drain).chain(of(ActionKind::StopService)).chain(up);
    let all = all.chain(of(ActionKind::Admit));
    all.map(|step| StepTemplate { undo: String::new(), ..step.clone() }).collect()
}
