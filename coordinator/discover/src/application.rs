//! The application as one member runs it.

use super::survey::{Survey, Unit};
use lockkeeper_core::{
    compose::Container,
    container::ContainerRun,
    document::looks_secret,
    login::{self, Login},
    path::lies_in,
};

/// Programs that many applications share.
/// Besides interpreters, these run an application that is not part of them.
const RUNNERS: [&str; 12] = [
    "uvicorn", "uwsgi", "daphne", "gunicorn", "npm", "npx", "yarn", "puma", "bundle", "env", "podman",
    "docker",
];

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

pub(super) fn is_interpreter(path: &str) -> bool {
    lockkeeper_core::command_line::is_interpreter(path)
        || RUNNERS.contains(&file_name(path).trim_end_matches(|c: char| c.is_ascii_digit() || c == '.'))
}

pub(super) struct Application<'a> {
    pub host: &'a Survey,
    pub unit: &'a Unit,
    /// Its command, with variables as they are written.
    pub words: Vec<String>,
    pub container: Option<ContainerRun>,
    /// Its container, if Compose runs it.
    pub composed: Option<&'a Container>,
}

/// Where a login stands.
#[derive(Clone, Copy)]
pub(super) enum Origin<'a> {
    Environment,
    File(&'a str),
    Argument,
}

impl<'a> Origin<'a> {
    pub(super) const fn text(self) -> &'a str {
        match self {
            Origin::Environment => "its environment",
            Origin::File(file) => file,
            Origin::Argument => "ExecStart",
        }
    }
}

impl<'a> Application<'a> {
    pub(super) fn new(host: &'a Survey, unit: &'a Unit) -> Self {
        let words = unit.words.clone();
        Self { host, unit, container: ContainerRun::parse(&words), composed: host.container(&unit.id), words }
    }

    pub(super) fn program(&self) -> &str {
        self.words.first().map_or("PROGRAM", String::as_str)
    }

    /// What its interpreter or virtual machine runs: a script, an assembly, or the archive behind `-jar`.
    pub(super) fn script(&self) -> Option<&str> {
        let is_script = |word: &&String| {
            [".js", ".mjs", ".py", ".rb", ".php", ".dll"].iter().any(|end| word.ends_with(end))
        };
        let archive =
            self.words.iter().skip_while(|word| *word != "-jar").nth(1).filter(|_| !self.is_server());
        archive.or_else(|| self.words.iter().skip(1).find(is_script)).map(String::as_str)
    }

    /// The words of its processes' command lines.
    pub(super) fn arguments(&self) -> impl Iterator<Item = &'a str> {
        self.host.installation.arguments.iter().map(String::as_str)
    }

    /// Its virtualenv.
    pub(super) fn venv(&self) -> Option<&'a str> {
        self.host.installation.virtualenv.as_deref()
    }

    /// Its command as systemd passes it on, without the part that starts a container. None if a secret is in it.
    pub(super) fn start(&self) -> Option<Vec<String>> {
        let (environment, mut words) = (&self.unit.environment, Vec::new());
        let value = |name: &str| {
            Some(environment.get(name).cloned().unwrap_or_default())
                .filter(|value| !looks_secret(name, value))
        };
        for word in self.container.as_ref().map_or(&self.words, |run| &run.command) {
            if let Some(name) = word.strip_prefix('$').filter(|name| !name.starts_with(['{', '$'])) {
                words.extend(shlex::split(&value(name)?)?);
                continue;
            }
            let mut parts = word.split("${");
            let mut whole = parts.next()?.to_owned();
            for part in parts {
                let (name, rest) = part.split_once('}')?;
                whole.extend([value(name)?.as_str(), rest]);
            }
            words.push(whole);
        }
        let is_secret = |(nth, word): (usize, &String)| {
            let next = words.get(nth + 1).filter(|next| word.starts_with('-') && !next.starts_with('-'));
            let (key, value) = word
                .split_once('=')
                .or(next.map(|next| (word.as_str(), next.as_str())))
                .unwrap_or(("", word));
            looks_secret(key, value)
        };
        (!words.iter().enumerate().any(is_secret)).then_some(words)
    }

    /// The link that leads to its release, and the target. Java and Tomcat are often installed behind such a link too.
    pub(super) fn link(&self) -> Option<(&'a str, &'a str)> {
        let mut links =
            self.host.installation.links.iter().map(|(link, target)| (link.as_str(), target.as_str()));
        links.find(|(link, target)| {
            let name = file_name(target).to_ascii_lowercase();
            let is_runtime = ["tomcat", "jdk", "jre", "java-", "node-v", "jetty", "wildfly"]
                .iter()
                .any(|word| name.contains(word));
            let has_only_interpreter = is_interpreter(self.program())
                && self.program().strip_prefix(link).is_some_and(|rest| rest.matches('/').count() <= 2)
                && !lies_in(&self.unit.directory, link)
                && !self.words.iter().skip(1).any(|word| word.contains(link))
                && self.venv() != Some(link);
            !is_runtime && !has_only_interpreter
        })
    }

    /// A path as it is in the new release. The link still leads to the old one when the migration runs.
    pub(super) fn in_new_release(&self, path: &str) -> String {
        let Some((link, target)) = self.link() else { return path.to_owned() };
        let old = if lies_in(path, target) { target } else { link };
        path.replacen(old, "{release}", 1)
    }

    /// The name and version of each distribution in its virtualenv.
    pub(super) fn distributions(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let all = self.host.installation.distributions.iter();
        let all = all.map(|(name, version)| (name.as_str(), version.as_str()));
        all.filter(|(name, _)| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
    }

    /// Its database logins, the most likely first.
    pub(super) fn logins(&self) -> Vec<(Login, Origin<'a>)> {
        let option = |name| self.container.iter().flat_map(move |run| run.values(name));
        let environment = &self.unit.environment;
        let mut variables: Vec<String> =
            environment.iter().map(|(name, value)| format!("{name}={value}")).collect();
        variables.extend(
            option("--env-file")
                .filter_map(|file| self.host.installation.file(file))
                .chain(option("--env"))
                .map(str::to_owned),
        );
        let mut found = login::find(&variables.join("\n"));
        if found.is_empty() {
            // systemd may not have answered.
            let texts =
                self.unit.environment_files.iter().filter_map(|file| self.host.installation.file(file));
            found = login::find(&texts.collect::<Vec<_>>().join("\n"));
        }
        let mut all: Vec<_> = found.into_iter().map(|login| (login, Origin::Environment)).collect();
        let stage = environment.get("RAILS_ENV").or_else(|| environment.get("RACK_ENV"));
        let section = format!("\n{}:", stage.map_or("production", String::as_str));
        for (file, text) in self.composed.map_or(&self.host.installation.files, |own| &own.files) {
            let text = text.trim();
            if !self.unit.environment_files.contains(file) && !option("--env-file").any(|own| own == file) {
                // Rails lists its other environments too, and often first.
                let own = text.strip_prefix(&section[1..]).or(text.split_once(&section).map(|(_, own)| own));
                let text = own.unwrap_or(text);
                all.extend(login::find(text).into_iter().map(|login| (login, Origin::File(file))));
            }
        }
        all.extend(login::find(&self.words.join("\n")).into_iter().map(|login| (login, Origin::Argument)));
        all
    }
}
