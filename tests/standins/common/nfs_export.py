"""nfs_export.py DIRECTORY MOUNT: shows a directory read-only, as an NFS export with root_squash does.

Only the server decides about access. It acts as the caller's user and group, and as nobody for root. Needs python3-fusepy.
"""

import ctypes
import errno
import os
import sys

import fusepy

NOBODY = 65534
LIBC = ctypes.CDLL(None)


class Export(fusepy.Operations):
    def __init__(self, directory):
        self.directory = directory

    def __call__(self, operation, path, *arguments):
        uid, gid, _ = fusepy.fuse_get_context()
        LIBC.setfsgid(gid or NOBODY)
        LIBC.setfsuid(uid or NOBODY)
        return super().__call__(operation, self.directory + path, *arguments)

    def getattr(self, path, _handle=None):
        status = os.lstat(path)
        return {f"st_{field}": getattr(status, f"st_{field}") for field in ["mode", "nlink", "uid", "gid", "size", "mtime"]}

    def access(self, path, wanted):
        if not os.access(path, wanted, effective_ids=True):
            raise fusepy.FuseOSError(errno.EACCES)

    def readdir(self, path, _handle):
        return os.listdir(path)

    def read(self, path, length, offset, _handle):
        with open(path, "rb") as file:
            return os.pread(file.fileno(), length, offset)


os.setgroups([])
fusepy.FUSE(Export(sys.argv[1]), sys.argv[2], nothreads=True, allow_other=True, entry_timeout=0, attr_timeout=0)
