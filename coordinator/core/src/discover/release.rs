//! How the application is installed.

use super::{
    application::{Application, is_interpreter},
    draft::{Draft, list, literal},
    survey::Survey,
};
use crate::{container::ContainerRun, step::release::shared_version};
use std::collections::BTreeSet;

impl Application<'_> {
    /// Writes `release` and `version`, and returns the installed version if it is known.
    pub(super) fn release(&self, draft: &mut Draft, members: &[&Survey]) -> String {
        draft.table("parameters.release");
        if let Some(run) = &self.container {
            return self.image(draft, run, members);
        }
        if let Some((link, target)) = self.host.all("link").next() {
            return directories(draft, link, target);
        }
        for kind in ["deb", "rpm"] {
            if let Some((file, found)) = self.host.all(kind).find(|(file, _)| !is_interpreter(file)) {
                let (names, versions): (Vec<_>, Vec<_>) =
                    found.lines().filter_map(|line| line.split_once(' ')).unzip();
                draft.set("kind", literal(kind), format!("a package owns {file}"));
                draft.set("packages", list(names), "that package, and others of the same source and version");
                if self.host.named("offered", file).is_none() {
                    draft.ask(
                        "source",
                        literal("/srv/packages"),
                        "a directory on each member with the old and the new package; no repository has it",
                    );
                }
                return shared_version(versions).unwrap_or_default();
            }
        }
        draft.set("kind", literal("in-place"), "ExecStart leads through no link, package or image");
        self.virtualenv(draft).unwrap_or_else(|| self.tree(draft))
    }

    fn image(&self, draft: &mut Draft, run: &ContainerRun, members: &[&Survey]) -> String {
        let environment = self.unit.environment();
        let variable =
            |word: &str| environment.get_key_value(word.strip_prefix('$')?.trim_matches(['{', '}']));
        let image = variable(&run.image).map_or(&run.image, |(_, value)| value);
        let (name, tag) = image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((image, ""));
        draft.set("kind", literal(&run.engine), "ExecStart");
        if tag.is_empty() || name.contains(['@', '$']) {
            draft.ask("image", literal(name), "the image's name; first make the unit run it as NAME:TAG");
        } else {
            draft.set("image", literal(name), "ExecStart");
        }
        let written = variable(tag).map_or(format!("{name}:{tag}"), |(variable, _)| format!("{variable}="));
        let mut files: BTreeSet<&str> = self
            .host
            .all("file")
            .filter(|(file, text)| {
                text.contains(&written) && self.unit.environment_files().any(|own| own == *file)
            })
            .map(|(file, _)| file)
            .collect();
        files.extend(
            members
                .iter()
                .flat_map(|host| host.all("unit-file"))
                .filter(|(_, text)| text.contains(&written) && text.contains(name))
                .map(|(file, _)| file),
        );
        if files.is_empty() {
            draft.ask("files", list([self.unit.get("FragmentPath")]), "the files that hold the tag");
        } else {
            draft.set("files", list(files), "they hold the tag");
        }
        let Some((variable, value)) = variable(tag) else { return tag.to_owned() };
        draft.set("variable", literal(variable), "ExecStart takes the tag from it");
        value.clone()
    }

    /// A virtualenv that has the application as a distribution.
    fn virtualenv(&self, draft: &mut Draft) -> Option<String> {
        let (path, installed) = self.host.all("venv").next()?;
        let normal = |name: &str| name.to_ascii_lowercase().replace('-', "_");
        let names = self
            .words
            .iter()
            .map(String::as_str)
            .chain([self.unit.get("Id")])
            .filter_map(|word| word.rsplit('/').next()?.split(['.', ':']).next());
        let mut names = names.filter(|name| {
            !["gunicorn", "uvicorn", "uwsgi", "celery", "daphne", "hypercorn", "gevent", "eventlet"]
                .contains(name)
        });
        let (name, version) = names.find_map(|name| {
            let mut all =
                installed.lines().filter_map(|line| line.strip_suffix(".dist-info")?.split_once('-'));
            all.find(|(found, _)| {
                normal(found) == normal(name) && found.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
            })
        })?;
        let (python, wanted) = (format!("{path}/bin/python"), format!("{name}=={{version}}"));
        draft.set("path", literal(path), "the virtualenv of ExecStart");
        if installed.lines().any(|line| line.starts_with("pip-")) {
            draft.set(
                "install",
                list([&python, "-m", "pip", "install", &wanted]),
                format!("{name} {version} is installed there; add any extras that you use"),
            );
        } else {
            draft.ask(
                "install",
                list(["uv", "pip", "install", "--python", &python, &wanted]),
                "the command that upgrades it; it has no pip",
            );
        }
        draft.table("parameters.version");
        draft.set(
            "command",
            list([&python, "-Ic", &format!("import importlib.metadata as m; print(m.version('{name}'))")]),
            "its dist-info",
        );
        Some(version.to_owned())
    }

    fn tree(&self, draft: &mut Draft) -> String {
        let (program, directory) = (self.program(), self.unit.directory());
        let above_bin = program
            .rsplit_once("/bin/")
            .map(|(root, _)| root)
            .filter(|root| !["", "/usr", "/usr/local"].contains(root));
        let path = match above_bin {
            _ if directory.matches('/').count() > 1
                && (is_interpreter(program) || crate::path::lies_in(program, directory)) =>
            {
                directory
            }
            Some(root) => root,
            None => program,
        };
        if is_interpreter(path) {
            draft.ask("path", literal("/opt/APPLICATION"), "the directory that an upgrade changes");
        } else {
            draft.set(
                "path",
                literal(path),
                if path == directory { "WorkingDirectory" } else { "ExecStart" },
            );
        }
        let example = if path == program {
            list(["cp", "/srv/app-{version}", path])
        } else {
            list(["tar", "-xf", "/srv/app-{version}.tar.gz", "--strip-components=1"])
        };
        draft.ask("install", example, "the command that upgrades this path to {version}");
        draft.table("parameters.version");
        for file in ["VERSION", "version.txt"].map(|name| format!("{path}/{name}")) {
            if let Some(text) = self.host.named("file", &file) {
                draft.set("file", literal(file), "it exists");
                return crate::step::release::version_in(text.lines().next().unwrap_or_default()).to_owned();
            }
        }
        draft.ask("command", list([program, "--version"]), "a command that prints the installed version");
        String::new()
    }
}

fn directories(draft: &mut Draft, link: &str, target: &str) -> String {
    let (directory, version) = target.rsplit_once('/').unwrap_or_default();
    draft.set("kind", literal("directories"), format!("the unit runs through a link to {target}"));
    draft.set(
        "directory",
        literal(directory),
        format!("put the new release here; its name is its version, now {version}"),
    );
    draft.set("current", literal(link), "that link");
    version.to_owned()
}
