"""nfs_export.py DIRECTORY MOUNT [ID]: shows a directory as an NFS export with root_squash does.

Only the server decides about access. It acts as the caller's user and group, and as nobody for root. With ID it acts as that
user and group for everybody, as with all_squash, anonuid and anongid. Needs python3-fusepy.
"""

import ctypes
import errno
import os
import sys

import fusepy

NOBODY = 65534
EVERYBODY = int(sys.argv[3]) if sys.argv[3:] else None
LIBC = ctypes.CDLL(None)


class Export(fusepy.Operations):
    use_ns = True

    def __init__(self, directory):
        # Callers need no access to the directories above it.
        self.directory = f"/proc/self/fd/{os.open(directory, os.O_RDONLY)}"

    def __call__(self, operation, path, *arguments):
        uid, gid, _ = fusepy.fuse_get_context()
        LIBC.setfsgid(EVERYBODY or gid or NOBODY)
        LIBC.setfsuid(EVERYBODY or uid or NOBODY)
        return super().__call__(operation, self.directory + (path or ""), *arguments)

    def getattr(self, path, handle=None):
        status = os.fstat(handle) if handle else os.lstat(path)
        times = {f"st_{field}": getattr(status, f"st_{field}_ns") for field in ["atime", "mtime", "ctime"]}
        return {f"st_{field}": getattr(status, f"st_{field}") for field in ["ino", "mode", "nlink", "uid", "gid", "size"]} | times

    def statfs(self, path):
        status = os.statvfs(self.directory)
        return {f"f_{field}": getattr(status, f"f_{field}") for field in ["bsize", "frsize", "blocks", "bfree", "bavail", "files", "ffree"]}

    def access(self, path, wanted):
        if not os.access(path, wanted, effective_ids=True):
            raise fusepy.FuseOSError(errno.EACCES)

    def readdir(self, path, _handle):
        return [(entry.name, {"st_ino": entry.inode()}, 0) for entry in os.scandir(path)]

    def create(self, path, mode):
        return os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, mode)

    def read(self, _path, length, offset, handle):
        return os.pread(handle, length, offset)

    def write(self, _path, data, offset, handle):
        return os.pwrite(handle, data, offset)

    def truncate(self, path, length, handle=None):
        os.truncate(handle or path, length)

    def release(self, _path, handle):
        os.close(handle)

    def rename(self, path, new):
        os.rename(path, self.directory + new)

    def utimens(self, path, times):
        os.utime(path, ns=times)

    open, mkdir, rmdir, unlink, chmod, chown = map(staticmethod, [os.open, os.mkdir, os.rmdir, os.unlink, os.chmod, os.chown])


os.setgroups([])
os.umask(0)
fusepy.FUSE(Export(sys.argv[1]), sys.argv[2], nothreads=True, allow_other=True, use_ino=True, entry_timeout=0, attr_timeout=0)
