//! Properties, limits and usage of the machine. Unavailable values are `None` or 0.

mod contention;
mod environment;
mod kernel;
mod lock;
mod proc;
mod pulse;
mod quota;
mod resources;
mod room;
mod usage;

pub use contention::Contention;
pub use environment::environment;
pub(crate) use kernel::descriptor_limit;
pub use kernel::{raise_descriptor_limit, thread_cpu_time};
pub use lock::Lock;
pub use proc::interface_counters;
pub use pulse::Pulse;
pub use quota::usable_cores;
pub use resources::Resources;
pub use room::{MEMORY_SHARE, SPARE_DESCRIPTORS, cores, room_for, set_jobs};
pub use usage::{Gauge, UsageMeter, busy_share};
