//! What the lockout of a PostgreSQL database revoked and must restore, as the text that is journalled, replicated, stored
//! in the fencing table and read back. Pure.

use super::{connect::grantee, sql};
use crate::{
    Answer, DatabaseCode,
    lockout::{
        captured::CAPTURED_MAX,
        fencing_table::{FencingRows, LockoutState},
    },
};
use lockkeeper_agent::host::Work;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How PostgreSQL calls everybody; no role can have this name.
pub const PUBLIC: &str = "public";

/// One privilege to connect to the database.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Written", into = "Written")]
pub struct ConnectGrant {
    /// Who has it: a role, or [`PUBLIC`].
    pub to: String,
    /// Who gave it; empty: the database's owner.
    pub by: String,
    /// Whether it may be passed on.
    pub option: bool,
}

/// Nearly all are given by the owner and not passed on; then the name says it all.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Written {
    Plain(String),
    Full {
        to: String,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        by: String,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        option: bool,
    },
}

impl From<Written> for ConnectGrant {
    fn from(written: Written) -> Self {
        match written {
            Written::Plain(to) => ConnectGrant { to, by: String::new(), option: false },
            Written::Full { to, by, option } => ConnectGrant { to, by, option },
        }
    }
}

impl From<ConnectGrant> for Written {
    fn from(way: ConnectGrant) -> Self {
        match way {
            ConnectGrant { to, by, option: false } if by.is_empty() => Written::Plain(to),
            ConnectGrant { to, by, option } => Written::Full { to, by, option },
        }
    }
}

/// Everything that a lockout has revoked. Equal values have equal texts: sorted, no spaces.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Taken {
    /// Privileges to connect, as they were; absent: none was touched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connect: Option<BTreeSet<ConnectGrant>>,
    /// Logins that were switched off for the whole server: the application's superuser, and in 0.1.0 all that were locked out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logins: Option<BTreeSet<String>>,
    /// Whether the database was a template, if it was made one: a template cannot be dropped, not even by its owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<bool>,
    /// Replaces all other fields if they are too long for the log: their digest. The fencing table has them in full.
    #[serde(rename = "in_ledger", default, skip_serializing_if = "Option::is_none")]
    pub in_fencing_table: Option<String>,
    /// Only in the fencing table: what was granted during the lockout, for instance by the upgrade tool,
    /// and revoked again.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub since: BTreeSet<ConnectGrant>,
    /// Only in the fencing table: who was granted the privilege to connect for the duration of the lockout.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lent: BTreeSet<String>,
}

impl Taken {
    /// Reads the text; an empty one took nothing.
    pub fn parse(text: &str) -> Answer<Self> {
        if text.is_empty() {
            return Ok(Self::default());
        }
        serde_json::from_str(text).map_err(|error| {
            DatabaseCode::NotReturned.refuse(format!("the saved value cannot be read: {error}"))
        })
    }

    /// All of it, for the fencing table.
    pub fn to_text(&self) -> Answer<String> {
        serde_json::to_string(self).map_err(|error| {
            DatabaseCode::CapturedTooLarge.refuse(format!("the revoked privileges cannot be saved: {error}"))
        })
    }

    /// The state before the lockout, for the log: within its size limit, however many roles there are.
    pub fn to_log(&self) -> Answer<String> {
        let before = Self { since: BTreeSet::new(), lent: BTreeSet::new(), ..self.clone() };
        let text = before.to_text()?;
        if text.len() <= CAPTURED_MAX {
            return Ok(text);
        }
        Self { in_fencing_table: Some(digest(&text)), ..Self::default() }.to_text()
    }

    /// The value of which the log keeps the digest, if `self` is such a text and `full` is that value.
    pub fn is_digest_of(&self, full: &Self) -> Answer<bool> {
        Ok(self.in_fencing_table.is_some() && full.to_log()? == self.to_text()?)
    }

    /// Statements that give the privileges on the quoted `database` back, each for a session of its own.
    pub fn grants(&self, database: &str) -> Vec<String> {
        // Who passes a privilege on has it from the owner, so those come first.
        let mut ways: BTreeMap<(&str, bool), Vec<String>> = BTreeMap::new();
        for way in self.connect.iter().flatten() {
            ways.entry((&way.by, way.option)).or_default().push(grantee(&way.to));
        }
        let statements = ways.into_iter().map(|((by, option), to)| {
            let option = if option { " with grant option" } else { "" };
            let grant = format!("grant connect on database {database} to {}{option}", to.join(", "));
            if by.is_empty() { grant } else { format!("set role {}; {grant}", sql::name(by)) }
        });
        statements.collect()
    }

    /// SQL that takes the lockout off `{database}`, a copy of the locked one.
    pub fn unlocking(&self) -> String {
        let lent = self
            .lent
            .iter()
            .map(|role| format!("revoke connect on database {{database}} from {};", grantee(role)));
        let given = self.grants("{database}").into_iter().map(|grant| format!("{grant}; reset role;"));
        let template = self.template.map(|_| "alter database {database} is_template false;".to_owned());
        lent.chain(given).chain(template).collect::<Vec<_>>().join(" ")
    }

