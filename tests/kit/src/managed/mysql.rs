//! MySQL as a provider runs it.

use super::{IdleSession, Service, TlsFiles, fed};
use crate::{mariadb::Server, wait::until};
use std::{path::Path, process::Command};

/// The static privileges of the master user, by the documents of RDS and of Azure.
const MASTER: &str = "select, insert, update, delete, create, drop, reload, process, references, index, alter, show databases, \
    create temporary tables, lock tables, execute, replication slave, replication client, create view, show view, create routine, \
    alter routine, create user, event, trigger, create role, drop role";

/// The dynamic ones that RDS and Cloud SQL document. They are assumed for Azure, whose list has only the static ones.
const DYNAMIC: &str = "APPLICATION_PASSWORD_ADMIN, ROLE_ADMIN, XA_RECOVER_ADMIN";

#[derive(Debug)]
pub struct ManagedMysql {
    heartbeat: Option<IdleSession>,
    /// Its `sql` works only for Cloud SQL, which keeps `root`.
    pub server: Server,
    pub tls: TlsFiles,
    /// The customer's administrator.
    pub master: &'static str,
    superuser: &'static str,
}

impl ManagedMysql {
    /// With MySQL's `programs`. The master user has made the application's account and database.
    pub fn start(service: Service, programs: &Path) -> Self {
        let tls = TlsFiles::of(service);
        let options = [
            format!("--ssl-cert={}", tls.certificate().display()),
            format!("--ssl-key={}", tls.key().display()),
            "--require-secure-transport=ON".to_owned(),
            "--partial-revokes=ON".to_owned(),
        ];
        let server = Server::start_mysql(programs, &options);
        let (superuser, master) = match service {
            Service::Rds | Service::Aurora => ("rdsadmin", "admin"),
            Service::CloudSql => ("root", "root"),
            Service::Azure => ("azure_superuser", "dba"),
        };
        let is_older = server.sql("", "select version()").starts_with("8.0");
        let definers = if is_older { "SET_USER_ID" } else { "SET_ANY_DEFINER, ALLOW_NONEXISTENT_DEFINER" };
        if superuser != "root" {
            server.sql("", &format!("rename user root@localhost to {superuser}@localhost"));
        }
        let mut model = Self { heartbeat: None, server, tls, master, superuser };
        let account = format!("create user {master}@'%' identified by '{master}-secret'");
        let by_role = |role: &str, more: &str| {
            format!(
                "create role {role}; grant {MASTER}, {DYNAMIC}, {definers}{more} on *.* to {role} with grant option;
                 revoke insert, update, delete, create, drop, alter on mysql.* from {role}; {account} default role {role};"
            )
        };
        let killer = |name: &str| format!("create procedure mysql.{name}(id bigint) kill connection id;");
        let statements = match service {
            Service::Rds | Service::Aurora => by_role("rds_superuser_role", "") + &killer("rds_kill"),
            Service::Azure => format!(
                "{account}; grant {MASTER}, {DYNAMIC}, {definers} on *.* to {master}@'%' with grant option; {}",
                killer("az_kill")
            ),
            Service::CloudSql => {
                by_role("cloudsqlsuperuser", ", CONNECTION_ADMIN, SHOW_ROUTINE")
                    + "create user cloudsqlimport@localhost, cloudsqlexport@localhost, cloudsqlreplica@'%' identified by random password;
                       grant all on *.* to cloudsqlimport@localhost; grant select, SYSTEM_USER on *.* to cloudsqlexport@localhost;
                       grant replication slave, SYSTEM_USER on *.* to cloudsqlreplica@'%';"
            }
        };
        fed(model.providers_client(), &statements);
        model.sql(
            master,
            "",
            "create database appdb; create user app identified by 'app-secret'; grant all on appdb.* to app;",
        );
        model.heartbeat = Some(IdleSession::of(model.providers_client()));
        let listed =
            "select count(*) from information_schema.processlist where db = 'mysql' and command = 'Sleep'";
        until("the provider's session", || model.sql(master, "", listed) != "0");
        model
    }

    fn providers_client(&self) -> Command {
        let mut client = self.server.client("root", "mysql");
        client.args(["-u", self.superuser]);
        client
    }

    /// A customer's client.
    pub fn client(&self, user: &str, database: &str) -> Command {
        let mut client = self.server.client("app", database);
        client.args(["-N", "-B", "-u", user]).env("MYSQL_PWD", format!("{user}-secret"));
        client
    }

    /// Statements as a customer's login.
    pub fn sql(&self, user: &str, database: &str, sql: &str) -> String {
        fed(self.client(user, database), sql)
    }
}
