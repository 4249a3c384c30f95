//! Process trees on Windows. A job object holds all descendants of a process, also those whose parent has exited and that were given
//! another environment: <https://learn.microsoft.com/windows/win32/procthread/job-objects>.

use std::{io, sync::OnceLock};
use tokio::process::Child;
use win32job::{ExtendedLimitInfo, Job};

/// The tree of this process, if it is a step-runner. Windows closes it when the process ends.
static OWN: OnceLock<Tree> = OnceLock::new();

/// Its processes are killed when it is dropped or this process dies, unless it was released.
pub struct Tree(Job);

impl Tree {
    fn new() -> io::Result<Self> {
        // An installer that asks to leave the job could otherwise not start its child at all.
        let mut limits = ExtendedLimitInfo::new();
        limits.limit_breakaway_ok().limit_kill_on_job_close();
        Ok(Self(Job::create_with_limit_info(&limits)?))
    }

    /// A child and whatever it starts from now on.
    pub fn of(child: &Child) -> io::Result<Self> {
        let handle = child.raw_handle().ok_or_else(|| io::Error::other("the process has exited"))?;
        let tree = Self::new()?;
        tree.0.assign_process(handle as isize)?;
        Ok(tree)
    }

    /// Lets the remaining processes live on.
    pub fn release(&self) -> io::Result<()> {
        Ok(self.0.set_extended_limit_info(ExtendedLimitInfo::new().limit_breakaway_ok())?)
    }
}

/// Puts this process into a tree before it starts anything, so that no child is missed.
pub fn enter() -> io::Result<()> {
    let tree = Tree::new()?;
    Ok(OWN.get_or_init(|| tree).0.assign_current_process()?)
}

/// Lets what a command left in the background outlive this process.
pub fn release() -> io::Result<()> {
    OWN.get().map_or(Ok(()), Tree::release)
}

/// The process ids in the tree of `leader`. Only that process itself can list them; for others its death ends them all.
pub fn members(leader: u32) -> io::Result<Vec<u32>> {
    let Some(tree) = OWN.get().filter(|_| leader == std::process::id()) else { return Ok(Vec::new()) };
    Ok(tree.0.query_process_id_list()?.into_iter().filter_map(|pid| pid.try_into().ok()).collect())
}
