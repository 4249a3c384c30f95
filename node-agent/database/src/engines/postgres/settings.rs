//! What the server gives the application's login when it comes in: settings of the role, which no other role inherits. The
//! login of an upgrade needs them too; without its search path a tool finds no tables and installs afresh.

use super::{session::PostgresSession, sql};
use crate::{Answer, DatabaseCode};
use lockkeeper_core::cluster::DatabaseSpec;
use std::collections::{BTreeMap, BTreeSet};

/// Roles that act as the owner `$1`, itself among them, and whether they can log in. Logins of upgrades and of checks say of
/// themselves whose they are.
const ACTING: &str = "
    select r.rolname::text, r.rolcanlogin::text from pg_roles r
    where not r.rolsuper and pg_has_role(r.oid, (select oid from pg_roles where rolname = $1), 'MEMBER')
      and coalesce(shobj_description(r.oid, 'pg_authid'), '') !~ 'lockkeeper'";

/// Settings of roles: role, whether only for the database `$1`, name and value.
const SETTINGS: &str = "
    select r.rolname::text, (s.setdatabase <> 0)::text, split_part(line, '=', 1), substr(line, strpos(line, '=') + 1)
    from pg_db_role_setting s join pg_roles r on r.oid = s.setrole, unnest(s.setconfig) line
    where s.setdatabase = 0 or s.setdatabase = (select oid from pg_database where datname = $1)";

/// The lockout decides which role a session acts as.
const NOT_OURS: [&str; 2] = ["role", "session_authorization"];

/// Settings whose stored value is a list of names.
const LISTS: [&str; 5] = [
    "search_path",
    "temp_tablespaces",
    "session_preload_libraries",
    "local_preload_libraries",
    "unix_socket_directories",
];

/// What one role has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Own {
    everywhere: BTreeMap<String, String>,
    here: BTreeMap<String, String>,
}

