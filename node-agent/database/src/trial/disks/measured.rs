//! The disks of a server on another host that reports their free space.

use super::{UNANSWERED_MAX, floor};
use crate::Answer;
use async_trait::async_trait;
use lockkeeper_core::plan::trial::size;
use std::time::Duration;

/// Least and most time between two measurements. Within that, a disk that takes a byte a nanosecond cannot pass its floor.
const MEASURE_AFTER: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(5));

/// The file system of one of the server's directories, in bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    pub mount: String,
    pub free: u64,
    pub size: u64,
    /// What a copy puts into that directory.
    pub needed: u64,
}

/// A session that measures the same directories each time, in the same order.
#[async_trait]
pub trait Meter: Send + Sync {
    async fn volumes(&self) -> Answer<Vec<Volume>>;
}

/// A meter that works, and its first reading.
pub struct Measured {
    server: String,
    first: Vec<Volume>,
    meter: Box<dyn Meter>,
}

impl Measured {
    /// None if the server does not report its disks to this login.
    pub async fn by(meter: impl Meter + 'static, server: String) -> Option<Self> {
        let first = meter.volumes().await;
        let first = first
            .inspect_err(|refusal| tracing::debug!(%refusal, "cannot measure the server's disks"))
            .ok()?;
        Some(Self { server, first, meter: Box::new(meter) })
    }

    /// Free space and size of each disk, as first measured.
    pub(super) fn disks(&self) -> impl Iterator<Item = (u64, u64)> {
        self.first.iter().filter(|volume| volume.needed > 0).map(|volume| (volume.free, volume.size))
    }

    /// Why a copy does not fit. `reserve` says what must stay free of a disk with this free space and size.
    pub fn too_small(&self, reserve: fn((u64, u64)) -> u64) -> Option<String> {
        self.first.iter().find_map(|volume| {
            let sharing = self.first.iter().filter(|other| other.mount == volume.mount);
            let needed = sharing.map(|other| other.needed).fold(0, u64::saturating_add);
            let usable = volume.free.saturating_sub(reserve((volume.free, volume.size)));
            (needed > usable).then(|| {
                let [needed, usable, free] = [needed, usable, volume.free].map(size);
                let place = format!("{} on {}", volume.mount, self.server);
                format!("a copy needs about {needed}, but may take only {usable} of the {free} that are free at {place}")
            })
        })
    }

    /// Returns the reason when a disk is nearly full, or can no longer be measured.
    pub(super) async fn filled(&self) -> String {
        let mut unanswered = 0;
        loop {
            let mut pause = MEASURE_AFTER.1;
            match self.meter.volumes().await {
                Ok(volumes) => {
                    unanswered = 0;
                    for (now, first) in volumes.iter().zip(&self.first) {
                        let Some(left) = now.free.checked_sub(floor((first.free, first.size))) else {
                            return format!(
                                "only {} were left at {} on {}",
                                size(now.free),
                                now.mount,
                                self.server
                            );
                        };
                        pause = pause.min(Duration::from_nanos(left));
                    }
                }
                Err(_) if unanswered + 1 < UNANSWERED_MAX => {
                    (unanswered, pause) = (unanswered + 1, super::ASK_AFTER.0)
                }
                Err(refusal) => {
                    return format!("{} no longer reports its free disk space: {refusal}", self.server);
                }
            }
            tokio::time::sleep(pause.max(MEASURE_AFTER.0)).await;
        }
    }
}
