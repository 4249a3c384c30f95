//! The images of a Compose project's services. Their tag is the version, and their IDs are the digest.
//!
//! A tag can be given to another image, and `docker image prune` removes an image that no container uses. So each version's
//! directory records the IDs, and that of the replaced version has the images too.

use super::{DIGEST, Kind, fail, image::rewrite, record, stored};
use crate::{
    compose::{
        self,
        config::{Config, Edits, retag},
        docker, image_id, services, wait,
    },
    spawn::is_in_sandbox,
};
use lockkeeper_core::{
    compose::{Container, Project, tagged},
    observe::FileFacts,
    step::release::Release,
    time::Millis,
    version::Version,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::Path,
};

const IMAGES: &str = "images.json";
const ARCHIVE: &str = "images.tar";
/// Above the deadline of the step, which ends the command.
const TRANSFER_WITHIN: Millis = Millis::from_secs(24 * 3600);
const CREATE_WITHIN: Millis = Millis::from_secs(1800);

/// The ID of each image, by its name and tag.
type Images = BTreeMap<String, String>;

pub(super) struct Composed<'a> {
    pub release: &'a Release,
    /// The application's image, without a tag.
    pub image: &'a str,
    pub project: &'a Project,
}

/// The project's configuration now, and the edits that switch it to the release.
async fn planned(release: &Release, project: &Project) -> Result<(Config, Edits), String> {
    let now = Config::of(project).await?;
    let edits = retag(project, &now, (release.replaces.as_str(), release.version.as_str())).await?;
    Ok((now, edits))
}

/// The project's configuration once it is switched to the release.
pub(crate) async fn future_config(release: &Release, project: &Project) -> Result<Config, String> {
    Config::with(project, &planned(release, project).await?.1).await
}

fn digest(images: &Images) -> String {
    Vec::from_iter(images.values().map(String::as_str)).join("+")
}

impl Composed<'_> {
    fn recorded(&self, version: &Version) -> io::Result<Images> {
        Ok(serde_json::from_slice(&fs::read(stored(self.release, version).join(IMAGES))?)?)
    }

    /// The project's containers. Fails if one of the application was made with a file that is not listed. It would be made anew without that.
    async fn containers_of_listed_files(&self) -> Result<Vec<Container>, String> {
        let all = compose::containers(&self.project.name).await?;
        for one in &all {
            let unlisted = one.unlisted_files(self.project, self.image).find(|file| Path::new(file).exists());
            if let Some(file) = unlisted {
                return Err(format!(
                    "the service {} was started with {file}, which the cluster file does not list; run lockkeeper discover --force, \
                     then lockkeeper cluster apply cluster.toml",
                    one.service()
                ));
            }
        }
        Ok(all)
    }

    /// The application's images that the switch replaces, each with its successor. Fails if it would replace others too.
    async fn changes(&self) -> Result<BTreeMap<String, String>, String> {
        let containers = self.containers_of_listed_files().await?;
        let (now, edits) = planned(self.release, self.project).await?;
        let (then, mut changes) = (Config::with(self.project, &edits).await?, BTreeMap::new());
        for name in then.changed_from(&now) {
            let (old, new) = (&now.service(name)?.image, &then.service(name)?.image);
            let mut own = containers.iter().filter(|one| !one.is_one_off && one.service() == name);
            if !self.project.services.contains(name) {
                if own.any(|one| !one.is_stopped()) {
                    return Err(format!(
                        "the new tag would also give the service {name} the image {new}; add it to release.services, or give it a tag of its own"
                    ));
                }
            } else if let Some(other) = own.find(|one| one.image != *old) {
                return Err(format!(
                    "the service {name} runs {}, but the project's files say {old}; correct them, or run docker compose up -d",
                    other.image
                ));
            } else {
                changes.insert(old.clone(), new.clone());
            }
        }
        if !changes.contains_key(&format!("{}:{}", self.image, self.release.replaces)) {
            return Err(format!("the tag of {} was not found in the project's files", self.image));
        }
        Ok(changes)
    }

    /// Keeps the images that the containers run, to which their tags may no longer lead.
    fn keep_old(&self, old: impl Iterator<Item = String>) -> io::Result<()> {
        let (containers, mut images) = (wait(compose::of_services(self.project))?, Images::new());
        for image in old {
            let running = containers.iter().find(|one| one.image == image).map(|one| one.image_id.clone());
            images.insert(image.clone(), running.map_or_else(|| wait(image_id(&image)), Ok)?);
        }
        let directory = stored(self.release, &self.release.replaces);
        let archive = directory.join(ARCHIVE);
        if !archive.exists() || self.recorded(&self.release.replaces).ok().as_ref() != Some(&images) {
            let new = archive.with_extension("new");
            let output = format!("--output={}", new.display());
            wait(
                docker(["save", &output].into_iter().chain(images.values().map(String::as_str)))
                    .within(TRANSFER_WITHIN)
                    .printed(),
            )?;
            record::rename(&new, &archive)?;
        }
        fs::write(directory.join(IMAGES), serde_json::to_vec(&images)?)?;
        fs::write(directory.join(DIGEST), digest(&images))
    }

    /// Makes each tag lead to the image that was recorded for it.
    fn restore_images(&self) -> io::Result<()> {
        for (image, id) in self.recorded(&self.release.version)? {
            if wait(image_id(&image)).is_ok_and(|found| found == id) {
                continue;
            }
            if wait(image_id(&id)).is_err() {
                let input = format!(
                    "--input={}",
                    stored(self.release, &self.release.version).join(ARCHIVE).display()
                );
                wait(docker(["load", &input]).within(TRANSFER_WITHIN).printed())?;
            }
            wait(docker(["tag", &id, &image]).printed())?;
        }
        Ok(())
    }
}

