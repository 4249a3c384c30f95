//! A project of Docker Compose, and its containers as the engine describes them.
//!
//! Knows no YAML: what a project's files mean is always asked of Compose.

use crate::document::endpoint;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range};

/// Ends `SERVICE.PROJECT.compose`, the name that leads to a service's container on this host, whichever address that has.
const DOMAIN: &str = ".compose";

/// As a migration command, it stands for the service's own command.
pub const FIRST_START: &str = "first-start";

/// The unit that keeps the daemon from starting the application's containers if the boot guard refuses.
pub const GUARD_UNIT: &str = "lockkeeper-containers.service";

/// The application's part of a project.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Project {
    pub name: String,
    pub directory: String,
    /// Its Compose files, in their order.
    pub files: Vec<String>,
    /// The files with its variables; empty: `.env` in its directory.
    pub env_files: Vec<String>,
    /// The application's services. The first serves users.
    pub services: Vec<String>,
}

impl Project {
    pub fn command<'a>(&self, arguments: impl IntoIterator<Item = &'a str>) -> Vec<String> {
        let place =
            [format!("--project-name={}", self.name), format!("--project-directory={}", self.directory)];
        let files = self.files.iter().map(|file| format!("--file={file}"));
        let variables = self.env_files.iter().map(|file| format!("--env-file={file}"));
        let start =
            ["docker", "compose"].map(str::to_owned).into_iter().chain(place).chain(files).chain(variables);
        start.chain(arguments.into_iter().map(str::to_owned)).collect()
    }

    /// The same for all the application's services.
    pub fn for_services(&self, arguments: &[&str]) -> Vec<String> {
        [self.command(arguments.iter().copied()), self.services.clone()].concat()
    }

    /// The service that serves users.
    pub fn main(&self) -> &str {
        self.services.first().map_or("", String::as_str)
    }

    /// The name of the container in which the migration runs.
    pub fn migration_container(&self) -> String {
        format!("{}-lockkeeper-migration", self.name)
    }
}

/// The arguments that create or start services from the images that are there, and touch no other service.
pub const UP: [&str; 4] = ["up", "--no-deps", "--no-build", "--pull=never"];

/// A container. Not `Debug`: its variables hold passwords.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Container {
    pub id: String,
    /// Its project, with its own service as the only one.
    pub project: Project,
    /// Whether `compose run` has made it.
    pub is_one_off: bool,
    /// Its image, as the project names it.
    pub image: String,
    pub image_id: String,
    /// The engine's word, such as `running`.
    pub state: String,
    /// Its restart policy, such as `always` or `no`.
    pub restart: String,
    /// How often the engine has restarted it since it was started by hand.
    #[serde(default)]
    pub restarts: usize,
    /// That of its last process, unless another runs.
    #[serde(default)]
    pub exit_code: i64,
    /// Its main process on the host; 0 if it has none.
    pub pid: u32,
    /// Its variables, with those of its image.
    pub environment: BTreeMap<String, String>,
    /// What follows its entrypoint.
    pub command: Vec<String>,
    pub directory: String,
    /// Its volumes and bind mounts.
    pub mounts: Vec<Mount>,
    /// The TCP ports that are published: the host's address and port, and its own port.
    pub published: Vec<(String, u16, u16)>,
    /// The names by which the project's other containers reach it.
    pub aliases: Vec<String>,
    /// Its addresses. On the host's network it has that of the loopback.
    pub addresses: Vec<String>,
    /// Only `discover` reads these: the file names of its processes' executables.
    pub programs: Vec<String>,
    /// The TCP ports on which it listens, other than on its own loopback.
    pub listens: Vec<u16>,
    /// The path on the host and the text of the small files that are mounted into it.
    pub files: Vec<(String, String)>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// The path on the host.
    pub source: String,
    pub target: String,
    /// The volume's name; empty for a bind mount.
    pub volume: String,
}

impl Container {
    pub fn service(&self) -> &str {
        self.project.main()
    }

    /// Whether it is the lasting container of one of the application's services.
    pub fn is_of(&self, project: &Project) -> bool {
        !self.is_one_off && project.services.iter().any(|service| service == self.service())
    }

    /// Scripts that would be its program, if its working directory is in a volume: each one's path inside it and on the host.
    pub fn scripts_in_volume(&self) -> Vec<(String, String)> {
        const ENDINGS: [&str; 6] = [".php", ".js", ".mjs", ".py", ".rb", ".jar"];
        let directory = self.directory.trim_end_matches('/');
        let around = self.mounts.iter().filter(|mount| crate::path::lies_in(directory, &mount.target));
        let Some(mount) = around.max_by_key(|mount| mount.target.len()) else { return Vec::new() };
        let below = directory.strip_prefix(mount.target.trim_end_matches('/')).unwrap_or_default();
        // Only the first script is the program; a later one may hold its settings.
        let started = self.command.iter().take(3).map(String::as_str).find(|word| {
            !word.starts_with(['/', '-']) && ENDINGS.iter().any(|ending| word.ends_with(ending))
        });
        let scripts = started.into_iter().chain(["index.php", "manage.py", "config.ru"]);
        scripts
            .map(|name| (format!("{directory}/{name}"), format!("{}{below}/{name}", mount.source)))
            .collect()
    }

