//! The record's file: JSON lines. The head, the state it begins with, then entries and decisions in order, and a last
//! line with their numbers and a digest over everything before it. Commands are in the bytes of the log (hexadecimal),
//! because that format is frozen.

use super::{Decision, Head, Script, ScriptEntry};
use crate::{
    audit::AuditHead,
    ids::{Digest, LogIndex},
    rollout::{
        State,
        stored::{decode_envelope, encode_envelope},
    },
};
use serde::{Deserialize, Serialize};

pub(super) const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line {
    Head(Head),
    Base(Box<State>),
    Entry(Stored),
    Decision(Box<Decision>),
    End { entries: u64, decisions: u64, digest: Digest },
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    index: LogIndex,
    what: String,
    command: String,
    state: Digest,
    audit: Option<AuditHead>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("LK3616: line {line}: {reason}")]
pub struct RecordFault {
    /// The line, from 1.
    pub line: usize,
    pub reason: String,
}

impl RecordFault {
    pub const fn code(&self) -> &'static str {
        "LK3616"
    }
}

/// The file's text.
pub fn render(script: &Script) -> Result<String, RecordFault> {
    let mut text = String::new();
    let mut lines = 0;
    let mut push = |line: &Line| {
        lines += 1;
        let json =
            serde_json::to_string(line).map_err(|e| RecordFault { line: lines, reason: e.to_string() })?;
        text.push_str(&json);
        text.push('\n');
        Ok(text.len())
    };
    push(&Line::Head(script.head.clone()))?;
    push(&Line::Base(Box::new(script.base.clone())))?;
    let mut decisions = script.decisions.iter().peekable();
    for entry in &script.entries {
        while let Some(decision) = decisions.next_if(|d| d.after < entry.index) {
            push(&Line::Decision(Box::new(decision.clone())))?;
        }
        let bytes =
            encode_envelope(&entry.envelope).map_err(|e| RecordFault { line: 0, reason: e.to_string() })?;
        push(&Line::Entry(Stored {
            index: entry.index,
            what: format!("{:?}", entry.envelope.command.kind()),
            command: hex::encode(&bytes),
            state: entry.state.clone(),
            audit: entry.audit.clone(),
        }))?;
    }
    for decision in decisions {
        push(&Line::Decision(Box::new(decision.clone())))?;
    }
    let (entries, decisions) = (script.entries.len() as u64, script.decisions.len() as u64);
    let digest = Digest::of(text.as_bytes());
    let end = serde_json::to_string(&Line::End { entries, decisions, digest });
    text.push_str(&end.map_err(|e| RecordFault { line: 0, reason: e.to_string() })?);
    text.push('\n');
    Ok(text)
}

/// Reads a file.
///
/// # Errors
/// When it is not a record, was changed, or is cut off.
pub fn parse(text: &str) -> Result<Script, RecordFault> {
    let fault = |line: usize, reason: &str| RecordFault { line, reason: reason.to_owned() };
    let mut script: Option<(Head, Option<State>)> = None;
    let (mut entries, mut decisions, mut end) = (Vec::new(), Vec::new(), None);
    let mut begin = 0;
    for (at, raw) in text.split_inclusive('\n').enumerate() {
        let line = at + 1;
        if end.is_some() {
            return Err(fault(line, "there is data after the last line"));
        }
        let parsed: Line =
            serde_json::from_slice(raw.trim_end().as_bytes()).map_err(|e| fault(line, &e.to_string()))?;
        match parsed {
            Line::Head(head) if at == 0 => {
                if head.record != FORMAT {
                    let reason = format!("format {}, this version supports {FORMAT}", head.record);
                    return Err(fault(line, &reason));
                }
                script = Some((head, None));
            }
            Line::Base(state) if at == 1 => {
                if let Some((_, base)) = &mut script {
                    *base = Some(*state);
                }
            }
            Line::Entry(stored) if at > 1 => {
                let bytes = hex::decode(&stored.command)
                    .map_err(|_| fault(line, "the command is not hexadecimal"))?;
                let envelope = decode_envelope(&bytes).map_err(|e| fault(line, &e.to_string()))?;
                entries.push(ScriptEntry {
                    index: stored.index,
                    envelope,
                    state: stored.state,
                    audit: stored.audit,
                });
            }
            Line::Decision(decision) if at > 1 => decisions.push(*decision),
            Line::End { entries: e, decisions: d, digest } if at > 1 => {
                if Digest::of(text.as_bytes().get(..begin).unwrap_or_default()) != digest {
                    return Err(fault(
                        line,
                        "the digest over the lines before does not match: the file was changed",
                    ));
                }
                if (e, d) != (entries.len() as u64, decisions.len() as u64) {
                    return Err(fault(line, "the numbers of entries and decisions do not match the content"));
                }
                end = Some(());
            }
            Line::Head(_) | Line::Base(_) | Line::Entry(_) | Line::Decision(_) | Line::End { .. } => {
                return Err(fault(line, "this line does not belong here"));
            }
        }
        begin += raw.len();
    }
    match (script, end) {
        (Some((head, Some(base))), Some(())) => Ok(Script { head, base, entries, decisions }),
        _ => Err(fault(text.lines().count(), "the file is cut off")),
    }
}
