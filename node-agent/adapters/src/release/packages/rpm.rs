//! rpm, which gets all files in one transaction and runs the scriptlets in its own order.

use super::{
    dnf,
    manager::{
        Installation, Installed, Manager, Marks, Offer, Origin, Resolution, State, Target, changed_content,
    },
    note,
};
use crate::{
    exec::{
        blocking::{ask, report},
        traced::Call,
    },
    release::{fail, with},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Write as _},
    path::Path,
};

const UPGRADE: [&str; 4] = ["rpm", "--upgrade", "--oldpackage", "--replacepkgs"];
const IDENTITY: &str = "%{NAME} %|SOURCERPM?{%{ARCH}}:{src}| %{EVR}\n";

pub(super) struct Rpm;

/// A 32-bit library and a source package have the same name as the native package.
pub(super) fn qualified(name: &str, architecture: &str) -> String {
    let is_native = architecture == "noarch" || architecture.starts_with(std::env::consts::ARCH);
    if is_native { name.to_owned() } else { format!("{name}.{architecture}") }
}

pub(super) fn without_zero_epoch(version: &str) -> String {
    version.strip_prefix("0:").unwrap_or(version).to_owned()
}

pub(super) fn is_scriptlet(call: &Call) -> bool {
    call.argv.iter().any(|word| word.contains("/rpm-tmp."))
}

fn identity(line: &str) -> Option<(String, String)> {
    let [name, architecture, version] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
    Some((qualified(name, architecture), without_zero_epoch(version)))
}

fn query(format: &str, selection: &[&str]) -> io::Result<String> {
    if selection.is_empty() {
        return Ok(String::new());
    }
    ask(&[&["rpm", "--query", "--nodigest", "--nosignature", "--queryformat", format], selection].concat())
}

struct ConfigFile {
    digest: String,
    /// `noreplace`, or `%ghost`.
    stays: bool,
}

fn config_files(selection: &[&str]) -> io::Result<BTreeMap<String, ConfigFile>> {
    let file = |line: &str| {
        let [flags, digest, path] = line.splitn(3, ':').collect::<Vec<_>>()[..] else { return None };
        flags.contains('c').then(|| {
            (path.to_owned(), ConfigFile { digest: digest.to_owned(), stays: flags.contains(['n', 'g']) })
        })
    };
    Ok(query("[%{FILEFLAGS:fflags}:%{FILEDIGESTS}:%{FILENAMES}\n]", selection)?
        .lines()
        .filter_map(file)
        .collect())
}

/// What rpm says of a transaction that it only tests.
struct Tested {
    /// Lines such as `libshop >= 2 is needed by shop-2.0-1.noarch`.
    unmet: Vec<String>,
    /// The installed packages that are upgraded or obsoleted.
    erased: Vec<String>,
    error: Option<String>,
}

fn test(files: &[String]) -> io::Result<Tested> {
    let (passed, output) = report(&with(&[&UPGRADE[..], &["--test", "-vv"]].concat(), files))?;
    let erased = output.lines().filter_map(|line| {
        let (package, platform) = line.strip_prefix("D: ========== --- ")?.split_once(' ')?;
        Some(qualified(package.rsplitn(3, '-').nth(2)?, platform.split(['/', '-']).next()?))
    });
    let errors: Vec<&str> = output
        .lines()
        .filter(|line| line.starts_with('\t') || line.starts_with("error:"))
        .map(str::trim)
        .collect();
    Ok(Tested {
        unmet: errors
            .iter()
            .filter(|line| line.contains(" is needed by "))
            .map(|line| (*line).to_owned())
            .collect(),
        erased: erased.collect(),
        error: (!passed).then(|| format!("rpm cannot install the release: {}", errors.join("\n"))),
    })
}

fn arguments(offers: &[Offer]) -> Vec<String> {
    offers.iter().map(Offer::argument).collect()
}

/// The newest of the `local` files with which rpm no longer reports `unmet`. dnf cannot choose from a plain directory.
fn provider(unmet: &str, chosen: &[Offer], local: &[Offer]) -> io::Result<Option<Offer>> {
    let mut candidates: Vec<&Offer> =
        local.iter().filter(|offer| chosen.iter().all(|other| other.name != offer.name)).collect();
    candidates.sort_by_cached_key(|offer| {
        let numbers =
            offer.version.split(|c: char| !c.is_ascii_digit()).filter_map(|number| number.parse().ok());
        (offer.version.contains(':'), numbers.collect::<Vec<u64>>())
    });
    for offer in candidates.into_iter().rev() {
        let provided = query("[%{PROVIDENAME}\n][%{FILENAMES}\n]", &["--package", &offer.argument()])?;
        let may_help = unmet.contains(&offer.name) || provided.lines().any(|name| unmet.contains(name));
        if may_help
            && !test(&[arguments(chosen), vec![offer.argument()]].concat())?
                .unmet
                .iter()
                .any(|line| line == unmet)
        {
            return Ok(Some(offer.clone()));
        }
    }
    Ok(None)
}

