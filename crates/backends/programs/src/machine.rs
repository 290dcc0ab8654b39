//! Measures the programs' CPU and memory usage through the sandbox's private `/proc`.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use std::{collections::BTreeMap, fs, process};

use procfs_core::{
    FromRead,
    process::{SmapsRollup, Stat},
};
use rumormill_results::MachineUsage;

/// Clock ticks per second in `/proc/PID/stat`. Linux has 100 on all machines (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

/// CPU time of each program since it started, in ticks.
#[derive(Clone, Debug, Default)]
pub(crate) struct CpuTicks(BTreeMap<u32, u64>);

impl CpuTicks {
    pub(crate) fn now() -> Self {
        Self(programs().filter_map(|pid| Some((pid, ticks(pid)?))).collect())
    }

    /// Returns the usage of the coordinator (`own`) plus that of the programs since `self` was measured.
    pub(crate) fn add_to(&self, own: MachineUsage) -> MachineUsage {
        let mut ticks = 0;
        for (pid, now) in Self::now().0 {
            ticks += now.saturating_sub(self.0.get(&pid).copied().unwrap_or(0));
        }
        let cpu_seconds = ticks as f64 / TICKS_PER_SECOND;

        // `other_cpu_fraction` includes the programs, so subtract their utilization.
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as f64;
        let fraction = cpu_seconds / (cores * own.wall_seconds).max(f64::MIN_POSITIVE);
        MachineUsage {
            cpu_seconds: own.cpu_seconds + cpu_seconds,
            nodes_cpu_seconds: Some(cpu_seconds),
            other_cpu_fraction: own.other_cpu_fraction.map(|other| (other - fraction).max(0.0)),
            peak_rss_bytes: own.peak_rss_bytes.map(|bytes| bytes + total_memory_bytes()),
            ..own
        }
    }
}

/// Returns every PID in the sandbox except init and this process.
fn programs() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|&pid| pid != 1 && pid != process::id())
}

/// The CPU time of a process.
fn ticks(pid: u32) -> Option<u64> {
    let stat = Stat::from_file(format!("/proc/{pid}/stat")).ok()?;
    Some(stat.utime + stat.stime)
}

/// The memory of all programs in bytes.
fn total_memory_bytes() -> u64 {
    programs().filter_map(memory_bytes).sum()
}

/// Returns a process's proportional set size (PSS), which splits shared pages among their users.
fn memory_bytes(pid: u32) -> Option<u64> {
    let rollup = SmapsRollup::from_file(format!("/proc/{pid}/smaps_rollup")).ok()?;
    rollup.memory_map_rollup.0.first()?.extension.map.get("Pss").copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_measured_in_bytes() {
        let block = std::hint::black_box(vec![1u8; 32 << 20]);
        // A child that another test has just forked shares these pages.
        assert!(memory_bytes(process::id()) > Some(block.len() as u64 / 8));
    }
}
