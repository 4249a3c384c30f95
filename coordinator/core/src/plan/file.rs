//! Reads plan files. A plan file must equal its own rendering byte for byte, or it was altered.

use super::{Plan, hash, limits::PLAN_FILE_MAX, planner::FORMAT, render};
use crate::{
    decode::BYTE_ORDER_MARK,
    fault::{Fault, FaultCode, Location, Report},
};
use serde::Deserialize;

/// The part of a plan file that every format has.
#[derive(Deserialize)]
struct Envelope {
    format: u32,
}

/// Reads a plan from its file's text: one that is not a plan, of another format, or not what Lockkeeper wrote is
/// refused, each with its own code.
pub fn read_plan(file: &str, text: &str) -> Result<Plan, Report> {
    if text.len() > PLAN_FILE_MAX {
        return Err(Report::one(
            Fault::new(FaultCode::PlanUnreadable, format!("{file} is too large for a plan"))
                .found(format!("{} bytes", text.len()))
                .allowed(format!("up to {PLAN_FILE_MAX} bytes")),
        ));
    }
    if let Some(fault) = saved_again(file, text) {
        return Err(Report::one(fault));
    }
    if let Ok(envelope) = serde_json::from_slice::<Envelope>(text.as_bytes())
        && envelope.format != FORMAT
    {
        return Err(Report::one(
            Fault::new(FaultCode::PlanFormat, format!("{file} is a plan of another format"))
                .found(envelope.format.to_string())
                .allowed(FORMAT.to_string())
                .help("read it with the Lockkeeper version that made it, or create a new plan"),
        ));
    }
    let plan: Plan =
        serde_json::from_slice(text.as_bytes()).map_err(|error| unreadable(file, text, &error))?;
    let own = render(&plan);
    if own != text {
        return Err(altered(file, text, &own));
    }
    if hash(&plan) != plan.hash {
        let fault = altered_fault(file).found(format!(
            "the file says hash {}, its content has {}",
            plan.hash,
            hash(&plan)
        ));
        return Err(Report::one(fault));
    }
    Ok(plan)
}

/// The fault of a plan in which an editor or a mail program changed nothing but what nobody sees.
fn saved_again(file: &str, text: &str) -> Option<Fault> {
    let bare = text.trim_start_matches(BYTE_ORDER_MARK);
    let whole = bare.trim_end_matches(['\r', '\n', ' ', '\t']);
    let plan: Plan = (whole.len() < text.len()).then(|| serde_json::from_slice(whole.as_bytes()).ok())??;
    if render(&plan) != whole || hash(&plan) != plan.hash {
        return None;
    }
    let end = bare.get(whole.len()..).unwrap_or_default();
    let changes = [
        (bare.len() < text.len(), "a byte-order mark was added at the beginning"),
        (end.contains('\r'), "a line end of Windows (CRLF) was added at the end"),
        (end.contains('\n') && !end.contains('\r'), "a line end was added at the end"),
        (end.contains([' ', '\t']), "blanks were added at the end"),
    ];
    let changes: Vec<&str> = changes.into_iter().filter(|(is, _)| *is).map(|(_, what)| what).collect();
    Some(
        altered_fault(file)
            .found(changes.join("; "))
            .help("nothing else differs: take the file as lockkeeper plan -o wrote it, and do not save it from an editor"),
    )
}

fn altered_fault(file: &str) -> Fault {
    Fault::new(FaultCode::PlanAltered, format!("plan-altered: {file} was changed after Lockkeeper wrote it"))
        .help("create a new plan; an approval is valid only for the unchanged file")
}

/// The first byte that differs from the plan's own rendering.
fn altered(file: &str, text: &str, own: &str) -> Report {
    let at = text.bytes().zip(own.bytes()).position(|(a, b)| a != b).unwrap_or(text.len().min(own.len()));
    let mut fault = altered_fault(file).found(format!("first difference at byte {at}"));
    fault.at = Some(place(file, text, at));
    Report::new(vec![fault], String::new())
}

fn unreadable(file: &str, text: &str, error: &serde_json::Error) -> Report {
    let start = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum::<usize>();
    let at = (start + error.column().saturating_sub(1)).min(text.len());
    // What begins like a plan of ours was one, before somebody touched it.
    let was_ours = text.starts_with("{\"bound\":{\"cluster_digest\":");
    let mut fault = if was_ours {
        altered_fault(file)
    } else {
        Fault::new(FaultCode::PlanUnreadable, format!("{file} is not a plan"))
            .help("give the file that lockkeeper plan -o wrote")
    };
    fault = fault.found(error.to_string());
    fault.at = Some(place(file, text, at));
    Report::new(vec![fault], String::new())
}

fn place(file: &str, text: &str, at: usize) -> Location {
    let before = text.as_bytes().get(..at).unwrap_or_default();
    let line_start = before.iter().rposition(|b| *b == b'\n').map_or(0, |n| n + 1);
    Location {
        file: file.to_owned(),
        span: at..at,
        line: before.iter().filter(|b| **b == b'\n').count() + 1,
        column: String::from_utf8_lossy(before.get(line_start..).unwrap_or_default()).chars().count() + 1,
    }
}
