//! Web archives into which a tool has installed modules.
//!
//! The tool leaves a record in `…/ID/` for each. It stamps the time and invents names, so no two runs give the same bytes. Such
//! archives are compared by what is in them.

use super::properties;
use crate::trusted;
use lockkeeper_core::decode;
use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, BufReader, Read as _},
    path::Path,
};
use zip::ZipArchive;

/// Lists what a module has changed, one `ACTION|PATH[|BACKUP]` a line.
const RECORD: &str = "/modifications.install";

/// Beside it: the module's description, with the time of its installation.
const DESCRIPTION: &str = "/module.properties";
const INSTALLED_AT: &str = "module.installDate";

/// Beside the modules: the files that they have replaced, under random names.
const BACKUPS: &str = "/backup/";

/// How much of a record or a description is read as text.
const TEXT_MAX: u64 = 16 << 20;

fn open(path: &Path) -> io::Result<Option<ZipArchive<BufReader<File>>>> {
    Ok(ZipArchive::new(BufReader::new(trusted::open(path)?)).ok())
}

/// The id of the module whose record or description this path is. One that was built into the archive has no record.
pub(crate) fn module_of(path: &str) -> Option<&str> {
    let (above, id) =
        path.strip_suffix(RECORD).or_else(|| path.strip_suffix(DESCRIPTION))?.rsplit_once('/')?;
    (above.rsplit('/').next() == Some("module")).then_some(id)
}

/// The ids of the modules in an archive.
pub(crate) fn modules(path: &Path) -> io::Result<BTreeSet<String>> {
    let archive = open(path)?;
    let names: Vec<_> = archive.iter().flat_map(ZipArchive::file_names).collect::<Result<_, _>>()?;
    Ok(names.iter().filter_map(|name| module_of(name)).map(str::to_owned).collect())
}

/// A hash of the names and contents of its files. None for any other file, which is compared byte by byte.
pub(super) fn content_hash(path: &Path) -> io::Result<Option<blake3::Hash>> {
    let is_war = path.extension().is_some_and(|ending| ending == "war");
    let Some(mut archive) = is_war.then(|| open(path)).transpose()?.flatten() else { return Ok(None) };
    let names: Vec<_> = archive.file_names().collect::<Result<_, _>>()?;
    let homes: BTreeSet<String> =
        names.iter().filter_map(|name| name.strip_suffix(RECORD)).map(str::to_owned).collect();
    let Some((above, _)) = homes.first().and_then(|home| home.rsplit_once('/')) else { return Ok(None) };
    let (backups, mut files) = (format!("{above}{BACKUPS}"), Vec::new());
    for index in 0..archive.len() {
        let mut file = archive.by_index(index)?;
        if file.is_dir() {
            continue;
        }
        let (name, mut hasher) = (file.name()?.into_owned(), blake3::Hasher::new());
        let is_of_module = |ending: &str| name.strip_suffix(ending).is_some_and(|home| homes.contains(home));
        if is_of_module(RECORD) || is_of_module(DESCRIPTION) {
            let mut bytes = Vec::new();
            (&mut file).take(TEXT_MAX).read_to_end(&mut bytes)?;
            // The hash is stored, so bytes that are not UTF-8 go on counting as Latin-1.
            let text = decode::text(&bytes).unwrap_or_else(|_| bytes.into_iter().map(char::from).collect());
            hasher.update(unstamped(&text, is_of_module(RECORD)).as_bytes());
        }
        hasher.update_reader(&mut file)?;
        let name = if name.starts_with(&backups) { backups.clone() } else { name };
        files.push((name, *hasher.finalize().as_bytes()));
    }
    files.sort();
    Ok(Some(blake3::hash(&serde_json::to_vec(&files)?)))
}

fn unstamped(text: &str, is_record: bool) -> String {
    if is_record {
        let changes = text.lines().map(|line| Vec::from_iter(line.split('|').take(2)));
        return serde_json::json!(BTreeSet::from_iter(changes)).to_string();
    }
    let mut values = properties::read(text);
    values.remove(INSTALLED_AT);
    serde_json::json!(values).to_string()
}
