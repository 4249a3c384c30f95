//! The lines that PostgreSQL's `pg_hba.conf` lacks.
//!
//! They admit only Lockkeeper's logins, each from one address, and with TLS unless the application does without. They go to the end of the
//! file, so the site's own lines decide first.

use super::{
    DiscoveredSite, Target,
    hba::{Connection, Rule},
    kernel::LOOPBACK,
    survey::Survey,
};
use core::net::IpAddr;
use lockkeeper_core::spec::TEMPORARY_GROUP;
use lockkeeper_setup::Family;
use std::collections::BTreeSet;

/// Stands for the name of a temporary login, and of a copy.
const ANY_NAME: &str = "lk_";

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

/// What the file lacks.
#[derive(Default)]
pub(super) struct MissingRules {
    /// Lines for its end.
    pub lines: Vec<String>,
    /// Lines that would have no effect there, each with the number of the site's line that refuses those logins.
    pub refused: Vec<(u32, String)>,
    /// The application needs a client certificate or a Kerberos ticket, and these lines only a password.
    pub are_weaker: bool,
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

/// The lines that admit the application, each with whether that is over TLS. If none does from this address, as behind a pooler, those
/// for other hosts count.
fn admitting<'r>(rules: &'r [Rule], application: Connection<'_>, has_tls: bool) -> Vec<(&'r Rule, bool)> {
    let from = |connection: Connection<'_>| {
        let decided = [true, false].into_iter().filter(|is_encrypted| has_tls || !is_encrypted).filter_map(
            |is_encrypted| {
                let rule =
                    rules.iter().find(|rule| rule.matches(&Connection { is_encrypted, ..connection }))?;
                Some((rule, is_encrypted || (has_tls && rule.is_for_kerberos())))
            },
        );
        Vec::from_iter(decided.filter(|(rule, _)| !rule.rejects()))
    };
    let here = from(application);
    if !here.is_empty() {
        return here;
    }
    let others = rules.iter().filter_map(Rule::network).filter(|address| !address.is_loopback());
    let elsewhere = |address| Connection { address, host: None, is_from_servers_host: false, ..application };
    BTreeSet::from_iter(others).into_iter().flat_map(|address| from(elsewhere(address))).collect()
}

