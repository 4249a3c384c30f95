//! Resolves the transaction, finds a file for each end of each change, and fetches them.

use super::{
    Packaged,
    manager::{Offer, Operation, Order, Origin},
    publish, read_record,
    transaction::{Change, Package, Side, Transaction},
    write_record,
};
use crate::{
    files::tree::files_hash,
    release::{Kind as _, about, digest, fail, remove, stored},
};
use lockkeeper_core::{
    step::release::{package_version, shared_version, split_rebuild},
    version::Version,
};
use sha2::{Digest as _, Sha256};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

const TRANSACTION: &str = "transaction.json";
const APT_CACHE: &str = "/var/cache/apt/archives";

/// The package that belongs to a release: its latest rebuild up to the release's own. Of equal ones, the first.
fn of_release<'a>(offers: &'a [Offer], name: &str, release: &str) -> Option<&'a Offer> {
    let (base, limit) = split_rebuild(release);
    let fitting = offers.iter().filter(|offer| {
        let version = package_version(&offer.version);
        offer.name == name && split_rebuild(&version).0 == base && split_rebuild(&version).1 <= limit
    });
    fitting.rev().max_by_key(|offer| split_rebuild(&offer.version).1)
}

fn exactly<'a>(offers: &'a [Offer], name: &str, version: &str) -> Option<&'a Offer> {
    offers.iter().find(|offer| offer.name == name && offer.version == version)
}

fn sha256(file: &Path) -> io::Result<String> {
    let mut hasher = digest_io::IoWrapper(Sha256::new());
    io::copy(&mut fs::File::open(file).map_err(about(&file.to_string_lossy()))?, &mut hasher)?;
    Ok(hex::encode(hasher.0.finalize()))
}

