//! Recognises the migration among the programs that a package's scripts start. Every member installs the package while the
//! database is locked, and so does a rollback; the migration is a step of its own.

use crate::{exec::traced::Call, spawn::SEARCH_PATH};
use lockkeeper_core::{command_line, step::release::dbconfig_name};
use std::{
    fs,
    io::Read as _,
    path::{Path, PathBuf},
};

/// The options of interpreters whose value is the next argument.
const WITH_VALUE: [&str; 4] = ["-W", "-X", "-d", "-o"];

/// What the decision needs to know of the host. It is asked at each call, because the installation changes it.
pub(super) trait Files {
    /// The path of an existing file, without links.
    fn resolve(&self, path: &Path) -> Option<PathBuf>;
    /// What follows a script's `#!`.
    fn shebang(&self, path: &Path) -> Option<String>;
}

pub(super) struct HostFiles;

impl Files for HostFiles {
    fn resolve(&self, path: &Path) -> Option<PathBuf> {
        path.canonicalize().ok().filter(|path| path.is_file())
    }

    fn shebang(&self, path: &Path) -> Option<String> {
        let mut start = Vec::new();
        fs::File::open(path).ok()?.take(256).read_to_end(&mut start).ok()?;
        Some(String::from_utf8_lossy(&start).strip_prefix("#!")?.lines().next()?.to_owned())
    }
}

pub(super) fn is_migration(migration: &[String], call: &Call, files: &dyn Files) -> bool {
    if let Some(name) = dbconfig_name(migration) {
        return super::dbconfig::is_search(name, call);
    }
    let ([name, expected @ ..], [called_as, given @ ..]) = (migration, call.argv.as_slice()) else {
        return false;
    };
    let Some(program) =
        SEARCH_PATH.split(':').find_map(|directory| files.resolve(&Path::new(directory).join(name)))
    else {
        return false;
    };
    let (program, expected) = match script(expected, Path::new("/"), files) {
        Some(found) if is_interpreter(&program) => found,
        _ => (program, expected),
    };
    let matches = |given: &[String]| telling(expected).iter().all(|word| given.contains(word));
    if call.executable == program {
        return match expected.first() {
            // One program can do several jobs under several names.
            None => Path::new(called_as).file_name() == Path::new(name).file_name() || given.is_empty(),
            // The code is in the arguments.
            Some(option)
                if is_interpreter(&program)
                    && option.starts_with('-')
                    && option.ends_with(['c', 'e', 'r']) =>
            {
                given == expected
            }
            Some(_) => matches(given),
        };
    }
    let is_in_shebang =
        || files.shebang(&program).is_some_and(|line| line.split_whitespace().any(|word| word == called_as));
    script(given, &call.directory, files).is_some_and(|(script, given)| script == program && matches(given))
        && (is_interpreter(&call.executable) || is_in_shebang())
}

fn is_interpreter(program: &Path) -> bool {
    command_line::is_interpreter(&program.to_string_lossy())
}

/// The script among an interpreter's arguments, and the script's own arguments.
fn script<'a>(
    arguments: &'a [String],
    directory: &Path,
    files: &dyn Files,
) -> Option<(PathBuf, &'a [String])> {
    match arguments {
        [option, _, rest @ ..] if WITH_VALUE.contains(&option.as_str()) => script(rest, directory, files),
        [option, rest @ ..] if option.starts_with('-') => script(rest, directory, files),
        [name, rest @ ..] => Some((files.resolve(&directory.join(name))?, rest)),
        [] => None,
    }
}

/// The arguments that tell the migration from other calls: its plain words, else its first option.
fn telling(arguments: &[String]) -> Vec<&String> {
    let fixed = arguments.iter().filter(|word| !word.contains(['/', '{', '=', '.']));
    let (options, words): (Vec<_>, Vec<_>) = fixed.partition(|word| word.starts_with('-'));
    match options.iter().find(|option| option.contains("migrat")).or(options.first()) {
        Some(option) if words.is_empty() => vec![option],
        None if words.is_empty() => arguments.iter().take(1).collect(),
        _ => words,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Programs;

    impl Files for Programs {
        fn resolve(&self, path: &Path) -> Option<PathBuf> {
            ["shop", "sh", "python3"]
                .into_iter()
                .map(|name| Path::new("/usr/bin").join(name))
                .find(|known| known == path)
        }

        fn shebang(&self, _: &Path) -> Option<String> {
            Some("/usr/bin/env lua".into())
        }
    }

    #[test]
    fn only_running_the_migration_is_skipped() {
        for (migration, line, expected) in [
            ("shop migrate --config=/x", "shop -v migrate", true),
            ("shop migrate", "python3 -W ignore ./shop migrate", true),
            ("shop migrate", "lua /usr/bin/shop migrate", true),
            ("shop migrate", "python3 /usr/bin/shop collectstatic", false),
            ("shop migrate", "ln -s /usr/bin/shop migrate", false),
            ("shop", "cat /usr/bin/shop", false),
            ("shop", "python3 -m py_compile /usr/bin/shop", false),
            ("python3 /usr/bin/shop migrate", "python3 /other migrate", false),
            ("python3 -m app migrate", "python3 -m app migrate --quiet", true),
            ("sh /usr/bin/shop", "sh -e shop", true),
            ("sh -ec /a;/b", "sh -ec /a;/b", true),
            ("sh -ec /a;/b", "sh -ec /other", false),
        ] {
            let [migration, argv] =
                [migration, line].map(|text| text.split(' ').map(String::from).collect::<Vec<_>>());
            let call =
                Call { executable: Path::new("/usr/bin").join(&argv[0]), argv, directory: "/usr/bin".into() };
            assert_eq!(is_migration(&migration, &call, &Programs), expected, "{migration:?}: {line}");
        }
    }
}