impl DiscoveredSite<'_> {
    /// Each executor with the address that the database server sees.
    pub(super) fn database_clients(&self) -> impl Iterator<Item = (&Survey, IpAddr)> {
        let is_local = self.has_local_database() && self.database_container().is_none();
        self.executors()
            .filter_map(move |host| Some((host, if is_local { LOOPBACK } else { host.address()? })))
    }

    /// None if a line cannot be written. No text of the server's answers gets into the lines.
    pub(super) fn rules(&self) -> Option<MissingRules> {
        let mut missing = MissingRules::default();
        let rules: Vec<Rule> = self.parsed_answers("rule");
        let is_readable = !rules.is_empty() || self.administered().is_some();
        let (Some(target), Some(ssl), true) =
            (&self.target, self.answers("ssl").first().copied(), is_readable)
        else {
            return Some(missing);
        };
        let (has_tls, members) = (ssl == "on", self.parsed_answers::<[String; 2]>("member"));
        let groups_of = |role: &str| {
            Vec::from_iter(
                members.iter().filter(|[member, _]| member == role).map(|[_, group]| group.as_str()),
            )
        };
        let own_groups = groups_of(&target.user);
        let mut owners_groups = groups_of(self.answers("owner").first().copied().unwrap_or(&target.user));
        owners_groups.push(TEMPORARY_GROUP);
        for (host, address) in self.database_clients() {
            let application = Connection {
                user: &target.user,
                groups: &own_groups,
                database: &target.name,
                address,
                host: Some(host),
                is_from_servers_host: self.database_host().is_some_and(|server| server.ssh == host.ssh),
                is_encrypted: has_tls,
            };
            let admitting = admitting(&rules, application, has_tls);
            let is_strict = !admitting.is_empty()
                && admitting.iter().all(|(rule, _)| rule.demands_more_than_a_password());
            // The migration connects as the application's configuration says.
            let mut tools_tls = BTreeSet::from_iter(admitting.iter().map(|(_, is_encrypted)| *is_encrypted));
            if tools_tls.is_empty() {
                tools_tls.insert(has_tls && !address.is_loopback());
            }
            let all = [Admits::Admin, Admits::Migration, Admits::Trial];
            for admits in all.into_iter().take(if self.is_member(host) { 3 } else { 1 }) {
                let needed =
                    match admits {
                        Admits::Admin => Vec::from([ANY_NAME, &target.name].map(|database| Connection {
                            user: "lockkeeper",
                            groups: &[],
                            database,
                            ..application
                        })),
                        Admits::Migration => Vec::from_iter(tools_tls.iter().map(|&is_encrypted| {
                            Connection { user: ANY_NAME, groups: &owners_groups, is_encrypted, ..application }
                        })),
                        Admits::Trial => {
                            vec![Connection {
                                user: ANY_NAME,
                                groups: &[TEMPORARY_GROUP],
                                database: ANY_NAME,
                                ..application
                            }]
                        }
                    };
                let deciding = Vec::from_iter(needed.iter().map(|connection| {
                    rules.iter().find(|rule| !rule.is_for_kerberos() && rule.matches(connection))
                }));
                if deciding.iter().all(|rule| rule.is_some_and(Rule::admits_passwords)) {
                    continue;
                }
                let line = line(admits, &target.name, address, needed.iter().all(|one| one.is_encrypted))?;
                match deciding.into_iter().flatten().find(|rule| !rule.admits_passwords()) {
                    Some(rule) => missing.refused.push((rule.line, line)),
                    None => {
                        missing.lines.push(line);
                        missing.are_weaker |= is_strict;
                    }
                }
            }
        }
        Some(missing)
    }

    /// The lines for the end of the file, if there are any.
    pub(super) fn added_rules(&self) -> Option<MissingRules> {
        self.rules().filter(|missing| !missing.lines.is_empty())
    }

    /// What `setup` cannot add.
    pub(super) fn notes_about_rules(&self, target: &Target) -> Vec<String> {
        let Some(MissingRules { lines, refused, .. }) = self.rules() else {
            return vec![format!(
                "pg_hba.conf cannot express this database's name: create the role {TEMPORARY_GROUP}, and admit its members yourself"
            )];
        };
        let mut notes = Vec::new();
        if let Some(first) = refused.iter().map(|(number, _)| number).min() {
            let lines = Vec::from_iter(refused.iter().map(|(_, line)| line.as_str())).join("; ");
            notes.push(format!("line {first} of pg_hba.conf refuses Lockkeeper's logins; to admit them, add above it: {lines}"));
        }
        if self.database_container().is_some() {
            if !lines.is_empty() {
                notes.push(format!("add to the pg_hba.conf of the server's container: {}", lines.join("; ")));
            }
        } else if let Some(main) = self.application.composed
            && target.family == Some(Family::Postgres)
            && self.database_host().is_some_and(|host| self.is_member(host))
        {
            notes.push(format!(
                "a migration connects from the network of {} with a temporary login: pg_hba.conf must admit +{TEMPORARY_GROUP} to {} from there",
                main.project.name, target.name
            ));
        }
        notes
    }

    /// Whether a line or a note names the group of the temporary logins.
    pub(super) fn needs_temporary_group(&self) -> bool {
        let notes = self.target.iter().flat_map(|target| self.notes_about_rules(target));
        let lines = self.rules().into_iter().flat_map(|missing| missing.lines);
        lines.chain(notes).any(|text| text.contains(TEMPORARY_GROUP))
    }
}

fn line(admits: Admits, database: &str, address: IpAddr, needs_tls: bool) -> Option<String> {
    let whom = match admits {
        Admits::Admin => "all lockkeeper".to_owned(),
        Admits::Migration => format!("{} +{TEMPORARY_GROUP}", field(database)?),
        Admits::Trial => format!("sameuser +{TEMPORARY_GROUP}"),
    };
    let (kind, bits) = (if needs_tls { "hostssl" } else { "host" }, if address.is_ipv4() { 32 } else { 128 });
    Some(format!("{kind} {whom} {address}/{bits} scram-sha-256"))
}