/// Adds local files to `chosen` for as long as they meet dependencies.
fn complete(chosen: &mut Vec<Offer>, local: &[Offer]) -> io::Result<Tested> {
    loop {
        let tested = test(&arguments(chosen))?;
        match tested.unmet.iter().find_map(|unmet| provider(unmet, chosen, local).transpose()) {
            Some(offer) => chosen.push(offer?),
            None => return Ok(tested),
        }
    }
}

/// Runs rpm. A failed `%post` or `%posttrans` is only a warning to it, but leaves the application unconfigured.
fn install(how: &Installation<'_>, command: &[&str]) -> io::Result<()> {
    let result = (how.run)(&[&["sh", "-c", "LANGUAGE=C exec \"$@\" 2>\"$0\"", how.log], command].concat());
    let messages = String::from_utf8_lossy(&fs::read(how.log).unwrap_or_default()).into_owned();
    let _nobody_listens = io::stderr().write_all(messages.as_bytes());
    result?;
    let is_failure = |line: &&str| {
        line.contains("scriptlet failed") && (line.contains("%post(") || line.contains("%posttrans("))
    };
    messages
        .lines()
        .find(is_failure)
        .map_or(Ok(()), |line| fail(line.trim_start_matches("warning: ").to_owned()))
}

/// Removes the packages, except for those that others need.
fn erase(how: &Installation<'_>, mut names: Vec<String>) -> io::Result<()> {
    while !names.is_empty() {
        let (passed, output) = report(&with(&["rpm", "--erase", "--allmatches", "--test"], &names))?;
        let unmet: Vec<&str> =
            output.lines().filter_map(|line| Some(line.trim().split_once(" is needed by ")?.0)).collect();
        let is_needed = |name: &String| {
            let provided = query("[%{PROVIDENAME}\n][%{FILENAMES}\n]", &[name]).unwrap_or_default();
            let mut words = unmet.iter().flat_map(|line| line.split(' '));
            words.any(|word| provided.lines().any(|one| one == word || one == word.trim_matches(['(', ')'])))
        };
        let Some(at) = names.iter().position(|name| !passed && is_needed(name)) else {
            return (how.run)(&with(&["rpm", "--erase", "--allmatches"], &names));
        };
        note(&format!("package {} stays installed, because another package needs it", names.remove(at)));
    }
    Ok(())
}

/// An interrupted rpm leaves files named `PATH;TRANSACTION`.
fn remove_partial_files(packages: &[String]) -> io::Result<()> {
    let lists: Vec<String> =
        packages.iter().filter_map(|file| query("[%{FILENAMES}\n]", &["--package", file]).ok()).collect();
    let paths: BTreeSet<&str> = lists.iter().flat_map(|list| list.lines()).collect();
    let directories: BTreeSet<&Path> = paths.iter().filter_map(|path| Path::new(path).parent()).collect();
    for entry in directories.iter().flat_map(fs::read_dir).flatten().flatten() {
        if let Some((path, id)) = entry.path().to_string_lossy().rsplit_once(';')
            && paths.contains(path)
            && id.len() == 8
            && u32::from_str_radix(id, 16).is_ok()
        {
            fs::remove_file(crate::trusted::entry(&entry.path())?)?;
        }
    }
    Ok(())
}

fn file_names(selection: &[&str]) -> Vec<String> {
    query("[%{FILENAMES}\n]", selection).unwrap_or_default().lines().map(str::to_owned).collect()
}