/// No registry has such an image.
fn is_local(image: &str) -> bool {
    image.starts_with("localhost/")
}

impl Kind for Composed<'_> {
    fn installed(&self) -> io::Result<String> {
        let config = wait(Config::of(self.project))?;
        let images = self.project.services.iter().map(|name| Ok(config.service(name)?.image.as_str()));
        let images = images.collect::<Result<BTreeSet<_>, String>>().map_err(io::Error::other)?;
        match Vec::from_iter(
            images.iter().filter_map(|image| tagged(image)).filter(|(name, _)| *name == self.image),
        )[..]
        {
            [(_, tag)] => Ok(tag.to_owned()),
            _ => fail(format!(
                "expected one tag of {} in the project {}, found {images:?}",
                self.image, self.project.name
            )),
        }
    }

    fn check(&self) -> io::Result<()> {
        if self.installed()? == self.release.version.as_str() {
            return wait(self.containers_of_listed_files()).map(drop);
        }
        wait(self.changes())?.values().filter(|new| is_local(new)).try_for_each(|new| {
            wait(image_id(new)).map(drop).map_err(|_| {
                io::Error::other(format!(
                    "{new} is not on this host, and has no registry; load or build it first"
                ))
            })
        })
    }

    fn stage(&self) -> io::Result<String> {
        let (changes, mut images) = (wait(self.changes())?, Images::new());
        for new in changes.values() {
            let pulled = if is_local(new) {
                Ok(String::new())
            } else {
                wait(docker(["pull", "--quiet", new]).within(TRANSFER_WITHIN).printed())
            };
            // A host without access to the registry may have loaded it.
            images.insert(new.clone(), wait(image_id(new)).or_else(|missing| pulled.and(Err(missing)))?);
        }
        self.keep_old(changes.into_keys())?;
        fs::write(stored(self.release, &self.release.version).join(IMAGES), serde_json::to_vec(&images)?)?;
        Ok(digest(&images))
    }

    fn kept(&self) -> io::Result<()> {
        // A sandbox cannot reach the daemon.
        if is_in_sandbox() {
            return Ok(());
        }
        wait(self.containers_of_listed_files())?;
        if stored(self.release, &self.release.version).join(ARCHIVE).exists() {
            return Ok(());
        }
        self.recorded(&self.release.version)?.values().try_for_each(|id| wait(image_id(id)).map(drop))
    }

    fn is_reusable(&self) -> bool {
        self.is_unchanged()
            && wait(self.changes()).and_then(|changes| self.keep_old(changes.into_keys())).is_ok()
    }

    fn is_unchanged(&self) -> bool {
        let is_same = |(image, id): (String, String)| wait(image_id(&image)).is_ok_and(|found| found == id);
        self.recorded(&self.release.version).is_ok_and(|images| images.into_iter().all(is_same))
    }

    fn is_unfinished(&self) -> bool {
        self.installed().is_err()
    }

    /// Only the tag changes, and volumes stay.
    fn preview(&self) -> io::Result<FileFacts> {
        Ok(FileFacts::default())
    }

    fn switch(&self) -> io::Result<()> {
        let has_daemon = !is_in_sandbox();
        if has_daemon {
            self.restore_images()?;
        }
        wait(planned(self.release, self.project))?
            .1
            .iter()
            .try_for_each(|(file, text)| rewrite(file, text))?;
        // No container of the other release is left for anybody to start.
        if has_daemon { wait(services::create(self.project, CREATE_WITHIN)) } else { Ok(()) }
    }
}
