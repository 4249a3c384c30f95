//! The lines that PostgreSQL's `pg_hba.conf` lacks.

use super::{Site, kernel::LOOPBACK, survey::Survey};
use core::net::IpAddr;

/// Whose logins a line admits.
#[derive(Clone, Copy)]
enum Admits {
    /// Lockkeeper's own, to every database.
    Admin,
    /// Temporary logins, to the application's database.
    Migration,
    /// A trial's login, to the copy of the same name.
    Trial,
}

impl Admits {
    /// The database as an SQL expression, and the user.
    const fn wanted(self) -> (&'static str, &'static str) {
        match self {
            Admits::Admin => ("'all'", "lockkeeper"),
            Admits::Migration => ("current_database()::text", "all"),
            Admits::Trial => ("'sameuser'", "all"),
        }
    }
}

/// A database's name as a field of the file. None if it cannot be one: a leading slash makes it a regular expression.
fn field(name: &str) -> Option<String> {
    let is_keyword = ["all", "sameuser", "samerole", "samegroup", "replication"].contains(&name);
    if name.is_empty() || name.starts_with('/') || name.contains(char::is_control) {
        None
    } else if !is_keyword && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        Some(name.to_owned())
    } else {
        Some(format!("\"{}\"", name.replace('"', "\"\"")))
    }
}

impl Site<'_> {
    fn needed_rules(&self) -> impl Iterator<Item = (Admits, IpAddr)> {
        let address = |host: &Survey| {
            if self.has_local_database() && self.database_container().is_none() {
                Some(LOOPBACK)
            } else {
                host.address()
            }
        };
        self.executors().filter_map(move |host| Some((host, address(host)?))).flat_map(|(host, address)| {
            let all = [Admits::Admin, Admits::Migration, Admits::Trial];
            all.into_iter()
                .take(if self.is_member(host) { 3 } else { 1 })
                .map(move |admits| (admits, address))
        })
    }

    /// For each needed line that is missing, the server answers its number and how it stores passwords.
    pub(super) fn rule_questions(&self) -> String {
        let question = |(nth, (admits, address)): (usize, (Admits, IpAddr))| {
            let (database, user) = admits.wanted();
            format!(
                "select 'rule {nth} ' || current_setting('password_encryption') \
                where not exists (select from pg_hba_file_rules where type in ('host', 'hostnossl') and auth_method in ('scram-sha-256', 'md5', 'password', 'trust') \
                and database && array['all', {database}] and user_name && array['all', '{user}'] and case when netmask is null then address in ('all', 'samenet') \
                when family(netmask::inet) = family(inet '{address}') then (inet '{address}' & netmask::inet) = (address::inet & netmask::inet) end);\n"
            )
        };
        self.needed_rules().enumerate().map(question).collect()
    }

    /// The missing lines, or none if one cannot be written. No text of the server's answers gets into them.
    pub(super) fn rules(&self) -> Option<Vec<String>> {
        let missing = self.needed_rules().enumerate().filter_map(|(nth, rule)| {
            let is_md5 = *self.answers(&format!("rule {nth}")).first()? == "md5";
            Some((rule, if is_md5 { "md5" } else { "scram-sha-256" }))
        });
        missing
            .map(|((admits, address), method)| {
                let database = match admits {
                    Admits::Admin => "all".to_owned(),
                    Admits::Migration => field(&self.target.as_ref()?.name)?,
                    Admits::Trial => "sameuser".to_owned(),
                };
                let bits = if address.is_ipv4() { 32 } else { 128 };
                Some(format!("host {database} {} {address}/{bits} {method}", admits.wanted().1))
            })
            .collect()
    }
}
