//! How the application is installed.

use super::{
    application::{Application, file_name, is_interpreter},
    draft::{Basis, Draft, list, literal},
    survey::{Subject, Survey},
};
use lockkeeper_core::{container::ContainerRun, path::lies_in, step::release::shared_version};
use std::collections::BTreeSet;

/// Whether a directory can belong to one application alone.
fn is_own(directory: &str) -> bool {
    directory.matches('/').count() > 1
        && !["/usr/bin", "/usr/local/bin", "/usr/share/java"].contains(&directory)
}

impl Application<'_> {
    /// Writes `release` and `version`, and returns the installed version if it is known.
    pub(super) fn release(&self, draft: &mut Draft, members: &[&Survey]) -> String {
        draft.table("parameters.release");
        if let Some(run) = &self.container {
            return self.image(draft, run, members);
        }
        if let Some((link, target)) = self.link() {
            return directories(draft, link, target);
        }
        if let Some(packages) = self.packages() {
            let each = packages.each.iter().map(|(name, version)| (name, version.as_str()));
            let (names, versions): (Vec<_>, Vec<_>) = each.unzip();
            draft.observed(
                "kind",
                literal(packages.kind.word()),
                format!("a package owns {}", packages.file),
            );
            draft.observed(
                "packages",
                list(names),
                "that package, and others of the same source and version",
            );
            if !packages.is_offered {
                draft.ask(
                    "source",
                    literal("/srv/packages"),
                    "a directory on each member with the old and the new package; no repository has it",
                );
            }
            return shared_version(versions).unwrap_or_default();
        }
        let unread = self.host.is_unknown(|subject| matches!(subject, Subject::Package(_) | Subject::Files));
        let (basis, why) = match self.root() {
            _ if unread => {
                (Basis::Guessed, "it is unknown whether a link or a package holds the application")
            }
            Some((_, true)) => {
                (Basis::Observed, "its code runs from a path that no link, package or image holds")
            }
            _ => (Basis::Chosen, "no link, package or image was found, and this kind fits any installation"),
        };
        draft.put(basis, "kind", literal("in-place"), why);
        let version = self.virtualenv(draft).or_else(|| self.npm_project(draft).map(|()| String::new()));
        version.unwrap_or_else(|| self.tree(draft))
    }

    fn image(&self, draft: &mut Draft, run: &ContainerRun, members: &[&Survey]) -> String {
        let environment = &self.unit.environment;
        let variable =
            |word: &str| environment.get_key_value(word.strip_prefix('$')?.trim_matches(['{', '}']));
        let image = variable(&run.image).map_or(&run.image, |(_, value)| value);
        let (name, tag) = image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((image, ""));
        draft.observed("kind", literal(&run.engine), "ExecStart");
        if tag.is_empty() || name.contains(['@', '$']) {
            draft.ask("image", literal(name), "the image's name; first make the unit run it as NAME:TAG");
        } else {
            draft.observed("image", literal(name), "ExecStart");
        }
        let written = variable(tag).map_or(format!("{name}:{tag}"), |(variable, _)| format!("{variable}="));
        let own = self.host.installation.files.iter();
        let own =
            own.filter(|(file, text)| text.contains(&written) && self.unit.environment_files.contains(file));
        let units = members.iter().flat_map(|host| &host.unit_files);
        let units = units.filter(|(_, text)| text.contains(&written) && text.contains(name));
        let files: BTreeSet<&String> = own.chain(units).map(|(file, _)| file).collect();
        if files.is_empty() {
            draft.ask("files", list([&self.unit.file]), "the files that hold the tag");
        } else {
            draft.observed("files", list(files), "they hold the tag");
        }
        let Some((variable, value)) = variable(tag) else { return tag.to_owned() };
        draft.observed("variable", literal(variable), "ExecStart takes the tag from it");
        value.clone()
    }

    /// The distribution that the unit starts, with its version. It is a guess if only the unit has its name.
    fn distribution(&self) -> Option<(&str, &str, Basis)> {
        let normal = |name: &str| name.to_ascii_lowercase().replace('-', "_");
        let words = self.words.iter().map(|word| (word.as_str(), Basis::Observed)).take(4);
        words.chain([(self.unit.id.as_str(), Basis::Guessed)]).find_map(|(word, basis)| {
            let name = normal(file_name(word).split(['.', ':']).next()?);
            let is_tool = is_interpreter(&name)
                || ["celery", "hypercorn", "gevent", "eventlet"].contains(&name.as_str());
            let (name, version) =
                self.distributions().find(|(found, _)| !is_tool && normal(found) == name)?;
            Some((name, version, basis))
        })
    }

    /// A virtualenv that has the application as a distribution.
    fn virtualenv(&self, draft: &mut Draft) -> Option<String> {
        let (path, (name, version, basis)) = (self.venv()?, self.distribution()?);
        let (python, wanted) = (format!("{path}/bin/python"), format!("{name}=={{version}}"));
        draft.observed("path", literal(path), "the virtualenv of ExecStart");
        if self.distributions().any(|(name, _)| name == "pip") {
            let why = format!("{name} {version} is installed there; add any extras that you use");
            draft.guess("install", list([&python, "-m", "pip", "install", &wanted]), why);
        } else {
            draft.ask(
                "install",
                list(["uv", "pip", "install", "--python", &python, &wanted]),
                "the command that upgrades it; it has no pip",
            );
        }
        draft.table("parameters.version");
        let command =
            list([&python, "-Ic", &format!("import importlib.metadata as m; print(m.version('{name}'))")]);
        draft.put(basis, "command", command, format!("the dist-info of {name}"));
        Some(version.to_owned())
    }

    /// The directory or file that holds the application, and whether its running code was seen there.
    pub(super) fn root(&self) -> Option<(&str, bool)> {
        if self.is_server() {
            let deployed = self.deployed();
            let path = deployed.first()?.path;
            // Frameworks serve only a subdirectory.
            let above = ["/public", "/web", "/htdocs"].iter().find_map(|served| path.strip_suffix(served));
            return Some((
                above.unwrap_or(path),
                deployed.len() == 1 && above.is_none() && !deployed.first()?.is_war,
            ));
        }
        if let Some((venv, _)) = self.venv().zip(self.distribution()) {
            return Some((venv, true));
        }
        let (program, directory) = (self.program(), self.unit.directory.as_str());
        if self.dependency().is_some() {
            return Some((directory, true));
        }
        let runs_there = lies_in(program, directory)
            || self.script().is_some_and(|script| !script.starts_with('/') || lies_in(script, directory));
        if is_interpreter(program)
            && !(runs_there && is_own(directory))
            && let Some(root) = self.root_of_script()
        {
            return Some(root);
        }
        if directory.matches('/').count() > 1 && (is_interpreter(program) || runs_there) {
            return Some((directory, runs_there));
        }
        let is_shared = |root: &&str| ["", "/usr", "/usr/local", "/opt"].contains(root);
        match program.rsplit_once("/bin/").map(|(root, _)| root).filter(|root| !is_shared(root)) {
            // An interpreter's own directory is the application's only as a virtualenv.
            Some(root) if is_interpreter(program) => (self.venv() == Some(root)).then_some((root, false)),
            Some(root) => Some((root, true)),
            // A start script stands for a program that is elsewhere.
            None => (!is_interpreter(program)).then_some((
                program,
                !program.ends_with(".sh")
                    && self.arguments().next().is_none_or(|first| !is_interpreter(first)),
            )),
        }
    }

    /// As [`Self::root`], for an application that an interpreter runs from outside its working directory.
    fn root_of_script(&self) -> Option<(&str, bool)> {
        let script = self.script()?;
        // Java keeps every archive open that it has loaded code from.
        if self.host.installation.archives == [script] {
            return Some((script, true));
        }
        let (above, _) = script.rsplit_once('/')?;
        (above.starts_with('/') && is_own(above)).then_some((above, false))
    }

    fn tree(&self, draft: &mut Draft) -> String {
        let root = self.root();
        let path = root.map_or("/opt/APPLICATION", |(path, _)| path);
        let deployed: Vec<&str> = self.deployed().into_iter().map(|one| one.path).collect();
        match root {
            Some((_, true)) => draft.observed("path", literal(path), "its code runs from there"),
            Some(_) if self.is_server() => draft.guess("path", literal(path), format!("the server has deployed {}", deployed.join(", "))),
            Some(_) => draft.guess("path", literal(path), "the directory or file that an upgrade changes; the unit names this one"),
            None if self.is_server() => draft.ask("path", literal(path), "the directory or file of the application; the unit runs a server, and what it has deployed was not recognised"),
            None => draft.ask("path", literal(path), "the directory that an upgrade changes"),
        }
        let example = if path == self.program() || path.ends_with(".war") || path.ends_with(".jar") {
            list(["cp", "/srv/app-{version}", path])
        } else {
            list(["tar", "-xf", "/srv/app-{version}.tar.gz", "--strip-components=1"])
        };
        draft.ask("install", example, "the command that upgrades this path to {version}");
        draft.table("parameters.version");
        for file in ["VERSION", "version.txt"].map(|name| format!("{path}/{name}")) {
            if let Some(text) = self.host.installation.file(&file) {
                draft.observed("file", literal(file), "it exists");
                return lockkeeper_core::step::release::version_in(text.lines().next().unwrap_or_default())
                    .to_owned();
            }
        }
        let program = self.own_command().unwrap_or_else(|| vec!["PROGRAM".to_owned()]);
        draft.ask(
            "command",
            list(program.iter().map(String::as_str).chain(["--version"])),
            "a command that prints the installed version",
        );
        String::new()
    }
}

fn directories(draft: &mut Draft, link: &str, target: &str) -> String {
    let (directory, version) = target.rsplit_once('/').unwrap_or_default();
    draft.observed("kind", literal("directories"), format!("the unit runs through a link to {target}"));
    draft.observed(
        "directory",
        literal(directory),
        format!("put the new release here; its name is its version, now {version}"),
    );
    draft.observed("current", literal(link), "that link");
    version.to_owned()
}
