//! dpkg, called in the order that apt has chosen. apt itself would refuse to go on after an interruption, and its hooks may need
//! the network or restart services.

use super::{
    apt,
    manager::{
        Installation, Installed, Manager, Marks, Offer, Operation, Origin, Resolution, State, Target,
        changed_content,
    },
    note,
};
use crate::{
    exec::blocking::{ask, report},
    release::{fail, with},
    spawn::blocking::run,
};
use std::{collections::BTreeSet, io, sync::OnceLock};

const UNPACK: [&str; 2] = ["--unpack", "--auto-deconfigure"];
/// Packages declare how to get from old to new, but not how to get back, or on from half-way. Configuring checks the result.
const UNPACK_ANYWAY: [&str; 2] = ["--unpack", "--force-depends,breaks,conflicts"];

pub(super) struct Dpkg;

/// A package's name as apt prints it.
pub(super) fn qualified(name: &str, architecture: &str) -> String {
    static NATIVE: OnceLock<String> = OnceLock::new();
    let native = NATIVE
        .get()
        .or_else(|| ask(&["dpkg", "--print-architecture"]).ok().map(|found| NATIVE.get_or_init(|| found)));
    if architecture == "all" || native.is_none_or(|native| native == architecture) {
        name.to_owned()
    } else {
        format!("{name}:{architecture}")
    }
}

struct Entry {
    name: String,
    /// The name for dpkg, which wants the native architecture too if there are several.
    argument: String,
    version: String,
    is_held: bool,
    status: String,
}

fn entries() -> io::Result<Vec<Entry>> {
    let format = "--showformat=${Package} ${Architecture} ${binary:Package} ${Version} ${Status}\n";
    let entry = |line: &str| {
        let [name, architecture, argument, version, want, flag, status] =
            line.split(' ').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        (status != "not-installed").then(|| Entry {
            name: if architecture.is_empty() { name.to_owned() } else { qualified(name, architecture) },
            argument: argument.to_owned(),
            version: version.to_owned(),
            is_held: want == "hold",
            status: if flag == "ok" { status } else { "half-installed" }.to_owned(),
        })
    };
    Ok(ask(&["dpkg-query", "--show", format])?.lines().filter_map(entry).collect())
}

impl Entry {
    fn is_complete(&self) -> bool {
        matches!(self.status.as_str(), "installed" | "triggers-pending" | "triggers-awaited")
    }

    fn is_present(&self) -> bool {
        self.status != "config-files"
    }
}

/// The arguments for dpkg of those packages that meet a condition.
fn select(names: &[String], condition: impl Fn(&Entry) -> bool) -> io::Result<Vec<String>> {
    let entries = entries()?;
    let found =
        names.iter().filter_map(|name| entries.iter().find(|entry| entry.name == *name && condition(entry)));
    Ok(found.map(|entry| entry.argument.clone()).collect())
}

/// Does nothing without arguments.
fn dpkg(how: &Installation<'_>, options: &[&str], arguments: &[String]) -> io::Result<()> {
    if arguments.is_empty() {
        return Ok(());
    }
    // Waits for another installation, such as an unattended upgrade: dpkg itself would fail at once.
    if ask(&["dpkg", "--set-selections"]).is_err() {
        let _dpkg_will_say = run(&["apt-get", "-qq", "-o", "DPkg::Lock::Timeout=600", "check"]);
    }
    (how.run)(&with(&[&["dpkg", "--force-confdef,confold,hold"], options].concat(), arguments))
}

/// Follows apt's order, up to the last packages to configure.
fn unpack_new(target: &Target, how: &Installation<'_>) -> io::Result<()> {
    let end = how
        .order
        .iter()
        .rposition(|(operation, _)| *operation != Operation::Configure)
        .map_or(0, |at| at + 1);
    for batch in how.order[..end].chunk_by(|one, next| one.0 == next.0) {
        let names: Vec<String> = batch.iter().map(|(_, name)| name.clone()).collect();
        match batch[0].0 {
            Operation::Unpack => {
                let files: Vec<String> =
                    names.iter().filter_map(|name| target.install.get(name)).cloned().collect();
                dpkg(how, if how.is_resumed { &UNPACK_ANYWAY } else { &UNPACK }, &files)?;
            }
            Operation::Configure => {
                dpkg(how, &["--configure"], &select(&names, |entry| !entry.is_complete())?)?
            }
            Operation::Remove => dpkg(
                how,
                &["--remove", "--force-depends,remove-reinstreq"],
                &select(&names, Entry::is_present)?,
            )?,
        }
    }
    Ok(())
}

