//! What Linux and Windows do each in their own way, under one name: rights and names of files, clocks, signals, and who runs
//! this program. The names are those of Unix; each says what it means on Windows.
//!
//! Knows nothing of Lockkeeper. Whatever needs a whole concept of its own on one of them, such as services or process groups,
//! is told apart where it is used.

#[cfg_attr(unix, path = "handle/unix.rs")]
#[cfg_attr(windows, path = "handle/windows.rs")]
pub mod handle;
pub mod process_table;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub use unix::{clock, ffi, fs, process, signal};
#[cfg(windows)]
pub use windows::{clock, ffi, fs, process, signal};

#[cfg(test)]
mod tests {
    use super::{clock, fs};
    use std::fs::{File, OpenOptions};

    #[test]
    fn the_clock_since_boot_goes_on() {
        let (before, began) = (clock::boot_ms(), std::time::Instant::now());
        while began.elapsed().as_millis() < 20 {
            std::thread::yield_now();
        }
        assert!((19..10_000).contains(&(clock::boot_ms() - before)));
        assert!(clock::wall_ms() > 1_600_000_000_000, "milliseconds since 1970");
    }

    #[test]
    fn a_directory_can_be_synced_and_has_room() {
        let directory = tempfile::tempdir().unwrap();
        fs::sync_directory(directory.path()).unwrap();
        let (free, size) = fs::room(directory.path()).unwrap();
        assert!(free > 0 && free <= size, "{free} of {size}");
        assert!(fs::sync_directory(&directory.path().join("none")).is_err());
    }

    #[test]
    fn a_flush_that_windows_refuses_fails_on_linux_too() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("f");
        for flush in [fs::sync_all, fs::sync_data] {
            flush(&File::create(&path).unwrap()).unwrap();
            flush(&OpenOptions::new().append(true).open(&path).unwrap()).unwrap();
            for read_only in [&path, directory.path()] {
                assert!(File::open(read_only).and_then(|file| flush(&file)).is_err());
            }
        }
    }

    #[test]
    #[cfg(unix)]
    fn a_file_system_that_cannot_flush_directories_is_accepted() {
        assert!(File::open("/proc").unwrap().sync_all().is_err());
        fs::sync_directory("/proc".as_ref()).unwrap();
    }

    #[test]
    fn a_private_file_is_private() {
        use fs::{OpenOptionsExt as _, PermissionsExt as _};
        let directory = tempfile::tempdir().unwrap();
        let file =
            OpenOptions::new().write(true).create_new(true).mode(0o600).open(directory.path().join("f"));
        assert_eq!(file.unwrap().metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}
