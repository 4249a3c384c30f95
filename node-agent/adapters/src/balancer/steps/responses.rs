//! Counts a server's responses for `lockkeeper_core::rollout::responses`: by HAProxy's statistics, or in nginx's access logs.
//!
//! Whatever cannot be counted is left out, and so stays unknown. It never fails a step.

use crate::balancer::{Balancer, Haproxy, Nginx, open};
use lockkeeper_agent::host::{Done, Work};
use lockkeeper_core::{
    observe::{Responses, ResponsesQuery},
    plan::action::BalancerServer,
    rollout::responses::{Counts, before_key, cursor_key, good_key},
};
use lockkeeper_platform::fs::MetadataExt as _;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read as _, Seek as _, SeekFrom},
    path::{Path, PathBuf},
};

/// How much of the end of a log is read: some 5,000 requests.
const TAIL: u64 = 1 << 20;

/// So many paths fit into the output of a step.
const LOGS_MAX: usize = 8;

#[derive(Serialize, Deserialize)]
enum Cursor {
    /// A reload starts another process, whose counters begin at zero.
    Haproxy { pid: String, counted: Responses },
    /// The inode and length of each log.
    Logs(BTreeMap<PathBuf, (u64, u64)>),
}

/// Adds the responses before the upgrade to the result of a drain, and to a later one the good answers since. HAProxy's counters
/// stand still until the admission, so the cursor is taken here too, and no held request is missed.
pub(super) async fn at_drain(work: &Work, at: &BalancerServer, balancer: &dyn Balancer, done: &mut Done) {
    let is_first = !work.inputs.contains_key(&before_key(at));
    if let Some(haproxy) = balancer.as_kind::<Haproxy>() {
        let now = counters(haproxy, &at.server).await;
        if !is_first {
            done.outputs.insert(
                good_key(at),
                good_answers(work, at, now.as_ref()).map_or("unknown".to_owned(), |good| good.to_string()),
            );
        }
        let Some((pid, counted)) = now else { return forget_cursor(work, at, done) };
        if is_first {
            record(done, before_key(at), &counted);
        }
        record(done, cursor_key(at), &Cursor::Haproxy { pid, counted });
    } else if let Some(nginx) = balancer.as_kind::<Nginx>() {
        if !is_first {
            return forget_cursor(work, at, done);
        }
        let logs = nginx.access_logs().await.into_iter().take(LOGS_MAX);
        let before: Responses = logs.filter_map(|log| in_log(&log, None).ok()).sum();
        record(done, before_key(at), &before);
    }
}

/// Counting from the earlier cursor would blame the next release for the errors of this one.
fn forget_cursor(work: &Work, at: &BalancerServer, done: &mut Done) {
    if work.inputs.contains_key(&cursor_key(at)) {
        done.outputs.insert(cursor_key(at), String::new());
    }
}

/// Since the first drain; none if a reload has lost some counts.
fn good_answers(work: &Work, at: &BalancerServer, now: Option<&(String, Responses)>) -> Option<u64> {
    let Cursor::Haproxy { pid, counted } = serde_json::from_str(work.inputs.get(&cursor_key(at))?).ok()?
    else {
        return None;
    };
    let (_, now) = now.filter(|(now, _)| *now == pid)?;
    let earlier = work.inputs.get(&good_key(at)).map_or(Some(0), |good| good.parse().ok())?;
    Some(now.since(&counted)?.good() + earlier)
}

/// Adds nginx's cursor to the result of an admission. An earlier one would count the errors of the outage.
pub(super) async fn at_admission(work: &Work, at: &BalancerServer, balancer: &dyn Balancer, done: &mut Done) {
    let Some(nginx) = balancer.as_kind::<Nginx>() else { return };
    if work.inputs.get(&cursor_key(at)).is_some_and(|cursor| !cursor.is_empty()) {
        return;
    }
    let end = |log: PathBuf| {
        let found = fs::symlink_metadata(&log).ok().filter(fs::Metadata::is_file)?;
        Some((log, (found.ino(), found.len())))
    };
    let ends: BTreeMap<_, _> = nginx.access_logs().await.into_iter().take(LOGS_MAX).filter_map(end).collect();
    if !ends.is_empty() {
        record(done, cursor_key(at), &Cursor::Logs(ends));
    }
}

pub(super) fn record(done: &mut Done, key: String, value: &impl Serialize) {
    let json = serde_json::to_string(value)
        .ok()
        .filter(|json| json.len() <= lockkeeper_core::rollout::limits::TEXT_MAX);
    done.outputs.extend(json.map(|json| (key, json)));
}

pub(crate) async fn count(queries: &BTreeMap<String, ResponsesQuery>) -> Counts {
    let mut counts = Counts::new();
    for (name, query) in queries {
        counts.extend(since(query).await.map(|responses| (name.clone(), responses)));
    }
    counts
}

async fn since(query: &ResponsesQuery) -> Option<Responses> {
    let balancer = open(&query.spec.kind).ok()?;
    match serde_json::from_slice(query.cursor.as_bytes()).ok()? {
        Cursor::Haproxy { pid, counted } => {
            let (now_pid, now) = counters(balancer.as_kind()?, &query.server).await?;
            Some(now.since(&counted).filter(|_| pid == now_pid).unwrap_or(now))
        }
        Cursor::Logs(ends) => {
            let logged: Responses =
                ends.iter().map(|(log, end)| in_log(log, Some(*end)).ok()).sum::<Option<_>>()?;
            let waiting = balancer.read(&query.server).await.map_or(0, |reading| reading.sessions);
            Some(Responses { waiting, denied: logged.denied.or(Some(0)), ..logged })
        }
    }
}

async fn counters(haproxy: &Haproxy, server: &str) -> Option<(String, Responses)> {
    let (pid, stat) = (haproxy.info("Pid").await.ok()?, haproxy.stat().await.ok()?);
    let count = |column: &str| stat.count(server, column);
    let class = |class| count(&format!("hrsp_{class}xx"));
    // The server's own columns lack what HAProxy answers for it, and requests whose client has left.
    let answered: u64 = (1..=5).map(class).sum();
    let unanswered = count("stot").saturating_sub(count("wretr") + count("wredis") + answered);
    let waiting = unanswered.min(count("scur"));
    let lost = (unanswered - waiting).max(count("eresp") + count("econ")).min(unanswered);
    let counted = Responses {
        total: answered + lost,
        errors: class(5) + lost,
        refused: class(4),
        denied: None,
        waiting,
    };
    // A backend in TCP mode has no such columns.
    (!stat.text(server, "hrsp_5xx").is_empty()).then_some((pid, counted))
}

/// Counts the end of a log, but nothing before `end` unless the log was rotated since. A pipe or a link is not opened: the
/// account of nginx's workers may own the directory.
fn in_log(log: &Path, end: Option<(u64, u64)>) -> io::Result<Responses> {
    let found = fs::symlink_metadata(log)?;
    if !found.is_file() {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let end = end.filter(|(inode, length)| *inode == found.ino() && *length <= found.len());
    let (mut file, mut bytes) = (File::open(log)?, Vec::new());
    file.seek(SeekFrom::Start(end.map_or(0, |(_, length)| length).max(found.len().saturating_sub(TAIL))))?;
    file.take(TAIL).read_to_end(&mut bytes)?;
    Ok(Responses::in_access_log(&String::from_utf8_lossy(&bytes)))
}
