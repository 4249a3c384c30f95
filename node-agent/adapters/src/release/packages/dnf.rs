//! Asks dnf what an upgrade takes, and where the files are.

use super::{
    manager::{Offer, Origin, Resolution},
    note,
    rpm::{qualified, without_zero_epoch},
};
use crate::{
    exec::blocking::{ask, report},
    release::{fail, with},
    spawn::{SEARCH_PATH, blocking::run},
};
use std::{fs, io, path::Path};

pub(super) fn is_available() -> bool {
    SEARCH_PATH.split(':').any(|directory| Path::new(directory).join("dnf").exists())
}

pub(super) fn offered(names: &[String]) -> Vec<Offer> {
    // Not every dnf has a tag for the checksum.
    let format = "%{name} %{arch} %{epoch}:%{version}-%{release} %{downloadsize} %{installsize} %{buildtime} %{chksum}\n";
    let list = ask(&with(&["dnf", "--quiet", "--cacheonly", "repoquery", "--queryformat", format], names));
    let offer = |line: &str| {
        let [name, architecture, version, build] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let origin = Origin::Repository {
            request: format!("{name}-{version}.{architecture}"),
            build: build.to_owned(),
        };
        Some(Offer { name: qualified(name, architecture), version: without_zero_epoch(version), origin })
    };
    list.unwrap_or_default().lines().filter_map(offer).filter(|offer| names.contains(&offer.name)).collect()
}

pub(super) fn download(offer: &Offer, directory: &str) -> io::Result<()> {
    run(&["dnf", "--quiet", "download", "--destdir", directory, &offer.argument()])?;
    // dnf verifies signatures only when it installs.
    fs::read_dir(directory)?.try_for_each(|file| {
        run(&["rpmkeys", "--define", "_pkgverify_level all", "--checksig", &file?.path().to_string_lossy()])
    })
}

/// What `dnf install` would do.
pub(super) fn resolve(arguments: &[String]) -> io::Result<Resolution> {
    let command = [
        "dnf",
        "--cacheonly",
        "--assumeno",
        "--color=never",
        "--setopt=strict=1",
        "--setopt=debuglevel=2",
        "install",
    ];
    let (has_nothing_to_do, output) = report(&with(&command, arguments))?;
    match output.split_once("\nTransaction Summary") {
        Some((table, _)) => Ok(parse(table)),
        None if has_nothing_to_do => Ok(Resolution::default()),
        None => fail(format!("dnf cannot install the release: {}", output.trim())),
    }
}

fn parse(table: &str) -> Resolution {
    // A row begins with one space. What is indented further continues it.
    let (table, mut resolution, mut section) = (table.replace("\n  ", " "), Resolution::default(), "");
    for line in table.lines() {
        if !line.starts_with(' ') {
            section = line.split([' ', ':']).next().unwrap_or_default();
            continue;
        }
        let words: Vec<&str> = line.split_whitespace().collect();
        let [name, architecture, version, rest @ ..] = words.as_slice() else { continue };
        let version = match section {
            "Installing" | "Upgrading" | "Downgrading" => Some(without_zero_epoch(version)),
            "Removing" => None,
            _ => continue,
        };
        resolution.versions.insert(qualified(name, architecture), version);
        for replaced in rest.windows(3).filter(|words| words[0] == "replacing") {
            // `NAME.ARCH VERSION-RELEASE`, or `NAME ARCH` in columns.
            let joined = replaced[1].rsplit_once('.').filter(|_| replaced[2].contains('-'));
            let (name, architecture) = joined.unwrap_or((replaced[1], replaced[2]));
            resolution.versions.entry(qualified(name, architecture)).or_default();
        }
    }
    resolution
}

/// dnf takes what rpm has installed for the user's own choice.
pub(super) fn mark_as_dependencies(names: &[String]) {
    let mark = |verb| {
        ask(&with(&["dnf", "--quiet", "--assumeyes", "--noplugins", "--disablerepo=*", "mark", verb], names))
    };
    // The second is dnf 5's word.
    if !names.is_empty() && is_available() && mark("remove").or_else(|_| mark("dependency")).is_err() {
        note(&format!("dnf could not mark these packages as dependencies: {}", names.join(", ")));
    }
}
