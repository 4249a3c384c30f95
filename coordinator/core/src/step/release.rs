//! Releases that are not directories behind a link: how a host fetches, installs and recognises them.

use crate::{compose::Project, version::Version};
use serde::{Deserialize, Serialize};

/// The output by which the first member to stage a release tells the others its digest.
pub const STAGED_DIGEST: &str = "staged-release";

/// Begins each line of a step's result that people are shown unasked.
pub const NOTE: &str = "note: ";

/// The change from one version to another on one member.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Release {
    pub kind: ReleaseKind,
    /// Lockkeeper's own directory, with a subdirectory for each version that it keeps.
    pub store: String,
    pub version: Version,
    pub replaces: Version,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReleaseKind {
    /// A directory or file at a fixed path.
    InPlace(InPlace),
    Deb(Packages),
    Rpm(Packages),
    /// A container image that a unit or a Compose project runs.
    Image(Image),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InPlace {
    pub path: String,
    /// Upgrades what is at `path`. It is given a copy there.
    pub install: Vec<String>,
    /// Prints the version of what is at `path`.
    pub version: Vec<String>,
    /// The declared account of that command; empty: none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub version_user: String,
    /// Paths in it that are the site's. They are neither copied nor changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<String>,
    /// Paths that `install` writes differently on each member; they are not compared with the trial's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Packages {
    /// The application's packages, which have a [`shared_version`].
    pub names: Vec<String>,
    /// A directory of package files; empty: the host's repositories.
    pub source: String,
    /// The command by which their scripts migrate. That call is skipped.
    pub migration: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Image {
    /// `podman` or `docker`.
    pub engine: String,
    /// The image without a tag; the tag is the version.
    pub name: String,
    /// The unit or environment files that hold the tag. A member need not have all of them.
    pub files: Vec<String>,
    /// The variable that holds the tag alone; empty: the files have `NAME:TAG`.
    pub variable: String,
    /// The Compose project that runs it, instead of a unit. `files` and `variable` are then empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compose: Option<Project>,
}

impl ReleaseKind {
    /// Whether every member must get the same bytes. An installation in place is made from each member's own files.
    pub const fn is_compared(&self) -> bool {
        !matches!(self, Self::InPlace(_))
    }
}

impl Release {
    pub const fn project(&self) -> Option<&Project> {
        match &self.kind {
            ReleaseKind::Image(image) => image.compose.as_ref(),
            _ => None,
        }
    }

    pub fn staging(&self) -> String {
        let Self { version, replaces, .. } = self;
        match &self.kind {
            ReleaseKind::InPlace(tree) => format!("install {version} in a copy of {}", tree.path),
            ReleaseKind::Deb(_) | ReleaseKind::Rpm(_) => {
                format!("fetch packages {replaces} and {version}, compare hashes")
            }
            ReleaseKind::Image(image) => format!("pull {}:{version}, compare digests", image.name),
        }
    }
}

impl Image {
    /// Where the tag stands in one of its files. Comments do not count.
    pub fn tags(&self, text: &str) -> Vec<std::ops::Range<usize>> {
        let before =
            if self.variable.is_empty() { format!("{}:", self.name) } else { format!("{}=", self.variable) };
        let in_tag = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        let found = text.match_indices(&before).filter_map(|(at, _)| {
            let line = text[..at].rsplit('\n').next().unwrap_or_default();
            let rest = text[at + before.len()..].trim_start_matches(['"', '\'']);
            let after = rest.trim_start_matches(in_tag);
            // With a digest behind it, another tag would run the same image.
            let other = line.trim_start().starts_with(['#', ';'])
                || line.ends_with(|c| in_tag(c) || c == '/')
                || after.starts_with(['@', '/', ':']);
            (!other && after.len() < rest.len()).then(|| text.len() - rest.len()..text.len() - after.len())
        });
        found.collect()
    }
}

/// A package's version as a [`Version`] can hold it: without the epoch, `-` for `~` and `+` for `^`.
pub fn package_version(text: &str) -> String {
    text.split_once(':').map_or(text, |(_, rest)| rest).trim().replace('~', "-").replace('^', "+")
}

/// Splits off the number of a binary rebuild, Debian's `+b1`. It is 0 for the first build.
pub fn split_rebuild(version: &str) -> (&str, u32) {
    version
        .rsplit_once("+b")
        .and_then(|(base, number)| Some((base, number.parse().ok()?)))
        .unwrap_or((version, 0))
}

/// The version of a release whose packages have these: that of the latest rebuild. None if they differ in more than that.
pub fn shared_version<'a>(versions: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let versions: Vec<String> = versions.into_iter().map(package_version).collect();
    let latest = versions.iter().max_by_key(|version| split_rebuild(version).1)?;
    versions.iter().all(|version| split_rebuild(version).0 == split_rebuild(latest).0).then(|| latest.clone())
}

/// The version in a line such as `tool, version 2.22.4` or `VERSION="2.1"`. A line that begins with a number, or that is a
/// version as it stands, is taken whole.
pub fn version_in(line: &str) -> &str {
    let numeric = |text: &str| text.starts_with(|c: char| c.is_ascii_digit());
    let is_foreign = |c: char| !c.is_ascii_alphanumeric() && !".-+_~".contains(c);
    if numeric(line) || !line.contains(is_foreign) {
        return line;
    }
    let words = line.split([' ', ',', '(', ')']).filter(|word| !word.contains(is_foreign));
    let mut words = words.chain(line.split(is_foreign)).map(|word| word.trim_start_matches('v'));
    words.find(|word| numeric(word) && word.contains('.')).unwrap_or(line)
}

/// As the first word of a migration command, it stands for the upgrades that a package ships for Debian's dbconfig-common.
pub const DBCONFIG: &str = "dbconfig-common";

/// The package's name there, if this is such a command.
pub fn dbconfig_name(command: &[String]) -> Option<&str> {
    match command {
        [first, name] if first == DBCONFIG => Some(name),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tag_of_this_image_is_found() {
        let tags = |variable: &str, text: &'static str| -> Vec<&str> {
            let image = Image {
                engine: String::new(),
                name: "shop/app".into(),
                files: vec![],
                variable: variable.into(),
                compose: None,
            };
            image.tags(text).into_iter().map(|at| &text[at]).collect()
        };
        assert_eq!(
            tags("", "# shop/app:0\nrun my/shop/app:7 shop/app:1.0 x\r\nImage=shop/app:v2\r\n"),
            ["1.0", "v2"]
        );
        assert_eq!(tags("", "shop/app:${TAG} shop/app:1@sha256:ab"), [""; 0]);
        assert_eq!(tags("TAG", "DB_TAG=9\nTAG=\"1.0\"\nEnvironment=TAG=2"), ["1.0", "2"]);
    }

    #[test]
    fn versions_are_read_as_programs_print_them() {
        assert_eq!(package_version("2:1.4~rc1-3\n"), "1.4-rc1-3");
        for (line, version) in [
            ("tool, version 2.22.4", "2.22.4"),
            ("App v1.2 (go1.21.3)", "1.2"),
            ("v1.2", "v1.2"),
            ("$wp_version = '6.1.9';", "6.1.9"),
            ("VERSION=\"2.1-rc1\"", "2.1-rc1"),
            ("<version>3.0</version>", "3.0"),
            ("java/17.0 shop 1.2", "1.2"),
            ("7.4 SP1", "7.4 SP1"),
        ] {
            assert_eq!(version_in(line), version);
        }
    }
}
