//! Puts the files of an assembly together: the vendor's changes between two archives, applied to a copy of the release in use.

use super::{
    archive::{Archive, sum_of},
    inputs::Inputs,
    not_staged,
    output::Output,
};
use crate::{
    HostCode,
    files::{failed, mark, properties, squashed::reach, write::copy_entry},
    release::{record, store::place_in},
    trusted,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{decode, step::assembly::Take, tree::name::listed};
use lockkeeper_platform::fs::MetadataExt as _;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read},
    path::Path,
};

/// The largest file whose edits are merged.
const MERGED_MAX: u64 = 4 << 20;

/// What became of the site's files.
#[derive(Default)]
pub(super) struct Composed {
    merged: Vec<String>,
    left_out: Vec<String>,
    /// The vendor's changes to paths that the site keeps outside the release.
    not_installed: Vec<String>,
}

struct Composer<'a> {
    inputs: &'a Inputs<'a>,
    old: Archive,
    new: Archive,
    /// The paths of the new archive's files, without their versions.
    unversioned: BTreeSet<String>,
    output: Output<'a>,
    done: Composed,
}

fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

/// A path without its version, so that `lib-1.9.jar` and `lib-1.10.2.jar` are the same.
fn without_version(path: &str) -> Option<String> {
    let (directory, name) = split(path);
    let is_dotted = name.as_bytes().windows(3).any(|three| matches!(three, [b'0'..=b'9', b'.', b'0'..=b'9']));
    is_dotted.then(|| format!("{directory}/{}", name.replace(|c: char| c.is_ascii_digit() || c == '.', "")))
}

fn read(path: &Path, content: impl Read) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    content.take(MERGED_MAX + 1).read_to_end(&mut bytes).map_err(failed("reading", path))?;
    Ok(bytes)
}

fn without_carriage_returns(text: &[u8]) -> Vec<u8> {
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    lines
        .flat_map(|line| line.strip_suffix(b"\r\n").map_or([line, b""], |start| [start, b"\n"]))
        .flatten()
        .copied()
        .collect()
}

/// The new file with the site's edits, by lines. Where both have changed the same lines of a properties file, the site's values win.
fn merged(path: &str, [old, new, site]: [Vec<u8>; 3]) -> Option<Vec<u8>> {
    if [&old, &new, &site].iter().any(|text| text.len() as u64 > MERGED_MAX || text.contains(&0)) {
        return None;
    }
    // An editor may have changed the end of every line.
    let by_lines = diffy::merge_bytes(&old, &site, &new).or_else(|_| {
        let [old, site, new] = [&old, &site, &new].map(|text| without_carriage_returns(text));
        diffy::merge_bytes(&old, &site, &new)
    });
    by_lines.ok().or_else(|| {
        let is_unread = has_unreadable_line(&old, &site);
        let [old, mut edited] = [old, site].map(|text| properties::read(&decode::lossy(&text)));
        let has_removed = old.keys().any(|key| !edited.contains_key(key));
        edited.retain(|key, value| old.get(key) != Some(value));
        (path.ends_with(".properties") && !has_removed && !is_unread && !is_damaged(&edited))
            .then(|| properties::with_values(&new, &edited).ok())?
    })
}

/// Whether the site has added or changed a line with a setting that is not UTF-8. Two such values can read alike.
fn has_unreadable_line(old: &[u8], site: &[u8]) -> bool {
    let [old, site] = [old, site].map(|text| text.split(|byte| b"\r\n".contains(byte)));
    let old = BTreeSet::from_iter(old);
    site.filter(|line| !old.contains(line)).any(|line| is_damaged(&properties::read(&decode::lossy(line))))
}

fn is_damaged(settings: &BTreeMap<String, String>) -> bool {
    settings.iter().any(|(key, value)| decode::is_damaged(key) || decode::is_damaged(value))
}

