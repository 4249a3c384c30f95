//! The same names, and what they mean on Windows.

/// Clocks in milliseconds.
pub mod clock {
    use std::{
        sync::OnceLock,
        time::{Instant, SystemTime},
    };

    /// The time in which the machine slept is not told apart here.
    pub fn awake_ms() -> u64 {
        boot_ms()
    }

    /// Since the machine was started. Goes on while it sleeps, and no person sets it.
    pub fn boot_ms() -> u64 {
        /// What the system tells in seconds, and since when this program counts on by itself.
        static BEGAN: OnceLock<(u64, Instant)> = OnceLock::new();
        let (uptime, began) =
            BEGAN.get_or_init(|| (sysinfo::System::uptime().unwrap_or_default(), Instant::now()));
        let since = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        uptime.saturating_mul(1000).saturating_add(since)
    }

    /// Since 1970.
    pub fn wall_ms() -> u64 {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
    }
}

/// Names as bytes.
pub mod ffi {
    use std::ffi::OsStr;
    use winsafe::{MultiByteToWideChar, co};

    /// Decodes what a program printed. Console tools use the OEM code page and newer ones UTF-8; a script's output may mix both.
    pub fn decode_output(bytes: &[u8]) -> String {
        let oem = |line| match MultiByteToWideChar(co::CP::OEMCP, co::MBC::NoValue, line) {
            Ok(wide) => String::from_utf16_lossy(&wide),
            Err(_) => String::from_utf8_lossy(line).into_owned(),
        };
        let lines = bytes.split_inclusive(|byte| *byte == b'\n');
        lines.map(|line| str::from_utf8(line).map_or_else(|_| oem(line), str::to_owned)).collect()
    }

    pub trait OsStrExt {
        /// UTF-8, but for names that are no text.
        fn as_bytes(&self) -> &[u8];
    }

    impl OsStrExt for OsStr {
        fn as_bytes(&self) -> &[u8] {
            self.as_encoded_bytes()
        }
    }
}

/// Files: rights, owners, links, names that survive a crash. Rights come from the directory that a file is in, so modes are
/// not written; what is read back is the mode that a private file or directory has on Linux.
pub mod fs {
    use std::{
        fs::{DirBuilder, File, Metadata, OpenOptions, Permissions},
        io,
        os::windows::fs::{FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _},
        path::{Component, Path, PathBuf, Prefix},
        process::Command,
        time::{Duration, Instant},
    };

    pub trait DirBuilderExt {
        /// Not written.
        fn mode(&mut self, mode: u32) -> &mut Self;
    }

    impl DirBuilderExt for DirBuilder {
        fn mode(&mut self, _mode: u32) -> &mut Self {
            self
        }
    }

    pub trait OpenOptionsExt {
        /// Not written.
        fn mode(&mut self, mode: u32) -> &mut Self;
    }

    impl OpenOptionsExt for OpenOptions {
        fn mode(&mut self, _mode: u32) -> &mut Self {
            self
        }
    }

    pub trait PermissionsExt {
        /// That of a private one.
        fn mode(&self) -> u32;
    }

    impl PermissionsExt for Permissions {
        fn mode(&self) -> u32 {
            0o600
        }
    }

    /// Not written.
    pub fn set_mode(_path: &Path, _mode: u32) -> io::Result<()> {
        Ok(())
    }

    /// Which file it is, whose, and when it was changed.
    pub trait MetadataExt {
        /// One volume is like another.
        fn dev(&self) -> u64;
        /// The moment in which it was made, in steps of 100 ns.
        fn ino(&self) -> u64;
        /// The system: owners are not kept.
        fn uid(&self) -> u32;
        /// The system: owners are not kept.
        fn gid(&self) -> u32;
        /// That of a private file.
        fn mode(&self) -> u32;
        /// When it was written, in seconds since 1970. Unlike on Linux a program may set this.
        fn ctime(&self) -> i64;
        /// The rest of that, in nanoseconds.
        fn ctime_nsec(&self) -> i64;
    }

    /// Steps of 100 ns from 1601, where Windows begins to count, to 1970.
    const TO_1970: u64 = 116_444_736_000_000_000;
    const PER_SECOND: u64 = 10_000_000;

    impl MetadataExt for Metadata {
        fn dev(&self) -> u64 {
            0
        }

        fn ino(&self) -> u64 {
            self.creation_time()
        }

        fn uid(&self) -> u32 {
            0
        }

        fn gid(&self) -> u32 {
            0
        }

        fn mode(&self) -> u32 {
            if self.is_dir() { 0o700 } else { 0o600 }
        }

        fn ctime(&self) -> i64 {
            i64::try_from(self.last_write_time().saturating_sub(TO_1970) / PER_SECOND).unwrap_or(i64::MAX)
        }

        fn ctime_nsec(&self) -> i64 {
            i64::try_from(self.last_write_time() % PER_SECOND * 100).unwrap_or_default()
        }
    }

