//! Who could connect to a database, and what a lockout does with them. The engine's catalog says who they are.

use crate::shared::{
    managed::PROVIDERS_ACCOUNT,
    refusal::{Answer, DatabaseCode},
};
use lockkeeper_core::cluster::Infrastructure;
use std::collections::BTreeSet;

/// Who may log in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Connector {
    /// What is disabled to keep it out.
    pub account: String,
    /// What it logs in as. PostgreSQL: the same; MariaDB has an account for each host that a login may come from.
    pub login: String,
    /// Whether it could lift the lockout by itself.
    pub superuser: bool,
}

/// What becomes of those who could enter.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sorted {
    /// Disabled during the lockout.
    pub disable: BTreeSet<String>,
    /// Left as they are, with the reason, for the evidence.
    pub keep: Vec<String>,
    /// The same by name, except superusers, whom no lockout keeps out.
    pub stay: BTreeSet<String>,
    /// The logins that are left as they are and can write.
    pub writing: BTreeSet<String>,
    pub undeclared_superusers: Vec<String>,
}

/// Sorts those who could connect. A declared login stays only if it cannot write or is declared with host *and*
/// program. A declared superuser stays because only its name can be relied on; its sessions are classified one by one.
pub fn sort(
    connectors: Vec<Connector>,
    writers: &BTreeSet<String>,
    infrastructure: &[Infrastructure],
    ours: &BTreeSet<String>,
) -> Sorted {
    let mut sorted = Sorted::default();
    for Connector { account, login, superuser } in connectors {
        if ours.contains(&login) {
            continue;
        }
        let mut declared = infrastructure.iter().filter(|entry| entry.login == login).peekable();
        let is_declared = declared.peek().is_some();
        let exact = is_declared && declared.all(|entry| !entry.host.is_empty() && !entry.program.is_empty());
        if is_declared && (superuser || exact && writers.contains(&login)) {
            sorted.writing.insert(login.clone());
        }
        match (superuser, is_declared) {
            (true, _) if account.ends_with(PROVIDERS_ACCOUNT) => sorted.keep.push(account),
            (true, false) => sorted.undeclared_superusers.push(account),
            (true, true) => sorted.keep.push(format!("{account} (declared, superuser)")),
            (false, true) if !writers.contains(&login) => {
                sorted.keep.push(format!("{account} (declared, verified read-only)"));
                sorted.stay.insert(account);
            }
            (false, true) if exact => {
                sorted.keep.push(format!("{account} (declared with host and program, can write)"));
                sorted.stay.insert(account);
            }
            (false, true | false) => {
                sorted.disable.insert(account);
            }
        }
    }
    sorted
}

/// Whom we never disable: the administrator and the login of an open migration attempt.
pub fn ours(admin: &str, migration_login: Option<&str>) -> BTreeSet<String> {
    [Some(admin), migration_login].into_iter().flatten().map(str::to_owned).collect()
}

/// Refuses while somebody could lift any lockout.
pub fn no_superusers(sorted: &Sorted) -> Answer<()> {
    if sorted.undeclared_superusers.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::Superuser
        .refuse(format!("superusers {} cannot be locked out", sorted.undeclared_superusers.join(", "))))
}

/// Refuses if somebody could log in despite the lockout.
pub fn no_leak(sorted: &Sorted) -> Answer<()> {
    if sorted.disable.is_empty() {
        return Ok(());
    }
    let named: Vec<&str> = sorted.disable.iter().map(String::as_str).collect();
    Err(DatabaseCode::LockoutLeaks.refuse(format!("{} can log in despite the lockout", named.join(", "))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn who(role: &str, superuser: bool) -> Connector {
        Connector { account: role.into(), login: role.into(), superuser }
    }

    fn declared(login: &str, host: &str, program: &str) -> Infrastructure {
        Infrastructure { login: login.into(), host: host.into(), program: program.into() }
    }

    #[test]
    fn a_declared_writer_stays_only_with_host_and_program() {
        let writers: BTreeSet<String> = ["loose", "tight", "app"].map(String::from).into();
        let sorted = sort(
            vec![
                who("app", false),
                who("loose", false),
                who("tight", false),
                who("monitor", false),
                who("admin", true),
            ],
            &writers,
            &[
                declared("loose", "10.0.0.1", ""),
                declared("tight", "10.0.0.1", "agent"),
                declared("monitor", "", ""),
            ],
            &["admin".to_owned()].into(),
        );
        assert_eq!(sorted.disable, ["app", "loose"].map(String::from).into());
        assert_eq!(sorted.keep.len(), 2);
        assert_eq!(sorted.stay, ["monitor", "tight"].map(String::from).into());
        assert!(sorted.undeclared_superusers.is_empty());
    }

    #[test]
    fn a_superuser_must_be_declared() {
        let all = vec![who("postgres", true), who("backup", true)];
        let sorted = sort(all, &BTreeSet::new(), &[declared("backup", "", "")], &BTreeSet::new());
        assert_eq!(sorted.undeclared_superusers, ["postgres"]);
        assert!(sorted.disable.is_empty());
    }
}
