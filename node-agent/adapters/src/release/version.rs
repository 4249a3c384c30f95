//! What version of the application is installed, as a file, a link or a command says it.

use super::directories::link;
use crate::{
    code::HostCode,
    exec::{Job, direct},
    files::failed,
    trusted,
};
use lockkeeper_agent::host::{Failure, VersionQuery};
use lockkeeper_core::decode;
use lockkeeper_core::wording;
use std::{io::Read, path::Path};

/// The longest version file read, in bytes: only its first line is used.
const FILE_MAX: u64 = 4096;

/// Reads the version. Placeholders are filled already.
pub async fn version(query: &VersionQuery) -> Result<String, Failure> {
    match query {
        VersionQuery::File(path) => {
            let path = Path::new(path);
            let mut bytes = Vec::new();
            let file = trusted::open(path).map_err(failed("opening", path))?;
            file.take(FILE_MAX).read_to_end(&mut bytes).map_err(failed("reading", path))?;
            let (text, name) = (decode::lossy(&bytes), path.display().to_string());
            let first = text.split(['\r', '\n']).next().unwrap_or_default();
            if decode::is_damaged(first) {
                return Err(HostCode::Files.failure(format!("{name}: save its first line as UTF-8")));
            }
            line(first, &name)
        }
        VersionQuery::Link(link) => {
            let target = link::target(Path::new(link))?
                .ok_or_else(|| HostCode::Files.failure(format!("{link} does not exist")))?;
            let last = Path::new(&target).file_name().map(|n| n.to_string_lossy().into_owned());
            last.ok_or_else(|| {
                HostCode::Files
                    .failure(format!("{link} points to {target}, which has no final path component"))
            })
        }
        VersionQuery::Release(release) => {
            let release = release.clone();
            crate::files::blocking(move || crate::release::installed(&release)).await
        }
        VersionQuery::Command(command) => {
            let job = Job::of_application(command, Vec::new());
            let result = direct::run(&job).await?;
            let what = wording::command(&command.argv);
            if !result.answered_in_time() {
                result.check_exit(&what, &command.success)?;
            }
            line(&result.stdout, &what)
        }
    }
}

fn line(text: &str, what: &str) -> Result<String, Failure> {
    match text.lines().next().map(decode::trimmed) {
        Some(first) if !first.is_empty() => Ok(lockkeeper_core::step::release::version_in(first).to_owned()),
        Some(_) | None => Err(HostCode::Files.failure(format!("the first line of {what} is empty"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_first_line_of_a_file_has_to_be_text() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let query = VersionQuery::File(file.path().display().to_string());
        for saved in [&b"2.0\n\xa9 ACME"[..], b"\xef\xbb\xbf2.0\r\n", b"\xff\xfe2\0.\x000\0\r\0\n\0"] {
            std::fs::write(file.path(), saved).unwrap();
            assert_eq!(version(&query).await.unwrap(), "2.0");
        }
        std::fs::write(file.path(), b"2.0\xdf\n").unwrap();
        assert_eq!(version(&query).await.unwrap_err().code, "LK5301");
    }
}
