//! Where a database's server is, and who logs in there.

use crate::{Answer, DatabaseCode};
use lockkeeper_core::cluster::DatabaseTls;
use secrecy::SecretString;
use std::collections::BTreeMap;

/// One server that may be or become the primary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Instance {
    /// Host name, address, or directory of the unix socket.
    pub host: String,
    pub port: u16,
    /// What its certificate is verified by. Without it, TLS is optional and unverified.
    pub tls: Option<DatabaseTls>,
}

impl Instance {
    /// Reads `host:port`, `[v6]:port` or `/socket/directory:port`; without `tls`.
    pub fn parse(text: &str) -> Answer<Self> {
        let unfit = || DatabaseCode::Unsupported.refuse(format!("{text:?} is not host:port"));
        let (host, port) = text.rsplit_once(':').ok_or_else(unfit)?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let port = port.parse().map_err(|_| unfit())?;
        if host.is_empty() {
            return Err(unfit());
        }
        Ok(Self { host: host.to_owned(), port, tls: None })
    }

    /// Its host, or the address that its container has now.
    pub(crate) async fn address(&self) -> Answer<String> {
        let found = crate::shared::containers::resolve(&self.host).await;
        found.map_err(|error| DatabaseCode::Unreachable.refuse(format!("{self} cannot be reached: {error}")))
    }
}

impl std::fmt::Display for Instance {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

#[derive(Debug, Clone)]
pub struct Login {
    pub user: String,
    pub password: SecretString,
    /// PostgreSQL: whether its sessions begin with event triggers switched off.
    pub without_event_triggers: bool,
}

impl Login {
    pub const fn new(user: String, password: SecretString) -> Self {
        Self { user, password, without_event_triggers: false }
    }

    /// What is filled into an upgrade tool's templates.
    pub fn values(&self, instance: &Instance, database: &str) -> BTreeMap<String, SecretString> {
        let value = |text: &str| SecretString::from(text.to_owned());
        BTreeMap::from([
            ("credential.user".to_owned(), value(&self.user)),
            ("credential.password".to_owned(), self.password.clone()),
            ("credential.host".to_owned(), value(&instance.host)),
            ("credential.port".to_owned(), value(&instance.port.to_string())),
            ("credential.server".to_owned(), value(&format!("{},{}", instance.host, instance.port))),
            ("credential.database".to_owned(), value(database)),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instances_are_read_as_people_write_them() {
        let plain = Instance::parse("10.77.0.20:5432").unwrap();
        assert_eq!((plain.host.as_str(), plain.port, plain.tls), ("10.77.0.20", 5432, None));
        assert_eq!(Instance::parse("[::1]:5433").unwrap().host, "::1");
        assert_eq!(Instance::parse("/run/postgresql:5432").unwrap().host, "/run/postgresql");
        for bad in ["db", "db:", ":5432", "db:x", "db:5432?tls=/ca.pem", ""] {
            assert_eq!(Instance::parse(bad).unwrap_err().code, DatabaseCode::Unsupported, "{bad}");
        }
    }
}