    pub fn told(&self) -> String {
        let mut words = Vec::new();
        if let Some(connect) = &self.connect {
            words.push(format!("CONNECT of {}", some(connect.iter().map(|way| way.to.as_str()))));
        }
        if let Some(logins) = &self.logins {
            words.push(format!("the login of {}", some(logins.iter().map(String::as_str))));
        }
        if let Some(digest) = &self.in_fencing_table {
            words.push(format!("the privileges saved in the fencing table as {digest}"));
        }
        if words.is_empty() { "nothing".to_owned() } else { words.join(" and ") }
    }

    /// What `other` has taken and this has not.
    fn lacks(&self, other: &Self) -> Vec<String> {
        let known = |way: &&ConnectGrant| {
            !self.since.contains(way) && !self.connect.as_ref().is_some_and(|connect| connect.contains(way))
        };
        let ways = other.connect.iter().flatten().filter(known).map(|way| way.to.clone());
        let off = |login: &&String| !self.logins.as_ref().is_some_and(|logins| logins.contains(*login));
        ways.chain(other.logins.iter().flatten().filter(off).cloned()).collect()
    }
}

/// At most a dozen names.
fn some<'n>(names: impl ExactSizeIterator<Item = &'n str>) -> String {
    const SHOWN: usize = 12;
    let count = names.len();
    if count == 0 {
        return "nobody".to_owned();
    }
    let named: Vec<&str> = names.take(SHOWN).collect();
    let more = if count > SHOWN { format!(" and {} more", count - SHOWN) } else { String::new() };
    named.join(", ") + &more
}

fn digest(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..16].to_owned()
}

/// What the group's lockout has revoked; none while the database is unlocked.
pub fn kept(work: &Work, rows: &FencingRows) -> Answer<Option<Taken>> {
    let locked_out = rows.lockout(&work.cluster).filter(|lockout| lockout.state != LockoutState::Open);
    locked_out.map(|lockout| Taken::parse(&lockout.captured)).transpose()
}

/// What to restore: what the fencing table lists as revoked, which must include the step's captured value. If it lists
/// nothing, because there was no lockout or it was lifted already, the captured value itself.
pub fn wanted(work: &Work, rows: &FencingRows) -> Answer<Taken> {
    let captured = Taken::parse(work.captured.as_deref().unwrap_or_default())?;
    let Some(lockout) = rows.lockout(&work.cluster) else { return Ok(captured) };
    let mut taken = Taken::parse(&lockout.captured)?;
    if lockout.state == LockoutState::Open && lockout.token != work.token {
        // Opened by an earlier act, which wrote down what it gave back.
        return Ok(if captured.is_digest_of(&taken)? { taken } else { captured });
    }
    if taken.connect.is_some() && taken.logins.is_none() {
        // An older build captured the value, and this one acted: logins that were enabled then are enabled
        // after the unlock.
        taken.logins.clone_from(&captured.logins);
    }
    match taken.lacks(&captured).first() {
        None => Ok(taken),
        Some(foreign) => Err(DatabaseCode::NotReturned.refuse(format!(
            "the saved value names {foreign}, which the fencing table does not list as locked out by this group"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn way(to: &str) -> ConnectGrant {
        ConnectGrant { to: to.into(), by: String::new(), option: false }
    }

    #[test]
    fn one_text_for_one_value() {
        let by_app = ConnectGrant { by: "app".into(), ..way("x\"y") };
        let connect = [way("public"), way("app"), by_app, ConnectGrant { option: true, ..way("app") }];
        let taken = Taken { connect: Some(connect.into()), template: Some(false), ..Taken::default() };
        let text = taken.to_log().unwrap();
        assert_eq!(
            text,
            r#"{"connect":["app",{"to":"app","option":true},"public",{"to":"x\"y","by":"app"}],"template":false}"#
        );
        assert_eq!(Taken::parse(&text).unwrap(), taken);
        assert_eq!(Taken::parse("").unwrap(), Taken::default());
        assert!(Taken::parse("{}x").is_err() && Taken::parse(r#"{"locked":[]}"#).is_err());
    }

    #[test]
    fn what_an_older_build_wrote_reads_back_as_the_same_text() {
        for text in [r#"{"logins":["app","reporting"]}"#, r#"{"logins":[]}"#] {
            assert_eq!(Taken::parse(text).unwrap().to_log().unwrap(), text);
        }
    }

    #[test]
    fn however_many_there_are_the_log_gets_a_short_text() {
        let connect = (0..1000).map(|n| way(&format!("personal-login-{n:04}"))).collect();
        let lent = ["monitor".to_owned()].into();
        let taken = Taken { connect: Some(connect), lent, ..Taken::default() };
        let text = taken.to_log().unwrap();
        assert!(text.len() < 100, "{text}");
        let logged = Taken::parse(&text).unwrap();
        assert!(logged.is_digest_of(&taken).unwrap());
        assert!(!logged.is_digest_of(&Taken::default()).unwrap());
        assert!(taken.to_text().unwrap().len() > CAPTURED_MAX);
        assert!(taken.told().ends_with("and 988 more"), "{}", taken.told());
    }
}
