//! All that a unit's command prints, in one file as it comes, for `lockkeeper logs`. Secrets are masked before anything is written.

use lockkeeper_platform::{ffi::decode_output, fs::OpenOptionsExt as _};
use regex::bytes::Regex;
use std::{
    fs::{File, OpenOptions},
    io::{Read as _, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
    sync::LazyLock,
};

/// Its name in the unit's directory.
pub const FILE: &str = "output";

/// Bytes that are kept of one stream, besides its tail: the spool shares a disk with the agent's log.
const STREAM_MAX: usize = 32 << 20;

/// A line that is longer is written in parts.
const LINE_MAX: usize = 64 << 10;

/// Passwords that Lockkeeper does not know, in a URL or after their key. One in a URL may contain slashes; only a number that
/// is followed by a path such as `/@scope` is taken for a port.
static PASSWORDS: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(r#"(?i-u)(://[^\s:/@]*:)(?:\d*[^\s\d/][^\s/]*(?:/[^\s"]*)?|\d+/[^\s"]*[^\s"/]|/[^\s"]*|\d+)(@)|((?:password|passwd|;pwd|_pwd|secret|_token|api_?key)["']?[ ]*[=:][ ]*|--password[ ]+)(?:"[^"\n]*"|'[^'\n]*'|[^\s;&]+)"#).ok()
});

/// A text without what looks like a password.
pub fn masked(text: &[u8]) -> String {
    let masked = PASSWORDS.as_ref().map(|passwords| passwords.replace_all(text, b"${1}${3}[redacted]${2}"));
    String::from_utf8_lossy(&masked.unwrap_or_default()).into_owned()
}

/// A program's output as text, without these secrets.
pub(super) fn redacted(output: &[u8], secrets: &[String]) -> String {
    let mask = |text: String, secret: &String| text.replace(secret, "[redacted]");
    // In a line that is decoded by a code page, a secret in UTF-8 would no longer match.
    let at_risk = secrets.iter().filter(|secret| cfg!(windows) && !secret.is_ascii());
    let mut bytes = Vec::with_capacity(output.len());
    for chunk in output.utf8_chunks() {
        bytes.extend_from_slice(at_risk.clone().fold(chunk.valid().to_owned(), mask).as_bytes());
        bytes.extend_from_slice(chunk.invalid());
    }
    secrets.iter().filter(|secret| !secret.is_empty()).fold(decode_output(&bytes), mask)
}

/// One stream of a command on its way into the file. Not `Debug`: it holds secrets.
pub struct Transcript {
    file: Option<File>,
    secrets: Vec<String>,
    /// The line that has not ended yet.
    pending: Vec<u8>,
    written: usize,
    /// The file that the command writes to itself, and how far that is copied.
    source: Option<(PathBuf, u64)>,
}

impl Transcript {
    /// Of `source`, only what is appended from now on belongs to it. A full disk is no reason to fail the command.
    pub fn begin(unit: &Path, secrets: &[String], source: Option<PathBuf>) -> Self {
        let secrets =
            secrets.iter().flat_map(|secret| secret.split(['\n', '\r'])).filter(|line| !line.is_empty());
        Self {
            file: OpenOptions::new().create(true).append(true).mode(0o600).open(unit.join(FILE)).ok(),
            secrets: secrets.map(str::to_owned).collect(),
            pending: Vec::new(),
            written: 0,
            source: source.map(|path| (path.clone(), path.metadata().map_or(0, |found| found.len()))),
        }
    }

    pub fn push(&mut self, more: &[u8]) {
        if self.written >= STREAM_MAX {
            return;
        }
        let ended =
            more.iter().rposition(|byte| matches!(byte, b'\n' | b'\r')).map(|at| self.pending.len() + at + 1);
        self.pending.extend(more);
        if let Some(end) = ended {
            let lines: Vec<u8> = self.pending.drain(..end).collect();
            self.write(&lines);
        } else if self.pending.len() > LINE_MAX {
            // Its end may be the beginning of a secret.
            let mut text = redacted(&self.pending, &self.secrets);
            let longest = self.secrets.iter().map(String::len).max().unwrap_or(0);
            self.pending =
                text.split_off(text.floor_char_boundary(text.len().saturating_sub(longest))).into_bytes();
            self.write(text.as_bytes());
        }
        if self.written >= STREAM_MAX {
            self.write(
                format!(
                    "\n[more than {} MB of output; its last lines follow when the command has ended]\n",
                    STREAM_MAX >> 20
                )
                .as_bytes(),
            );
        }
    }

