//! Where an application keeps its code and its settings. Blocks.

use super::reader::Reader;
use crate::{exec::launch::Identity, files::matching, systemd::environment::Environment};
use lockkeeper_discover::{Installation, Unit, Unknown};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

/// Where applications keep their configuration, below their directory.
const SETTINGS: &str = ".env .env.production config.* conf/* config/* custom/conf/* */*settings.py */settings/*.py \
    */configuration.py */*/configuration.py knexfile.js alembic.ini package.json VERSION version.txt *config*.php \
    LocalSettings.php sites/default/settings.php";
/// How many files are read for the unit, and again for its processes.
const FILES_MAX: usize = 200;

/// What leads to an application's files, besides its processes.
pub(super) struct Leads {
    pub unit: Unit,
    /// Files that a person has named.
    pub named: Vec<String>,
    /// The unit's `Environment=`.
    pub declared: Environment,
    /// The configuration files of its program's package.
    pub packaged: Vec<String>,
    /// The directories of its PHP pages.
    pub served: Vec<String>,
}

struct Search {
    reader: Reader,
    seen: Installation,
    tried: BTreeSet<String>,
}

/// The paths below a directory that match any of these patterns, which are separated by spaces.
fn below(directory: &str, patterns: &str) -> Vec<String> {
    let patterns = patterns.split_whitespace().filter(|_| directory.starts_with('/'));
    patterns
        .flat_map(|pattern| matching(Path::new(directory), pattern))
        .map(|path| path.display().to_string())
        .collect()
}

/// Whether its name makes it a key, an old copy or a sample.
fn is_unused(path: &str) -> bool {
    let (stem, end) = path.rsplit_once('.').unwrap_or((path, ""));
    let is_sample = |name: &str| {
        name.rsplit_once(['-', '.', '_'])
            .is_some_and(|(_, last)| ["dist", "example", "sample", "template"].contains(&last))
    };
    path.ends_with('~')
        || ["key", "pem", "crt", "bak", "old", "orig"].contains(&end)
        || (["rpm", "dpkg-", "ucf-"].iter().any(|start| end.starts_with(start)) && !end.contains('/'))
        || is_sample(path)
        || (is_sample(stem) && !end.contains('/'))
}

/// The absolute paths in words such as `--config=/a,/b`.
fn paths_in<'a>(words: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let parts = words
        .into_iter()
        .flat_map(|word| [word.as_str()].into_iter().chain(word.split([' ', '=', ':', ','])));
    parts
        .filter(|part| part.starts_with('/') && part.len() > 1 && !part.starts_with("//"))
        .map(str::to_owned)
        .collect()
}

impl Search {
    fn files(&mut self, named: &[String], found: Vec<String>) {
        let paths = named.iter().cloned().chain(found.into_iter().filter(|path| !is_unused(path)));
        let texts = paths.filter(|path| self.tried.insert(path.clone()));
        let texts = texts.filter_map(|path| self.reader.text(&path).map(|text| (path, text)));
        self.seen.files.extend(texts.take(FILES_MAX));
    }

    fn list(&mut self, directory: &str) {
        if let Some(mut names) = self.reader.names(directory) {
            let programs = self.reader.names(&format!("{directory}/bin")).unwrap_or_default();
            names.extend(programs.iter().map(|name| format!("bin/{name}")));
            self.seen.listings.insert(directory.to_owned(), names);
        }
    }

    /// Links to a numbered directory, and virtualenvs, on the way to a path.
    fn layout(&mut self, path: &str) {
        if ["/usr/lib/", "/etc/"].iter().any(|system| path.starts_with(system)) {
            return;
        }
        let way = Vec::from_iter(Path::new(path).ancestors().filter(|place| place.parent().is_some()));
        for place in way.into_iter().rev() {
            let name = place.display().to_string();
            let is_new = self.seen.links.iter().all(|(link, _)| *link != name);
            if is_new && place.is_symlink() && self.reader.names(&name).is_some() {
                let target = fs::canonicalize(place).unwrap_or_default().display().to_string();
                let is_numbered =
                    target.rsplit('/').next().is_some_and(|last| last.contains(|c: char| c.is_ascii_digit()));
                self.seen.links.extend(is_numbered.then(|| (name.clone(), target)));
            }
            if self.seen.virtualenv.is_none() && place.join("pyvenv.cfg").exists() {
                let directories = below(&name, "lib/python*/site-packages");
                let all = directories.iter().filter_map(|directory| self.reader.names(directory)).flatten();
                self.seen.distributions.extend(all.filter_map(|entry| {
                    let (name, version) = entry.strip_suffix(".dist-info")?.split_once('-')?;
                    Some((name.to_owned(), version.to_owned()))
                }));
                self.seen.virtualenv = (!self.seen.distributions.is_empty()).then_some(name);
            }
        }
    }

