//! What a `login` lockout disabled and must restore, as the text that is journalled, replicated and read back.

use super::fencing_table::{FencingRows, LockoutState};
use crate::shared::refusal::{Answer, DatabaseCode};
use lockkeeper_agent::host::Work;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Largest captured value the log takes, in bytes; see `Precheck::Ready`.
pub const CAPTURED_MAX: usize = 4096;

/// Logins that could log in before the lockout. Equal sets have equal texts: sorted, no spaces.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CapturedLogins {
    pub logins: BTreeSet<String>,
}

impl CapturedLogins {
    /// The text; refused when it does not fit the log.
    pub fn to_text(&self) -> Answer<String> {
        let text = serde_json::to_string(self)
            .map_err(|error| DatabaseCode::CapturedTooLarge.refuse(format!("cannot be written: {error}")))?;
        if text.len() > CAPTURED_MAX {
            return Err(DatabaseCode::CapturedTooLarge.refuse(format!(
                "{} logins can connect, a list of {} bytes; at most {CAPTURED_MAX} bytes can be saved. \
                 Declare those that cannot write as infrastructure, or revoke CONNECT from them \
                 beforehand",
                self.logins.len(),
                text.len()
            )));
        }
        Ok(text)
    }

    /// Reads the text; an empty one is an empty set.
    pub fn parse(text: &str) -> Answer<Self> {
        if text.is_empty() {
            return Ok(Self::default());
        }
        serde_json::from_str(text).map_err(|error| {
            DatabaseCode::NotReturned.refuse(format!("the saved value is not a list of logins: {error}"))
        })
    }
}

/// What the group has taken in all: what an earlier act took and is not given back, and what is taken now.
pub fn taken(work: &Work, rows: &FencingRows, now: BTreeSet<String>) -> Answer<CapturedLogins> {
    let mut captured = match rows.lockout(&work.cluster) {
        Some(lockout) if lockout.state != LockoutState::Open => CapturedLogins::parse(&lockout.captured)?,
        Some(_) | None => CapturedLogins::default(),
    };
    captured.logins.extend(now);
    Ok(captured)
}

/// Whether the group has a lockout now.
pub fn is_locked_out(work: &Work, rows: &FencingRows) -> bool {
    rows.lockout(&work.cluster).is_some_and(|lockout| lockout.state != LockoutState::Open)
}

/// What to restore: what the fencing table lists as disabled, which must include the step's captured value. If it lists
/// nothing, because there was no lockout or it was lifted already, the captured value itself.
pub fn wanted(work: &Work, rows: &FencingRows) -> Answer<BTreeSet<String>> {
    let captured = CapturedLogins::parse(work.captured.as_deref().unwrap_or_default())?.logins;
    let taken = match rows.lockout(&work.cluster) {
        Some(lockout) if lockout.state != LockoutState::Open || lockout.token == work.token => {
            CapturedLogins::parse(&lockout.captured)?.logins
        }
        Some(_) | None => return Ok(captured),
    };
    // An account of MariaDB is locked, or loses its privileges as `ACCOUNT on DATABASE`. That can differ from one lockout to the next.
    let account = |name: &str| name.split_once(" on ").map_or(name, |(account, _)| account).to_owned();
    let accounts = BTreeSet::from_iter(taken.iter().map(|name| account(name)));
    match captured.iter().find(|name| !accounts.contains(&account(name))) {
        None => Ok(taken),
        Some(foreign) => Err(DatabaseCode::NotReturned.refuse(format!(
            "the saved value names {foreign}, which the fencing table does not list as locked out by this group"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_text_for_one_set() {
        let captured = CapturedLogins { logins: ["b", "a", "x\"y"].map(String::from).into() };
        let text = captured.to_text().unwrap();
        assert_eq!(text, r#"{"logins":["a","b","x\"y"]}"#);
        assert_eq!(CapturedLogins::parse(&text).unwrap(), captured);
        assert_eq!(CapturedLogins::parse("").unwrap(), CapturedLogins::default());
        assert!(CapturedLogins::parse("{}x").is_err());
    }

    #[test]
    fn too_many_are_refused() {
        let captured = CapturedLogins { logins: (0..500).map(|n| format!("login-{n:04}")).collect() };
        assert_eq!(captured.to_text().unwrap_err().code, DatabaseCode::CapturedTooLarge);
    }
}