    /// Its volume and its number there, which it keeps under another name. [`MetadataExt::ino`] does not do for that: a new file
    /// inherits the moment from one that had its name seconds ago.
    pub fn file_id(path: &Path) -> io::Result<(u64, u64)> {
        let told = winapi_util::file::information(winapi_util::Handle::from_path_any(path)?)?;
        Ok((told.volume_serial_number(), told.file_index()))
    }

    /// Owners are not kept.
    pub fn lchown(_path: &Path, _user: Option<u32>, _group: Option<u32>) -> io::Result<()> {
        Ok(())
    }

    /// A link to a directory is a junction, which needs no right of its own; it holds a whole path.
    pub fn symlink(original: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
        let (original, link) = (original.as_ref(), link.as_ref());
        let target: PathBuf = link.parent().unwrap_or(Path::new(".")).join(original);
        if target.is_dir() && (is_on_share(&target) || is_on_share(link)) {
            // Junctions work only between local volumes.
            std::os::windows::fs::symlink_dir(original, link)
        } else if target.is_dir() {
            junction::create(target, link)
        } else {
            std::os::windows::fs::symlink_file(original, link)
        }
    }

    fn is_on_share(path: &Path) -> bool {
        matches!(path.components().next(), Some(Component::Prefix(prefix))
            if matches!(prefix.kind(), Prefix::UNC(..) | Prefix::VerbatimUNC(..)))
    }

    /// Renames a file or directory. Windows refuses that while a virus scanner or indexer has it open, so it is retried for a while.
    pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        /// `ERROR_ACCESS_DENIED` and `ERROR_SHARING_VIOLATION`.
        const IN_USE: [i32; 2] = [5, 32];
        const RETRY_FOR: Duration = Duration::from_secs(5);
        let began = Instant::now();
        loop {
            match std::fs::rename(&from, &to) {
                Err(error) if has_code(&error, &IN_USE) && began.elapsed() < RETRY_FOR => {
                    #[expect(clippy::disallowed_methods, reason = "nothing signals that a file was closed")]
                    std::thread::sleep(Duration::from_millis(50));
                }
                renamed => return renamed,
            }
        }
    }

    fn has_code(error: &io::Error, codes: &[i32]) -> bool {
        error.raw_os_error().is_some_and(|code| codes.contains(&code))
    }

    /// Flushes the content and metadata of a file that is open for writing.
    pub fn sync_all(file: &File) -> io::Result<()> {
        file.sync_all()
    }

    /// Flushes the content of a file that is open for writing.
    pub fn sync_data(file: &File) -> io::Result<()> {
        file.sync_data()
    }

    /// Whether somebody serves this named pipe. Looking for it takes one of its instances for a moment.
    pub fn is_served(pipe: &Path) -> bool {
        /// All of them are taken for a moment.
        const BUSY: i32 = 231;
        match File::options().read(true).write(true).open(pipe) {
            Ok(_) => true,
            Err(error) => error.raw_os_error() == Some(BUSY),
        }
    }

    /// Rights come from the directory that a copy is in.
    pub fn copy_rights(_original: &Path, _copy: &Path) -> io::Result<()> {
        Ok(())
    }

    /// Makes a file's content durable.
    pub fn sync_file(path: &Path) -> io::Result<()> {
        // Only who may write a file may have it written.
        File::options().write(true).open(path)?.sync_all()
    }

    /// Makes the names in a directory durable.
    pub fn sync_directory(directory: &Path) -> io::Result<()> {
        /// Without it Windows opens no directory.
        const BACKUP_SEMANTICS: u32 = 0x0200_0000;
        /// `ERROR_INVALID_FUNCTION` and `ERROR_NOT_SUPPORTED`: SMB cannot flush a directory.
        const UNSUPPORTED: [i32; 2] = [1, 50];
        let mut options = File::options();
        options.write(true).custom_flags(BACKUP_SEMANTICS);
        match options.open(directory)?.sync_all() {
            Err(error) if has_code(&error, &UNSUPPORTED) => Ok(()),
            flushed => flushed,
        }
    }

    /// Bytes that are free below a path, and the size of its volume or share.
    pub fn room(path: &Path) -> io::Result<(u64, u64)> {
        let path = std::path::absolute(path)?;
        let directory = if path.metadata()?.is_dir() { &path } else { path.parent().unwrap_or(&path) };
        // A UNC name must end with a backslash.
        let name = format!("{}\\", directory.to_string_lossy().trim_end_matches('\\'));
        let (mut free, mut size) = (0, 0);
        winsafe::GetDiskFreeSpaceEx(Some(&name), Some(&mut free), Some(&mut size), None)
            .map_err(|error| io::Error::from_raw_os_error(error.raw().cast_signed()))?;
        Ok((free, size))
    }

    /// Puts a link in the place of another one. For a moment there is none: Windows replaces no directory.
    pub fn replace_link(made: &Path, link: &Path) -> io::Result<()> {
        match remove_link(link) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => rename(made, link),
        }
    }

    /// Removes a link, and not what it leads to.
    pub fn remove_link(link: &Path) -> io::Result<()> {
        // A junction whose target is gone is still removed as a directory.
        if link.is_dir() || link.symlink_metadata()?.file_type().is_symlink_dir() {
            std::fs::remove_dir(link)
        } else {
            std::fs::remove_file(link)
        }
    }

    /// Takes a directory of this program's from everybody but the system, administrators and its owner.
    pub fn keep_private(directory: &Path) -> io::Result<()> {
        /// By their numbers, since Windows translates their names.
        const ALLOWED: [&str; 3] = ["*S-1-5-18:(OI)(CI)F", "*S-1-5-32-544:(OI)(CI)F", "*S-1-3-4:(OI)(CI)F"];
        let mut tool = Command::new("icacls.exe");
        tool.arg(directory).args(["/inheritance:r", "/grant:r"]).args(ALLOWED);
        let ended = tool.output()?;
        if ended.status.success() {
            return Ok(());
        }
        let output = super::ffi::decode_output(&ended.stderr);
        Err(io::Error::other(format!("icacls.exe ended with {}: {}", ended.status, output.trim())))
    }
}