    /// Takes what the command has added to its own file.
    pub fn follow(&mut self) {
        let Some((path, copied)) = self.source.as_mut().filter(|_| self.written < STREAM_MAX) else { return };
        let mut more = Vec::new();
        let _not_there_yet = crate::trusted::open(path).and_then(|mut file| {
            file.seek(SeekFrom::Start(*copied))?;
            file.take((STREAM_MAX - self.written + LINE_MAX) as u64).read_to_end(&mut more)
        });
        *copied += more.len() as u64;
        self.push(&more);
    }

    /// The command has ended; `tail` are its last lines.
    pub fn end(mut self, tail: &str) {
        self.follow();
        let rest = std::mem::take(&mut self.pending);
        // The tail's first lines are its notice and a part of a line, which may be a part of a secret.
        self.write(if self.written >= STREAM_MAX {
            tail.splitn(3, '\n').nth(2).unwrap_or_default().as_bytes()
        } else {
            &rest
        });
    }

    fn write(&mut self, bytes: &[u8]) {
        let text = masked(redacted(bytes, &self.secrets).as_bytes());
        self.written += bytes.len();
        self.file.take_if(|file| file.write_all(text.as_bytes()).is_err());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(text: &str, chunk: usize) -> String {
        let unit = tempfile::tempdir().unwrap();
        let mut transcript = Transcript::begin(unit.path(), &["s3cr3t".to_owned()], None);
        text.as_bytes().chunks(chunk).for_each(|more| transcript.push(more));
        transcript.end("notice\npart\nlast words");
        std::fs::read_to_string(unit.path().join(FILE)).unwrap()
    }

    #[test]
    fn secrets_are_masked_wherever_the_stream_is_cut() {
        let text =
            "größe s3cr3t\npg://app:p@ss@db/x DB_PASSWORD=abc;y \"password\": \"a b\"\nhttp://db:80/ s3cr3t";
        for chunk in 1..text.len() {
            assert_eq!(
                kept(text, chunk),
                "größe [redacted]\npg://app:[redacted]@db/x DB_PASSWORD=[redacted];y \"password\": [redacted]\nhttp://db:80/ [redacted]"
            );
        }
        assert!(kept(&"s3cr3t".repeat(LINE_MAX), 8191) == "[redacted]".repeat(LINE_MAX));
    }

    #[test]
    fn a_password_in_a_url_may_contain_slashes() {
        for password in ["ab/cd", "/abcd", "abcd/", "12/cd", "1234", "a@b/c@d", "a\"b@c", "a//b+c=="] {
            let text = format!("cannot reach pg://app:{password}@db:5432/shop now");
            assert_eq!(masked(text.as_bytes()), "cannot reach pg://app:[redacted]@db:5432/shop now");
        }
        for text in ["http://npm:4873/@scope/name", r#"{"url":"http://db:80/x","mail":"a@b"}"#] {
            assert_eq!(masked(text.as_bytes()), text);
        }
    }

    #[test]
    fn of_too_much_the_beginning_and_the_end_are_kept() {
        let text = kept(&"0123456\n".repeat(STREAM_MAX / 6), 1 << 16);
        assert!(
            text.starts_with("0123456\n") && text.ends_with("]\nlast words") && text.len() < STREAM_MAX + 200
        );
    }

    #[test]
    fn earlier_lines_of_a_log_are_left_out() {
        let unit = tempfile::tempdir().unwrap();
        let log = unit.path().join("app.log");
        std::fs::write(&log, "old\n").unwrap();
        let transcript = Transcript::begin(unit.path(), &[], Some(log.clone()));
        std::fs::write(&log, "old\nnew").unwrap();
        transcript.end("");
        assert_eq!(std::fs::read_to_string(unit.path().join(FILE)).unwrap(), "new");
    }
}
