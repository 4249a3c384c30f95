//! How a profile's releases are installed.

use super::{
    Profile, TableTemplate, VersionQuery,
    resolve::{TemplateScope, Unfilled, Versions},
    template::Template,
};
use crate::{
    compose::Project,
    ids::MemberName,
    spec::{ClusterSpec, CommandKind},
    step::{
        assembly::Assembly,
        release::{Image, InPlace, Packages, Release, ReleaseKind},
    },
    version::Version,
};

/// The kind of a profile that names none.
pub(super) const DIRECTORIES: &str = "directories";

/// The kind of an image that a Compose project runs.
pub(super) const COMPOSE: &str = "compose";

/// Where packages and the digests of images are kept.
const STORE: &str = "/var/lib/lockkeeper-releases";

#[derive(Debug, Clone, PartialEq)]
pub struct ReleaseLayout {
    /// The directory that holds the releases.
    pub root: Template,
    /// A release's name inside it; `{version}` is the release.
    pub each: Template,
    /// The link that names the release in use, beside the releases unless it is absolute.
    pub link: Template,
    /// Where new releases are copied from; empty: an operator staged them.
    pub source: Template,
    /// Paths in a release that each member has for itself; they are not compared.
    pub own: Vec<Template>,
    /// Paths in an installation that are the site's.
    pub data: Vec<Template>,
    /// `directories`, `in-place`, `deb`, `rpm`, `podman`, `docker` or `compose`.
    pub kind: Template,
    pub path: Template,
    pub install: Vec<Template>,
    pub packages: Vec<Template>,
    pub migration: Vec<Template>,
    pub image: Template,
    pub files: Vec<Template>,
    pub variable: Template,
    pub project: Template,
    pub env_files: Vec<Template>,
    pub services: Vec<Template>,
    /// How a directory is built from an archive.
    pub assemble: Option<AssemblyTemplate>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct AssemblyTemplate {
    /// The archive of `{version}`; empty: nothing is assembled.
    pub archive: Template,
    pub additions: Template,
    pub places: TableTemplate,
    pub modules: TableTemplate,
    pub tool: Vec<Template>,
    pub options: Vec<Template>,
    pub omit: Vec<Template>,
    pub settings: Template,
    pub values: TableTemplate,
}

impl Profile {
    /// Whether this cluster's releases are directories behind a link.
    pub fn has_release_directories(&self, spec: &ClusterSpec) -> bool {
        TemplateScope::new(self, spec).text(&self.release.kind).is_ok_and(|kind| kind == DIRECTORIES)
    }

    /// The directory of a member's release and the link that an upgrade switches, if each version has a directory of its own.
    pub fn linked_release(
        &self,
        spec: &ClusterSpec,
        member: &MemberName,
        version: &Version,
    ) -> Option<(String, String)> {
        let directory = self.release_directory(spec, member, version).ok()?;
        let link = TemplateScope::new(self, spec).of_member(member).release_link().ok()?;
        (self.has_release_directories(spec) && directory.contains(version.as_str()))
            .then_some((directory, link))
    }

    /// Whether the members of this cluster build their release directories from an archive.
    pub fn assembles(&self, spec: &ClusterSpec) -> bool {
        let Some(assemble) = self.release.assemble.as_ref().filter(|_| self.has_release_directories(spec))
        else {
            return false;
        };
        // Without a version, only an empty text can be filled in.
        !TemplateScope::new(self, spec).text(&assemble.archive).is_ok_and(|archive| archive.is_empty())
    }
}

impl TemplateScope<'_> {
    /// The archive from which the release directory is built, if it is.
    pub(crate) fn archive(&self) -> Result<Option<String>, Unfilled> {
        let assemble = self.profile.release.assemble.as_ref().filter(|_| self.profile.assembles(self.spec));
        assemble.map(|assemble| self.text(&assemble.archive)).transpose()
    }

    /// How it is built while `from` is in use.
    pub(crate) fn assembly(&self, from: &Version) -> Result<Option<Box<Assembly>>, Unfilled> {
        let (Some(assemble), Some(archive)) = (&self.profile.release.assemble, self.archive()?) else {
            return Ok(None);
        };
        let previous =
            self.with_versions(Versions { from, to: from, version: from }).text(&assemble.archive)?;
        if previous == archive && self.versions.is_some_and(|versions| versions.version != from) {
            return Err(Unfilled::NotA(archive, "the path of an archive with {version} in it"));
        }
        Ok(Some(Box::new(Assembly {
            link: self.release_link()?,
            previous,
            additions: self.text(&assemble.additions)?,
            places: self.table(&assemble.places)?,
            modules: self.table(&assemble.modules)?,
            tool: self.list(&assemble.tool)?,
            options: self.list(&assemble.options)?,
            omit: self.list(&assemble.omit)?,
            settings: self.text(&assemble.settings)?,
            values: self.table(&assemble.values)?,
            data: self.data()?,
        })))
    }

    /// The site's paths in an installation, none of them inside another.
    pub(crate) fn data(&self) -> Result<Vec<String>, Unfilled> {
        let paths = self.list(&self.profile.release.data)?.into_iter().map(relative);
        let paths = paths.collect::<Result<std::collections::BTreeSet<_>, _>>()?;
        let is_outermost =
            |path: &&String| !path.match_indices('/').any(|(at, _)| paths.contains(&path[..at]));
        Ok(paths.iter().filter(is_outermost).cloned().collect())
    }

