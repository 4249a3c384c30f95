//! What was read on one host.

use core::net::IpAddr;
use std::collections::BTreeMap;

/// See the module. Not `Debug`: configuration files hold passwords.
#[derive(Clone, Default)]
pub struct Survey {
    /// How ssh reaches the host.
    pub ssh: String,
    /// Kind, name and text of each thing that was read.
    pub items: Vec<[String; 3]>,
}

/// One unit's part of `systemctl show`.
#[derive(Clone, Copy)]
pub(super) struct Unit<'a>(&'a str);

impl<'a> Unit<'a> {
    fn all(self, key: &'static str) -> impl Iterator<Item = &'a str> {
        self.0.lines().filter_map(move |line| line.strip_prefix(key)?.strip_prefix('='))
    }

    pub(super) fn get(self, key: &'static str) -> &'a str {
        self.all(key).last().unwrap_or_default()
    }

    pub(super) fn directory(self) -> &'a str {
        self.get("WorkingDirectory").trim_start_matches(['!', '-']).trim_end_matches('/')
    }

    pub(super) fn environment_files(self) -> impl Iterator<Item = &'a str> {
        self.all("EnvironmentFiles").filter_map(|line| Some(line.split_once(" (")?.0))
    }

    /// Its command, with variables as they are written.
    pub(super) fn words(self) -> Vec<String> {
        let line = self
            .get("ExecStart")
            .split_once("argv[]=")
            .and_then(|(_, rest)| rest.split(" ; ignore_errors").next());
        line.unwrap_or_default().split_whitespace().map(str::to_owned).collect()
    }
}

impl Survey {
    pub(super) fn all(&self, kind: &'static str) -> impl Iterator<Item = (&str, &str)> {
        self.items
            .iter()
            .filter(move |[found, ..]| found == kind)
            .map(|[_, name, text]| (name.as_str(), text.trim()))
    }

    pub(super) fn text(&self, kind: &'static str) -> &str {
        self.all(kind).next().unwrap_or_default().1
    }

    pub(super) fn named(&self, kind: &'static str, name: &str) -> Option<&str> {
        self.all(kind).find(|(found, _)| *found == name).map(|(_, text)| text)
    }

    pub(super) fn has_program(&self, name: &str) -> bool {
        self.named("program", name).is_some()
    }

    /// Its address: the one that ssh came to, else its first.
    pub fn address(&self) -> Option<IpAddr> {
        let all = self
            .text("connection")
            .split(' ')
            .nth(2)
            .into_iter()
            .chain(self.text("addresses").split_whitespace());
        all.flat_map(str::parse::<IpAddr>).find(|address| !address.is_loopback())
    }

    /// Whether this is its address or name.
    pub(super) fn is(&self, host: &str) -> bool {
        let short = |name: &str| name.split('.').next().map(str::to_ascii_lowercase);
        self.text("addresses").split_whitespace().any(|own| own == host)
            || short(host) == short(self.text("hostname"))
            || self.ssh.rsplit('@').next() == Some(host)
    }

    pub(super) fn units(&self) -> impl Iterator<Item = Unit<'_>> {
        self.text("units").split("\n\n").map(Unit)
    }

    pub(super) fn unit(&self, name: &str) -> Option<Unit<'_>> {
        self.units().find(|unit| unit.get("Id") == name && unit.get("LoadState") == "loaded")
    }

    /// A unit's variables, as far as its files were read.
    pub(super) fn environment(&self, unit: Unit<'_>) -> BTreeMap<String, String> {
        let own = shlex::split(unit.get("Environment")).unwrap_or_default();
        let lines = unit.environment_files().filter_map(|file| self.named("file", file)).flat_map(str::lines);
        let all = own
            .iter()
            .map(String::as_str)
            .chain(lines)
            .filter(|line| !line.starts_with('#'))
            .filter_map(|line| line.split_once('='));
        all.map(|(name, value)| (name.trim().to_owned(), value.trim().trim_matches(['"', '\'']).to_owned()))
            .collect()
    }
}
