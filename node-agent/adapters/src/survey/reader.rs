//! Reads the application's files. Its account is not trusted, so its links lead only to what it can read itself. Blocks.

use crate::{exec::launch::Identity, files::squashed::as_account, trusted};
use lockkeeper_core::decode;
use lockkeeper_discover::{Subject, Unknown};
use lockkeeper_platform::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::{
    fs,
    io::{self, ErrorKind, Read as _},
    path::Path,
};

/// Larger files hold no settings.
const BYTES_MAX: u64 = 256 * 1024;

pub(super) struct Reader {
    pub account: Identity,
    /// Whether paths come from a unit, a package or a person. A process or a file of the application could name anything.
    pub trusts_paths: bool,
    pub unknown: Vec<Unknown>,
}

impl Reader {
    /// A dynamic user reaches its own files only inside its unit. The link may change meanwhile, so what is held open counts.
    fn private(&self, path: &Path) -> Option<trusted::Pinned> {
        let is_own =
            |held: &trusted::Pinned| fs::metadata(held).is_ok_and(|found| found.uid() == self.account.uid);
        trusted::target(path)
            .ok()
            .filter(|held| trusted::shown(held).starts_with("/var/lib/private") && is_own(held))
    }

    /// None if nothing is there that the application could use.
    fn reach<T: Send>(&mut self, path: &str, work: impl FnOnce(&Path) -> io::Result<T> + Send) -> Option<T> {
        let place = Path::new(path);
        let done = if self.account.uid == 0 || (self.trusts_paths && trusted::only_root_directs(place)) {
            work(place)
        } else if let Some(held) = self.private(place) {
            work(&held)
        } else {
            as_account(&self.account, || work(place))
        };
        let absent = [
            ErrorKind::NotFound,
            ErrorKind::NotADirectory,
            ErrorKind::PermissionDenied,
            ErrorKind::InvalidFilename,
        ];
        if let Some(error) = done.as_ref().err().filter(|error| !absent.contains(&error.kind())) {
            self.unknown.push(Unknown { subject: Subject::File(path.to_owned()), why: error.to_string() });
        }
        done.ok()
    }

    /// The text of a small text file.
    pub(super) fn text(&mut self, path: &str) -> Option<String> {
        let read = |path: &Path| {
            let mut bytes = Vec::new();
            // The files of /proc have no size.
            let fits = |found: fs::Metadata| found.is_file() && (1..=BYTES_MAX).contains(&found.len());
            if fits(fs::metadata(path)?) {
                let file = fs::File::options().read(true).custom_flags(nix::libc::O_NONBLOCK).open(path)?;
                if fits(file.metadata()?) {
                    file.take(BYTES_MAX).read_to_end(&mut bytes)?;
                }
            }
            Ok(bytes)
        };
        let text = decode::lossy(&self.reach(path, read)?).into_owned();
        (!text.trim_ascii().is_empty() && !text.contains('\0')).then_some(text)
    }

    /// The names in a directory, in order and without the hidden ones.
    pub(super) fn names(&mut self, path: &str) -> Option<Vec<String>> {
        let read = |path: &Path| {
            let all = fs::read_dir(path)?
                .take(10_000)
                .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
            all.collect::<io::Result<std::collections::BTreeSet<_>>>()
        };
        Some(self.reach(path, read)?.into_iter().filter(|name| !name.starts_with('.')).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt as _, lchown, symlink};

    #[test]
    fn a_link_of_the_application_leads_only_to_what_it_can_read() {
        let top = tempfile::tempdir().unwrap();
        let path = |name: &str| top.path().join(name).display().to_string();
        fs::set_permissions(top.path(), fs::Permissions::from_mode(0o755)).unwrap();
        fs::create_dir(path("own")).unwrap();
        for (name, mode) in [("secret", 0o600), ("open", 0o644)] {
            fs::write(path(name), name).unwrap();
            fs::set_permissions(path(name), fs::Permissions::from_mode(mode)).unwrap();
            symlink(path(name), path(&format!("own/{name}"))).unwrap();
        }
        symlink("loop", path("own/loop")).unwrap();
        lchown(path("own"), Some(65534), None).unwrap();
        let account = Identity { uid: 65534, gid: 65534, groups: Vec::new() };
        let mut reader = Reader { account, trusts_paths: true, unknown: Vec::new() };
        let texts = ["secret", "own/open", "own/secret", "missing"].map(|name| reader.text(&path(name)));
        assert_eq!(texts.each_ref().map(Option::as_deref), [Some("secret"), Some("open"), None, None]);
        // Root's process is in a directory that the application cannot enter.
        fs::create_dir_all(path("closed/inner")).unwrap();
        fs::set_permissions(path("closed"), fs::Permissions::from_mode(0o700)).unwrap();
        fs::copy(path("open"), path("closed/inner/open")).unwrap();
        let mut other = std::process::Command::new("cat");
        let mut other =
            other.current_dir(path("closed/inner")).stdin(std::process::Stdio::piped()).spawn().unwrap();
        symlink(format!("/proc/{}/cwd/open", other.id()), path("own/through")).unwrap();
        assert_eq!(reader.text(&path("own/through")), None);
        other.wait().unwrap();
        fs::set_permissions(top.path(), fs::Permissions::from_mode(0o1775)).unwrap();
        lchown(path("open"), Some(65534), None).unwrap();
        assert!(["open", "missing"].iter().all(|name| !trusted::only_root_directs(Path::new(&path(name)))));
        reader.trusts_paths = false;
        assert_eq!((reader.text(&path("secret")), reader.unknown.len()), (None, 0));
        assert_eq!((reader.text(&path("own/loop")), reader.unknown.len()), (None, 1));
    }
}
