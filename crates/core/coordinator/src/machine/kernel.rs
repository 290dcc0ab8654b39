//! This process's resource limits, status and CPU clocks.

use std::{fs, path::Path, process::Command, time::Duration};

use procfs_core::{FromRead, process::Status};
use rustix::{
    param::clock_ticks_per_second,
    process::{Resource, Rlimit, getrlimit, setrlimit},
    time::{ClockId, clock_gettime},
};

/// The open files to ask for if there is no hard limit. Halving this leads to macOS's `OPEN_MAX`.
const MAX_DESCRIPTORS: u64 = 10_240 << 7;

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

/// The soft limit on open files, where `u64::MAX` means unlimited.
pub(crate) fn descriptor_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Raises the soft limit on open files as far as the system allows, and returns it.
pub fn raise_descriptor_limit() -> u64 {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let mut wanted = maximum.unwrap_or(MAX_DESCRIPTORS);
    // macOS reports no hard limit, yet rejects anything above `kern.maxfilesperproc`.
    while wanted > descriptor_limit()
        && setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }).is_err()
    {
        wanted /= 2;
    }
    descriptor_limit()
}

pub(super) fn process_status() -> Option<Status> {
    Status::from_file("/proc/self/status").ok()
}

/// The cores in this process's affinity mask.
pub(super) fn allowed_cores() -> Option<Vec<u32>> {
    Some(process_status()?.cpus_allowed_list?.into_iter().flat_map(|(first, last)| first..=last).collect())
}

/// Whether this process ignores SIGHUP, as under `nohup`.
pub fn ignores_hangups() -> bool {
    // `sigaction` would need unsafe code, so without `/proc` we ask a child, which inherits the disposition.
    let ask_child =
        || Command::new("sh").args(["-c", "kill -HUP $$"]).status().is_ok_and(|end| end.success());
    // The lowest bit belongs to signal 1, SIGHUP.
    process_status().map_or_else(ask_child, |status| status.sigign & 1 == 1)
}

/// Reads a kernel file that contains a single number.
pub(super) fn read_number(path: impl AsRef<Path>) -> Option<u64> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn soft_limit_is_raised_to_the_hard_limit() {
        let granted = raise_descriptor_limit();
        match getrlimit(Resource::Nofile).maximum {
            Some(hard) => assert_eq!(granted, hard),
            None => assert!(granted >= 10_240, "{granted}"),
        }
    }
}
