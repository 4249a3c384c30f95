//! Two members and a witness: the smallest cluster that survives a loss, also in the middle of a rollout.

use crate::unattended::PATIENCE;
use anyhow::{Result, ensure};
use lockkeeper_tests::{
    bed::process::wait_for,
    kills::{
        rollout::{begin, finish, status},
        site::{KillSite, NAMES},
    },
};
use rustix::process::Signal;
use std::fs;

const WITNESS: usize = 2;

#[test]
fn two_members_lose_their_witness_in_a_rollout_and_get_another() -> Result<()> {
    let mut site = KillSite::start()?;
    site.members = 2;
    // It has no application.
    site.stop_by_hand(NAMES[WITNESS])?;
    let to = begin(&site)?;
    site.group.must(&["pause", "--reason", "the witness does not answer"])?;
    // Its machine is gone with everything on it; another one takes its name.
    site.group.agents[WITNESS].end(Signal::KILL)?;
    fs::remove_dir_all(site.group.agents[WITNESS].data())?;
    // It may have been at work on the balancer: then it is needed until the rollout halts because it is lost.
    wait_for("the witness's removal", PATIENCE, || {
        site.group.must(&["member", "remove", NAMES[WITNESS], "--reason", "its disk is gone"]).map(Some)
    })?;
    site.group.join(WITNESS)?;
    site.group.until_members(NAMES.len())?;

    // Now a member is lost: only with the new witness's vote can anything be decided.
    site.group.agents[0].end(Signal::KILL)?;
    site.group.must(&["resume"])?;
    let seen = status(&site)?;
    ensure!(seen["rollout"]["state"] == "running", "{seen:#}");
    finish(&mut site, &to)?;
    Ok(())
}
