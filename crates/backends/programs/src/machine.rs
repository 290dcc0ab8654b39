//! Measures the programs' CPU and memory usage through the sandbox's private `/proc`.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use std::{collections::BTreeMap, fs, process};

use rumormill_metrics::MachineUsage;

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
            peak_rss_bytes: own.peak_rss_bytes + total_memory_bytes(),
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
    ticks_in(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// User and system time, the 14th and 15th field. The name before them may contain spaces.
fn ticks_in(stat: &str) -> Option<u64> {
    let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(11);
    Some(fields.next()?.parse::<u64>().ok()? + fields.next()?.parse::<u64>().ok()?)
}

/// The memory of all programs in bytes.
pub(crate) fn total_memory_bytes() -> u64 {
    programs().filter_map(memory_bytes).sum()
}

/// Returns a process's proportional set size (PSS), which splits shared pages among their users.
fn memory_bytes(pid: u32) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("Pss:"))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kib| kib * 1_024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_proc_stat_with_spaces_in_the_process_name() {
        let stat = "42 (a ) b) S 1 42 42 0 -1 4194560 100 0 0 0 17 5 0 0 20 0 1 0 100 0 0";
        assert_eq!(ticks_in(stat), Some(22));
    }
}
