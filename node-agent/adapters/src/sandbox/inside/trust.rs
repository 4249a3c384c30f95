//! Makes the programs in a sandbox trust the certificate authority of the trial's relay. The host's files stay as they are.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read as _},
    os::unix::fs::{MetadataExt as _, chown},
    path::{Path, PathBuf},
};

/// The authorities that the system trusts: on Debian, on Red Hat and on SUSE.
const SYSTEM: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem"];

/// Where libpq looks by default, below a home directory.
const LIBPQ: &str = ".postgresql/root.crt";

/// No file of authorities is longer.
const FILE_MAX: u64 = 4 << 20;

/// Mounts over each of the `named` and the usual files a copy that also holds `authority`. Runs after the `chroot`, so that no link
/// leads to the host's own files. The copies lie in `dir`, and are no files that the command has written.
pub(super) fn add(dir: &Path, authority: &str, named: &[PathBuf]) -> io::Result<()> {
    let accounts = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let homes = accounts.lines().filter_map(|line| Some(Path::new(line.split(':').nth(5)?).join(LIBPQ)));
    let all = named.iter().cloned().chain(SYSTEM.map(PathBuf::from)).chain(homes);
    let files: BTreeSet<PathBuf> = all.filter_map(|file| file.canonicalize().ok()).collect();
    for (nth, file) in files.iter().enumerate() {
        let Some((found, text)) = certificates(file) else { continue };
        let copy = dir.join(format!("authorities-{nth}"));
        fs::write(&copy, [&text, &b"\n"[..], authority.as_bytes()].concat())?;
        chown(&copy, Some(found.uid()), Some(found.gid()))?;
        fs::set_permissions(&copy, found.permissions())?;
        super::run("mount", &["--bind", &copy.display().to_string(), &file.display().to_string()])?;
    }
    Ok(())
}

/// The file, if it holds certificates and no key.
fn certificates(file: &Path) -> Option<(fs::Metadata, Vec<u8>)> {
    let found =
        fs::metadata(file).ok().filter(|found| found.is_file() && (1..=FILE_MAX).contains(&found.len()))?;
    let mut bytes = Vec::new();
    fs::File::open(file).ok()?.take(FILE_MAX).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let begins = |line: &str| line.trim_start_matches('\u{feff}').trim_end() == "-----BEGIN CERTIFICATE-----";
    (text.lines().any(begins) && !text.contains("PRIVATE KEY-----")).then_some((found, bytes))
}
