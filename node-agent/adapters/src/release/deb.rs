//! dpkg and apt.

use super::{
    fail,
    packages::{Manager, without_starts},
    with,
};
use crate::exec::blocking::{ask, run};
use std::io;

pub(super) struct Dpkg;

/// Waits for another installation, such as an unattended upgrade: dpkg itself would fail at once.
fn wait_for_lock() {
    if ask(&["dpkg", "--set-selections"]).is_err() {
        let _dpkg_will_say = run(&["apt-get", "-qq", "-o", "DPkg::Lock::Timeout=600", "check"]);
    }
}

impl Manager for Dpkg {
    fn ending(&self) -> &'static str {
        "deb"
    }

    fn installed(&self, name: &str) -> io::Result<String> {
        let state = ask(&["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Version}", name])?;
        match state.split_once(' ') {
            Some(("installed" | "triggers-pending" | "triggers-awaited", version)) => Ok(version.to_owned()),
            _ => fail(format!("package {name} is {state}")),
        }
    }

    fn check(&self) -> io::Result<()> {
        let all = ask(&["dpkg-query", "--show", "--showformat=${Package} is ${db:Status-Status}\n"])?;
        match all.lines().find(|line| line.contains(" is half-") || line.ends_with(" is unpacked")) {
            Some(line) => fail(format!("package {line}; finish that with dpkg --configure -a")),
            None => Ok(()),
        }
    }

    fn describe(&self, file: &str) -> io::Result<String> {
        ask(&["dpkg-deb", "--show", "--showformat=${Package} ${Version}", file])
    }

    fn offered(&self, name: &str) -> Vec<String> {
        let table = ask(&["apt-cache", "madison", name]).unwrap_or_default();
        table
            .lines()
            .filter(|line| !line.ends_with("Sources"))
            .filter_map(|line| Some(line.split('|').nth(1)?.trim().to_owned()))
            .collect()
    }

    fn download(&self, name: &str, version: &str, directory: &str) -> io::Result<()> {
        run(&["env", "--chdir", directory, "apt-get", "-q", "download", &format!("{name}={version}")])
    }

    fn simulate(&self, names: &[String], files: &[String]) -> io::Result<()> {
        let plan = ask(&with(&["apt-get", "--simulate", "--no-install-recommends", "install"], files))?;
        let changed = plan
            .lines()
            .filter_map(|line| line.strip_prefix("Inst ").or(line.strip_prefix("Remv "))?.split(' ').next());
        match changed
            .filter(|package| !names.iter().any(|name| name == package))
            .collect::<Vec<_>>()
            .join(" ")
            .as_str()
        {
            "" => Ok(()),
            others => fail(format!(
                "other packages would change too: {others}; install them first, or add those with the same version to release.packages"
            )),
        }
    }

    fn unpack(&self, names: &[String], files: &[String]) -> io::Result<()> {
        let wanted =
            ask(&with(&["dpkg-query", "--show", "--showformat=${db:Status-Want} ${Package}\n"], names))?;
        wait_for_lock();
        without_starts(&["dpkg", "--unpack"], files)?;
        // Unpacking ends a hold.
        wanted
            .lines()
            .filter_map(|line| line.strip_prefix("hold "))
            .try_for_each(|name| run(&["apt-mark", "hold", name]))
    }

    fn configure(&self, names: &[String], _: &[String]) -> io::Result<()> {
        wait_for_lock();
        without_starts(&["dpkg", "--force-confdef", "--force-confold", "--configure"], names)
    }
}
