//! Which directory a path leads to on one host.

use serde::{Deserialize, Serialize};

/// File systems that only one kernel mounts at a time.
const LOCAL: [&str; 9] = ["ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "tmpfs", "overlay"];

/// A directory, or the nearest one above it if it does not exist yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryFacts {
    /// The path of the one that exists.
    pub path: String,
    /// The type of its file system, as the kernel names it.
    pub file_system: String,
    /// The kernel's boot id, which containers share. None in a container that is shown one of its own.
    pub kernel: Option<String>,
    /// Its device number there.
    pub device: u64,
    /// Its inode number, which NFS passes on from its server.
    pub inode: u64,
}

impl DirectoryFacts {
    /// Whether no other host can mount a file system of this type.
    pub fn is_local(file_system: &str) -> bool {
        LOCAL.contains(&file_system)
    }

    /// Whether it is certain that another host's is another directory. Of other file systems nothing is known.
    pub fn differs_from(&self, other: &Self) -> bool {
        let is_local = |one: &Self| Self::is_local(&one.file_system);
        let is_known = |one: &Self| is_local(one) || matches!(one.file_system.as_str(), "nfs" | "nfs4");
        let other_kernel = self.kernel.as_ref().zip(other.kernel.as_ref()).is_some_and(|(a, b)| a != b);
        let elsewhere = is_local(self) && is_local(other) && (other_kernel || self.device != other.device);
        elsewhere || (is_known(self) && is_known(other) && self.inode != other.inode)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_differ_only_where_that_is_certain() {
        let on = |file_system: &str, kernel: &str, inode| DirectoryFacts {
            path: "/srv".into(),
            file_system: file_system.into(),
            kernel: Some(kernel.to_owned()).filter(|id| !id.is_empty()),
            device: 1,
            inode,
        };
        for (case, other, differs) in [
            ("a clone of the machine", on("ext4", "b", 7), true),
            ("a container with the same mount", on("ext4", "a", 7), false),
            ("the same with a boot id of its own", on("ext4", "", 7), false),
            ("a container with a directory of its own", on("ext4", "a", 8), true),
            ("a client of its export", on("nfs4", "b", 7), false),
            ("a client of another export", on("nfs4", "b", 8), true),
            ("a file system that makes its numbers up", on("cifs", "b", 8), false),
        ] {
            assert_eq!(on("ext4", "a", 7).differs_from(&other), differs, "{case}");
        }
    }
}
