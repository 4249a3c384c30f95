//! The two clocks an adapter may read. Knows nothing about simulated time: adapters never run in simulation.

use lockkeeper_core::time::BootTime;
use lockkeeper_platform::clock;

/// Wall clock in unix milliseconds, for reports and to tell how old a file is; no order of steps rests on it.
pub fn wall_ms() -> u64 {
    clock::wall_ms()
}

/// The boot clock, which goes on while the machine sleeps, so that a pause shows.
pub fn boot() -> BootTime {
    BootTime(clock::boot_ms())
}

/// Milliseconds since the boot without those in which the machine slept, as systemd counts.
pub fn awake_ms() -> u64 {
    clock::awake_ms()
}
