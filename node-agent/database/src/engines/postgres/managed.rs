//! A provider's PostgreSQL server: no customer is superuser there, and some things are not to be had.

use super::{
    ConnectedServers, Postgres,
    fencing_table::ServerSession,
    marked::Catalog,
    session::{PostgresSession, Purpose},
};
use crate::{
    Answer, DatabaseCode,
    self_test::managed::{SCRATCH_UPGRADE, scratch_upgrade},
};
use lockkeeper_core::{
    cluster::Engine,
    provider::{POSTGRES_SUPERUSERS, Provider, names_query, recognise},
};

/// SQL that is true if the role with this number is a provider's superuser. Only a superuser can make one, and no provider gives
/// Lockkeeper that right.
pub(super) fn is_providers(role: &str) -> String {
    format!(
        "(exists (select from pg_roles p where p.oid = {role} and p.rolsuper and p.rolname in ('{}'))
          and not exists (select from pg_roles me where me.rolname = session_user and me.rolsuper))",
        POSTGRES_SUPERUSERS.join("', '")
    )
}

/// Who runs the session's server, if a provider does.
pub(super) async fn provider(session: &PostgresSession) -> Answer<Option<Provider>> {
    let superusers = format!("select r.rolname::text from pg_roles r where {}", is_providers("r.oid"));
    let mut names = session.column(&superusers, &[]).await?;
    if names.is_empty() {
        return Ok(None);
    }
    // Anybody with CREATEROLE could make the other roles that this lists.
    let shown = session.column(names_query(Engine::Postgres), &[]).await?;
    names.extend(shown.into_iter().filter(|name| name.starts_with("aurora")));
    Ok(recognise(Engine::Postgres, "", &names))
}

/// Takes the provider's privileges on `pg_catalog`, which no restore sets, out of the comparison of the `live` database with its copy.
/// Says so if they differ.
pub(super) async fn overlook_grants(
    live: &PostgresSession,
    there: &mut Catalog,
    copy: &Catalog,
) -> Answer<Option<String>> {
    let differ = provider(live).await?.is_some() && there.adopt_catalog_privileges(copy);
    Ok(differ.then(|| "the provider's privileges on pg_catalog are those of a new database".to_owned()))
}

impl Postgres {
    /// What `check` tries only there, and the guarantees that are weaker than elsewhere.
    pub(super) async fn try_managed(
        &self,
        found: &ConnectedServers,
        restores: bool,
    ) -> Vec<(&'static str, Answer<String>)> {
        let (session, mut acts) = (&found.primary.session, Vec::new());
        let weaker = |text: String| Err(DatabaseCode::WeakerGuarantee.refuse(text));
        if !found.place.has_positions() {
            let text = format!(
                "{} reports no WAL position or timeline, as Aurora does not. So the upgrade waits for no standby, and cannot tell \
                 whether a failover has lost a commit; it relies on the server's storage for that",
                found.primary.instance
            );
            acts.push(("read the position of the log", weaker(text)));
        }
        match provider(session).await {
            Ok(None) => {}
            Err(refusal) => acts.push(("recognise the provider", Err(refusal))),
            Ok(Some(provider)) => {
                // An owner that cannot be used at all is told by the login that is tried.
                if let Ok((owner, true)) = self.owner_with_createrole(session).await {
                    let text = format!(
                        "the migration acts as {owner}, which has CREATEROLE, as {provider} gives it. So the migration tool could \
                         make a login that outlasts its attempt, or change other logins' passwords"
                    );
                    acts.push(("confine the migration", weaker(text)));
                }
                if restores {
                    let upgraded = async {
                        let server =
                            ServerSession::open(&found.primary.instance, &found.login, Purpose::Restore)
                                .await?;
                        server.into_fencing_table(&found.login).await?;
                        scratch_upgrade(provider, self).await
                    };
                    acts.push((SCRATCH_UPGRADE, upgraded.await));
                }
            }
        }
        acts
    }
}
