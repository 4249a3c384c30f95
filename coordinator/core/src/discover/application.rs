//! The application as one member runs it.

use super::{
    draft::{Draft, literal},
    survey::{Survey, Unit},
};
use crate::{
    container::ContainerRun,
    login::{self, Login},
};

/// Programs that many applications share.
const INTERPRETERS: [&str; 15] = [
    "python", "node", "npm", "java", "ruby", "bundle", "php", "perl", "dotnet", "sh", "bash", "env",
    "gunicorn", "podman", "docker",
];

pub(super) fn is_interpreter(path: &str) -> bool {
    INTERPRETERS.contains(
        &path
            .rsplit('/')
            .next()
            .unwrap_or_default()
            .trim_end_matches(|c: char| c.is_ascii_digit() || c == '.'),
    )
}

pub(super) struct Application<'a> {
    pub host: &'a Survey,
    pub unit: Unit<'a>,
    /// Its command, with variables as they are written.
    pub words: Vec<String>,
    pub container: Option<ContainerRun>,
}

/// Where a login stands.
pub(super) enum Origin<'a> {
    Environment,
    File(&'a str),
    Argument,
}

impl<'a> Application<'a> {
    pub(super) fn new(host: &'a Survey, unit: Unit<'a>) -> Self {
        let words = unit.words();
        Self { host, unit, container: ContainerRun::parse(&words), words }
    }

    pub(super) fn program(&self) -> &str {
        self.words.first().map_or("PROGRAM", String::as_str)
    }

    /// Its database logins, the most likely first.
    pub(super) fn logins(&self) -> Vec<(Login, Origin<'a>)> {
        let option = |name| self.container.iter().flat_map(move |run| run.values(name));
        let mut variables: Vec<String> =
            self.unit.environment().iter().map(|(name, value)| format!("{name}={value}")).collect();
        variables.extend(
            option("--env-file")
                .filter_map(|file| self.host.named("file", file))
                .chain(option("--env"))
                .map(str::to_owned),
        );
        let mut found = login::find(&variables.join("\n"));
        if found.is_empty() {
            // An old systemd cannot be asked, and a process that sets its title overwrites its environment.
            let texts = self.unit.environment_files().filter_map(|file| self.host.named("file", file));
            found = login::find(&texts.collect::<Vec<_>>().join("\n"));
        }
        let mut all: Vec<_> = found.into_iter().map(|login| (login, Origin::Environment)).collect();
        for (file, text) in self.host.all("file") {
            if !self.unit.environment_files().any(|own| own == file)
                && !option("--env-file").any(|own| own == file)
            {
                // Rails lists its other environments too, and often first.
                let text = text.split_once("\nproduction:").map_or(text, |(_, production)| production);
                all.extend(login::find(text).into_iter().map(|login| (login, Origin::File(file))));
            }
        }
        all.extend(login::find(&self.words.join("\n")).into_iter().map(|login| (login, Origin::Argument)));
        all
    }

    /// Whether another unit belongs to it: by its environment file, directory, program or image.
    pub(super) fn shares(&self, other: Unit<'_>) -> bool {
        let words = other.words();
        let roots = self
            .host
            .all("venv")
            .chain(self.host.all("link"))
            .map(|(path, _)| format!("{path}/"))
            .collect::<Vec<_>>();
        let general = |file: &str| ["/etc/environment", "/etc/default/locale"].contains(&file);
        other
            .environment_files()
            .any(|file| !general(file) && self.unit.environment_files().any(|own| own == file))
            || (other.directory().matches('/').count() > 1 && other.directory() == self.unit.directory())
            || words.iter().any(|word| roots.iter().any(|root| word.starts_with(root)))
            || (!is_interpreter(self.program()) && words.first() == self.words.first())
            || self.container.as_ref().is_some_and(|run| words.contains(&run.image))
    }

    /// A host's active units that belong to it: this unit first, then other services, then what starts them.
    pub(super) fn units_on<'h>(&self, host: &'h Survey) -> Vec<&'h str> {
        let main = self.unit.get("Id");
        let is_active = |unit: &Unit<'_>| unit.get("ActiveState") == "active";
        let starts_main = |unit: &Unit<'_>| is_active(unit) && unit.get("Triggers") == main;
        let belongs = |unit: &Unit<'_>| {
            if unit.get("Id") == main {
                return is_active(unit)
                    || unit.get("UnitFileState") == "enabled"
                    || host.units().any(|other| starts_main(&other));
            }
            starts_main(unit)
                || (is_active(unit)
                    && !unit.get("TriggeredBy").contains(".timer")
                    && self.shares(host.unit(unit.get("Triggers")).unwrap_or(*unit)))
        };
        let mut units: Vec<&str> = host.units().filter(belongs).map(|unit| unit.get("Id")).collect();
        units.sort_by_key(|unit| (*unit != main, !unit.ends_with(".service"), *unit));
        units.dedup();
        units
    }

    /// The ports on which it listens, and whether only on the loopback address.
    pub(super) fn ports(&self) -> Vec<(u16, bool)> {
        let listening = self.host.text("listening").lines().filter_map(|address| {
            let (host, port) = address.rsplit_once(':')?;
            Some((port.parse().ok()?, host.starts_with("127.") || host == "[::1]"))
        });
        let mut all: Vec<_> = self
            .container
            .iter()
            .flat_map(ContainerRun::ports)
            .map(|(port, _)| (port, false))
            .chain(listening)
            .collect();
        all.sort_by_key(|(port, local)| (*local, *port));
        all
    }

    pub(super) fn health(&self, draft: &mut Draft, port: Option<(u16, bool)>, version: &str) {
        draft.table("parameters.ready");
        let Some((port, local)) = port else {
            return draft.ask(
                "http",
                literal("http://{member.host}:PORT/"),
                "a URL that answers when it is ready; no listening port was found",
            );
        };
        let address = format!("{}:{port}", if local { "127.0.0.1" } else { "{member.host}" });
        let url = |path| literal(format!("http://{address}{path}"));
        // An application may answer every path with its start page.
        let is_page = |body: &str| body.contains("</");
        let any = self.host.named("http", "/no-such-page");
        let answers =
            || self.host.all("http").filter(|(_, body)| any.is_none_or(|any| any != *body && !is_page(body)));
        match answers().next() {
            Some((path, _)) => draft.set("http", url(path), "it answered with status 200"),
            None => draft.set(
                "tcp",
                literal(&address),
                "its port; no usual health URL answered, and one under http would tell more",
            ),
        }
        let tells = |body: &str| {
            body.len() < 2000
                && body
                    .split(|c: char| !c.is_ascii_alphanumeric() && !".-+".contains(c))
                    .any(|word| word == version)
        };
        if let Some((path, _)) = answers().find(|(_, body)| version.contains('.') && tells(body)) {
            draft.set("version", url(path), format!("its answer has the installed version, {version}"));
        }
    }
}
