//! A disk in memory whose fsync can be made to fail.

use redb::backends::InMemoryBackend;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Clones are the same disk.
#[derive(Debug, Clone, Default)]
pub struct FailingDisk {
    bytes: Arc<InMemoryBackend>,
    failing: Arc<AtomicBool>,
}

impl FailingDisk {
    pub fn fail(&self) {
        self.failing.store(true, Ordering::SeqCst);
    }
}

impl redb::StorageBackend for FailingDisk {
    fn len(&self) -> Result<u64, redb::BackendError> {
        self.bytes.len()
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), redb::BackendError> {
        self.bytes.read(offset, out)
    }
    fn set_len(&self, len: u64) -> Result<(), redb::BackendError> {
        self.bytes.set_len(len)
    }
    fn sync_data(&self) -> Result<(), redb::BackendError> {
        if self.failing.load(Ordering::SeqCst) {
            return Err(io::Error::other("input/output error").into());
        }
        self.bytes.sync_data()
    }
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), redb::BackendError> {
        self.bytes.write(offset, data)
    }
}
