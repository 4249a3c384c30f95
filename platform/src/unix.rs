//! The system's own words.

/// Clocks in milliseconds.
pub mod clock {
    use rustix::time::{ClockId, clock_gettime};

    fn read(clock: ClockId) -> u64 {
        let now = clock_gettime(clock);
        // A wall clock before 1970 reads as 1970; the boot clock is never negative.
        let seconds = u64::try_from(now.tv_sec).unwrap_or(0);
        let nanos = u64::try_from(now.tv_nsec).unwrap_or(0);
        seconds.saturating_mul(1000).saturating_add(nanos / 1_000_000)
    }

    /// Since the machine was started. Goes on while it sleeps, and no person sets it.
    pub fn boot_ms() -> u64 {
        read(ClockId::Boottime)
    }

    /// The same without the time in which it slept.
    pub fn awake_ms() -> u64 {
        read(ClockId::Monotonic)
    }

    /// Since 1970.
    pub fn wall_ms() -> u64 {
        read(ClockId::Realtime)
    }
}

/// Names as bytes.
pub mod ffi {
    pub use std::os::unix::ffi::OsStrExt;

    /// Decodes what a program printed.
    pub fn decode_output(bytes: &[u8]) -> String {
        String::from_utf8_lossy(bytes).into_owned()
    }
}

/// Files: rights, owners, links, names that survive a crash.
pub mod fs {
    use rustix::fs::{OFlags, XattrFlags, fcntl_getfl, getxattr, setxattr};
    use std::{fs::File, io, path::Path};

    pub use std::fs::rename;
    pub use std::os::unix::fs::{
        DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, lchown, symlink,
    };

    pub fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
        std::fs::set_permissions(path, PermissionsExt::from_mode(mode))
    }

    /// Whether there is a socket at this place.
    pub fn is_served(socket: &Path) -> bool {
        socket.exists()
    }

    /// Flushes the content and metadata of a file that is open for writing.
    pub fn sync_all(file: &File) -> io::Result<()> {
        writable(file)?.sync_all()
    }

    /// Flushes the content of a file that is open for writing.
    pub fn sync_data(file: &File) -> io::Result<()> {
        writable(file)?.sync_data()
    }

    /// Windows cannot flush a read-only handle. Refusing it here too lets tests on Linux find the mistake.
    fn writable(file: &File) -> io::Result<&File> {
        if fcntl_getfl(file)?.intersects(OFlags::WRONLY | OFlags::RDWR) {
            return Ok(file);
        }
        Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "cannot flush a file that is not open for writing",
        ))
    }

    /// Makes a file's content durable.
    pub fn sync_file(path: &Path) -> io::Result<()> {
        File::open(path)?.sync_all()
    }

    /// Gives a copy the rights of its original that no mode tells: capabilities and access control lists. Follows links.
    pub fn copy_rights(original: &Path, copy: &Path) -> io::Result<()> {
        const NAMES: [&str; 3] =
            ["security.capability", "system.posix_acl_access", "system.posix_acl_default"];
        /// The longest value that Linux keeps for a name, in bytes.
        const VALUE_MAX: usize = 64 * 1024;
        let mut value = vec![0; VALUE_MAX];
        let mut given = Ok(());
        for name in NAMES {
            // File systems that know none of it have none to give.
            let Ok(length) = getxattr(original, name, value.as_mut_slice()) else { continue };
            let value = value.get(..length).unwrap_or_default();
            let this = setxattr(copy, name, value, XattrFlags::empty());
            given = given.and(this.map_err(|error| io::Error::other(format!("{name}: {error}"))));
        }
        given
    }

    /// Makes the names in a directory durable.
    pub fn sync_directory(directory: &Path) -> io::Result<()> {
        match File::open(directory)?.sync_all() {
            // EINVAL: the file system has no such operation, as with some network mounts.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            flushed => flushed,
        }
    }

    /// Bytes that this program may still write below a path, and the size of its file system.
    pub fn room(path: &Path) -> io::Result<(u64, u64)> {
        let stat = rustix::fs::statvfs(path)?;
        Ok((stat.f_bavail.saturating_mul(stat.f_frsize), stat.f_blocks.saturating_mul(stat.f_frsize)))
    }

    /// Puts a link in the place of another one, in one step.
    pub fn replace_link(made: &Path, link: &Path) -> io::Result<()> {
        std::fs::rename(made, link)
    }

    /// Its device and its number there, which it keeps under another name.
    pub fn file_id(path: &Path) -> io::Result<(u64, u64)> {
        path.metadata().map(|meta| (meta.dev(), meta.ino()))
    }

    /// Removes a link, and not what it leads to.
    pub fn remove_link(link: &Path) -> io::Result<()> {
        std::fs::remove_file(link)
    }

    /// Takes a directory of this program's from everybody else. Here its mode has done so when it was made.
    pub fn keep_private(_directory: &Path) -> io::Result<()> {
        Ok(())
    }
}

pub mod process {
    use std::io;

    pub use std::os::unix::process::ExitStatusExt;

    /// Names one boot of this machine; different after every start.
    pub fn boot_id() -> io::Result<String> {
        Ok(std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
    }

    /// The number of the user whose rights it has.
    pub fn user() -> u32 {
        rustix::process::geteuid().as_raw()
    }

    /// The number of the user who started it.
    pub fn real_user() -> u32 {
        rustix::process::getuid().as_raw()
    }

    /// Who started it, for people.
    pub fn user_name() -> String {
        format!("uid:{}", real_user())
    }

    /// Whether it may do everything on this machine.
    pub fn is_root() -> bool {
        rustix::process::geteuid().is_root()
    }
}

pub mod signal {
    pub use tokio::signal::unix::{SignalKind, signal};
}