/// The added packages go after the old ones are unpacked, because the new release's `prerm` may use them.
fn unpack_old(target: &Target, how: &Installation<'_>) -> io::Result<()> {
    dpkg(how, &[&UNPACK_ANYWAY[..], &["--force-overwrite"]].concat(), &target.files())?;
    if let Err(error) =
        dpkg(how, &["--remove", "--force-remove-reinstreq"], &select(&target.remove, Entry::is_present)?)
    {
        if !select(&target.remove, |entry| entry.is_present() && !entry.is_complete())?.is_empty() {
            return Err(error);
        }
        let staying = select(&target.remove, Entry::is_present)?;
        apt::mark("install", &staying)?;
        note(&format!(
            "added by the upgrade, and still installed because dpkg refused the removal: {}",
            staying.join(", ")
        ));
    }
    for name in
        select(&target.remove, |entry| !entry.is_present() && !how.marks.residual.contains(&entry.name))?
    {
        if ask(&["dpkg-query", "--control-list", &name])?.lines().any(|script| script == "postrm") {
            note(&format!("package {name} was removed but not purged, because its script could delete data"));
        } else {
            dpkg(how, &["--purge"], &[name])?;
        }
    }
    // dpkg withholds a file that has moved to another package for as long as that is installed.
    let fields: Vec<String> =
        how.outgoing.iter().filter_map(|file| ask(&["dpkg-deb", "--field", file, "Replaces"]).ok()).collect();
    let is_replaced = |name: &str| {
        fields.iter().flat_map(|field| field.split([' ', ',', '(', '\n'])).any(|word| word == name)
    };
    let again = target.install.iter().filter(|(name, _)| is_replaced(name));
    dpkg(how, &UNPACK_ANYWAY, &again.map(|(_, file)| file.clone()).collect::<Vec<_>>())
}

