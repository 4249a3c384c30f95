//! The inbound rule of Windows Firewall that lets peers and operators reach the agent.
//!
//! `netsh` translates its output, so only its exit status is used.

use lockkeeper_platform::ffi::decode_output;
use std::{io, os::windows::process::CommandExt as _, process::Command};

pub const RULE: &str = "Lockkeeper agent";

/// Allows connections to this program on a TCP port. An existing rule keeps the addresses and profiles that it was restricted to.
pub fn allow(port: u16) -> io::Result<()> {
    let target = format!(r#"protocol=TCP localport={port} program="{}""#, std::env::current_exe()?.display());
    if exists() {
        netsh("set", &format!("new {target}"))
    } else {
        netsh("add", &format!("dir=in action=allow {target}"))
    }
}

/// Removes the rule, if there is one.
pub fn remove() -> io::Result<()> {
    if exists() { netsh("delete", "") } else { Ok(()) }
}

fn exists() -> bool {
    netsh("show", "").is_ok()
}

fn netsh(verb: &str, settings: &str) -> io::Result<()> {
    // netsh parses its own command line, and expects quotes around values rather than whole arguments.
    let line = format!(r#"advfirewall firewall {verb} rule name="{RULE}" {settings}"#);
    let ran = Command::new("netsh.exe").raw_arg(line.trim_end()).output()?;
    if ran.status.success() {
        return Ok(());
    }
    let output = decode_output(&[ran.stdout, ran.stderr].concat());
    Err(io::Error::other(format!("netsh {verb} rule ended with {}: {}", ran.status, output.trim())))
}
