//! Gives the application's account what a migration created. The server makes the temporary login the definer of each new view,
//! routine, trigger and event, and then refuses the application's own dumps and changes of them.
//!
//! Each is replaced by one statement, under the settings that it was created with, so the work can be repeated after a crash.
//! MySQL has no such statement for routines and triggers, so they keep the temporary login, locked, as their definer.

use super::{programs::regex, session::MariadbSession, sql};
use crate::{Answer, DatabaseCode};
use regex::bytes::Regex;
use std::sync::LazyLock;

/// Kind and name of what `{who}` defines, and of a trigger the one that runs next. A package comes before its body, which it drops.
const OBJECTS: &str = "
    select routine_type, routine_name, null from information_schema.routines where routine_schema = database() and definer = {who}
    union all select 'VIEW', table_name, null from information_schema.views where table_schema = database() and definer = {who}
    union all select 'EVENT', event_name, null from information_schema.events where event_schema = database() and definer = {who}
    union all select 'TRIGGER', trigger_name, successor from (
        select trigger_name, definer, lead(trigger_name) over (
            partition by binary event_object_table, action_timing, event_manipulation order by action_order) successor
        from information_schema.triggers where event_object_schema = database()) t where definer = {who}
    order by 1, 2";

/// What SHOW CREATE prints before an object's name: its options, definer and kind.
static HEAD: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r#"(?i)\ACREATE ((?:ALGORITHM=\w+ )?)DEFINER=[`"][^`"]+[`"]@[`"]%[`"](\s+\w+)(?:\s+IF\s+NOT\s+EXISTS\b)?"#,
    )
});

/// Where a trigger's place among the others is written.
static EACH_ROW: LazyLock<Regex> = LazyLock::new(|| regex(r"(?i)\bFOR\s+EACH\s+ROW\b"));

/// Makes `heir` the definer of all that `login` defines in the session's database. Changes the session's settings.
pub(super) async fn hand_over(
    session: &MariadbSession,
    login: &str,
    [user, host]: &[String; 2],
) -> Answer<()> {
    let heir = format!("{}@{}", sql::name(user), sql::name(host));
    let mut scripts = Vec::new();
    for [kind, name, next] in
        session.texts(&OBJECTS.replace("{who}", &sql::literal(&format!("{login}@%")))).await?
    {
        if session.is_mysql() && kind != "VIEW" {
            if kind == "EVENT" {
                hand_over_event(session, &name, &heir).await?;
            }
            continue;
        }
        let show = format!("show create {kind} {}", sql::name(&name));
        let row = session.rows(&show).await?.into_iter().flatten().map(Option::unwrap_or_default);
        let Some(script) = replacement(&kind, &row.collect::<Vec<_>>(), &heir, &next) else {
            tracing::warn!(
                kind,
                name,
                login,
                "its definition cannot be recreated unchanged, so the temporary login keeps its objects"
            );
            return Ok(());
        };
        scripts.push((show, script));
    }
    for (show, [settings, statement]) in scripts {
        session.run(&settings).await?;
        let replaced = session.run(&statement).await;
        session.run("set names utf8mb4, sql_mode = ''").await?;
        let Err(refusal) = replaced else { continue };
        // A view of a table that is gone, for instance, stays as it is.
        if session.try_rows(&show).await?.is_err() {
            return Err(
                DatabaseCode::Statement.refuse(format!("{}; run this by hand: {statement}", refusal.text))
            );
        }
        tracing::warn!(%refusal, object = show, login, "it keeps its definer");
    }
    Ok(())
}

/// MySQL's ALTER EVENT needs one clause besides the definer, so it gets one that changes nothing. It stores the session's character set.
async fn hand_over_event(session: &MariadbSession, name: &str, heir: &str) -> Answer<()> {
    let event = format!(
        "select on_completion, character_set_client, collation_connection from information_schema.events
         where event_schema = database() and event_name = {}",
        sql::literal(name)
    );
    for [completion, charset, collation] in session.texts(&event).await? {
        let [charset, collation] = [charset, collation].map(|text| sql::literal(&text));
        session
            .run(&format!("set character_set_client = {charset}, collation_connection = {collation}"))
            .await?;
        let alter = format!("alter definer = {heir} event {} on completion {completion}", sql::name(name));
        if let Err(error) = session.try_rows(&alter).await? {
            tracing::warn!(error, event = name, "it keeps its definer");
        }
        session.run("set names utf8mb4").await?;
    }
    Ok(())
}

/// The settings and the statement that replace an object, from its `row` of SHOW CREATE.
fn replacement(kind: &str, row: &[String], heir: &str, next: &str) -> Option<[String; 2]> {
    let (mode, zone, text, charset, collation) = match (kind, row) {
        ("VIEW", [_, text, charset, collation]) => ("", "+00:00", text, charset, collation),
        ("EVENT", [_, mode, zone, text, charset, collation, ..]) => {
            (mode.as_str(), zone.as_str(), text, charset, collation)
        }
        (_, [_, mode, text, charset, collation, ..]) => (mode.as_str(), "+00:00", text, charset, collation),
        _ => return None,
    };
    let head = HEAD.captures(text.as_bytes()).filter(|_| !text.contains(char::REPLACEMENT_CHARACTER))?;
    let (whole, parts) = head.extract();
    let [options, word] = parts.map(String::from_utf8_lossy);
    let mut rest = text.get(whole.len()..)?.to_owned();
    if !next.is_empty() {
        rest.insert_str(EACH_ROW.find(rest.as_bytes())?.end(), &format!(" PRECEDES {} ", sql::name(next)));
    }
    // The text has arrived as UTF-8, whatever it was written in.
    let charset = if text.is_ascii() || charset.starts_with("utf8") { charset } else { "utf8mb4" };
    let [mode, zone, charset, collation] = [mode, zone, charset, collation].map(sql::literal);
    Some([
        format!(
            "set sql_mode = {mode}, time_zone = {zone}, character_set_client = {charset}, collation_connection = {collation}"
        ),
        format!("CREATE OR REPLACE {options}DEFINER={heir}{word}{rest}"),
    ])
}
