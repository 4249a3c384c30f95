//! A rollout that is begun, met in the middle by whoever calls, and brought to its end.

use super::{
    play::{applied, end},
    site::KillSite,
};
use crate::loopback::Loopback;
use anyhow::{Result, ensure};
use serde_json::Value;

/// Starts the rollout to the site's next release; answers which that is.
pub fn begin(site: &KillSite) -> Result<String> {
    let to = site.prepare_next()?;
    carry_out(site, &["--to", &to])?;
    Ok(to)
}

/// Makes a plan and starts it; answers what people were told of it.
pub fn carry_out(site: &KillSite, wish: &[&str]) -> Result<String> {
    let told = plan(&site.group, wish)?;
    apply(&site.group)?;
    Ok(told)
}

/// Makes a plan; answers what people were told of it.
pub fn plan(group: &Loopback, wish: &[&str]) -> Result<String> {
    let ran = group.run(&[&["plan"], wish, &["-o", &file(group), "--force"]].concat())?;
    ensure!(ran.code == 2, "plan ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
    Ok(ran.stdout)
}

/// Approves what was planned last, as the admin.
pub fn approve(group: &Loopback) -> Result<()> {
    group.must(&["approve", &file(group), "--as", "admin"]).map(drop)
}

/// Starts what was planned last, although a test may have broken something that the last look would find.
pub fn apply(group: &Loopback) -> Result<()> {
    group.must(&["apply", &file(group), "--yes", "--anyway"]).map(drop)
}

fn file(group: &Loopback) -> String {
    group.path().join("night.plan").display().to_string()
}

/// What people see now. By the leader's word: a follower may be behind what a command was just answered.
pub fn status(site: &KillSite) -> Result<Value> {
    site.group.json(&["status", "--json", "--linearizable"])
}

/// Waits for the end and verifies the outcome; returns what people had to do.
pub fn finish(site: &mut KillSite, to: &str) -> Result<Vec<String>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let since = applied(&status(site)?)?;
    let (_, helped) = runtime.block_on(end(site, to, since))?;
    site.version += 1;
    site.verify()?;
    Ok(helped)
}
