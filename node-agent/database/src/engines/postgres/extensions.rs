//! Extensions that can live in one database of a server only, such as a scheduler: they refuse to be made in a copy. They
//! are left out of it, with all that lies in their own schemas, and that is said.

use super::session::PostgresSession;
use crate::Answer;
use std::collections::BTreeMap;
use tokio_postgres::error::SqlState;

/// Extensions of the database, quoted, and the schemas that each made for itself; all databases begin with the first one.
const EXTENSIONS: &str = "
    select quote_ident(x.extname), (select string_agg(n.nspname, E'\\n' order by n.nspname)
        from pg_depend d join pg_namespace n on n.oid = d.objid
        where d.classid = 'pg_namespace'::regclass and d.refclassid = 'pg_extension'::regclass
          and d.refobjid = x.oid and d.deptype = 'e')
    from pg_extension x where x.extname <> 'plpgsql' order by 1";

/// Who owns each extension, and where it is: a dump keeps the place alone.
const OWNERS: &str = "
    select quote_ident(x.extname), quote_ident(pg_get_userbyid(x.extowner)) || ' ' || quote_ident(n.nspname)
    from pg_extension x join pg_namespace n on n.oid = x.extnamespace where x.extname <> 'plpgsql' order by 1";

/// What the key of an extension begins with, where it is kept what a database is made with.
const KEY: &str = "extension ";

/// The same for its owner and place.
const OWNER_KEY: &str = "owner of extension ";

/// An extension that a copy does not have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LeftOut {
    /// Its name, quoted where it must be.
    pub name: String,
    /// Its own words.
    pub why: String,
    schemas: Vec<String>,
}

/// The extensions of the session's database, for what it is made with.
pub(super) async fn noted(session: &PostgresSession) -> Answer<Vec<(String, String)>> {
    let rows = session.rows(EXTENSIONS, &[]).await?;
    let noted = rows.into_iter().filter_map(|row| {
        let [Some(name), schemas] = <[Option<String>; 2]>::try_from(row).ok()? else { return None };
        Some((format!("{KEY}{name}"), schemas.unwrap_or_default()))
    });
    let mut noted: Vec<_> = noted.collect();
    for row in session.rows(OWNERS, &[]).await? {
        let [Some(name), Some(owner)] = row.as_slice() else { continue };
        noted.push((format!("{OWNER_KEY}{name}"), owner.clone()));
    }
    noted.extend(super::timescale::noted(session).await?);
    Ok(noted)
}

/// Makes extensions in the session's database, an empty copy, as the roles that own them: made by the restore they would be the
/// administrator's, and the application could no longer update its own. What cannot be made so is left to the restore: another
/// schema than an empty database has, or an owner that may not do it any more.
pub(super) async fn owned(
    copy: &PostgresSession,
    make: &BTreeMap<String, String>,
    left_out: &[LeftOut],
) -> Answer<()> {
    let mut missing: Vec<(&str, &str)> = make
        .iter()
        .filter_map(|(key, owner)| Some((key.strip_prefix(OWNER_KEY)?, owner.as_str())))
        .filter(|(name, _)| !left_out.iter().any(|extension| extension.name == *name))
        .collect();
    // One may need another one that comes later.
    loop {
        let mut refused = Vec::new();
        for (name, owned) in missing.iter().copied() {
            let Some((owner, schema)) = split_quoted(owned) else { continue };
            let create = format!(
                "begin; set local role {owner}; create extension if not exists {name} schema {schema}; commit"
            );
            if copy.try_run(&create).await?.is_err() {
                copy.run("rollback").await?;
                refused.push((name, owned));
            }
        }
        if refused.is_empty() || refused.len() == missing.len() {
            return Ok(());
        }
        missing = refused;
    }
}

/// Those of one extension, each quoted where it must be.
pub(super) fn owner_and_schema<'m>(
    make: &'m BTreeMap<String, String>,
    name: &str,
) -> Option<(&'m str, &'m str)> {
    split_quoted(make.get(&format!("{OWNER_KEY}{name}"))?)
}

