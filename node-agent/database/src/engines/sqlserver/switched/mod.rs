//! Agent jobs, publications and the availability group of a database, as settings of a rollout.

mod agents;
mod backlog;
mod group;
mod jobs;
mod notes;
mod replication;
mod script;
mod self_test;

pub(super) use group::require_primary;
pub(super) use self_test::{Switches, unpublish};

use super::{Found, SqlServer, session::SqlServerSession, unknown_clients::JOB};
use crate::{
    Answer, DatabaseCode, Refusal, ServerSettings, acts::Reach as _, lockout::sessions::DatabaseSession,
    shared::purpose::Purpose,
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    cluster::{Access, DatabaseSpec, ServerSetting},
    version::Version,
};

const ON: &str = ServerSetting::ON;
const OFF: &str = ServerSetting::OFF;

fn refuse(text: impl Into<String>) -> Refusal {
    DatabaseCode::ServerSetting.refuse(text)
}

/// What replication and availability groups call the server.
async fn server_name(session: &SqlServerSession) -> Answer<String> {
    session.value("select convert(nvarchar(256), @@servername)").await
}

#[async_trait]
impl ServerSettings for SqlServer {
    async fn read(&self, setting: ServerSetting) -> Answer<String> {
        let found = self.server(Purpose::Inspect).await?;
        match setting {
            ServerSetting::AgentJobs => jobs::read(&found.server).await,
            ServerSetting::Publications => self.publications(found, Purpose::Inspect).await?.read().await,
            ServerSetting::AvailabilityGroup => group::read(&found.server).await,
        }
    }

    async fn switch_off(&self, setting: ServerSetting, work: &Work) -> Answer<String> {
        let found = self.server(Purpose::Restore).await?;
        match setting {
            ServerSetting::AgentJobs => jobs::disable(&found.server, work).await,
            ServerSetting::Publications => {
                self.publications(found, Purpose::Restore).await?.remove(work).await
            }
            ServerSetting::AvailabilityGroup => group::leave(&found.server, work).await,
        }
    }

    async fn switch_on(&self, setting: ServerSetting, version: &Version, work: &Work) -> Answer<String> {
        let found = self.server(Purpose::Restore).await?;
        match setting {
            ServerSetting::AgentJobs => jobs::enable(&found.server, work).await,
            ServerSetting::Publications => {
                self.publications(found, Purpose::Restore).await?.create(version, work).await
            }
            ServerSetting::AvailabilityGroup => self.join_group(&found.server, work).await,
        }
    }

    async fn waits_for(&self, setting: ServerSetting) -> Answer<Option<String>> {
        if setting != ServerSetting::Publications {
            return Ok(None);
        }
        replication::waits_for(&self.server(Purpose::Inspect).await?.server).await
    }
}

impl SqlServer {
    /// Whatever state the database is in.
    async fn server(&self, purpose: Purpose) -> Answer<Found> {
        Ok(self.find_renamed(purpose).await?.0)
    }

    /// The adapter of the same database, or another one, on a further server.
    fn elsewhere(&self, change: impl FnOnce(DatabaseSpec) -> DatabaseSpec) -> Self {
        let spec = change(DatabaseSpec { access: Access::default(), ..self.spec.clone() });
        Self::new(self.name.clone(), spec, self.means.clone())
    }

    /// Whether each setting of the cluster file could be switched now. Changes nothing.
    pub(super) async fn could_switch(&self, found: &Found) -> Vec<(&'static str, Answer<String>)> {
        let mut checks = Vec::new();
        for setting in
            ServerSetting::ALL.into_iter().filter(|setting| self.spec.access.switched.has(*setting))
        {
            checks.push(match setting {
                ServerSetting::AgentJobs => ("pause jobs", jobs::check(&found.server).await),
                ServerSetting::Publications => {
                    let check = async {
                        let found = self.server(Purpose::Inspect).await?;
                        let publications = self.publications(found, Purpose::Inspect).await?;
                        let scripts = publications.check().await?;
                        let agents = publications.check_agents().await?;
                        Ok([vec![scripts, agents], publications.backlog().await?].concat().join("; "))
                    };
                    ("switch replication off", check.await)
                }
                ServerSetting::AvailabilityGroup => {
                    ("leave the availability group", self.check_group(&found.server).await)
                }
            });
        }
        checks
    }
}

/// Whether a writer is gone once the settings are off, so that it is no obstacle beforehand.
pub(super) fn ends(spec: &DatabaseSpec, seen: &DatabaseSession) -> bool {
    let switched = &spec.access.switched;
    match seen.program.as_str() {
        program if seen.kind != JOB => switched.jobs && program.starts_with("SQLAgent - TSQL JobStep"),
        "replication to others" => switched.replication.is_some(),
        // The publisher of a merge publication is one of its subscribers.
        "replication from others" => switched.subscribes || switched.replication.is_some(),
        program => switched.jobs && program.starts_with("job "),
    }
}