    /// The paths in a release directory that are not compared between members.
    pub(crate) fn uncompared(&self) -> Result<Vec<String>, Unfilled> {
        Ok([self.list(&self.profile.release.own)?, self.data()?].concat())
    }

    /// The Compose project, for a release of that kind.
    pub(crate) fn project(&self) -> Result<Project, Unfilled> {
        let layout = &self.profile.release;
        let paths = |list: Vec<String>| list.into_iter().map(absolute).collect::<Result<Vec<_>, _>>();
        let services = match self.services_of_role()? {
            Some(own) => own,
            None => self.list(&layout.services)?,
        };
        let services = filled(services, "release.services")?;
        Ok(Project {
            name: name(self.text(&layout.project)?)?,
            directory: absolute(self.text(&layout.root)?)?,
            files: paths(filled(self.list(&layout.files)?, "release.files")?)?,
            env_files: paths(self.list(&layout.env_files)?)?,
            services: services.into_iter().map(name).collect::<Result<_, _>>()?,
        })
    }

    /// The change to `version` on this member; none for directories behind a link.
    pub(crate) fn release(
        &self,
        version: &Version,
        replaces: &Version,
    ) -> Result<Option<Box<Release>>, Unfilled> {
        let layout = &self.profile.release;
        let packages = || -> Result<Packages, Unfilled> {
            Ok(Packages {
                names: filled(self.list(&layout.packages)?, "release.packages")?
                    .into_iter()
                    .map(name)
                    .collect::<Result<_, _>>()?,
                source: self.text(&layout.source)?,
                migration: self.list(&layout.migration)?,
            })
        };
        let data = self.data()?;
        let kind = match self.text(&layout.kind)?.as_str() {
            DIRECTORIES => return Ok(None),
            "in-place" => ReleaseKind::InPlace(InPlace {
                path: absolute(self.text(&layout.path)?)?,
                install: filled(self.list(&layout.install)?, "release.install")?,
                data,
                own: self.list(&layout.own)?,
                version_user: match self.declared_version()? {
                    Some(VersionQuery::Command(command)) => {
                        self.spec.accounts.of(CommandKind::Version, &command.argv)
                    }
                    _ => String::new(),
                },
                version: match self.declared_version()? {
                    Some(VersionQuery::File(file)) => vec!["cat".to_owned(), file],
                    Some(VersionQuery::Command(command)) => command.argv,
                    _ => return Err(Unfilled::Parameter("version.command".to_owned())),
                },
            }),
            other if !data.is_empty() => {
                return Err(Unfilled::NotA(
                    other.to_owned(),
                    "a kind that takes release.data: directories or in-place",
                ));
            }
            "deb" => ReleaseKind::Deb(packages()?),
            "rpm" => ReleaseKind::Rpm(packages()?),
            engine @ ("podman" | "docker") => ReleaseKind::Image(Image {
                engine: engine.to_owned(),
                name: untagged(self.text(&layout.image)?)?,
                files: filled(self.list(&layout.files)?, "release.files")?
                    .into_iter()
                    .map(absolute)
                    .collect::<Result<_, _>>()?,
                variable: self.text(&layout.variable)?,
                compose: None,
            }),
            COMPOSE => ReleaseKind::Image(Image {
                engine: "docker".to_owned(),
                name: untagged(self.text(&layout.image)?)?,
                files: Vec::new(),
                variable: String::new(),
                compose: Some(self.project()?),
            }),
            other => {
                return Err(Unfilled::NotA(
                    other.to_owned(),
                    "a kind of release: directories, in-place, deb, rpm, podman, docker or compose",
                ));
            }
        };
        let store = match &kind {
            // On the same file system, so that a switch only renames.
            ReleaseKind::InPlace(tree) => format!("{}.lockkeeper", tree.path),
            _ => format!("{STORE}/{}", self.spec.cluster),
        };
        Ok(Some(Box::new(Release { kind, store, version: version.clone(), replaces: replaces.clone() })))
    }
}

fn filled(list: Vec<String>, key: &str) -> Result<Vec<String>, Unfilled> {
    if list.is_empty() { Err(Unfilled::Parameter(key.to_owned())) } else { Ok(list) }
}

fn absolute(path: String) -> Result<String, Unfilled> {
    match path.trim_end_matches('/') {
        bare if bare.starts_with('/') && !bare.ends_with('.') => Ok(bare.to_owned()),
        _ => Err(Unfilled::NotA(path, "an absolute path")),
    }
}

fn relative(path: String) -> Result<String, Unfilled> {
    let bare = path.trim_start_matches("./").trim_end_matches('/');
    if bare.split('/').any(|part| matches!(part, "" | "." | "..") || part.contains('*')) {
        return Err(Unfilled::NotA(
            path,
            "a path for release.data: relative to the installation, without .. or *",
        ));
    }
    Ok(bare.to_owned())
}

/// Neither an option nor a pattern to the programs that get it.
fn name(text: String) -> Result<String, Unfilled> {
    let plain = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-+:/".contains(c));
    if plain {
        Ok(text)
    } else {
        Err(Unfilled::NotA(text, "the name of a package, image, project or service"))
    }
}

fn untagged(image: String) -> Result<String, Unfilled> {
    if image.rsplit('/').next().is_some_and(|last| last.contains(':')) {
        return Err(Unfilled::NotA(image, "an image without a tag"));
    }
    name(image)
}
