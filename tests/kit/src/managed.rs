//! Models of managed databases: stock servers with the roles, privileges and certificates that the providers document.
//!
//! The socket stands for the provider's own access. Customers come by TLS. Each model has the database `appdb` and its login `app`, and
//! every password is `USER-secret`. Not modelled: the providers' patches, their failover, their proxies, and logins by cloud identities.

mod mysql;
mod postgres;

pub use mysql::ManagedMysql;
pub use postgres::ManagedPostgres;

use crate::certificates;
use std::{
    fs,
    io::Write as _,
    os::unix::fs::PermissionsExt as _,
    path::PathBuf,
    process::{Child, Command, Stdio},
};
use tempfile::TempDir;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    Rds,
    Aurora,
    /// Google Cloud SQL, with an authority for each instance.
    CloudSql,
    Azure,
}

/// A server's certificate, in files that everybody may read.
#[derive(Debug)]
pub struct TlsFiles(TempDir);

impl TlsFiles {
    /// Cloud SQL's names no host.
    fn of(service: Service) -> Self {
        let names = if service == Service::CloudSql { &[][..] } else { &["127.0.0.1"] };
        let (files, (authority, certificate, key)) =
            (Self(tempfile::tempdir().unwrap()), certificates::for_server(names));
        fs::set_permissions(files.0.path(), fs::Permissions::from_mode(0o755)).unwrap();
        for (file, text) in
            [(files.authority(), authority), (files.certificate(), certificate), (files.key(), key)]
        {
            fs::write(&file, text).unwrap();
            fs::set_permissions(file, fs::Permissions::from_mode(0o644)).unwrap();
        }
        files
    }

    /// What a customer downloads.
    pub fn authority(&self) -> PathBuf {
        self.0.path().join("ca.pem")
    }

    /// The server's own.
    pub fn certificate(&self) -> PathBuf {
        self.0.path().join("server.pem")
    }

    pub fn key(&self) -> PathBuf {
        self.0.path().join("server.key")
    }
}

/// A client that stays connected and does nothing, until this is dropped.
#[derive(Debug)]
pub struct IdleSession(Child);

impl IdleSession {
    /// Starts the client. It may not have logged in yet.
    pub fn of(mut client: Command) -> Self {
        Self(client.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for IdleSession {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// What a client prints for statements that it reads as a file. It must succeed.
fn fed(mut client: Command, sql: &str) -> String {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(sql.as_bytes()).unwrap();
    std::io::Seek::rewind(&mut file).unwrap();
    let ran = client.stdin(file).output().unwrap();
    assert!(ran.status.success(), "{sql}\n{}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stdout).unwrap().trim().to_owned()
}
