//! A vendor's zip archive, with its files under the paths that they get in an installation.

use super::not_staged;
use crate::{
    files::{failed, squashed::reach, tree::ENTRIES_MAX},
    trusted,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::step::assembly::Assembly;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, BufReader, Read},
    path::{MAIN_SEPARATOR, Path, PathBuf},
};
use zip::{ZipArchive, read::root_dir_common_filter};

/// Size and CRC-32, as an archive lists them. That is enough to tell an edited file from its original.
pub(super) type Sum = (u64, u32);

pub(super) fn sum_of(content: impl Read) -> io::Result<Sum> {
    let mut reader = flate2::CrcReader::new(content);
    Ok((io::copy(&mut reader, &mut io::sink())?, reader.crc().sum()))
}

#[derive(Clone, Copy)]
pub(super) struct Entry {
    index: usize,
    pub sum: Sum,
    pub is_program: bool,
}

pub(super) struct Archive {
    path: PathBuf,
    zip: ZipArchive<BufReader<File>>,
    pub files: BTreeMap<String, Entry>,
    pub directories: BTreeSet<String>,
}

impl Archive {
    pub(super) fn open(path: &Path, assembly: &Assembly) -> Result<Self, Failure> {
        let refused = |why: String| not_staged(format!("{} cannot be used: {why}", path.display()));
        let unreadable = |error: zip::result::ZipError| refused(error.to_string());
        let file = reach(path, || trusted::open(path)).map_err(failed("opening", path))?;
        let mut zip = ZipArchive::new(BufReader::new(file)).map_err(unreadable)?;
        if zip.len() > ENTRIES_MAX {
            return Err(refused(format!("it has more than {ENTRIES_MAX} entries")));
        }
        // Some releases have everything in one directory that is named after them.
        let top = zip.root_dir(root_dir_common_filter).map_err(unreadable)?;
        let top = top
            .filter(|top| !assembly.places.keys().any(|known| top == Path::new(known)))
            .unwrap_or_default();
        let (mut files, mut directories) = (BTreeMap::new(), BTreeSet::new());
        let mut lacking = BTreeSet::from_iter(assembly.places.keys().filter(|top| !top.starts_with("*.")));
        for index in 0..zip.len() {
            let entry = zip.by_index_raw(index).map_err(unreadable)?;
            let given = entry.name().map_err(unreadable)?;
            let is_plain = !entry.is_symlink() && !given.split(['/', '\\']).any(|part| part == "..");
            let Some(name) = entry.enclosed_name().filter(|_| is_plain) else {
                return Err(refused(format!("its entry {given:?} is a link, or lies outside it")));
            };
            let Ok(name) = name.strip_prefix(&top) else { continue };
            let name = name.to_string_lossy().replace(MAIN_SEPARATOR, "/");
            lacking.retain(|top| !Path::new(&name).starts_with(top));
            if entry.is_dir() {
                directories.insert(assembly.place(&format!("{name}/")).trim_end_matches('/').to_owned());
            } else {
                let is_program = entry.unix_mode().is_some_and(|mode| mode & 0o111 != 0);
                files.insert(
                    assembly.place(&name),
                    Entry { index, sum: (entry.size(), entry.crc32()), is_program },
                );
            }
        }
        match lacking.first() {
            Some(top) => Err(refused(format!("it has no directory {top}"))),
            None => Ok(Self { path: path.to_owned(), zip, files, directories }),
        }
    }

    pub(super) fn sum(&self, path: &str) -> Option<Sum> {
        self.files.get(path).map(|entry| entry.sum)
    }

    /// Reading it fails if the archive is damaged.
    pub(super) fn content(&mut self, entry: Entry) -> Result<impl Read + '_, Failure> {
        let unreadable = failed("reading", &self.path);
        self.zip.by_index(entry.index).map_err(|error| unreadable(error.into()))
    }
}
