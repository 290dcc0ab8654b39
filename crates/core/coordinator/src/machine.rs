//! The local machine's hardware, limits and resource usage. Values that can't be read are `None`.

mod cgroup;
mod contention;
mod environment;
mod kernel;
mod lock;
mod memory;
mod memory_watch;
mod processes;
mod quota;
mod resources;
mod stall_monitor;
mod usage;

use std::{sync::OnceLock, thread};

use rustix::process::{Resource, getrlimit};

pub use contention::ContentionDetector;
pub use environment::{environment, machine_cores};
pub(crate) use kernel::descriptor_limit;
pub use kernel::{ignores_hangups, raise_descriptor_limit, thread_cpu_time};
pub use lock::Lock;
pub use memory_watch::MemoryWatch;
pub use processes::{ProcessMeter, processes_in};
pub use quota::usable_cores;
pub use resources::Resources;
pub use stall_monitor::StallMonitor;
pub use usage::{UsageMeter, UsageSampler, busy_fraction};

/// File descriptors reserved for standard streams, signal handling and files.
pub const SPARE_DESCRIPTORS: u64 = 64;

/// glibc reserves 64 MB for each thread, and a core has up to two. Half of the space is left for data.
const ADDRESS_SPACE_BYTES_PER_CORE: u64 = 256 << 20;

/// The user's override for the number of parallel runs.
static JOBS: OnceLock<usize> = OnceLock::new();

/// Sets the process-wide number of parallel runs. Only the first call has an effect.
pub fn set_jobs(jobs: usize) {
    JOBS.get_or_init(|| jobs.max(1));
}

/// How many runs of `memory_bytes` each can execute in parallel (at least 1), unless overridden by
/// [`set_jobs`].
pub fn max_parallel_runs(memory_bytes: f64) -> usize {
    if let Some(&jobs) = JOBS.get() {
        return jobs;
    }
    let usable = Resources::current().usable_memory_bytes();
    cores().min((usable / memory_bytes) as usize).max(1)
}

/// The number of cores that this process may use without its threads exhausting `ulimit -v`.
pub fn cores() -> usize {
    let affordable = getrlimit(Resource::As).current.unwrap_or(u64::MAX) / ADDRESS_SPACE_BYTES_PER_CORE;
    thread::available_parallelism().map_or(1, usize::from).min(affordable.max(1) as usize)
}
