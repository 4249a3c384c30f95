//! Reading and writing the files a person names: bounded reads, whole writes. Knows nothing of their content.

use crate::error::CliError;
use lockkeeper_core::decode;
use lockkeeper_platform::fs::{self as platform, OpenOptionsExt as _};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Write as _},
    path::Path,
};

/// The largest text file that is read: a plan for 1,000 members has some 6 MiB, and the agents take 16 MiB.
pub const TEXT_BYTES_MAX: u64 = 16 << 20;

/// The mode of a file that may hold a secret, or what a command or a database server printed.
pub const PRIVATE: u32 = 0o600;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Existing {
    /// Refuse, unless it holds the very same bytes.
    Keep,
    Replace,
}

/// A whole text file, or stdin for `-`, of at most [`TEXT_BYTES_MAX`].
pub fn read_text(path: &Path) -> Result<String, CliError> {
    read_text_upto(path, TEXT_BYTES_MAX)
}

/// A whole text file, or stdin for `-`, of at most `limit` bytes.
pub fn read_text_upto(path: &Path, limit: u64) -> Result<String, CliError> {
    decode::text(read_bytes(path, limit)?).map_err(|why| CliError::NotText { path: path.to_owned(), why })
}

/// A text that counts to the byte, as a plan does: a byte-order mark stays, so that it can be told.
pub fn read_exact_text(path: &Path) -> Result<String, CliError> {
    let bytes = read_bytes(path, TEXT_BYTES_MAX)?;
    decode::exact_text(bytes).map_err(|why| CliError::NotText { path: path.to_owned(), why })
}

fn read_bytes(path: &Path, limit: u64) -> Result<Vec<u8>, CliError> {
    let fail = |source| CliError::Read { path: path.to_owned(), source };
    let mut bytes = Vec::new();
    if path == Path::new("-") {
        io::stdin().lock().take(limit + 1).read_to_end(&mut bytes).map_err(fail)?;
    } else {
        File::open(path).map_err(fail)?.take(limit + 1).read_to_end(&mut bytes).map_err(fail)?;
    }
    if bytes.len() as u64 > limit {
        return Err(CliError::TooLarge { path: path.to_owned(), limit });
    }
    Ok(bytes)
}

/// Writes a file in one step: beside it, synced, renamed. `mode` as for `chmod`.
pub fn write_text(path: &Path, text: &str, mode: u32, existing: Existing) -> Result<(), CliError> {
    let fail = |source| CliError::Write { path: path.to_owned(), source };
    if existing == Existing::Keep {
        match fs::read(path) {
            Ok(found) if found == text.as_bytes() && mode == PRIVATE => {
                return platform::set_mode(path, mode).map_err(fail);
            }
            Ok(found) if found == text.as_bytes() => return Ok(()),
            Ok(_) => return Err(CliError::Exists { path: path.to_owned() }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(fail(error)),
        }
    }
    let name = path.file_name().ok_or_else(|| fail(io::ErrorKind::InvalidInput.into()))?;
    let mut aside = name.to_owned();
    aside.push(format!(".{}.new", std::process::id()));
    let aside = path.with_file_name(aside);
    let written = (|| {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&aside)?;
        file.write_all(text.as_bytes())?;
        platform::sync_all(&file)?;
        platform::rename(&aside, path)
    })();
    if written.is_err() {
        // The half-made file is ours and of no use; the error below says what went wrong.
        let _ = fs::remove_file(&aside);
    }
    written.map_err(fail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_existing_file_is_kept_unless_it_is_the_same_or_may_be_replaced() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("a.plan");
        write_text(&path, "one", 0o644, Existing::Keep).unwrap();
        write_text(&path, "one", 0o644, Existing::Keep).unwrap();
        let refused = write_text(&path, "two", 0o644, Existing::Keep).unwrap_err();
        assert_eq!(refused.code(), "LK7009");
        assert_eq!(read_text(&path).unwrap(), "one");
        write_text(&path, "two", 0o644, Existing::Replace).unwrap();
        assert_eq!(read_text(&path).unwrap(), "two");
        assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1, "nothing is left beside the file");
    }

    #[cfg(unix)]
    #[test]
    fn a_private_file_does_not_keep_the_mode_of_an_earlier_one() {
        use std::os::unix::fs::MetadataExt as _;
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("report.html");
        for existing in [Existing::Keep, Existing::Replace] {
            fs::write(&path, "rows").unwrap();
            platform::set_mode(&path, 0o644).unwrap();
            write_text(&path, "rows", PRIVATE, existing).unwrap();
            assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600, "{existing:?}");
        }
    }

    #[test]
    fn a_mark_tells_the_encoding_and_any_other_is_named() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("cluster.toml");
        fs::write(&path, "\u{feff}a = 1\n").unwrap();
        assert_eq!(read_text(&path).unwrap(), "a = 1\n");
        assert_eq!(read_exact_text(&path).unwrap(), "\u{feff}a = 1\n");
        for saved in [b"\xff\xfea\0\n\0", b"\xfe\xff\0a\0\n"] {
            fs::write(&path, saved).unwrap();
            assert_eq!(read_text(&path).unwrap(), "a\n");
        }
        for (saved, said) in [(b"a\0b\0".as_slice(), "UTF-16"), (b"a = 1\nb = '\xf6'", "line 2, column 6")] {
            fs::write(&path, saved).unwrap();
            let error = read_text(&path).unwrap_err();
            assert_eq!(error.code(), "LK7030");
            assert!(error.to_string().contains(said) && error.to_string().contains("UTF-8"), "{error}");
        }
    }

    #[test]
    fn a_missing_directory_is_an_error_with_its_path() {
        let error = write_text(Path::new("/nonexistent/a"), "x", 0o600, Existing::Replace).unwrap_err();
        assert_eq!(error.code(), "LK7008");
        assert_eq!(error.to_string(), "cannot write /nonexistent/a");
    }
}
