//! The step that creates the migration's password, for every engine with logins. It runs entirely on the
//! migrating node.

use crate::{
    Answer,
    lockout::{
        grant_secrets::{GrantSecrets, Verifier},
        login::login_name,
    },
    shared::evidence,
};
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::{ids::DatabaseName, plan::StepValue};

/// Whether the secret is there already. With a declared `account` nothing will ever be checked by it.
pub(crate) fn precheck(
    secrets: &GrantSecrets,
    database: &DatabaseName,
    work: &Work,
    account: Option<&str>,
) -> Answer<Precheck> {
    login_name(database, work.token)?;
    Ok(match existing_login(secrets, database, work, account)? {
        Some(done) => Precheck::AlreadyDone(done),
        None => Precheck::Ready { captured: String::new() },
    })
}

/// Makes it, with what the engine checks it by.
pub(crate) fn perform(
    secrets: &GrantSecrets,
    database: &DatabaseName,
    work: &Work,
    verifier: Verifier,
) -> Answer<()> {
    secrets.create_login(database, work.token, verifier).map(drop)
}

/// Whether it was made.
pub(crate) fn postcheck(
    secrets: &GrantSecrets,
    database: &DatabaseName,
    work: &Work,
    account: Option<&str>,
) -> Answer<Postcheck> {
    Ok(match existing_login(secrets, database, work, account)? {
        Some(done) => Postcheck::Proven(done),
        None => Postcheck::NotYet("no password was generated".to_owned()),
    })
}

fn existing_login(
    secrets: &GrantSecrets,
    database: &DatabaseName,
    work: &Work,
    account: Option<&str>,
) -> Answer<Option<Done>> {
    let Some(verifier) = secrets.verifier(database, work.token)? else { return Ok(None) };
    let (told, login) = match account {
        Some(account) => {
            (format!("this host connects as {account}, which needs no password"), account.to_owned())
        }
        None => {
            let login = login_name(database, work.token)?;
            (
                format!(
                    "password for temporary login {login} generated and kept on this host; only its verifier \
                 is passed on"
                ),
                login,
            )
        }
    };
    Ok(Some(evidence::done_with(
        told,
        [(StepValue::Verifier.of(database), verifier), (StepValue::Login.of(database), login)],
    )))
}
