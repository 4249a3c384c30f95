//! A trial that the command line runs itself, without an agent.

use super::{Engines, Tries};
use crate::steps::HostSettings;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    plan::trial::{TrialAsk, TrialOrder, Trials},
    spec::{DatabaseSpec, Engine},
};
use secrecy::SecretString;
use std::{path::PathBuf, sync::Arc};

/// The ordinary role that owns most tables. Without one it is empty, which stands for the database's owner.
const OWNER_OF_TABLES: &str = "select coalesce((select r.rolname::text from pg_catalog.pg_tables t \
    join pg_catalog.pg_roles r on r.rolname = t.tableowner \
    where not r.rolsuper and t.schemaname not in ('pg_catalog', 'information_schema') \
    group by r.rolname order by count(*) desc, r.rolname limit 1), '')";

pub struct LocalTrial(Arc<Tries>);

impl LocalTrial {
    /// Reads what a plan would know of the live database, and starts the trial in the background.
    pub async fn start(
        settings: HostSettings,
        mut order: TrialOrder,
        password: SecretString,
    ) -> Result<Self, Failure> {
        let engines = Engines::new(&settings).with_password(password).by_day();
        for upgrade in &mut order.upgrades {
            let database = &upgrade.database;
            let mut facts = engines.of(&order.targets, database)?.facts("").await;
            // Applications reach both servers by mysql://.
            if facts.is_err()
                && let Some(spec) =
                    order.targets.databases.get_mut(database).filter(|spec| spec.engine == Engine::Mysql)
            {
                spec.engine = Engine::Mariadb;
                facts = engines.of(&order.targets, database)?.facts("").await.or(facts);
            }
            upgrade.schema.before = facts?.schema;
            let lacks_owner = |spec: &DatabaseSpec| spec.engine == Engine::Postgres && spec.owner.is_empty();
            if order.targets.databases.get(database).is_some_and(lacks_owner) {
                let owner = engines.of(&order.targets, database)?.query_value(OWNER_OF_TABLES).await?;
                order.targets.databases.entry(database.clone()).and_modify(|spec| spec.owner = owner);
            }
        }
        let tries = Tries::new(engines, &settings.data_dir, settings.member, settings.program);
        tries.begin(&order);
        Ok(Self(tries))
    }

    pub fn progress(&self) -> Trials {
        self.0.known().clone()
    }

    pub fn is_over(&self) -> bool {
        self.0.goes_on().is_none()
    }

    pub fn cancel(&self) {
        self.0.told(Some(&TrialAsk::End));
    }

    /// The file with the command's output.
    pub fn output(&self) -> PathBuf {
        self.0.output()
    }
}