/// Makes `target`, with all files but the modules that a tool has to install.
pub(super) fn compose<'a>(inputs: &'a Inputs<'a>, target: &'a Path) -> Result<Composed, Failure> {
    let new = Archive::open(inputs.archive, inputs.assembly)?;
    let mut composer = Composer {
        inputs,
        old: Archive::open(Path::new(&inputs.assembly.previous), inputs.assembly)?,
        unversioned: new.files.keys().filter_map(|path| without_version(path)).collect(),
        new,
        output: Output::create(inputs, target)?,
        done: Composed::default(),
    };
    let paths = BTreeSet::from_iter(inputs.site.keys().chain(composer.new.files.keys()).cloned());
    paths.iter().try_for_each(|path| composer.put(path))?;
    for directory in &composer.new.directories {
        if inputs.in_the_way(&format!("{directory}/")).is_none() {
            composer.output.directory(Path::new(directory))?;
        }
    }
    composer.add()?;
    composer.set_values(target)?;
    composer.output.finish()?;
    Ok(composer.done)
}

impl Composer<'_> {
    /// Whether it is in a web application that the new archive brings packed. Tomcat would prefer the old directory.
    fn is_unpacked(&self, path: &str) -> bool {
        let mut ends = path.match_indices('/').map(|(at, _)| at).chain([path.len()]);
        ends.any(|end| self.new.files.contains_key(&format!("{}.war", &path[..end])))
    }

    fn put(&mut self, path: &str) -> Result<(), Failure> {
        let (inputs, assembly) = (self.inputs, self.inputs.assembly);
        let (old, new, site) = (self.old.sum(path), self.new.sum(path), inputs.site.get(path));
        if self.is_unpacked(path) {
            return Ok(());
        }
        if let Some(other) = inputs.in_the_way(path) {
            if path.ends_with(".war") {
                return Err(not_staged(format!(
                    "{path} cannot be installed: {other} must be a directory of the release"
                )));
            }
            self.done.not_installed.extend((old != new).then(|| path.to_owned()));
            return Ok(());
        }
        if assembly.omit.iter().any(|omitted| Path::new(path).starts_with(omitted)) {
            self.done
                .left_out
                .extend(site.filter(|entry| entry.file_type().is_file()).map(|_| path.to_owned()));
            return Ok(());
        }
        // A web archive is made anew, whatever modules the site's has got.
        let runs_it =
            path.strip_suffix(".war").is_some_and(|name| site.is_some() || inputs.has_directory(name));
        let take = match site {
            _ if new.is_some() && (runs_it || assembly.tool.iter().any(|word| word == path)) => Take::Vendor,
            Some(entry) if entry.file_type().is_dir() => Take::Site,
            Some(entry) if entry.file_type().is_symlink() => {
                self.done.not_installed.extend((new.is_some() && old != new).then(|| path.to_owned()));
                Take::Site
            }
            _ if inputs.additions.contains_key(path) => {
                if site.is_some() && self.is_replaced_edit(path)? {
                    self.done.left_out.push(path.to_owned());
                }
                Take::Nothing
            }
            Some(_) if old.is_none() && new.is_none() => {
                let has_successor =
                    without_version(path).is_some_and(|name| self.unversioned.contains(&name));
                if has_successor || assembly.is_superseded(path) {
                    self.done.left_out.push(path.to_owned());
                    return Ok(());
                }
                Take::Site
            }
            _ => {
                let sum = |entry: &walkdir::DirEntry| trusted::open(entry.path()).and_then(sum_of);
                let sum = site.map(sum).transpose().map_err(failed("reading", &inputs.base.join(path)))?;
                Take::of(old, new, sum, inputs.has_directory(split(path).0))
            }
        };
        match (take, site, self.new.files.get(path).copied()) {
            (Take::Site, Some(entry), _) => self.output.copy(entry),
            (Take::Vendor, _, Some(entry)) => {
                self.output.write(path, self.new.content(entry)?, entry.is_program)
            }
            (Take::Merge, ..) => self.merge(path),
            _ => Ok(()),
        }
    }

    /// Whether the site's file differs both from the vendor's and from the addition that takes its place.
    fn is_replaced_edit(&self, path: &str) -> Result<bool, Failure> {
        let sum = |file: &Path| {
            reach(file, || trusted::open(file)).and_then(sum_of).map_err(failed("reading", file))
        };
        let own = Some(sum(&self.inputs.base.join(path))?);
        let added = self.inputs.additions.get(path).map(|file| sum(file)).transpose()?;
        Ok(own != self.old.sum(path) && own != added)
    }

    fn merge(&mut self, path: &str) -> Result<(), Failure> {
        let own = self.inputs.base.join(path);
        let text = |archive: &mut Archive| match archive.files.get(path).copied() {
            Some(entry) => read(Path::new(path), archive.content(entry)?),
            None => Ok(Vec::new()),
        };
        let site = read(&own, trusted::open(&own).map_err(failed("opening", &own))?)?;
        let Some(merged) = merged(path, [text(&mut self.old)?, text(&mut self.new)?, site]) else {
            return Err(not_staged(format!(
                "your edits of {} cannot be merged with those of {}; put the file as it shall be at {path} in release.additions",
                own.display(),
                self.inputs.archive.display()
            )));
        };
        self.done.merged.push(path.to_owned());
        self.output.write(path, merged.as_slice(), false)
    }

    fn add(&mut self) -> Result<(), Failure> {
        for (path, file) in &self.inputs.additions {
            let other =
                self.inputs.in_the_way(path).or_else(|| self.inputs.has_directory(path).then_some(path));
            if let Some(other) = other {
                return Err(not_staged(format!("{} cannot be added: {other} is in its way", file.display())));
            }
            let content = reach(file, || trusted::open(file)).map_err(failed("opening", file))?;
            let is_program = content.metadata().is_ok_and(|found| found.mode() & 0o111 != 0);
            self.output.write(path, content, is_program)?;
        }
        Ok(())
    }

    fn set_values(&mut self, target: &Path) -> Result<(), Failure> {
        let (assembly, file) = (self.inputs.assembly, target.join(&self.inputs.assembly.settings));
        // A file that the releases share is the site's to change. The check before the outage says if it is wrong.
        let is_own = file.symlink_metadata().is_ok_and(|found| found.is_file());
        if !is_own || self.inputs.in_the_way(&assembly.settings).is_some() {
            return Ok(());
        }
        let mut text = Vec::new();
        trusted::open(&file)
            .and_then(|mut file| file.read_to_end(&mut text))
            .map_err(failed("reading", &file))?;
        let changed = properties::with_values(&text, &assembly.values);
        match changed.map_err(io::Error::other).map_err(failed("reading", &file))? {
            changed if changed == text => Ok(()),
            changed => self.output.write(&assembly.settings, changed.as_slice(), false),
        }
    }
}