/// Two names with a space between them, each quoted where it must be.
fn split_quoted(names: &str) -> Option<(&str, &str)> {
    let mut quoted = false;
    let space = names.find(|c| {
        quoted ^= c == '"';
        c == ' ' && !quoted
    })?;
    Some((&names[..space], &names[space + 1..]))
}

/// Tries each extension in the session's database, an empty copy. One whose own script raises an exception is left out;
/// any other failure is told by the restore.
pub(super) async fn refused(copy: &PostgresSession, make: &BTreeMap<String, String>) -> Answer<Vec<LeftOut>> {
    let mut left_out = Vec::new();
    for (name, schemas) in make.iter().filter_map(|(key, schemas)| Some((key.strip_prefix(KEY)?, schemas))) {
        let create =
            format!("begin; set local search_path = public; create extension if not exists {name} cascade");
        let tried = copy.try_run(&create).await?;
        copy.run("rollback").await?;
        if tried == Err(SqlState::RAISE_EXCEPTION) {
            let why = copy.run(&create).await.err().map(|refusal| refusal.text).unwrap_or_default();
            copy.run("rollback").await?;
            let schemas = schemas.lines().map(str::to_owned).collect();
            left_out.push(LeftOut { name: name.to_owned(), why, schemas });
        }
    }
    Ok(left_out)
}

/// Whether a line of a dump's list belongs to one of these extensions.
pub(super) fn belongs(line: &str, left_out: &[LeftOut]) -> bool {
    if left_out.is_empty() {
        return false;
    }
    // `12; 3079 16385 EXTENSION - pg_cron`, `15; 0 16388 TABLE DATA cron job postgres`: the kind is in capitals.
    let entry = line.split_once("; ").and_then(|(_, rest)| rest.splitn(3, ' ').nth(2)).unwrap_or_default();
    let words: Vec<&str> = entry.split(' ').collect();
    let kind = words.iter().take_while(|word| word.chars().all(|c| c.is_ascii_uppercase())).count();
    let (space, object) =
        (words.get(kind).copied().unwrap_or_default(), words.get(kind + 1..).unwrap_or_default());
    left_out.iter().any(|extension| {
        let plain = extension.name.trim_matches('"');
        let itself = match object {
            [name, ..] if words.first() == Some(&"EXTENSION") => *name == plain,
            ["EXTENSION", name, ..] => name.trim_matches('"') == plain,
            ["SCHEMA", name, ..] => extension.schemas.iter().any(|schema| schema == name.trim_matches('"')),
            _ => false,
        };
        itself || extension.schemas.iter().any(|schema| schema == space)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_names_may_hold_a_space() {
        assert_eq!(split_quoted("app public"), Some(("app", "public")));
        assert_eq!(split_quoted("\"an \"\"app\" \"my own\""), Some(("\"an \"\"app\"", "\"my own\"")));
        assert_eq!(split_quoted("app"), None);
    }

    #[test]
    fn what_belongs_to_an_extension_is_left_out_and_nothing_else() {
        let list = "\
;
; Archive created at 2026-01-01
2; 3079 16385 EXTENSION - pg_cron
3420; 0 0 COMMENT - EXTENSION pg_cron
9; 0 0 ACL - SCHEMA cron postgres
3; 3079 16400 EXTENSION - pg_trgm
3421; 0 0 COMMENT - EXTENSION pg_trgm
210; 1259 16500 TABLE public job app
3405; 0 16388 TABLE DATA cron job postgres
3406; 0 16500 TABLE DATA public cron app
3500; 0 0 SEQUENCE SET cron jobid_seq postgres
";
        let cron = LeftOut { name: "pg_cron".into(), why: String::new(), schemas: vec!["cron".to_owned()] };
        let filtered = |list: &str, left_out: &[LeftOut]| -> String {
            list.split_inclusive('\n').filter(|line| !belongs(line.trim_end(), left_out)).collect()
        };
        let kept = filtered(list, &[cron]);
        assert_eq!(kept.lines().count(), list.lines().count() - 5, "{kept}");
        assert!(!kept.contains("pg_cron") && !kept.contains(" cron job") && kept.contains("public cron app"));
        assert_eq!(filtered(list, &[]), list);
    }
}
