//! Tells one build of a release from another.
//!
//! A digest is `FILES/SOURCES`: a hash of the files that the install command changed, and one of the archives that it names.
//! Each member builds from its own installation, and builds may hold times or host names. So either part is enough to match.

use super::Installation;
use crate::{
    files::{tree::tree_hash, wildcard},
    release::{DIGEST, about, fail, note, tree::Root},
    trusted,
};
use lockkeeper_core::tree::{Content, TreeChange, name};
use lockkeeper_platform::handle::path_of;
use std::{fs, io, path::Path};

/// In a version's directory, for people to compare: a line for each file that the digest covers.
const LISTING: &str = "files.txt";

/// Bytes of a JSON file that is compared whatever the order of its keys.
const JSON_MAX: u64 = 16 << 20;

/// Hashes of what the install command names outside the installation.
pub(super) struct Inputs {
    /// Files and directories with the version in their paths; empty if there are none.
    pub sources: String,
    /// Those, other files such as a script, and the settings. Only one host's are compared.
    pub all: String,
}

fn short(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex().chars().take(32).collect()
}

/// Whether two digests are of one release. Those of 0.3.0 tell nothing against that.
pub(crate) fn is_same_build(one: &str, other: &str) -> bool {
    one.split_once('/').zip(other.split_once('/')).is_none_or(|((files, sources), other)| {
        files == other.0 || (!sources.is_empty() && sources == other.1)
    })
}

/// Generated manifests list files in the order of a directory, which differs between hosts.
fn sorted_json(copy: &Root, path: &[u8]) -> Option<Vec<u8>> {
    let file = copy.open(path).ok()??;
    file.metadata().ok().filter(|found| found.is_file() && found.len() <= JSON_MAX)?;
    let mut value: serde_json::Value = serde_json::from_slice(&fs::read(file.path()).ok()?).ok()?;
    value.sort_all_objects();
    serde_json::to_vec(&value).ok()
}

impl Installation<'_> {
    pub(super) fn inputs(&self) -> io::Result<Inputs> {
        let paths: std::collections::BTreeSet<&str> = self
            .words()
            .filter(|word| word.starts_with('/') && !name::is_by_product(word.as_bytes()))
            .filter(|word| {
                !Path::new(word).starts_with(&self.spec.path) && !Path::new(&self.spec.path).starts_with(word)
            })
            .collect();
        let (mut sources, mut all) = (String::new(), serde_json::to_string(self.spec)?);
        for path in paths {
            let is_source = path.contains(self.release.version.as_str());
            let hash = match fs::metadata(path) {
                Ok(found) if found.is_file() => {
                    let file = trusted::open(Path::new(path)).map_err(about(path))?;
                    blake3::Hasher::new().update_reader(file)?.finalize().to_string()
                }
                Ok(found) if found.is_dir() && is_source => {
                    tree_hash(Path::new(path)).or_else(|failure| fail(failure.message()))?
                }
                _ => continue,
            };
            all += &hash;
            if is_source {
                sources = short((sources + &hash).as_bytes());
            }
        }
        Ok(Inputs { sources, all: short(all.as_bytes()) })
    }

    pub(super) fn digest(&self, written: &TreeChange, copy: &Root, inputs: &Inputs) -> io::Result<String> {
        let is_own = |path: &[u8]| {
            name::is_by_product(path) || self.spec.own.iter().any(|own| wildcard::covers(own, &path_of(path)))
        };
        let lines = written.iter().filter(|(path, edit)| edit.changes_content() && !is_own(path)).filter_map(
            |(path, edit)| {
                let hash = match &edit.incoming()?.content {
                    Content::File(_)
                        if path.ends_with(b".json")
                            && let Some(json) = sorted_json(copy, path) =>
                    {
                        short(&json)
                    }
                    Content::File(hash) => short(hash),
                    Content::Link(target) => short(target),
                    Content::Directory | Content::Special => return None,
                };
                Some(format!("{hash} {}\n", path.escape_ascii()))
            },
        );
        let listing: String = lines.collect();
        fs::write(self.new_version().0.join(LISTING), &listing)?;
        Ok(format!("{}/{}", short(listing.as_bytes()), inputs.sources))
    }

    /// Holds a new build against the trial's. Without sources to compare, a difference in the files means something only if the
    /// command makes the same ones twice.
    pub(in crate::release) fn compare(
        &self,
        built: &str,
        tried: &str,
        build_again: impl FnOnce() -> io::Result<String>,
    ) -> io::Result<()> {
        let (directory, files) =
            (self.new_version().0, |digest: &str| digest.split_once('/').map(|(files, _)| files.to_owned()));
        if files(tried).is_none_or(|tried| Some(tried) == files(built)) {
            return Ok(());
        }
        if is_same_build(built, tried) {
            note(&format!(
                "the release was built from the trial's sources, but its files differ; see {}",
                trusted::shown(&directory.join(LISTING)).display()
            ));
        } else if (built.ends_with('/') || tried.ends_with('/')) && files(&build_again()?) != files(built) {
            note(
                "the install command writes different files each time, so they could not be compared with the trial's; name those as release.own",
            );
            fs::write(directory.join(DIGEST), "not reproducible")?;
        }
        Ok(())
    }
}
