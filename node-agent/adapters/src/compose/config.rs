//! What Compose makes of a project's files, and which places in them give its images their tag.

use super::tool;
use crate::trusted;
use lockkeeper_core::compose::{Project, tag_places, tagged};
use serde::Deserialize;
use serde_json::Value;
use std::{collections::BTreeMap, ops::Range, path::Path};

/// How many places may have the tag's text. Compose is asked about each.
const PLACES_MAX: usize = 200;

/// The answer of `docker compose config`. Not `Debug`: variables hold passwords.
#[derive(Deserialize)]
pub(crate) struct Config {
    pub services: BTreeMap<String, Service>,
    #[cfg(unix)]
    #[serde(default)]
    pub volumes: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Service {
    pub image: String,
    environment: BTreeMap<String, Option<String>>,
    pub command: Option<Vec<String>>,
    pub entrypoint: Option<Vec<String>>,
    pub user: String,
    pub working_dir: String,
    pub depends_on: BTreeMap<String, Value>,
    restart: String,
    deploy: Value,
}

impl Service {
    /// Those that have a value.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        self.environment.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect()
    }

    /// Its restart policy, as `docker update` takes it.
    pub(crate) fn policy(&self) -> String {
        let policy = &self.deploy["restart_policy"];
        match (policy["condition"].as_str(), policy["max_attempts"].as_u64()) {
            (Some("any"), _) => "always".to_owned(),
            (Some("on-failure"), Some(attempts)) => format!("on-failure:{attempts}"),
            (Some("none"), _) => "no".to_owned(),
            (Some(condition), _) => condition.to_owned(),
            (None, _) if self.restart.is_empty() => "no".to_owned(),
            (None, _) => self.restart.clone(),
        }
    }
}

/// Files with their new texts.
pub(crate) type Edits = BTreeMap<String, String>;

impl Config {
    /// Of the files as they are.
    pub(crate) async fn of(project: &Project) -> Result<Self, String> {
        // Compose needs no daemon for this, but would greet it. That starts it at a boot, and a trial's sandbox would report it.
        let config = tool(project.command(["--profile=*", "config", "--format=json"]))
            .env("DOCKER_HOST", "unix:///dev/null/none");
        let json = config.printed().await?;
        // Compose doubles each dollar sign, so that it can read its answer again. The parser's text could quote a password.
        serde_json::from_slice(json.replace("$$", "$").as_bytes())
            .map_err(|_| format!("the configuration of the project {} is not understood", project.name))
    }

    /// Of the files as they would be with these edits. Compose is shown copies.
    pub(crate) async fn with(project: &Project, edits: &Edits) -> Result<Self, String> {
        let failed = |error: std::io::Error| format!("a copy of the project's files: {error}");
        let mut copies = tempfile::Builder::new();
        #[cfg(unix)]
        copies.permissions(lockkeeper_platform::fs::PermissionsExt::from_mode(0o700));
        let copies = copies.prefix("lockkeeper").tempdir().map_err(failed)?;
        let mut shown = Project { env_files: env_files(project), ..project.clone() };
        for (nth, file) in shown.files.iter_mut().chain(&mut shown.env_files).enumerate() {
            if let Some(text) = edits.get(file) {
                *file = copies.path().join(nth.to_string()).display().to_string();
                std::fs::write(&file, text).map_err(failed)?;
            }
        }
        Self::of(&shown).await
    }

    pub(crate) fn service(&self, name: &str) -> Result<&Service, String> {
        self.services.get(name).ok_or_else(|| format!("the project has no service {name}"))
    }

    /// The services whose image has another tag here than in `before`.
    pub(crate) fn changed_from<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a String> {
        let differs = |(name, service): &(&String, &Service)| {
            before.services.get(*name).is_some_and(|old| old.image != service.image)
        };
        self.services.iter().filter(differs).map(|(name, _)| name)
    }
}

fn env_files(project: &Project) -> Vec<String> {
    let usual = Some(format!("{}/.env", project.directory)).filter(|file| Path::new(file).is_file());
    if project.env_files.is_empty() { Vec::from_iter(usual) } else { project.env_files.clone() }
}

fn replaced(text: &str, places: &[(Range<usize>, &str)]) -> String {
    let mut text = text.to_owned();
    places.iter().rev().for_each(|(at, new)| text.replace_range(at.clone(), new));
    text
}

/// The smallest edits that give the application's services the tag `new` instead of `old`. `now` is the project's configuration.
///
/// A place is changed if Compose then gives one of those services the new tag. So a comment stays, and so does a tag that an
/// override outweighs.
pub(crate) async fn retag(
    project: &Project,
    now: &Config,
    (old, new): (&str, &str),
) -> Result<Edits, String> {
    let has_new_tag = |config: &Config, name: &String| {
        let image = |config: &Config| Some(config.services.get(name)?.image.clone());
        let wanted = image(now)
            .and_then(|image| Some(format!("{}:{new}", tagged(&image).filter(|(_, tag)| *tag == old)?.0)));
        wanted.is_some() && wanted == image(config)
    };
    let (mut edits, files) = (Edits::new(), [project.files.clone(), env_files(project)].concat());
    for file in &files {
        let text = trusted::read_to_string(file).map_err(|error| format!("{file}: {error}"))?;
        let (places, mut chosen) = (tag_places(&text, old, new), Vec::new());
        if places.len() > PLACES_MAX {
            return Err(format!("{file} has {old} more than {PLACES_MAX} times"));
        }
        for place in places {
            let alone = Edits::from([(file.clone(), replaced(&text, std::slice::from_ref(&place)))]);
            // The edit may have spoilt something that is no tag.
            let then = Config::with(project, &alone).await;
            if then.is_ok_and(|then| project.services.iter().any(|name| has_new_tag(&then, name))) {
                chosen.push(place);
            }
        }
        edits.extend((!chosen.is_empty()).then(|| (file.clone(), replaced(&text, &chosen))));
    }
    if edits.is_empty() {
        let image = &now.service(project.main())?.image;
        return Err(format!(
            "no place in {} turns {image} into the tag {new}; write the tag into one of these files",
            files.join(", ")
        ));
    }
    Ok(edits)
}
