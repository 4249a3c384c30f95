//! PostgreSQL as a provider runs it. The master user is `postgres`, with CREATEROLE and CREATEDB, and a member of the provider's role.

use super::{IdleSession, Service, TlsFiles, fed};
use crate::{
    postgres::{Server, major},
    wait::until,
};
use std::fs;

/// What Aurora refuses unless logical replication is switched on.
const WAL_FUNCTIONS: [&str; 3] =
    ["pg_current_wal_lsn", "pg_current_wal_insert_lsn", "pg_current_wal_flush_lsn"];

#[derive(Debug)]
pub struct ManagedPostgres {
    heartbeat: Option<IdleSession>,
    /// Its `sql` acts as the master user.
    pub server: Server,
    pub tls: TlsFiles,
    /// The provider's superuser.
    pub superuser: &'static str,
}

impl ManagedPostgres {
    /// With the application's login and database as the provider's console, or else its manual, makes them.
    pub fn start(service: Service) -> Self {
        let (superuser, group) = match service {
            Service::Rds | Service::Aurora => ("rdsadmin", "rds_superuser"),
            Service::CloudSql => ("cloudsqladmin", "cloudsqlsuperuser"),
            Service::Azure => ("azuresu", "azure_pg_admin"),
        };
        let (server, tls) = (Server::start(), TlsFiles::of(service));
        server.encrypt(
            &fs::read_to_string(tls.certificate()).unwrap(),
            &fs::read_to_string(tls.key()).unwrap(),
        );
        server.admits(&format!(
            "local all all trust\nhost {superuser} all all reject\nhostssl all all all scram-sha-256"
        ));
        server.sql("postgres", "create role installer superuser login");
        let mut model = Self { heartbeat: None, server, tls, superuser };
        model.sql("installer", "postgres", &format!("alter role postgres rename to {superuser}"));
        let mighty = if service == Service::CloudSql { "login createrole createdb" } else { "" };
        model.as_provider(
            "postgres",
            &format!(
                "drop role installer; create role {group} {mighty};
                 grant pg_monitor, pg_read_all_stats, pg_signal_backend to {group} with admin option;
                 create role postgres login createrole createdb password 'postgres-secret'; grant {group} to postgres with admin option;
                 alter database template0 allow_connections true;"
            ),
        );
        for database in ["template0", "template1", "postgres"] {
            model.as_provider(database, &in_every_database(service, group));
        }
        model.as_provider(
            "postgres",
            &format!(
                "alter database template0 allow_connections false;
                 create database {superuser}; revoke all on database {superuser} from public;"
            ),
        );
        model.create_application(service, group);
        model.heartbeat = Some(model.visit(superuser));
        model
    }

    fn create_application(&self, service: Service, group: &str) {
        let plain = "create role app login password 'app-secret'; grant app to postgres;";
        match service {
            Service::Rds | Service::Aurora => {
                self.as_master("postgres", &format!("{plain} create database appdb owner app;"))
            }
            Service::Azure => {
                self.as_master("postgres", &format!("{plain} create database appdb owner {group};"));
                self.as_master("appdb", "grant all on schema public to app;")
            }
            Service::CloudSql => {
                // Assumed: from version 16 on the master user still administers the users that the console makes.
                let administers = if major() >= 16 { "grant app to postgres with admin option;" } else { "" };
                self.as_provider(
                    "postgres",
                    &format!(
                        "create role cloudsqlagent login createrole createdb in role {group};
                         create role cloudsqlimportexport login createrole createdb in role {group};
                         create role app login createrole createdb password 'app-secret' in role {group}; {administers}
                         create database appdb owner {group};"
                    ),
                )
            }
        };
    }

    /// Statements as any login, by the socket.
    pub fn sql(&self, user: &str, database: &str, sql: &str) -> String {
        let mut psql = self.server.psql(user, database);
        psql.args(["-Atq", "-v", "ON_ERROR_STOP=1"]);
        fed(psql, sql)
    }

    /// What only the provider can do.
    pub fn as_provider(&self, database: &str, sql: &str) -> String {
        self.sql(self.superuser, database, sql)
    }

    /// What a customer can do.
    pub fn as_master(&self, database: &str, sql: &str) -> String {
        self.sql("postgres", database, sql)
    }

    /// The provider's monitoring looks into a database.
    pub fn visit(&self, database: &str) -> IdleSession {
        let session = IdleSession::of(self.server.psql(self.superuser, database));
        let listed = format!(
            "select count(*) from pg_stat_activity where usename = '{}' and datname = '{database}'",
            self.superuser
        );
        until("the provider's session", || self.as_master("postgres", &listed) != "0");
        session
    }
}

/// What the provider has changed in the templates.
fn in_every_database(service: Service, group: &str) -> String {
    let catalog = format!(
        "grant execute on function pg_replication_origin_advance, pg_replication_origin_create to {group};"
    );
    match service {
        Service::Rds => String::new(),
        Service::Azure => format!("alter schema public owner to {group}; {catalog}"),
        Service::CloudSql => format!("grant all on schema public to {group}; {catalog}"),
        Service::Aurora => {
            let refuses = |name| {
                format!(
                    "alter function {name} rename to stock_{name}; create function pg_catalog.{name}() returns pg_lsn language plpgsql
                     as $$ begin raise 'this needs logical replication' using errcode = '55000'; end $$;"
                )
            };
            WAL_FUNCTIONS.map(refuses).concat()
                + "create function pg_catalog.aurora_version() returns text language sql as $$ select '15.0.0' $$;"
        }
    }
}
