//! What rollouts have left on a server, for `setup --remove`: the fencing table, temporary logins and scratch databases.

use crate::{
    Answer, DatabaseCode, Means,
    engines::{mariadb, postgres},
    shared::{
        instance::{Instance, Login},
        means::login_of,
    },
};
use lockkeeper_core::{
    cluster::Engine,
    leftovers::{FencingServer, ServerTraces},
};

/// Asks the instance that takes writes. With `clean`, it then runs the statements that it returns.
pub async fn traces(server: &FencingServer, means: &Means, clean: bool) -> Answer<ServerTraces> {
    let spec = &server.access;
    let admin =
        spec.admin.as_ref().ok_or_else(|| DatabaseCode::Admin.refuse("the cluster file has no `admin`"))?;
    let login: Login = login_of(admin, means).await?;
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
