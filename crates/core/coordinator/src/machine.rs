//! The local machine's hardware, limits and resource usage. Values that can't be read are `None`.

mod budget;
mod cgroup;
mod contention;
mod cpu_ticks;
mod environment;
mod kernel;
mod lock;
mod memory;
mod processes;
mod quota;
mod resources;
mod stall_monitor;
mod usage;

pub use budget::{SPARE_DESCRIPTORS, cores, max_parallel_runs, set_jobs};
pub use contention::ContentionDetector;
pub use environment::{environment, machine_cores};
pub(crate) use kernel::descriptor_limit;
pub use kernel::{ignores_hangups, raise_descriptor_limit, thread_cpu_time};
pub use lock::Lock;
pub use processes::{ProcessMeter, processes_in};
pub use quota::usable_cores;
pub use resources::Resources;
pub use stall_monitor::StallMonitor;
pub use usage::{UsageMeter, UsageSampler, busy_fraction};