impl Manager for Rpm {
    fn ending(&self) -> &'static str {
        "rpm"
    }

    fn leftovers(&self) -> &'static [&'static str] {
        &[".rpmsave", ".rpmnew", ".rpmorig"]
    }

    fn installed(&self) -> io::Result<Installed> {
        let mut all = Installed::new();
        for (name, version) in query(IDENTITY, &["--all"])?.lines().filter_map(identity) {
            let problem =
                all.get(&name).map(|other| format!("installed more than once: {} {version}", other.version));
            all.insert(name, State { version, problem });
        }
        Ok(all)
    }

    fn check(&self) -> io::Result<()> {
        self.installed().map(drop)
    }

    fn describe(&self, file: &str) -> io::Result<Offer> {
        let Some((name, version)) = identity(&query(IDENTITY, &["--package", "--nomanifest", file])?) else {
            return fail(format!("{file} is not a package"));
        };
        Ok(Offer { name, version, origin: Origin::File(file.to_owned()) })
    }

    fn offered(&self, names: &[String]) -> Vec<Offer> {
        dnf::offered(names)
    }

    fn download(&self, offer: &Offer, directory: &str) -> io::Result<()> {
        dnf::download(offer, directory)
    }

    fn resolve(&self, wanted: &[Offer], local: &[Offer]) -> io::Result<Resolution> {
        let mut chosen = wanted.to_vec();
        if wanted.iter().any(|offer| matches!(offer.origin, Origin::Repository { .. })) {
            return dnf::resolve(&arguments(wanted));
        }
        let tested = complete(&mut chosen, local)?;
        match tested.error {
            Some(error) if tested.unmet.is_empty() || !dnf::is_available() => fail(error),
            Some(error) => dnf::resolve(&arguments(&chosen)).or_else(|also| fail(format!("{error}\n{also}"))),
            None => {
                let mut resolution = Resolution::default();
                resolution.versions.extend(tested.erased.into_iter().map(|name| (name, None)));
                resolution.versions.extend(chosen.into_iter().map(|offer| (offer.name, Some(offer.version))));
                Ok(resolution)
            }
        }
    }

    fn simulate(&self, target: &Target) -> io::Result<()> {
        // dnf keeps several versions of these, whereas `rpm --upgrade` would remove the running kernel.
        if query("[%{PROVIDENAME}\n]", &with(&["--package"], &target.files()))?.contains("installonlypkg(") {
            return fail("the release needs a kernel package; install that first".to_owned());
        }
        let tested = test(&target.files())?;
        let other = tested.erased.iter().find(|name| !target.includes(name));
        let error = tested
            .error
            .or(other.map(|name| format!("package {name} would be removed too, but was not staged")));
        error.map_or(Ok(()), fail)
    }

    fn files(&self, name: &str) -> Vec<String> {
        file_names(&[name])
    }

    fn files_in(&self, file: &str) -> Vec<String> {
        file_names(&["--package", file])
    }

    fn configuration(&self, names: &[String]) -> io::Result<BTreeSet<String>> {
        Ok(config_files(&with(&[], names))?.into_keys().collect())
    }

    fn configuration_in(&self, file: &str) -> io::Result<BTreeSet<String>> {
        Ok(config_files(&["--package", file])?.into_keys().collect())
    }

    fn edited(&self, names: &[String]) -> io::Result<BTreeSet<String>> {
        let mut edited =
            changed_content(&report(&with(&["rpm", "--verify", "--nodeps", "--noscripts"], names))?.1);
        // Packages often exempt their configuration from `--verify`.
        for (path, ConfigFile { digest, .. }) in config_files(&with(&[], names))? {
            let program = match digest.len() {
                0 => continue,
                32 => "md5sum".to_owned(),
                40 => "sha1sum".to_owned(),
                digits => format!("sha{}sum", digits * 4),
            };
            if Path::new(&path).is_file() && !ask(&[&program, &path]).is_ok_and(|sum| sum.contains(&digest)) {
                edited.insert(path);
            }
        }
        Ok(edited)
    }

    fn replaced(
        &self,
        names: &[String],
        files: &[String],
        edited: &BTreeSet<String>,
    ) -> io::Result<BTreeSet<String>> {
        let (old, new) = (config_files(&with(&[], names))?, config_files(&with(&["--package"], files))?);
        let stays = |path: &String| {
            new.get(path)
                .is_some_and(|new| new.stays || old.get(path).is_some_and(|old| old.digest == new.digest))
        };
        let unowned = new
            .keys()
            .filter(|path| !old.contains_key(*path) && query("%{NAME}", &["--file", path]).is_err());
        Ok(edited.iter().chain(unowned).filter(|path| !stays(path)).cloned().collect())
    }

    /// dnf keeps its marks and locks by name, apart from rpm's database.
    fn marks(&self, _: &[String]) -> io::Result<Marks> {
        Ok(Marks::default())
    }

    fn apply(&self, target: &Target, how: &Installation<'_>) -> io::Result<()> {
        let (mut command, files) = (UPGRADE.to_vec(), target.files());
        if how.is_resumed {
            remove_partial_files(&[&files, how.outgoing].concat())?;
        }
        if how.is_rollback || how.is_resumed {
            // rpm's command line cannot install and erase at once, and what is erased next may obsolete these or own their files.
            command.extend(["--nodeps", "--replacefiles"]);
        }
        install(how, &with(&command, &files))?;
        erase(how, self.installed()?.into_keys().filter(|name| target.remove.contains(name)).collect())?;
        let added = how.marks.automatic.iter().filter(|name| target.install.contains_key(*name));
        dnf::mark_as_dependencies(&added.cloned().collect::<Vec<_>>());
        if how.is_rollback
            && !report(&[
                "rpm",
                "--verify",
                "--all",
                "--nofiles",
                "--noscripts",
                "--nodigest",
                "--nosignature",
            ])?
            .0
        {
            note("some package's dependencies are not met after the rollback; rpm -Va --nofiles names it");
        }
        Ok(())
    }
}
