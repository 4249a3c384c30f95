//! `members` as text.

use super::{
    moment::{Moment, span},
    source,
    table::Table,
    trust::left,
};
use lockkeeper_core::{
    rollout::Exclusion,
    view::{CopyView, MemberView, Stamp},
};
use serde::Deserialize;

/// `members --json`.
#[derive(Debug, Deserialize)]
pub struct MembersView {
    #[serde(flatten)]
    pub stamp: Stamp,
    /// Members and witnesses.
    pub members: Vec<MemberView>,
}

/// Members and witnesses with what their agents are.
pub fn text(view: &MembersView, moment: &Moment) -> String {
    let mut table = Table::new([
        "NAME",
        "ROLE",
        "VOTER",
        "ENROLLED",
        "ADDRESS",
        "AGENT",
        "APP",
        "ISOLATED",
        "CERTIFICATE",
        "SEEN",
    ]);
    for m in &view.members {
        table.row([
            m.name.clone(),
            m.role.to_string(),
            yes(m.voter),
            yes(m.enrolled),
            m.address.clone(),
            m.agent_version.clone(),
            m.app_version.clone().unwrap_or_default(),
            yes(m.isolated),
            m.certificate_expires.map(|at| left(at, moment.now)).unwrap_or_default(),
            seen(m),
        ]);
    }
    let (excluded, copies) = (excluded(&view.members, moment), copies(&view.members, moment));
    format!("{}{excluded}{copies}\n{}\n", table.text(), source::line(&view.stamp, moment))
}

/// Machines that have a member's identity beside the member itself, a line each.
pub fn copies(members: &[MemberView], moment: &Moment) -> String {
    let all = members.iter().flat_map(|m| m.copies.iter().map(|copy| (&m.name, copy)));
    let line = |(name, copy): (&String, &CopyView)| {
        let place = if copy.address.is_empty() { "an unknown address" } else { &copy.address };
        let (since, last) = (moment.clock(copy.since), moment.since(copy.last));
        format!(
            "a COPY of {name} runs at {place} since {since} (last seen {last}): lockkeeper explain LK6215\n"
        )
    };
    all.map(line).collect()
}

/// Who is left out, by whom and why, a line each.
pub fn excluded(members: &[MemberView], moment: &Moment) -> String {
    let left_out = members.iter().filter_map(|m| Some((&m.name, m.excluded.as_ref()?)));
    let line = |(name, by): (&String, &Exclusion)| {
        let at = by.version.as_ref().map(|version| format!(" at {version}")).unwrap_or_default();
        let stopped = match (by.stopped, &by.off) {
            (Some(since), _) => {
                format!("its application is verified stopped since {}", moment.since(since.0))
            }
            (None, Some(why)) => why.clone(),
            (None, None) => "its application may still run".to_owned(),
        };
        format!(
            "{name} is excluded{at} since {} by {}: {}; {stopped}\n",
            moment.since(by.at.0),
            by.by,
            by.reason
        )
    };
    left_out.map(line).collect()
}

/// A cell that says whether.
pub fn yes(value: bool) -> String {
    if value { "yes" } else { "no" }.to_owned()
}

/// When the agent was last heard, or why it isn't.
pub fn seen(member: &MemberView) -> String {
    match (member.enrolled, member.last_seen) {
        (true, _) if member.excluded.is_some() => "excluded".to_owned(),
        (false, _) if member.removed => "removed".to_owned(),
        (false, _) => "never joined".to_owned(),
        (true, _) if member.leaving => "leaving".to_owned(),
        (true, Some(ms)) => format!("{} ago", span(ms)),
        // Only the leader hears every agent.
        (true, None) => "unknown here".to_owned(),
    }
}
