//! What rollouts have left on a server, for `setup --remove`: the fencing table, temporary logins and scratch databases.

use crate::{
    Answer, DatabaseCode, Means,
    instance::{Instance, Login},
    mariadb, postgres,
};
use lockkeeper_core::{
    cluster::Engine,
    setup::removal::{Server, ServerTraces},
};

/// How Lockkeeper names its scratch databases.
pub(crate) const SCRATCH: &str = "^lk_(trial|check|scratch)_[a-z0-9_-]+$";

/// Asks the instance that takes writes. With `clean`, it then runs the statements that it returns.
pub async fn traces(server: &Server, means: &Means, clean: bool) -> Answer<ServerTraces> {
    let spec = &server.access;
    let admin =
        spec.admin.as_ref().ok_or_else(|| DatabaseCode::Admin.refuse("the cluster file has no `admin`"))?;
    let login: Login = crate::login_of(admin, means).await?;
    let mut refusal = DatabaseCode::Primary.refuse("no instance takes writes");
    for instance in &spec.instances {
        let instance = Instance { tls: spec.tls.clone(), ..Instance::parse(instance)? };
        let found = match spec.engine {
            Engine::Postgres => postgres::removal::traces(&instance, &login, &server.databases, clean).await,
            Engine::Mariadb | Engine::Mysql => {
                mariadb::removal::traces(&instance, &login, &server.databases, clean).await
            }
            Engine::Sqlserver | Engine::Sqlite => {
                Err(DatabaseCode::Unsupported.refuse(format!("{:?} cannot be cleaned", spec.engine)))
            }
        };
        match found {
            Ok(Some(traces)) => return Ok(traces),
            Ok(None) => {}
            // A standby may not admit the login.
            Err(other) if [DatabaseCode::Unreachable, DatabaseCode::Admin].contains(&other.code) => {
                refusal = other
            }
            Err(other) => return Err(other),
        }
    }
    Err(refusal)
}

/// Nothing is removed while a lockout needs it to end.
pub(crate) fn refuse_if_locked(traces: &ServerTraces) -> Answer<()> {
    match traces.locked.first() {
        Some(name) => Err(DatabaseCode::Ledger.refuse(format!("the database {name} is still locked out"))),
        None => Ok(()),
    }
}