impl Own {
    fn get(&self, name: &str) -> Option<&String> {
        self.here.get(name).or_else(|| self.everywhere.get(name))
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct LoginSettings {
    /// Whose they are; empty: nobody has any.
    from: String,
    own: Own,
}

impl LoginSettings {
    /// Reads them. `usual_path` is the search path of a login without settings, `off` are logins that an older build
    /// switched off.
    pub async fn of_application(
        session: &PostgresSession,
        spec: &DatabaseSpec,
        admin: &str,
        owner: &str,
        usual_path: &str,
        off: &BTreeSet<String>,
    ) -> Answer<Self> {
        let mut logins = BTreeSet::new();
        for row in session.rows(ACTING, &[&owner]).await? {
            if let Ok([Some(role), Some(can_log_in)]) = <[Option<String>; 2]>::try_from(row)
                && (can_log_in == "true" || off.contains(&role))
                && role != admin
                && !spec.infrastructure.iter().any(|declared| declared.login == role)
            {
                logins.insert(role);
            }
        }
        let mut all: BTreeMap<String, Own> = BTreeMap::new();
        for row in session.rows(SETTINGS, &[&spec.name]).await? {
            let Ok([Some(role), Some(here), Some(name), Some(value)]) = <[Option<String>; 4]>::try_from(row)
            else {
                continue;
            };
            let own = all.entry(role).or_default();
            if here == "true" { &mut own.here } else { &mut own.everywhere }.insert(name, value);
        }
        chosen(&spec.access.application, owner, &logins, usual_path, &all)
    }

    /// Statements that give them to `login`.
    pub fn statements(&self, login: &str, database: &str) -> Vec<String> {
        let (role, database) = (sql::name(login), sql::name(database));
        let set = |place: &str, (name, value): (&String, &String)| {
            format!("alter role {role}{place} set {} to {}", sql::name(name), written(name, value))
        };
        let here = format!(" in database {database}");
        let ours = |setting: &(&String, &String)| !NOT_OURS.contains(&setting.0.as_str());
        let everywhere = self.own.everywhere.iter().filter(ours).map(|setting| set("", setting));
        everywhere.chain(self.own.here.iter().filter(ours).map(|setting| set(&here, setting))).collect()
    }

    /// The schemas in which the application looks for names, as SET takes them. `usual_path` is that of a login without settings.
    pub fn path(&self, usual_path: &str, owner: &str) -> String {
        let (path, user) = (self.own.get("search_path").map_or(usual_path, String::as_str), sql::name(owner));
        written("search_path", &path.replace("\"$user\"", &user).replace("$user", &user))
    }

    /// For the evidence.
    pub fn told(&self) -> String {
        if self.from.is_empty() { String::new() } else { format!(", with the settings of {}", self.from) }
    }
}

/// Whose settings count. An owner that logs in is the application. Else those who act as the owner are asked: if several have
/// different settings, only the search path is taken, on which they must agree.
fn chosen(
    named: &str,
    owner: &str,
    logins: &BTreeSet<String>,
    usual_path: &str,
    all: &BTreeMap<String, Own>,
) -> Answer<LoginSettings> {
    let only = match named {
        "" if logins.contains(owner) => Some(owner),
        "" => match logins.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
            [] => Some(owner),
            [one] => Some(*one),
            _several => None,
        },
        named => Some(named),
    };
    if let Some(login) = only {
        let own = all.get(login).cloned().unwrap_or_default();
        return Ok(LoginSettings { from: login.to_owned(), own: as_seen_by(login, owner, usual_path, own) });
    }
    let seen = |login: &String| {
        let own = all.get(login).cloned().unwrap_or_default();
        (login.clone(), as_seen_by(login, owner, usual_path, own))
    };
    let with: Vec<(String, Own)> = logins.iter().filter(|login| all.contains_key(*login)).map(seen).collect();
    let names = with.iter().map(|(login, _)| login.as_str()).collect::<Vec<_>>().join(", ");
    let Some((_, first)) = with.first() else { return Ok(LoginSettings::default()) };
    if with.iter().all(|(_, own)| own == first) {
        return Ok(LoginSettings { from: names, own: first.clone() });
    }
    let paths: BTreeSet<&String> = with.iter().filter_map(|(_, own)| own.get("search_path")).collect();
    match paths.into_iter().collect::<Vec<_>>().as_slice() {
        [] => Ok(LoginSettings::default()),
        [path] => {
            let here = [("search_path".to_owned(), (*path).clone())].into();
            Ok(LoginSettings { from: names, own: Own { here, ..Own::default() } })
        }
        several => Err(DatabaseCode::Unsupported.refuse(format!(
            "{names} act as {owner} and have different search paths ({several:?}): an upgrade with the wrong one finds no tables. \
             Name the application's login in the cluster file: application = \"LOGIN\""
        ))),
    }
}

/// The temporary login acts as the owner, so `$user` in its search path would not be the application's schema.
fn as_seen_by(login: &str, owner: &str, usual_path: &str, mut own: Own) -> Own {
    if login == owner || own.get("role").is_some() {
        return own;
    }
    let path = own.get("search_path").map_or(usual_path, String::as_str);
    let quoted = sql::name(login);
    let filled = path.replace("\"$user\"", &quoted).replace("$user", &quoted);
    if filled != path {
        own.here.insert("search_path".to_owned(), filled);
    }
    own
}

/// A stored value as SET takes it.
pub(super) fn written(name: &str, value: &str) -> String {
    if !LISTS.contains(&name) {
        return sql::literal(value);
    }
    let names: Vec<String> = elements(value).iter().map(|name| sql::literal(name)).collect();
    if names.is_empty() { sql::literal("") } else { names.join(", ") }
}

/// The names in a list, without their quotes.
fn elements(list: &str) -> Vec<String> {
    let (mut names, mut name, mut quoted) = (Vec::new(), String::new(), false);
    let mut letters = list.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '"' if quoted && letters.peek() == Some(&'"') => name.extend(letters.next()),
            '"' => quoted = !quoted,
            ',' if !quoted => names.push(std::mem::take(&mut name)),
            ' ' if !quoted => {}
            letter => name.push(letter),
        }
    }
    if !list.is_empty() {
        names.push(name);
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: &str = "\"$user\", public";

    fn own(path: &str) -> Own {
        let everywhere =
            if path.is_empty() { BTreeMap::new() } else { [("search_path".into(), path.into())].into() };
        Own { everywhere, here: [("work_mem".into(), "9MB".into())].into() }
    }

    fn choose(named: &str, logins: &[&str], all: &[(&str, Own)]) -> Answer<LoginSettings> {
        let logins = logins.iter().map(|login| (*login).to_owned()).collect();
        let all = all.iter().map(|(role, own)| ((*role).to_owned(), own.clone())).collect();
        chosen(named, "shop", &logins, USUAL, &all)
    }

    fn path(settings: &LoginSettings) -> Option<&str> {
        settings.own.get("search_path").map(String::as_str)
    }

    #[test]
    fn the_applications_login_is_found_or_named() {
        let all = [("shop", own("a")), ("web", own("b")), ("alice", Own::default())];
        assert_eq!(path(&choose("", &["shop", "web"], &all).unwrap()), Some("a"));
        assert_eq!(path(&choose("", &["web"], &all).unwrap()), Some("b"));
        assert_eq!(path(&choose("", &[], &all).unwrap()), Some("a"));
        assert_eq!(path(&choose("web", &["shop", "web"], &all).unwrap()), Some("b"));
    }

    #[test]
    fn of_several_only_a_search_path_is_taken_on_which_they_agree() {
        let patient = Own { here: [("statement_timeout".into(), "1s".into())].into(), ..own("a") };
        let all = [("web", own("a")), ("job", patient)];
        let settings = choose("", &["web", "job", "alice"], &all).unwrap();
        assert_eq!(
            settings.statements("lk", "shop"),
            [r#"alter role "lk" in database "shop" set "search_path" to E'a'"#]
        );
        let refusal = choose("", &["web", "job"], &[("web", own("a")), ("job", own("b"))]).unwrap_err();
        assert_eq!(refusal.code, DatabaseCode::Unsupported);
        assert!(refusal.text.contains("application = "), "{refusal}");
        assert_eq!(choose("", &["web", "job"], &[]).unwrap(), LoginSettings::default());
    }

    #[test]
    fn a_schema_of_the_logins_own_name_is_found_by_its_name() {
        let settings = choose("", &["web"], &[]).unwrap();
        assert_eq!(path(&settings), Some("\"web\", public"));
        assert_eq!(path(&choose("", &["shop"], &[]).unwrap()), None, "the owner is the user");
        let acts = Own { everywhere: [("role".into(), "shop".into())].into(), ..Own::default() };
        let settings = choose("", &["web"], &[("web", acts)]).unwrap();
        assert_eq!((path(&settings), settings.statements("lk", "shop")), (None, Vec::new()));
    }

    #[test]
    fn lists_are_written_name_by_name() {
        assert_eq!(written("search_path", r#""my ""own""", public"#), r#"E'my "own"', E'public'"#);
        assert_eq!(written("search_path", r#""""#), "E''");
        assert_eq!(written("search_path", ""), "E''");
        assert_eq!(written("work_mem", "9MB"), "E'9MB'");
    }
}
