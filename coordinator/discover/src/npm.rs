//! A project whose `package.json` has the application as a dependency.

use super::{
    application::{Application, file_name},
    draft::{Basis, Draft, list, literal},
};
use serde_json::Value;

/// Each package manager's lock file, and how it installs one exact version.
const MANAGERS: [(&str, [&str; 3]); 3] = [
    ("package-lock.json", ["npm", "install", "--save-exact"]),
    ("pnpm-lock.yaml", ["pnpm", "add", "--save-exact"]),
    ("yarn.lock", ["yarn", "add", "--exact"]),
];

/// Whether it can be the name of a package. The application may have written the file.
fn is_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '@')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "@/._-".contains(c))
        && !name.contains("..")
}

impl Application<'_> {
    /// The `package.json` in its working directory, or null.
    pub(super) fn manifest(&self) -> Value {
        let text = self.host.installation.file(&format!("{}/package.json", self.unit.directory));
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// The dependency that the unit starts, by itself or through a script of the project.
    pub(super) fn dependency(&self) -> Option<String> {
        let manifest = self.manifest();
        let is_manager = MANAGERS.iter().any(|(_, [program, ..])| file_name(self.program()) == *program);
        let script = self.words.iter().skip(1).find_map(|word| manifest["scripts"][word].as_str());
        let words: Vec<&str> = match script.filter(|_| is_manager) {
            Some(script) => script.split_whitespace().collect(),
            None => self.words.iter().map(String::as_str).collect(),
        };
        let is_started = |name: &&String| {
            let (directory, link) = (format!("node_modules/{name}/"), format!("node_modules/.bin/{name}"));
            words
                .iter()
                .take(3)
                .any(|word| word == name || word.contains(&directory) || word.ends_with(&link))
        };
        manifest["dependencies"].as_object()?.keys().filter(|name| is_name(name)).find(is_started).cloned()
    }

    /// Writes path, install command and version command.
    pub(super) fn npm_project(&self, draft: &mut Draft) -> Option<()> {
        let (name, path) = (self.dependency()?, &self.unit.directory);
        let has = |file: &str| self.host.installation.listing(path).any(|name| name == file);
        let locked = MANAGERS.iter().find(|(file, _)| has(file));
        let (_, [manager, verb, exact]) = locked.unwrap_or(&MANAGERS[0]);
        // Node is often installed outside the usual directories.
        let is_nodes = ["node", "npm", "npx"].contains(&file_name(self.program()));
        let beside = |program: &str| match self.program().rsplit_once('/') {
            Some((directory, _)) if is_nodes && ["node", "npm"].contains(&program) => {
                format!("{directory}/{program}")
            }
            _ => program.to_owned(),
        };
        draft.observed("path", literal(path), format!("its package.json has {name}, which the unit starts"));
        let install = list([beside(manager).as_str(), verb, exact, &format!("{name}@{{version}}")]);
        let why = locked.map_or("there is no lock file".to_owned(), |(file, _)| format!("{file} is there"));
        draft.put(Basis::observed_if(locked.is_some()), "install", install, why);
        draft.table("parameters.version");
        let read =
            format!("require({}).version", literal(format!("{path}/node_modules/{name}/package.json")));
        draft.observed(
            "command",
            list([beside("node").as_str(), "-p", &read]),
            format!("the package.json of {name}"),
        );
        Some(())
    }
}
