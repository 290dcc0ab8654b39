//! Resource limits and CPU clocks.

use std::time::Duration;

use rustix::{
    param::clock_ticks_per_second,
    process::{Resource, Rlimit, getrlimit, setrlimit},
    time::{ClockId, clock_gettime},
};

pub(super) fn process_cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

/// The total CPU time consumed by the calling thread.
pub fn thread_cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// The unit of the CPU times in `/proc/stat`.
pub(super) fn ticks_per_second() -> f64 {
    clock_ticks_per_second() as f64
}

/// The soft and hard limits on open files, where `u64::MAX` means unlimited. Each real node needs one file
/// descriptor.
pub(crate) fn descriptor_limit() -> (u64, u64) {
    let limit = getrlimit(Resource::Nofile);
    (limit.current.unwrap_or(u64::MAX), limit.maximum.unwrap_or(u64::MAX))
}

/// Raises the soft limit on open files to the hard limit. Failures are ignored, since they surface later when
/// sockets are opened.
pub fn raise_descriptor_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// The limits in `/proc/self/limits`.
    fn proc_limits() -> (u64, u64) {
        let limits = fs::read_to_string("/proc/self/limits").expect("/proc is mounted");
        let line = limits.lines().find_map(|line| line.strip_prefix("Max open files")).expect("a file limit");
        let mut numbers = line.split_whitespace().map(|word| word.parse().unwrap_or(u64::MAX));
        (
            numbers.next().expect("the line has a soft limit"),
            numbers.next().expect("the line has a hard limit"),
        )
    }

    #[test]
    fn soft_limit_is_raised_to_the_hard_limit() {
        assert_eq!(descriptor_limit(), proc_limits());
        let hard = proc_limits().1;
        raise_descriptor_limit();
        assert_eq!(descriptor_limit(), (hard, hard));
        assert_eq!(proc_limits(), (hard, hard));
    }
}
