//! `pg_hba.conf` as the server reports it, and which of its lines decides about a connection.

use super::survey::Survey;
use core::net::IpAddr;
use serde::Deserialize;

/// Answers `ssl on` or `ssl off`, a `rule` for each line about TCP, and a `member` for each member of a group that a line names.
/// Options may hold a directory's password, so they are not fetched.
pub(super) const QUESTIONS: &str = "select 'ssl ' || current_setting('ssl');\n\
    select 'rule ' || json_build_object('line', line_number, 'kind', type, 'databases', database, 'users', user_name, \
        'address', address, 'netmask', netmask, 'method', auth_method, \
        'needs_certificate', exists (select from unnest(options) o where o like 'clientcert=%')) \
        from pg_hba_file_rules where type like 'host%' and error is null;\n\
    select 'member ' || json_build_array(u.rolname, g.rolname) from pg_roles u, pg_roles g \
        where '+' || g.rolname in (select unnest(user_name) from pg_hba_file_rules) and not u.rolsuper and pg_has_role(u.oid, g.oid, 'member');\n";

/// One line.
#[derive(Deserialize)]
pub(super) struct Rule {
    pub line: u32,
    kind: String,
    databases: Vec<String>,
    users: Vec<String>,
    address: String,
    netmask: Option<IpAddr>,
    method: String,
    needs_certificate: bool,
}

/// A connection by TCP.
#[derive(Clone, Copy)]
pub(super) struct Connection<'a> {
    /// Empty if it is unknown, which matches every line.
    pub user: &'a str,
    pub groups: &'a [&'a str],
    pub database: &'a str,
    pub address: IpAddr,
    /// The client's host, if it was read.
    pub host: Option<&'a Survey>,
    pub is_from_servers_host: bool,
    pub is_encrypted: bool,
}

impl Rule {
    pub(super) fn rejects(&self) -> bool {
        self.method == "reject"
    }

    /// Whether a login with a password that the server stores gets in.
    pub(super) fn admits_passwords(&self) -> bool {
        !self.needs_certificate && ["scram-sha-256", "md5", "password", "trust"].contains(&&*self.method)
    }

    /// Whether it demands a client certificate or a Kerberos ticket.
    pub(super) fn demands_more_than_a_password(&self) -> bool {
        self.needs_certificate
            || self.kind == "hostgssenc"
            || ["cert", "gss", "sspi"].contains(&&*self.method)
    }

    /// The first address of its network, unless it has a name instead.
    pub(super) fn network(&self) -> Option<IpAddr> {
        self.address.parse().ok()
    }

    /// Regular expressions match nothing here.
    pub(super) fn matches(&self, connection: &Connection<'_>) -> bool {
        let Connection { user, groups, database, .. } = *connection;
        let is_database = |name: &String| match name.as_str() {
            "all" => true,
            "sameuser" => user == database,
            "samerole" | "samegroup" => user == database || groups.contains(&database),
            name => name == database,
        };
        let is_user = |name: &String| {
            name == "all"
                || name == user
                || name.strip_prefix('+').is_some_and(|group| groups.contains(&group))
        };
        self.kind != if connection.is_encrypted { "hostnossl" } else { "hostssl" }
            && self.databases.iter().any(is_database)
            && (user.is_empty() || self.users.iter().any(is_user))
            && self.covers(connection)
    }

    /// Whether it applies only to clients that encrypt with GSSAPI, as Lockkeeper does not.
    pub(super) fn is_for_kerberos(&self) -> bool {
        self.kind == "hostgssenc"
    }

    fn covers(&self, connection: &Connection<'_>) -> bool {
        match (connection.address, self.network(), self.netmask) {
            (IpAddr::V4(own), Some(IpAddr::V4(network)), Some(IpAddr::V4(mask))) => {
                own & mask == network & mask
            }
            (IpAddr::V6(own), Some(IpAddr::V6(network)), Some(IpAddr::V6(mask))) => {
                own & mask == network & mask
            }
            (_, Some(_), _) => false,
            _ => match self.address.as_str() {
                "all" | "samenet" => true,
                "samehost" => connection.is_from_servers_host,
                "localhost" => connection.address.is_loopback(),
                name => connection.host.is_some_and(|host| host.is(name)),
            },
        }
    }
}
