//! Asks apt what an upgrade takes, and where the files are.

use super::manager::{Offer, Operation, Origin, Resolution};
use crate::{
    exec::blocking::{ask, report},
    release::{fail, with},
};
use std::io;

/// With these options apt knows the installed packages only, and leaves its cache alone.
pub(super) const OFFLINE: [&str; 4] = [
    "-oDir::Etc::sourcelist=/dev/null",
    "-oDir::Etc::sourceparts=/dev/null",
    "-oDir::Cache::pkgcache=",
    "-oDir::Cache::srcpkgcache=",
];

pub(super) fn offered(names: &[String]) -> Vec<Offer> {
    let records = ask(&with(&["apt-cache", "--all-versions", "show"], names)).unwrap_or_default();
    let offer = |record: &str| {
        let field = |key: &str| record.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
        let (name, version) =
            (super::deb::qualified(field("Package")?, field("Architecture")?), field("Version")?);
        // The record of a package that is only installed has no checksum.
        let build = field("SHA256").or(field("SHA512")).or(field("MD5sum"))?.to_owned();
        let origin = Origin::Repository { request: format!("{name}={version}"), build };
        Some(Offer { name, version: version.to_owned(), origin })
    };
    records.split("\n\n").filter_map(offer).filter(|offer| names.contains(&offer.name)).collect()
}

/// What `apt-get install` would do.
pub(super) fn simulate(options: &[&str], arguments: &[String]) -> io::Result<Resolution> {
    let command = [
        "apt-get",
        "-q",
        "--simulate",
        "--no-auto-remove",
        "--allow-downgrades",
        "--allow-change-held-packages",
        "-oDir::Log::Planner=",
        "install",
    ];
    match report(&with(&[&command, options].concat(), arguments))? {
        (true, output) => Ok(parse(&output)),
        (false, output) => {
            let reason =
                output.find("The following packages have unmet").map_or(output.as_str(), |at| &output[at..]);
            fail(format!("apt cannot install the release: {}", reason.trim()))
        }
    }
}

/// Reads lines such as `Inst shop [1.0] (2.0 stable [all])`.
fn parse(output: &str) -> Resolution {
    let mut resolution = Resolution::default();
    for line in output.lines() {
        let mut words = line.split(' ');
        let (operation, name) = match (words.next(), words.next()) {
            (Some("Inst"), Some(name)) => (Operation::Unpack, name),
            (Some("Conf"), Some(name)) => (Operation::Configure, name),
            (Some("Remv" | "Purg"), Some(name)) => (Operation::Remove, name),
            _ => continue,
        };
        if operation != Operation::Configure {
            let version =
                words.find_map(|word| word.strip_prefix('(')).filter(|_| operation == Operation::Unpack);
            resolution.versions.insert(name.to_owned(), version.map(String::from));
        }
        resolution.order.push((operation, name.to_owned()));
    }
    resolution
}

pub(super) fn mark(verb: &str, names: &[String]) -> io::Result<String> {
    if names.is_empty() {
        return Ok(String::new());
    }
    ask(&with(&[&["apt-mark", verb], &OFFLINE[..]].concat(), names))
}
