//! Limits and clocks of the operating system.

use std::time::Duration;

use rustix::{
    param::clock_ticks_per_second,
    process::{Resource, Rlimit, getrlimit, setrlimit},
    time::{ClockId, clock_gettime},
};

/// The CPU time of this process since its start.
pub(super) fn process_cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

/// The CPU time of the calling thread since its start.
pub fn thread_cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// The resolution of the kernel's counters of CPU time.
pub(super) fn ticks_per_second() -> f64 {
    clock_ticks_per_second() as f64
}

/// The current and the maximum number of file descriptors of this process (soft and hard limit). `u64::MAX`
/// means unlimited. Each real node needs one.
pub(crate) fn descriptor_limit() -> (u64, u64) {
    let limit = getrlimit(Resource::Nofile);
    (limit.current.unwrap_or(u64::MAX), limit.maximum.unwrap_or(u64::MAX))
}

/// Raises the limit of file descriptors to the maximum. If this fails, opening the sockets reports the error.
pub fn raise_descriptor_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// The limits in `/proc/self/limits`.
    fn shown() -> (u64, u64) {
        let limits = fs::read_to_string("/proc/self/limits").expect("Linux has it");
        let line =
            limits.lines().find_map(|line| line.strip_prefix("Max open files")).expect("Linux limits it");
        let mut numbers = line.split_whitespace().map(|word| word.parse().unwrap_or(u64::MAX));
        (numbers.next().expect("soft"), numbers.next().expect("hard"))
    }

    #[test]
    fn raising_reaches_the_hard_limit_and_the_kernel_shows_the_same() {
        assert_eq!(descriptor_limit(), shown());
        let hard = shown().1;
        raise_descriptor_limit();
        assert_eq!(descriptor_limit(), (hard, hard));
        assert_eq!(shown(), (hard, hard));
    }
}
