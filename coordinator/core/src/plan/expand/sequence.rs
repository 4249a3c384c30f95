//! In which order databases are upgraded: by their names, behind those that the profile wants first.

use crate::{
    fault::{Fault, FaultCode},
    ids::DatabaseName,
    plan::observed::PlanInput,
    profile::resolve::TemplateScope,
};

/// The cluster's databases in their order. A name that the profile wants and nobody has is a fault: a database that is called
/// otherwise would be upgraded too late.
pub(super) fn databases<'a>(input: &PlanInput<'a>, faults: &mut Vec<Fault>) -> Vec<&'a DatabaseName> {
    let mut rest: Vec<&DatabaseName> = input.cluster.databases.keys().collect();
    // One alone has no order, whatever it is called. The products' profiles still need each database that they name.
    if rest.len() < 2 && !crate::profile::is_successor(&input.profile.name) {
        return rest;
    }
    let first = match TemplateScope::new(input.profile, input.cluster).list(&input.profile.databases) {
        Ok(first) => first,
        Err(error) => {
            let text = format!("the order of the databases cannot be read: {error}");
            faults.push(Fault::new(FaultCode::Unfilled, text).help("see [parameters] of the cluster file"));
            return rest;
        }
    };
    let mut order = Vec::new();
    for name in &first {
        if let Some(at) = rest.iter().position(|database| database.as_str() == name) {
            order.push(rest.remove(at));
        } else {
            let text = format!("the database order names {name:?}, which is not defined");
            faults.push(
                Fault::new(FaultCode::UnknownReference, text)
                    .allowed(rest.iter().map(|database| database.as_str()).collect::<Vec<_>>().join(", "))
                    .help("set the order of the databases in [parameters], see lockkeeper profile show"),
            );
        }
    }
    order.extend(rest);
    order
}
