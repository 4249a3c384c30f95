//! How each system starts programs, keeps them apart from the agent, and hands words to them.

#[cfg(unix)]
#[path = "starting/unix.rs"]
mod system;
#[cfg(windows)]
#[path = "starting/windows.rs"]
mod system;

pub(crate) use system::{
    Guard, adopt_orphans, by_shell, end_runner, environment, from_agent, lead_group, log, nobody_waits,
    own_session, show_files, told_to_end,
};
