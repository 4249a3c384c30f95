//! Small values of a cluster file: addresses, references to secrets, references to names.

use crate::{
    cluster::SecretRef,
    decode::trimmed,
    document::{Item, bad_name, closest, looks_secret},
    fault::{Fault, FaultCode},
    ids::MemberName,
    path::{allowed, is_absolute, is_windows},
};
use std::ops::Range;

/// A member's name at the place where it is referred to.
#[derive(Debug, Clone)]
pub(super) struct Reference {
    pub(super) name: MemberName,
    pub(super) span: Range<usize>,
}

/// A list of names of members or witnesses; whether they exist is checked later.
pub(super) fn references(item: &Item<'_>) -> Vec<Reference> {
    item.list().unwrap_or_default().iter().filter_map(reference).collect()
}

/// A name of a member or witness.
pub(super) fn reference(item: &Item<'_>) -> Option<Reference> {
    let text = item.text()?;
    match MemberName::new(text) {
        Ok(name) => Some(Reference { name, span: item.span() }),
        Err(error) => {
            item.fault(bad_name(text, &error));
            None
        }
    }
}

/// The fault of a name that is not in the file.
pub(super) fn unknown(kind: &str, found: &str, known: &[&str]) -> Fault {
    let mut fault = Fault::new(FaultCode::UnknownReference, format!("there is no {kind} {found:?}"));
    if let Some(word) = closest(found, known.iter().copied()) {
        fault.message.push_str(&format!("; did you mean {word:?}?"));
    }
    fault.allowed(known.join(", ")).help("name one of them, or add it to the file")
}

/// Forms a reference to a secret may have.
const SECRET_FORMS: [&str; 4] = ["file:", "env:", "systemd-credential:", "cmd:"];

/// A reference to a secret. A value is refused and never shown.
pub fn secret(item: &Item<'_>) -> Option<SecretRef> {
    let Some(text) = item.value().as_str().map(trimmed) else {
        item.hide();
        return item.wrong_type("a reference to a secret, such as \"file:/etc/lockkeeper/secrets/pg\"");
    };
    let form = SECRET_FORMS.iter().find_map(|form| Some((*form, trimmed(text.strip_prefix(form)?))));
    let bad = |why: &str| Fault::new(FaultCode::BadSecretRef, format!("{:?} {why}", item.path()));
    let fault = match form {
        Some((_, "")) => bad("is an empty reference"),
        Some(("file:", path)) if !is_absolute(path) => bad("needs an absolute path"),
        Some(("file:", path)) if !names_file(path) => bad("names no file").found(format!("{path:?}")),
        Some(("env:", name)) if !is_variable(name) => {
            let mut fault = bad("names no variable").found(format!("{name:?}"));
            let bare = name.trim_matches(['$', '{', '}', '%', '"', '\'']);
            if is_variable(bare) {
                fault.message.push_str(&format!("; did you mean \"env:{bare}\"?"));
            }
            fault
        }
        Some(("systemd-credential:", name)) if name.starts_with('.') || name.contains(['/', ' ']) => {
            bad("names no credential of the unit").found(format!("{name:?}"))
        }
        Some((form, rest)) => return Some(SecretRef(format!("{form}{rest}"))),
        None => {
            item.hide();
            let mut fault = Fault::new(
                FaultCode::SecretValue,
                format!("{:?} holds a secret instead of a reference to one", item.path()),
            );
            let begin = text.split([':', '=']).next().unwrap_or_default();
            if let Some(form) = closest(begin, SECRET_FORMS.map(|form| form.trim_end_matches(':')))
                && begin.len() < text.len()
            {
                fault.message.push_str(&format!("; did you mean \"{form}:\"?"));
            }
            fault.found("a value that is not shown")
        }
    };
    item.fault(
        fault
            .allowed("file:PATH, env:NAME, systemd-credential:NAME, cmd:PROGRAM ARGUMENTS")
            .help("put the secret into a file of mode 0600 on the node and refer to it"),
    );
    None
}

/// Whether an absolute path can be that of a file. A quote or a comma at its end was left over from something else.
pub(super) fn names_file(path: &str) -> bool {
    let is_directory = is_windows(path) && path.ends_with('\\');
    is_absolute(path)
        && !is_directory
        && !path.ends_with(['/', '"', '\'', '`', ',', ';'])
        && !path.contains(char::is_control)
}

fn is_variable(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Refuses a text that looks like a secret written down.
pub(super) fn no_secret(item: &Item<'_>, key: &str, text: &str) -> bool {
    if !looks_secret(key, text) {
        return true;
    }
    item.hide();
    item.fault(
        Fault::new(FaultCode::SecretValue, format!("{:?} looks like a plaintext secret", item.path()))
            .found("a value that is not shown")
            .allowed("a placeholder such as {credential.password}, or a reference such as file:PATH")
            .help("the cluster file is kept in the replicated log; secrets stay on the nodes that need them"),
    );
    false
}

pub(super) fn path(item: &Item<'_>) -> Option<String> {
    let text = item.filled()?;
    if is_absolute(text) {
        return Some(text.to_owned());
    }
    item.fault(
        Fault::new(FaultCode::BadText, format!("{:?} is not an absolute path", item.path()))
            .found(format!("{text:?}"))
            .allowed(allowed(text)),
    );
    None
}

/// A program of the site, by its absolute path, and its arguments.
pub(super) fn program(item: &Item<'_>) -> Option<Vec<String>> {
    let all = item.list()?;
    let Some((program, rest)) = all.split_first() else {
        item.fault(
            Fault::new(FaultCode::BadText, format!("{:?} is empty", item.path())).allowed("a program"),
        );
        return None;
    };
    let mut argv = vec![path(program)?];
    if argv.iter().any(|program| program.contains(char::is_whitespace)) {
        program.fault(
            Fault::new(FaultCode::ProgramWithBlanks, "the program's name contains spaces")
                .help("write each argument as a separate string: [\"PROGRAM\", \"ARGUMENT\"]"),
        );
    }
    for argument in rest {
        let text = argument.verbatim()?;
        if !no_secret(argument, "", text) {
            return None;
        }
        argv.push(text.to_owned());
    }
    Some(argv)
}
