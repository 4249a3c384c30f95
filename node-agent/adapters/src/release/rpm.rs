//! rpm and dnf. rpm cannot stop between unpacking and `%post`, so that script and `%posttrans` are run from here.

use super::{
    packages::{Manager, without_starts},
    with,
};
use crate::exec::blocking::{ask, run};
use std::{fs, io};

const UPGRADE: [&str; 4] = ["rpm", "--upgrade", "--oldpackage", "--replacepkgs"];

pub(super) struct Rpm;

fn query(file: &str, format: &str) -> io::Result<String> {
    ask(&["rpm", "--query", "--package", "--queryformat", format, file])
}

/// The tags of the scripts that are run from here, with the options that leave them out. Only rpm can run Lua.
fn deferred(files: &[String]) -> Vec<(&'static str, &'static str)> {
    let is_lua = |tag| {
        files
            .iter()
            .any(|file| query(file, &format!("%{{{tag}PROG}}")).is_ok_and(|program| program == "<lua>"))
    };
    [("POSTIN", "--nopost"), ("POSTTRANS", "--noposttrans")]
        .into_iter()
        .filter(|(tag, _)| !is_lua(*tag))
        .collect()
}

impl Manager for Rpm {
    fn ending(&self) -> &'static str {
        "rpm"
    }

    fn installed(&self, name: &str) -> io::Result<String> {
        match ask(&["rpm", "--query", "--queryformat", "%{VERSION}-%{RELEASE} ", name])? {
            several if several.contains(' ') => {
                super::fail(format!("package {name} is installed more than once: {several}"))
            }
            version => Ok(version),
        }
    }

    fn check(&self) -> io::Result<()> {
        ask(&["rpm", "--query", "--all", "--nodigest", "--nosignature", "--quiet"]).map(drop)
    }

    fn describe(&self, file: &str) -> io::Result<String> {
        query(file, "%{NAME} %{VERSION}-%{RELEASE}")
    }

    fn offered(&self, name: &str) -> Vec<String> {
        let list = ask(&[
            "dnf",
            "--quiet",
            "--cacheonly",
            "repoquery",
            "--queryformat",
            "%{version}-%{release}\n",
            name,
        ]);
        list.unwrap_or_default().split_whitespace().map(str::to_owned).collect()
    }

    fn download(&self, name: &str, version: &str, directory: &str) -> io::Result<()> {
        run(&["dnf", "--quiet", "download", "--destdir", directory, &format!("{name}-{version}")])?;
        // dnf verifies signatures only when it installs.
        fs::read_dir(directory)?.try_for_each(|file| {
            run(&[
                "rpmkeys",
                "--define",
                "_pkgverify_level all",
                "--checksig",
                &file?.path().to_string_lossy(),
            ])
        })
    }

    fn simulate(&self, _: &[String], files: &[String]) -> io::Result<()> {
        run(&with(&[&UPGRADE[..], &["--test"]].concat(), files))
    }

    fn unpack(&self, _: &[String], files: &[String]) -> io::Result<()> {
        let command: Vec<&str> =
            UPGRADE.into_iter().chain(deferred(files).into_iter().map(|(_, option)| option)).collect();
        without_starts(&command, files)
    }

    fn configure(&self, _: &[String], files: &[String]) -> io::Result<()> {
        for (tag, _) in deferred(files) {
            for file in files {
                let program = query(file, &format!("[%{{{tag}PROG}} ]"))?;
                let program: Vec<&str> = program.split_whitespace().collect();
                match query(file, &format!("%|{tag}?{{%{{{tag}}}}}|"))?.as_str() {
                    _ if program.is_empty() => {}
                    "" => without_starts(&program, &[])?,
                    text => {
                        let script = format!("{file}.{tag}");
                        fs::write(&script, format!("{text}\n"))?;
                        // 2 says that this is no first installation.
                        without_starts(&program, &[script, "2".to_owned()])?;
                    }
                }
            }
        }
        Ok(())
    }
}