pub mod process {
    use std::{io, process::ExitStatus};
    use uuid::Uuid;
    use windows_registry::LOCAL_MACHINE;

    pub trait ExitStatusExt {
        /// Nobody is ended by a signal.
        fn signal(&self) -> Option<i32>;
    }

    impl ExitStatusExt for ExitStatus {
        fn signal(&self) -> Option<i32> {
            None
        }
    }

    /// Names one boot of this machine; different after every start. It is in a key of the registry that ends with Windows.
    pub fn boot_id() -> io::Result<String> {
        const KEY: &str = r"SOFTWARE\Lockkeeper\Boot";
        const VALUE: &str = "Id";
        let told = LOCAL_MACHINE.open(KEY).and_then(|key| key.get_string(VALUE));
        if let Ok(id) = told {
            return Ok(id);
        }
        let id = Uuid::now_v7().to_string();
        let made = LOCAL_MACHINE.options().read().write().create().volatile().open(KEY);
        made.and_then(|key| key.set_string(VALUE, &id)).map_err(io::Error::other)?;
        Ok(id)
    }

    /// There are no numbers of users; files show the same one.
    pub fn user() -> u32 {
        0
    }

    /// See [`user`].
    pub fn real_user() -> u32 {
        0
    }

    /// Who started it, for people.
    pub fn user_name() -> String {
        let of = |name| std::env::var(name).unwrap_or_default();
        let (domain, user) = (of("USERDOMAIN"), of("USERNAME"));
        if domain.is_empty() { user } else { format!("{domain}\\{user}") }
    }

    /// An agent is a service of the system.
    pub fn is_root() -> bool {
        true
    }
}

/// What Windows tells a program to do, as the signals that Linux sends.
pub mod signal {
    use std::{io, sync::LazyLock};
    use tokio::{
        signal::windows::{self, CtrlBreak, CtrlC, CtrlClose, CtrlShutdown},
        sync::watch,
    };

    /// That the service manager wants this program to end.
    static STOP: LazyLock<watch::Sender<bool>> = LazyLock::new(|| watch::Sender::new(false));

    /// Hands on the service manager's word.
    pub fn stop() {
        STOP.send_replace(true);
    }

    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub struct SignalKind {
        terminates: bool,
    }

    impl SignalKind {
        /// The service manager stops it, its window is closed, or Windows shuts down.
        pub const fn terminate() -> Self {
            Self { terminates: true }
        }

        /// Its window is closed, which [`SignalKind::terminate`] includes.
        pub const fn hangup() -> Self {
            Self::terminate()
        }

        /// Ctrl-C or Ctrl-Break.
        pub const fn interrupt() -> Self {
            Self { terminates: false }
        }
    }

    #[derive(Debug)]
    pub enum Signal {
        Terminate(CtrlClose, CtrlShutdown, watch::Receiver<bool>),
        Interrupt(CtrlC, CtrlBreak),
    }

    pub fn signal(kind: SignalKind) -> io::Result<Signal> {
        Ok(if kind.terminates {
            Signal::Terminate(windows::ctrl_close()?, windows::ctrl_shutdown()?, STOP.subscribe())
        } else {
            Signal::Interrupt(windows::ctrl_c()?, windows::ctrl_break()?)
        })
    }

    impl Signal {
        pub async fn recv(&mut self) -> Option<()> {
            match self {
                Signal::Terminate(closed, lockout, stop) => tokio::select! {
                    told = closed.recv() => told,
                    told = lockout.recv() => told,
                    told = stop.wait_for(|stop| *stop) => told.ok().map(drop),
                },
                Signal::Interrupt(interrupted, broken) => tokio::select! {
                    told = interrupted.recv() => told,
                    told = broken.recv() => told,
                },
            }
        }
    }
}