    pub fn runs(&self) -> bool {
        self.state == "running"
    }

    /// Whether it has no process, and the engine is not about to give it one.
    pub fn is_stopped(&self) -> bool {
        ["created", "exited", "dead"].contains(&self.state.as_str())
    }

    /// If it belongs to the application, by its service or its `image`: the files that it was made with and that `project` lacks.
    pub fn unlisted_files<'a>(
        &'a self,
        project: &'a Project,
        image: &str,
    ) -> impl Iterator<Item = &'a String> + use<'a> {
        let has_image = !self.is_stopped() && tagged(&self.image).is_some_and(|(name, _)| name == image);
        let is_ours = self.is_of(project) || (has_image && !self.is_one_off);
        let default = format!("{}/.env", project.directory);
        let is_listed = move |file: &String| {
            project.files.contains(file) || project.env_files.contains(file) || *file == default
        };
        self.project
            .files
            .iter()
            .chain(&self.project.env_files)
            .filter(move |file| is_ours && !is_listed(file))
    }

    /// The name that leads to its service.
    pub fn host(&self) -> String {
        format!("{}.{}{DOMAIN}", self.service(), self.project.name)
    }
}

/// The project and the service that a host's name leads to, if it is such a name.
pub fn service_at(host: &str) -> Option<(&str, &str)> {
    host.strip_suffix(DOMAIN)?.rsplit_once('.').map(|(service, project)| (project, service))
}

/// Whether a URL or `HOST:PORT` leads to a service's container.
pub fn is_service_address(address: &str) -> bool {
    service_at(endpoint(address).0).is_some()
}

/// An image's name and tag. None if it has no tag, or a digest that would outweigh another tag.
pub fn tagged(image: &str) -> Option<(&str, &str)> {
    image.rsplit_once(':').filter(|(name, tag)| !tag.contains('/') && !name.contains('@'))
}

/// The places of a text that may give an image the tag `old`, each with what must stand there for `new`.
///
/// A variable may hold only a part of the tag, as in `app:v${VERSION}-alpine`.
pub fn tag_places<'a>(text: &str, old: &str, new: &'a str) -> Vec<(Range<usize>, &'a str)> {
    let mut forms = vec![(old, new)];
    let suffixes = old.match_indices('-').map(|(at, _)| old.split_at(at));
    forms.extend(suffixes.filter_map(|(old, suffix)| Some((old, new.strip_suffix(suffix)?))));
    forms.extend(Vec::from_iter(
        forms.iter().filter_map(|(old, new)| old.strip_prefix('v').zip(new.strip_prefix('v'))),
    ));
    let in_tag = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let mut places = Vec::new();
    for (old, new) in forms.into_iter().filter(|(old, _)| !old.is_empty()) {
        // Behind the `-` of `${TAG:-1.0}` a default begins.
        let whole = text.match_indices(old).map(|(at, _)| at..at + old.len()).filter(|at| {
            let before = &text[..at.start];
            (before.ends_with('-') || !before.ends_with(in_tag)) && !text[at.end..].starts_with(in_tag)
        });
        places.extend(whole.map(|at| (at, new)));
    }
    places.sort_by_key(|(at, _)| at.start);
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_may_stand_whole_or_in_part() {
        let found = |text: &'static str, old, new| {
            Vec::from_iter(
                tag_places(text, old, new).into_iter().map(|(at, new)| format!("{}>{new}", &text[at])),
            )
        };
        assert_eq!(found("a:1.0\r\nb:11.0 c:1.0.1 ${T:-1.0}", "1.0", "2"), ["1.0>2", "1.0>2"]);
        assert_eq!(
            found("V=6.1\nI=wp:v6.1-apache", "v6.1-apache", "v6.8-apache"),
            ["6.1>6.8", "v6.1-apache>v6.8-apache"]
        );
        assert_eq!(found("V=6.1", "6.1-apache", "6.8-fpm"), [""; 0]);
    }

    #[test]
    fn only_a_tag_without_a_digest_can_be_changed() {
        let tags = ["host:5000/app:1", "host:5000/app", "app:1@sha256:ab"].map(tagged);
        assert_eq!(tags, [Some(("host:5000/app", "1")), None, None]);
    }

    #[test]
    fn only_a_working_directory_in_a_volume_can_hold_the_program() {
        let scripts = |directory: &str| {
            let mounts =
                vec![Mount { source: "/volumes/www".into(), target: "/www".into(), volume: "www".into() }];
            let command = ["node", "server.js"].map(str::to_owned).into();
            Container { directory: directory.into(), mounts, command, ..Container::default() }
                .scripts_in_volume()
        };
        let both = |name| (format!("/www/html/{name}"), format!("/volumes/www/html/{name}"));
        assert_eq!(scripts("/www/html/")[..2], ["server.js", "index.php"].map(both));
        assert!(scripts("/").is_empty() && scripts("/www2").is_empty());
    }

    #[test]
    fn a_service_may_have_dots_in_its_name() {
        assert_eq!(service_at("db.main.shop.compose"), Some(("shop", "db.main")));
        assert_eq!(service_at("shop.compose"), None);
    }
}
