//! The share of this machine that runs may use.

use std::{sync::OnceLock, thread};

use super::Resources;

/// File descriptors for everything except nodes: standard streams, runtimes and files.
pub const SPARE_DESCRIPTORS: u64 = 64;

/// The usable share of the available memory. The rest is a reserve, because the need is an estimate.
pub const MEMORY_FRACTION: f64 = 0.9;

/// The number of simulations at the same time, if the user chose it.
static JOBS: OnceLock<usize> = OnceLock::new();

/// Sets the number of simulations at the same time for the whole process. Only the first call has an effect.
pub fn set_jobs(jobs: usize) {
    JOBS.get_or_init(|| jobs.max(1));
}

/// The number of simulations that can run at the same time if each needs this memory, at least 1.
pub fn max_parallel_runs(memory_bytes: f64) -> usize {
    if let Some(&jobs) = JOBS.get() {
        return jobs;
    }
    let usable = Resources::current().memory_available_bytes.unwrap_or(u64::MAX) as f64 * MEMORY_FRACTION;
    cores().min((usable / memory_bytes) as usize).max(1)
}

/// The number of cores that this process may use.
pub fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}