impl Manager for Dpkg {
    fn ending(&self) -> &'static str {
        "deb"
    }

    fn leftovers(&self) -> &'static [&'static str] {
        &[".dpkg-dist", ".dpkg-old", ".dpkg-new", ".dpkg-bak", ".dpkg-backup", ".dpkg-remove"]
    }

    fn installed(&self) -> io::Result<Installed> {
        let state = |entry: Entry| {
            let problem = (!entry.is_complete()).then_some(entry.status);
            (entry.name, State { version: entry.version, problem })
        };
        Ok(entries()?.into_iter().filter(Entry::is_present).map(state).collect())
    }

    fn check(&self) -> io::Result<()> {
        match entries()?.iter().find(|entry| entry.is_present() && !entry.is_complete()) {
            Some(Entry { name, status, .. }) => {
                fail(format!("package {name} is {status}; finish that with dpkg --configure -a"))
            }
            None => Ok(()),
        }
    }

    fn describe(&self, file: &str) -> io::Result<Offer> {
        let line = ask(&["dpkg-deb", "--show", "--showformat=${Package} ${Architecture} ${Version}", file])?;
        let [name, architecture, version] = line.split(' ').collect::<Vec<_>>()[..] else {
            return fail(format!("{file} is not a package"));
        };
        Ok(Offer {
            name: qualified(name, architecture),
            version: version.to_owned(),
            origin: Origin::File(file.to_owned()),
        })
    }

    fn offered(&self, names: &[String]) -> Vec<Offer> {
        apt::offered(names)
    }

    fn download(&self, offer: &Offer, directory: &str) -> io::Result<()> {
        run(&["env", "--chdir", directory, "apt-get", "-q", "download", &offer.argument()])
    }

    fn resolve(&self, wanted: &[Offer], local: &[Offer]) -> io::Result<Resolution> {
        let sources = local.iter().map(|offer| format!("--with-source={}", offer.argument()));
        let resolution =
            apt::simulate(&[], &sources.chain(wanted.iter().map(Offer::argument)).collect::<Vec<_>>())?;
        let others =
            resolution.versions.keys().filter(|name| wanted.iter().all(|offer| offer.name != **name));
        match select(&others.cloned().collect::<Vec<_>>(), |entry| entry.is_held)?.join(" ").as_str() {
            "" => Ok(resolution),
            held => fail(format!(
                "the release would change packages that are on hold; allow it with apt-mark unhold {held}"
            )),
        }
    }

    fn simulate(&self, target: &Target) -> io::Result<()> {
        let arguments =
            [target.files(), target.remove.iter().map(|name| format!("{name}-")).collect()].concat();
        match apt::simulate(&apt::OFFLINE, &arguments)?.versions.keys().find(|name| !target.includes(name)) {
            Some(other) => fail(format!("package {other} would change too, but was not staged")),
            None => Ok(()),
        }
    }

    fn files(&self, name: &str) -> Vec<String> {
        ask(&["dpkg-query", "--listfiles", name]).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    fn files_in(&self, file: &str) -> Vec<String> {
        let sums = ask(&["dpkg-deb", "--info", file, "md5sums"]).unwrap_or_default();
        let paths = sums.lines().filter_map(|line| Some(format!("/{}", line.split_once("  ")?.1)));
        paths.chain(self.configuration_in(file).unwrap_or_default()).collect()
    }

    fn configuration(&self, names: &[String]) -> io::Result<BTreeSet<String>> {
        if names.is_empty() {
            return Ok(BTreeSet::new());
        }
        let list = ask(&with(&["dpkg-query", "--show", "--showformat=${Conffiles}\n"], names))?;
        let lines = list
            .lines()
            .map(|line| line.trim().trim_end_matches(" remove-on-upgrade").trim_end_matches(" obsolete"));
        Ok(lines.filter_map(|line| Some(line.rsplit_once(' ')?.0.to_owned())).collect())
    }

    fn configuration_in(&self, file: &str) -> io::Result<BTreeSet<String>> {
        let (has_any, list) = report(&["dpkg-deb", "--info", file, "conffiles"])?;
        Ok(list
            .lines()
            .filter(|_| has_any)
            .filter_map(|line| Some(line[line.find('/')?..].trim_end().to_owned()))
            .collect())
    }

    fn edited(&self, names: &[String]) -> io::Result<BTreeSet<String>> {
        match select(names, Entry::is_present)?.as_slice() {
            [] => Ok(BTreeSet::new()),
            names => {
                Ok(changed_content(&report(&with(&["dpkg", "--verify", "--verify-format=rpm"], names))?.1))
            }
        }
    }

    fn replaced(
        &self,
        names: &[String],
        _: &[String],
        edited: &BTreeSet<String>,
    ) -> io::Result<BTreeSet<String>> {
        Ok(edited - &self.configuration(names)?)
    }

    fn marks(&self, names: &[String]) -> io::Result<Marks> {
        let entries = entries()?;
        let those = |condition: fn(&Entry) -> bool| -> BTreeSet<String> {
            entries
                .iter()
                .filter(|entry| names.contains(&entry.name) && condition(entry))
                .map(|entry| entry.name.clone())
                .collect()
        };
        let automatic = apt::mark("showauto", &Vec::from_iter(those(Entry::is_present)))?
            .lines()
            .map(String::from)
            .collect();
        Ok(Marks {
            held: those(|entry| entry.is_held),
            automatic,
            residual: those(|entry| !entry.is_present()),
        })
    }

    fn apply(&self, target: &Target, how: &Installation<'_>) -> io::Result<()> {
        let names: Vec<String> = target.install.keys().cloned().collect();
        let unpacked = if how.is_rollback { unpack_old(target, how) } else { unpack_new(target, how) };
        let configured =
            unpacked.and_then(|()| match dpkg(how, &["--configure"], &["--pending".to_owned()]) {
                Err(_) if select(&names, Entry::is_complete)?.len() == names.len() => {
                    note("a package outside the release could not be configured; dpkg --audit names it");
                    Ok(())
                }
                result => result,
            });
        // Unpacking ends a hold, also if the installation then fails.
        let marked = [("hold", &how.marks.held), ("auto", &how.marks.automatic)].into_iter().try_for_each(
            |(verb, marked)| {
                apt::mark(verb, &select(&names, |entry| entry.is_present() && marked.contains(&entry.name))?)
                    .map(drop)
            },
        );
        configured.and(marked)?;
        if how.is_rollback && apt::simulate(&apt::OFFLINE, &[]).is_err() {
            note("some package's dependencies are not met after the rollback; apt-get check names it");
        }
        Ok(())
    }
}
