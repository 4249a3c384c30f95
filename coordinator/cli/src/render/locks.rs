//! `locks` as text: who holds what, since when, whether they live, and what to do about other tools' locks.

use super::{moment::Moment, source, table::Table};
use lockkeeper_core::view::{ForeignLockView, LockKind, LocksView};

/// Rollout, grants and executors, then other tools' locks.
pub fn text(view: &LocksView, moment: &Moment, verbose: bool) -> String {
    let mut text = String::new();
    if view.locks.is_empty() {
        text.push_str("no locks: no rollout is active\n");
    } else {
        let mut table = Table::new(["KIND", "ON", "OWNER", "STATE", "TOKEN", "ALIVE", "SINCE"]);
        for lock in &view.locks {
            let alive = match lock.alive {
                Some(true) => "yes",
                Some(false) => "NO",
                None => "unknown here",
            };
            table.row([
                if lock.kind == LockKind::Grant { "migration".to_owned() } else { lock.kind.to_string() },
                lock.target.clone(),
                lock.held_by.clone(),
                lock.state.clone(),
                lock.token.clone(),
                if lock.kind == LockKind::Rollout { String::new() } else { alive.to_owned() },
                moment.since(lock.since),
            ]);
        }
        if !verbose {
            table.hide("TOKEN");
        }
        text.push_str(&(table.text() + "\n"));
    }
    for foreign in &view.foreign {
        text.push_str(&(other(foreign) + "\n"));
    }
    for why in &view.unread {
        text.push_str(&format!("not checked: {why}\n"));
    }
    text + &source::line(&view.stamp, moment) + "\n"
}

/// One lock of another tool.
fn other(view: &ForeignLockView) -> String {
    let lock = &view.lock;
    let mut text = format!("{} is locked by {}: {}\n", view.database, lock.tool.word(), lock.lock);
    if !lock.held_by.is_empty() || !lock.since.is_empty() {
        let held_by = if lock.held_by.is_empty() { "unknown" } else { &lock.held_by };
        let since = if lock.since.is_empty() { String::new() } else { format!(" since {}", lock.since) };
        text += &format!("  held by  {held_by}{since}\n");
    }
    text += &format!(
        "  owner    {}: {}\n  then     {}\n",
        lock.life.word().to_uppercase(),
        lock.proof,
        lock.next
    );
    for sql in &lock.sql {
        text += &format!("           {sql}\n");
    }
    text
}
