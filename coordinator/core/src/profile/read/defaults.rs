//! What may stand in the defaults of parameters.

use super::{Context, refused};
use crate::{
    document::Section,
    fault::{Fault, FaultCode},
    profile::{
        model::{ParameterDecl, ParameterKind},
        place::TemplatePosition,
        template::{Slot, Template},
    },
    spec::Parameter,
};

/// Every text of its defaults, and whether that is an entry of a list.
fn templates(decl: &ParameterDecl) -> impl Iterator<Item = (Template, bool)> {
    let all = decl.default.iter().chain(decl.defaults.iter().map(|(_, value)| value));
    all.flat_map(|value| {
        let (texts, listed) = match value {
            Parameter::Text(text) => (std::slice::from_ref(text), false),
            Parameter::List(texts) => (texts.as_slice(), true),
            Parameter::Number(_) | Parameter::Flag(_) => (&[][..], false),
        };
        texts.iter().filter_map(move |text| Some((Template::parse(text).ok()?, listed)))
    })
}

fn parameters(template: &Template) -> impl Iterator<Item = &String> {
    template.slots().filter_map(|slot| if let Slot::Parameter(key) = slot { Some(key) } else { None })
}

/// Says what is wrong with them, once all uses of parameters are known.
pub(super) fn check(top: &Section<'_>, context: &Context) {
    let say = |key: &str, mut fault: Fault| {
        fault.message = format!("the default of the parameter {key:?}: {}", fault.message);
        top.document().push(fault);
    };
    for (key, decl) in &context.parameters {
        for (template, listed) in templates(decl) {
            for inner in parameters(&template) {
                let alone = listed && template.only_parameter().is_some();
                if let Some(fault) = used_by(context, key, inner, alone) {
                    say(key, fault);
                }
            }
        }
    }
    // Placeholders must have a meaning wherever the parameter is used.
    let uses = context.uses.borrow();
    for (key, decl) in &context.parameters {
        let place = uses.get(key).copied().unwrap_or(TemplatePosition::PLAIN);
        for (template, _) in templates(decl).filter(|(_, listed)| !listed) {
            if !decl.defaults.is_empty() && !place.database {
                let text = format!(
                    "{key:?} has a default for each engine, but is used outside the context of a database"
                );
                top.document().push(Fault::new(FaultCode::BadPlaceholder, text));
            }
            for (slot, refusal) in template.slots().filter_map(|slot| Some((slot, place.refuses(slot)?))) {
                say(key, refused(slot, refusal));
            }
        }
    }
}

/// Notes that `inner` stands wherever `key` does, unless it cannot. A list can only stand `alone` in a list.
fn used_by(context: &Context, key: &str, inner: &str, alone: bool) -> Option<Fault> {
    let Some(decl) = context.parameters.get(inner) else { return Some(context.undeclared(inner)) };
    if templates(decl).any(|(template, _)| parameters(&template).next().is_some()) {
        let text = format!("the default of {inner:?} itself refers to parameters");
        return Some(Fault::new(FaultCode::BadPlaceholder, text).help("refer to those parameters directly"));
    }
    if decl.kind == ParameterKind::Table || decl.kind == ParameterKind::List && !alone {
        let fault =
            Fault::new(FaultCode::ParameterType, format!("the parameter {inner:?} cannot be used here"));
        return Some(
            fault
                .found(format!("a {}", decl.kind.word()))
                .help("use a list parameter as a whole list element"),
        );
    }
    let place = context.uses.borrow().get(key).copied();
    if let Some(place) = place {
        context.uses_at(inner, place);
    }
    None
}