impl Packaged<'_> {
    fn file_name(&self, name: &str) -> String {
        format!("{name}.{}", self.manager.ending())
    }

    /// Where a package is kept, relative to the store.
    fn place(&self, name: &String, side: Side) -> PathBuf {
        let (old, new) =
            (Path::new(self.release.replaces.as_str()), Path::new(self.release.version.as_str()));
        let directory = match (self.spec.names.contains(name), side) {
            (true, Side::Old) => old.to_owned(),
            (true, Side::New) => new.to_owned(),
            (false, Side::Old) => new.join("old"),
            (false, Side::New) => new.join("new"),
        };
        directory.join(self.file_name(name))
    }

    /// The packages in a directory whose file names begin with `prefix`.
    fn found_in(&self, directory: &Path, prefix: &str) -> Vec<Offer> {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = entries
            .filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
            .map(|entry| entry.path())
            .filter(|file| file.extension().is_some_and(|end| end == self.manager.ending()))
            .collect();
        files.sort();
        files.iter().filter_map(|file| self.manager.describe(file.to_str()?).ok()).collect()
    }

    /// Everything in `source`, or else what the repositories have of the named packages.
    fn primary_offers(&self) -> Vec<Offer> {
        match self.spec.source.as_str() {
            "" => self.manager.offered(&self.spec.names),
            source => self.found_in(Path::new(source), ""),
        }
    }

    /// What the repositories have of those packages that are not named.
    fn dependency_offers<'n>(&self, names: impl Iterator<Item = &'n String>) -> Vec<Offer> {
        let others: Vec<String> = names.filter(|name| !self.spec.names.contains(name)).cloned().collect();
        if others.is_empty() { Vec::new() } else { self.manager.offered(&others) }
    }

    fn missing(&self, offers: &[Offer], name: &str, version: &str) -> io::Error {
        let place = if self.spec.source.is_empty() { "the repositories" } else { &self.spec.source };
        let others = offers.iter().filter(|offer| offer.name == name).take(10);
        let others: Vec<String> = others.map(|offer| package_version(&offer.version)).collect();
        io::Error::other(format!(
            "package {name} {version} is not in {place}; versions there: [{}]",
            others.join(", ")
        ))
    }

    /// The named packages of the new release.
    fn wanted(&self, offers: &[Offer]) -> io::Result<Vec<Offer>> {
        let version = self.release.version.as_str();
        let find = |name: &String| {
            of_release(offers, name, version).cloned().ok_or_else(|| self.missing(offers, name, version))
        };
        let wanted = self.spec.names.iter().map(find).collect::<io::Result<Vec<_>>>()?;
        match (shared_version(wanted.iter().map(|offer| offer.version.as_str())), wanted.first()) {
            (Some(found), Some(first)) if found != version => Err(self.missing(offers, &first.name, version)),
            _ => Ok(wanted),
        }
    }

    /// The package that a rollback installs. Repositories often drop it, so an earlier upgrade's file and apt's cache count too.
    fn for_rollback(&self, offers: &[Offer], name: &String, installed: &str) -> io::Result<Offer> {
        let (earlier, replaces) =
            (stored(self.release, &self.release.replaces), self.release.replaces.as_str());
        let file = self.file_name(name);
        let cached =
            self.found_in(Path::new(APT_CACHE), &format!("{}_", name.split(':').next().unwrap_or(name)));
        let all = [
            self.found_in(&earlier, &file),
            self.found_in(&earlier.join("new"), &file),
            offers.to_vec(),
            cached,
        ]
        .concat();
        let version = package_version(installed);
        let is_upgraded = split_rebuild(&version).0 != split_rebuild(replaces).0
            || version == self.release.version.as_str();
        let (found, version) = if self.spec.names.contains(name) && is_upgraded {
            (of_release(&all, name, replaces), replaces)
        } else {
            (exactly(&all, name, installed), version.as_str())
        };
        found
            .cloned()
            .ok_or_else(|| self.missing(offers, name, &format!("{version}, which a rollback needs,")))
    }

    /// What the upgrade changes, and where each file comes from. Changes nothing.
    pub(super) fn resolve(&self) -> io::Result<(BTreeMap<String, Change<Offer>>, Order)> {
        let (mut offers, installed) = (self.primary_offers(), self.manager.installed()?);
        let wanted = self.wanted(&offers)?;
        let local: Vec<Offer> =
            offers.iter().filter(|offer| !self.spec.names.contains(&offer.name)).cloned().collect();
        let mut resolution = self.manager.resolve(&wanted, &local)?;
        for offer in wanted {
            if resolution.versions.insert(offer.name.clone(), Some(offer.version)).is_none() {
                resolution.order.push((Operation::Unpack, offer.name));
            }
        }
        offers.extend(self.dependency_offers(resolution.versions.keys()));
        let mut changes = BTreeMap::new();
        for (name, version) in resolution.versions {
            let new = version.map(|version| {
                exactly(&offers, &name, &version)
                    .cloned()
                    .ok_or_else(|| self.missing(&offers, &name, &version))
            });
            let old = installed.get(&name).map(|state| self.for_rollback(&offers, &name, &state.version));
            changes.insert(name, Change { old: old.transpose()?, new: new.transpose()? });
        }
        Ok((changes, resolution.order))
    }

    pub(super) fn fetch_all(&self) -> io::Result<Transaction> {
        let (offers, order) = self.resolve()?;
        let mut transaction =
            Transaction { from: self.release.replaces.to_string(), changes: BTreeMap::new(), order };
        for (name, change) in offers {
            let fetch = |side| change.side(side).map(|offer| self.fetch(offer, side)).transpose();
            transaction.changes.insert(name, Change { old: fetch(Side::Old)?, new: fetch(Side::New)? });
        }
        self.manager.simulate(&transaction.target(Side::New, self.store()))?;
        write_record(&stored(self.release, &self.release.version).join(TRANSACTION), &transaction)?;
        Ok(transaction)
    }

    fn fetch(&self, offer: &Offer, side: Side) -> io::Result<Package> {
        let (file, incoming) = (self.place(&offer.name, side), self.store().join(".incoming"));
        remove(&incoming)?;
        fs::create_dir_all(&incoming)?;
        let (found, build) = match &offer.origin {
            Origin::File(found) => (PathBuf::from(found), None),
            Origin::Repository { build, .. } => {
                self.manager.download(offer, &incoming.to_string_lossy())?;
                let Some(entry) = fs::read_dir(&incoming)?.next() else {
                    return fail(format!("package {} {} was not downloaded", offer.name, offer.version));
                };
                (entry?.path(), Some(build.clone()))
            }
        };
        let (draft, path) = (incoming.join(".whole"), self.store().join(&file));
        if found != path {
            // Not renamed: apt links to the file of a local repository.
            fs::copy(found, &draft)?;
            lockkeeper_platform::fs::set_mode(&draft, 0o644)?;
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            publish(&draft, &path)?;
        }
        remove(&incoming)?;
        Ok(Package { version: offer.version.clone(), file, sha256: Some(sha256(&path)?), build })
    }

    /// Covers the named packages only: which others change depends on the member.
    pub(super) fn content_digest(&self) -> io::Result<String> {
        let names = self.spec.names.iter().map(|name| self.file_name(name)).collect();
        files_hash(&stored(self.release, &self.release.version), names)
            .or_else(|failure| fail(failure.message()))
    }

    pub(super) fn staged(&self, from: &Version, to: &Version) -> io::Result<Option<Transaction>> {
        let found: Option<Transaction> = read_record(&stored(self.release, to).join(TRANSACTION))?;
        Ok(found.filter(|transaction| transaction.from == from.as_str()))
    }

    /// The transaction of a store that 0.3.0 staged, which changes the named packages alone.
    pub(super) fn unrecorded(&self) -> io::Result<Transaction> {
        let mut changes = BTreeMap::new();
        for name in &self.spec.names {
            let package = |side, version| {
                Some(Package { version, file: self.place(name, side), sha256: None, build: None })
            };
            let new =
                self.manager.describe(&self.store().join(self.place(name, Side::New)).to_string_lossy())?;
            let old = package(Side::Old, self.release.replaces.to_string());
            changes.insert(name.clone(), Change { old, new: package(Side::New, new.version) });
        }
        let order = self.spec.names.iter().map(|name| (Operation::Unpack, name.clone())).collect();
        Ok(Transaction { from: self.release.replaces.to_string(), changes, order })
    }

    /// Fails unless the files of one end are as they were fetched.
    pub(super) fn verify_files(&self, transaction: &Transaction, side: Side) -> io::Result<()> {
        for package in transaction.changes.values().filter_map(|change| change.side(side)) {
            let file = self.store().join(&package.file);
            let found = sha256(&file)?;
            if package.sha256.as_ref().is_some_and(|expected| *expected != found) {
                return fail(format!("{} was changed after staging", file.display()));
            }
        }
        Ok(())
    }

    /// Whether what was staged is intact, is the build that is published, and still fits this host.
    pub(super) fn is_current(&self) -> io::Result<bool> {
        let staged = self.staged(&self.release.replaces, &self.release.version)?;
        let transaction = staged.map_or_else(|| self.unrecorded(), Ok)?;
        self.verify_files(&transaction, Side::Old)?;
        self.verify_files(&transaction, Side::New)?;
        if digest(self.release) != Some(self.content_digest()?) || self.is_rebuilt(&transaction)? {
            return Ok(false);
        }
        if self.unfinished().exists() || self.installed()? == self.release.version.as_str() {
            return Ok(true);
        }
        self.manager.simulate(&transaction.target(Side::New, self.store()))?;
        Ok(transaction.remaining(&self.spec.names, &self.manager.installed()?).names() == transaction.names())
    }

    fn is_rebuilt(&self, transaction: &Transaction) -> io::Result<bool> {
        let offers = [self.primary_offers(), self.dependency_offers(transaction.changes.keys())].concat();
        for (name, change) in &transaction.changes {
            let Some(staged) = &change.new else { continue };
            let published = match exactly(&offers, name, &staged.version).map(|offer| &offer.origin) {
                Some(Origin::File(file)) => sha256(Path::new(file))?,
                Some(Origin::Repository { build, .. }) => build.clone(),
                None => continue,
            };
            let own = staged.sha256.clone().map_or_else(|| sha256(&self.store().join(&staged.file)), Ok)?;
            if published != own && Some(published) != staged.build {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