impl Composed {
    /// Keeps the originals of what was merged or left out beside `directory`. Returns what people should know.
    pub(super) fn save(&self, inputs: &Inputs<'_>, directory: &Path) -> Result<Vec<String>, Failure> {
        let kept = place_in(&mark::hidden(directory, "lockkeeper-replaced"), "assembly");
        for (path, entry) in
            self.merged.iter().chain(&self.left_out).filter_map(|path| inputs.site.get_key_value(path))
        {
            let copy = kept.join(path);
            let made: io::Result<()> = copy.parent().map_or(Ok(()), record::make_directory);
            made.map_err(failed("making", &kept))?;
            copy_entry(entry, &copy)?;
        }
        let saved = format!("the old ones are in {}", kept.display());
        let notes = [
            (
                HostCode::FilesConflict,
                &self.merged,
                format!("your edits were merged into the new files ({saved})"),
            ),
            (
                HostCode::FilesLeft,
                &self.left_out,
                format!("the new release does not get these files ({saved})"),
            ),
            (
                HostCode::FilesConflict,
                &self.not_installed,
                "the vendor's new files are not installed, because yours are links or release.data"
                    .to_owned(),
            ),
        ];
        let told = notes.into_iter().filter(|(_, paths, _)| !paths.is_empty());
        Ok(told
            .map(|(code, paths, what)| code.failure(format!("{what}: {}", listed(paths))).to_string())
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_edit_that_cannot_be_read_stops_a_merge_by_keys() {
        let (old, new) = (b"size=1\ntitle=\xdcber,\\\nx\n", b"size=2\ntitle=\xdcber,\\\nx\n");
        let merge = |site: &[u8]| merged("a.properties", [old.to_vec(), new.to_vec(), site.to_vec()]);
        assert_eq!(
            merge(b"size=3\n# f\xfcr\ntitle=\xdcber,\\\nx\n").unwrap(),
            b"size=3\ntitle=\xdcber,\\\nx\n"
        );
        assert_eq!(merge(b"size=3\ntitle=\xd6ber,\\\nx\n"), None);
        assert_eq!(merge(b"size=3\ntitle=\xdcber,\\\ny\n"), None);
    }
}