    /// Finds what Tomcat has deployed, and returns the files that may hold its settings.
    fn tomcat(&mut self, base: &str) -> Vec<String> {
        self.list(base);
        let mut wars = BTreeMap::new();
        // A war comes after the directory that it was unpacked into. Without one, ROOT is Tomcat's welcome page.
        for entry in self
            .reader
            .names(&format!("{base}/webapps"))
            .into_iter()
            .flatten()
            .filter(|entry| entry != "ROOT")
        {
            wars.insert(entry.trim_end_matches(".war").to_owned(), format!("{base}/webapps/{entry}"));
        }
        for context in below(base, "conf/Catalina/localhost/*.xml") {
            let text = self.reader.text(&context).unwrap_or_default();
            let path = text.split_once("docBase=\"/").and_then(|(_, rest)| rest.split('"').next());
            let name = Path::new(&context).file_stem().unwrap_or_default().to_string_lossy();
            let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && !"_#.-".contains(c), "");
            wars.extend(path.map(|path| (name, format!("/{path}"))));
        }
        (self.seen.tomcat, self.seen.wars) = (Some(base.to_owned()), wars.into_iter().take(20).collect());
        let mut files =
            below(base, "conf/*.xml conf/Catalina/localhost/*.xml webapps/*/META-INF/context.xml");
        // Applications find their own settings on the class path.
        let properties = self.reader.text(&format!("{base}/conf/catalina.properties")).unwrap_or_default();
        let loaders = properties
            .lines()
            .filter_map(|line| line.strip_prefix("common.loader=").or(line.strip_prefix("shared.loader=")));
        for entry in loaders.flat_map(|loader| loader.split(',')) {
            let directory = entry
                .trim()
                .replace('"', "")
                .replace("${catalina.base}", base)
                .replace("${catalina.home}", base);
            files.extend(below(&directory, "*.properties"));
        }
        files.iter().flat_map(fs::canonicalize).map(|file| file.display().to_string()).collect()
    }

    /// What the unit, its package and a person name.
    fn follow_unit(&mut self, leads: &Leads) {
        let Leads { unit, packaged, .. } = leads;
        let program = unit.words.first().map_or("", String::as_str);
        let paths = paths_in(&unit.words);
        paths.iter().chain([&unit.directory]).chain(&leads.served).for_each(|path| self.layout(path));
        let home = program.rsplit_once("/bin/").map_or("", |(home, _)| home);
        self.list(&unit.directory);
        if !["/usr", "/usr/local", &unit.directory].contains(&home) {
            self.list(home);
        }
        let name = unit.id.split(['@', '.']).next().unwrap_or_default();
        let mut files = unit.environment_files.clone();
        files.extend(paths.into_iter().filter(|path| path != program));
        files.extend(paths_in(leads.declared.values()));
        files.extend(packaged.iter().cloned());
        // The packages of one product share a directory, such as /etc/shop for shop-server and shop-web.
        let family = format!("/etc/{}", name.split('-').next().unwrap_or_default());
        if packaged.iter().any(|file| Path::new(file).starts_with(&family)) {
            files.extend(below(&family, "*"));
        }
        files.extend(below("/etc", &format!("{name}.* {name}/* {name}/*/database.yml")));
        files.extend([&unit.directory, home].into_iter().flat_map(|directory| below(directory, SETTINGS)));
        self.files(&leads.named, files);
    }

    /// What its processes name, and its web server.
    fn follow_processes(&mut self, leads: &Leads) {
        let (arguments, directory) = (self.seen.arguments.clone(), &leads.unit.directory);
        let base = arguments
            .iter()
            .find_map(|word| word.strip_prefix("-Dcatalina.base=").filter(|base| base.starts_with('/')));
        let mut files = base.map(|base| self.tomcat(base)).unwrap_or_default();
        for root in &leads.served {
            self.list(root);
            let (above, name) = root.rsplit_once('/').unwrap_or_default();
            files.extend(below(root, SETTINGS));
            if ["public", "web", "htdocs"].contains(&name) {
                files.extend(below(above, SETTINGS));
            }
            files.extend(below(&format!("/etc/{name}"), "*"));
        }
        // What a start script has added to the command, and files that the command names from its directory on.
        for part in arguments.iter().flat_map(|word| word.split('=')) {
            let has_suffix = part
                .rsplit_once('.')
                .is_some_and(|(_, end)| end.bytes().all(|byte| byte.is_ascii_lowercase()));
            if part.starts_with('/') {
                files.push(part.to_owned());
            } else if has_suffix && !part.starts_with('-') && !directory.is_empty() {
                files.push(format!("{directory}/{part}"));
            }
        }
        let properties = arguments.iter().filter_map(|word| word.strip_prefix("-D")?.split_once('='));
        let homes =
            properties.filter(|(name, _)| ["home", "base", "dir"].iter().any(|end| name.ends_with(end)));
        files.extend(homes.flat_map(|(_, home)| below(home, "dbconfig.xml *.cfg.xml")));
        files.retain(|file| Some(file) != leads.unit.words.first());
        self.files(&[], files);
    }
}

