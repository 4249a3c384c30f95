//! What a directory is called by processes that see other mounts, such as those in a container.
//!
//! Reads what `/proc` says of mounts. Knows nothing about links: a directory is given without any.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// The mounts that one process sees, in their order.
pub(super) struct Mounts(Vec<Mount>);

struct Mount {
    /// The file system's number.
    device: String,
    /// Which directory of it is mounted.
    root: PathBuf,
    point: PathBuf,
}

/// A directory whatever it is called: its file system, and where it is in that.
pub(super) struct Place {
    device: String,
    inside: PathBuf,
}

impl Mounts {
    /// Those of a process, by its directory in `/proc`.
    pub(super) fn of(process: &Path) -> io::Result<Self> {
        let bytes = fs::read(process.join("mountinfo"))?;
        Ok(Self::read(&String::from_utf8_lossy(&bytes)))
    }

    fn read(text: &str) -> Self {
        let mounts = crate::mountinfo::parse(text).map(|mount| Mount {
            device: mount.majmin,
            root: mount.root.into(),
            point: mount.mount_point,
        });
        Self(mounts.collect())
    }

    /// Which directory is meant by a name; none in a `chroot`, where its mount may not be seen.
    pub(super) fn place(&self, directory: &Path) -> Option<Place> {
        let over = self.0.iter().filter(|mount| directory.starts_with(&mount.point));
        // The nearest; of two at one point the later one is seen.
        let mount = over.max_by_key(|mount| mount.point.as_os_str().len())?;
        let rest = directory.strip_prefix(&mount.point).ok()?;
        Some(Place { device: mount.device.clone(), inside: mount.root.join(rest) })
    }

    /// Where something is mounted in a directory, or over it.
    pub(super) fn below(&self, directory: &Path) -> Option<&Path> {
        self.0.iter().map(|mount| mount.point.as_path()).find(|point| point.starts_with(directory))
    }

    /// All names of a directory, and of the parts of it that are mounted by themselves.
    pub(super) fn names(&self, place: &Place) -> Vec<PathBuf> {
        let same = self.0.iter().filter(|mount| mount.device == place.device);
        let name = |mount: &Mount| match place.inside.strip_prefix(&mount.root) {
            Ok(rest) => Some(mount.point.join(rest)),
            Err(_outside) => mount.root.starts_with(&place.inside).then(|| mount.point.clone()),
        };
        same.filter_map(name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: &str = "28 1 254:0 / / rw,relatime - ext4 /dev/vda rw\n\
                        22 28 0:21 / /proc rw - proc proc rw\n\
                        40 28 254:16 / /srv rw - ext4 /dev/vdb rw\n";

    fn names(mounts: &str, directory: &str) -> Vec<PathBuf> {
        let place = Mounts::read(HOST).place(Path::new(directory)).unwrap();
        Mounts::read(mounts).names(&place)
    }

    #[test]
    fn a_container_has_another_name_for_a_directory_or_none() {
        assert_eq!(names(HOST, "/srv/app/data"), [Path::new("/srv/app/data")]);
        let container = "67 47 0:50 / / rw - overlay overlay rw\n\
                         68 67 254:16 /app /var/my\\040app rw - ext4 /dev/vdb rw\n\
                         69 67 254:16 /app/data/deep/er /cache rw - ext4 /dev/vdb rw\n\
                         70 67 254:16 /other /srv/app/data rw - ext4 /dev/vdb rw\n";
        let wanted = [Path::new("/var/my app/data"), Path::new("/cache")];
        assert_eq!(names(container, "/srv/app/data"), wanted);
        assert!(names(container, "/opt/app").is_empty(), "on another disk");
        assert!(Mounts::read("").place(Path::new("/srv")).is_none());
    }
}
