//! Which `pg_dump` and `pg_restore` are run. The search path often leads to the newest that is installed, and that may not be able to
//! restore into an older server; so those of the server's major version come first.

use super::Postgres;
use crate::{Answer, DatabaseCode, ProgramRun};
use std::{
    collections::BTreeMap,
    fs::File,
    io::Read as _,
    path::{Path, PathBuf},
    time::Duration,
};

/// Where packages put the programs of a major version: Debian and Ubuntu, PGDG's rpms, SUSE, Alpine, the installer for Windows.
const DIRECTORIES: [&str; 5] = [
    "/usr/lib/postgresql/{major}/bin",
    "/usr/pgsql-{major}/bin",
    "/usr/lib/postgresql{major}/bin",
    "/usr/libexec/postgresql{major}",
    r"C:\Program Files\PostgreSQL\{major}\bin",
];

/// From this version on `pg_restore` sets `transaction_timeout`, which older servers refuse.
const SETS_TRANSACTION_TIMEOUT: u32 = 17;

const VERSION_LIMIT: Duration = Duration::from_secs(20);

/// The first of these directories that holds both programs of a major version.
fn installed(directories: &[&str], major: u32) -> Option<PathBuf> {
    let has = |directory: &Path, program| {
        directory.join(program).with_extension(std::env::consts::EXE_EXTENSION).is_file()
    };
    let mut candidates =
        directories.iter().map(|directory| PathBuf::from(directory.replace("{major}", &major.to_string())));
    candidates.find(|directory| {
        directory.is_absolute() && has(directory, "pg_dump") && has(directory, "pg_restore")
    })
}

/// The oldest major version whose `pg_restore` reads this dump, by the version of the format in its head; 0 if that is not known.
pub(super) fn oldest_reader(dump: &Path) -> u32 {
    let file = if dump.is_dir() { dump.join("toc.dat") } else { dump.to_owned() };
    let mut head = [0; 7];
    match (File::open(file).and_then(|mut file| file.read_exact(&mut head)), head) {
        (Ok(()), [b'P', b'G', b'D', b'M', b'P', 1, 15]) => 16,
        (Ok(()), [b'P', b'G', b'D', b'M', b'P', 1, 16..=255]) => 17,
        _ => 0,
    }
}

impl Postgres {
    /// The program to run for a major version: from `database_programs`, that version's own, or else by the search path.
    pub(super) fn client(&self, program: &str, major: u32) -> String {
        let directory = if self.means.bin.as_os_str().is_empty() {
            installed(&DIRECTORIES, major)
        } else {
            Some(self.means.bin.clone())
        };
        directory.unwrap_or_default().join(program).to_string_lossy().into_owned()
    }

    /// The `pg_restore` for a server, and its own major version.
    pub(super) async fn restorer(&self, server: u32) -> Answer<(String, u32)> {
        let program = self.client("pg_restore", server);
        let argv = vec![program.clone(), "--version".to_owned()];
        let said = self
            .ran(&program, ProgramRun { argv, env: BTreeMap::new(), input: None, timeout: VERSION_LIMIT })
            .await?;
        Ok((program, super::session::major(said.split_whitespace().nth(2).unwrap_or_default())))
    }

    /// Refuses a `pg_restore` that is too new for the server.
    pub(super) async fn can_restore_into(&self, server: u32) -> Answer<()> {
        if server >= SETS_TRANSACTION_TIMEOUT {
            return Ok(());
        }
        let (program, major) = self.restorer(server).await?;
        if major < SETS_TRANSACTION_TIMEOUT {
            return Ok(());
        }
        Err(DatabaseCode::Program.refuse(format!(
            "{program} is from PostgreSQL {major} and cannot restore into PostgreSQL {server}: install \
             the client programs of {server} on this host, or name their directory as database_programs \
             in agent.toml"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_directory_with_both_programs_of_that_version_is_taken() {
        let root = tempfile::tempdir().unwrap();
        for file in ["a15/pg_dump", "b15/pg_dump", "b15/pg_restore", "a17/pg_dump", "a17/pg_restore"] {
            let file = root.path().join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "").unwrap();
        }
        let [a, b] = ["a", "b"].map(|name| format!("{}/{name}{{major}}", root.path().display()));
        let found = [15, 16, 17].map(|major| installed(&[&a, &b], major));
        assert_eq!(found, [Some(root.path().join("b15")), None, Some(root.path().join("a17"))]);
    }

    #[test]
    fn a_dump_of_a_newer_program_says_so() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(oldest_reader(directory.path()), 0);
        for (format, reader) in [(14, 0), (15, 16), (16, 17)] {
            std::fs::write(directory.path().join("toc.dat"), [b"PGDMP".as_slice(), &[1, format, 0]].concat())
                .unwrap();
            assert_eq!(oldest_reader(directory.path()), reader);
        }
    }
}
