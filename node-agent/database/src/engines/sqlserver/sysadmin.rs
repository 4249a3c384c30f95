//! The preflight check for a migration that runs as sysadmin.

use super::{principals, session::SqlServerSession};
use crate::{Answer, DatabaseCode};
use lockkeeper_core::cluster::DatabaseSpec;

pub fn is_accepted(spec: &DatabaseSpec) -> bool {
    !spec.access.accept_sysadmin.is_empty()
}

/// Whether the role can be given, and the service login locked out and let in.
pub async fn check(session: &SqlServerSession, spec: &DatabaseSpec) -> Answer<String> {
    if session.value("select convert(nvarchar(1), is_srvrolemember('sysadmin'))").await? != "1" {
        return Err(DatabaseCode::Admin
            .refuse("only a member of sysadmin can add another; CONTROL SERVER is not enough"));
    }
    let service = &spec.access.service_login;
    if !service.is_empty() {
        let accounts = principals::accounts(session, &spec.name).await?;
        let refuse =
            |why: &str| Err(DatabaseCode::LoginName.refuse(format!("the service login {service} {why}")));
        match accounts.iter().find(|account| account.name == *service) {
            None => return refuse("does not exist on the server (the name is case-sensitive)"),
            Some(account) if account.opens => return refuse("could lift the lockout"),
            Some(account) if !account.enters => return refuse(&format!("has no user in {}", spec.name)),
            Some(_) => {}
        }
    }
    Ok(format!("accepted: {:?}", spec.access.accept_sysadmin))
}
