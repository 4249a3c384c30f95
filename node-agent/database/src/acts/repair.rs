//! Commands that end a lockout outside of a rollout, for `doctor`. Each also corrects the fencing table.
//!
//! The row of an attempt that is still open is deleted, not closed: a closed one would say that the primary has the whole migration.

use crate::{
    Answer,
    lockout::{
        fencing_table::{FencingRows, GrantRow, GrantState, LockoutRow, LockoutState},
        login::login_name,
    },
};
use lockkeeper_core::{
    cluster::DatabaseSpec,
    ids::{DatabaseName, Token},
    observe::LockoutFacts,
};

pub struct Repair {
    /// Removes the temporary login of an attempt.
    pub remove_login: fn(&DatabaseSpec, &GrantRow, &str) -> String,
    pub unlock: fn(&DatabaseName, &DatabaseSpec, &LockoutRow) -> Answer<String>,
}

/// The lockouts in force. The first instance of `spec` is the primary.
pub(super) fn lockouts(
    Repair { remove_login, unlock }: Repair,
    name: &DatabaseName,
    spec: &DatabaseSpec,
    rows: &FencingRows,
) -> Answer<Vec<LockoutFacts>> {
    let describe = |lockout: &LockoutRow| -> Answer<LockoutFacts> {
        let attempts = || rows.grants.iter().filter(|attempt| attempt.group == lockout.group);
        let logins = attempts().filter(|attempt| attempt.is_not_closed()).map(|attempt| {
            login_name(name, attempt.token).map(|login| (login.clone(), remove_login(spec, attempt, &login)))
        });
        Ok(LockoutFacts {
            group: lockout.group.clone(),
            token: lockout.token,
            ended: attempts().filter(|attempt| has_ended(attempt)).map(|attempt| attempt.token).max(),
            logins: logins.collect::<Answer<_>>()?,
            unlock: unlock(name, spec, lockout)?,
        })
    };
    rows.lockouts.iter().filter(|lockout| lockout.state != LockoutState::Open).map(describe).collect()
}

fn has_ended(attempt: &GrantRow) -> bool {
    matches!(attempt.state, GrantState::Closing | GrantState::Closed)
}

/// Selects a row of the fencing table.
pub fn row(quoted_group: &str, token: Token) -> String {
    format!("where grp = {quoted_group} and generation = {} and idx = {}", token.generation.0, token.index.0)
}

/// The statement that corrects the attempt's row in `table`.
pub fn forget_attempt(attempt: &GrantRow, table: &str, quoted_group: &str) -> String {
    let row = row(quoted_group, attempt.token);
    if has_ended(attempt) {
        format!("update {table} set state = 'closed' {row}")
    } else {
        format!("delete from {table} {row}")
    }
}