/// Completes what was seen of the processes, and tells what could not be read.
pub(super) fn observe(leads: &Leads, account: Identity, seen: Installation) -> (Installation, Vec<Unknown>) {
    let reader = Reader { account, trusts_paths: true, unknown: Vec::new() };
    let mut search = Search { reader, seen, tried: BTreeSet::new() };
    search.follow_unit(leads);
    search.reader.trusts_paths = false;
    search.follow_processes(leads);
    (search.seen, search.reader.unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_copies_and_samples_are_passed_over() {
        for name in
            ["a.ini~", "a.key", "a.ini.bak", "a.rpmnew", "a.dpkg-old", ".env.dist", "config-sample.php"]
        {
            assert!(is_unused(&format!("/etc/shop/{name}")), "{name}");
        }
        for path in
            ["/etc/shop/a.ini", "/srv/my-dist.d/config", "/opt/a.rpmbuild/config", "/srv/shop.example/.env"]
        {
            assert!(!is_unused(path), "{path}");
        }
    }

    #[test]
    fn a_release_behind_a_link_and_a_war_under_tomcat_are_found() {
        let top = tempfile::Builder::new().prefix("site").tempdir().unwrap();
        let path = |name: &str| format!("{}/{name}", top.path().display());
        for (name, text) in [
            ("1.0/.env", "A=b"),
            ("1.0/config.bin", "\0"),
            ("1.0/venv/pyvenv.cfg", ""),
            ("1.0/venv/lib/python3/site-packages/shop-1.0.dist-info/RECORD", ""),
            ("cat/webapps/ROOT/index.html", ""),
            ("cat/webapps/shop/index.html", ""),
            ("cat/webapps/shop.war", ""),
            ("cat/conf/catalina.properties", "shared.loader=\"${catalina.base}/shared\",/nowhere\r\n"),
            ("cat/shared/shop.properties", "db=x"),
        ] {
            fs::create_dir_all(Path::new(&path(name)).parent().unwrap()).unwrap();
            fs::write(path(name), text).unwrap();
        }
        std::os::unix::fs::symlink("1.0", path("current")).unwrap();
        let (words, directory) = (vec![path("current/venv/bin/shop")], path("current"));
        let unit = Unit { id: "no-such-shop.service".into(), words, directory, ..Unit::default() };
        let leads =
            Leads { unit, named: vec![], declared: Environment::new(), packaged: vec![], served: vec![] };
        let seen = Installation {
            arguments: vec![format!("-Dcatalina.base={}", path("cat"))],
            ..Installation::default()
        };
        let (seen, unknown) = observe(&leads, Identity { uid: 0, gid: 0, groups: vec![] }, seen);
        assert_eq!((seen.links, unknown), (vec![(path("current"), path("1.0"))], vec![]));
        assert_eq!(
            (seen.virtualenv, seen.distributions),
            (Some(path("current/venv")), vec![("shop".into(), "1.0".into())])
        );
        assert_eq!(seen.wars, [("shop".to_owned(), path("cat/webapps/shop.war"))]);
        let files = Vec::from_iter(seen.files.into_iter().map(|(file, _)| file));
        assert_eq!(files, [path("current/.env"), path("cat/shared/shop.properties")]);
    }
}
