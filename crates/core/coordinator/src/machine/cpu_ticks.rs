//! The utilization of the cores that this process may use. Linux only.

use std::fs;

use procfs_core::{ExplicitSystemInfo, FromReadSI, KernelStats};

use super::kernel::allowed_cores;

/// The parser only needs these for unit conversions, which we don't use.
const NO_UNITS: ExplicitSystemInfo =
    ExplicitSystemInfo { boot_time_secs: 0, ticks_per_second: 1, page_size: 1, is_little_endian: true };

/// CPU time since boot in clock ticks, summed over a set of cores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct CpuTicks {
    /// Non-idle time, including time stolen by the hypervisor.
    pub(super) busy: u64,
    pub(super) total: u64,
}

impl CpuTicks {
    pub(super) fn current() -> Option<Self> {
        Self::sum(&fs::read_to_string("/proc/stat").ok()?, &allowed_cores()?)
    }

    /// Guest time is ignored because user time already includes it.
    fn sum(stat: &str, cores: &[u32]) -> Option<Self> {
        let times = KernelStats::from_read(stat.as_bytes(), &NO_UNITS).ok()?.cpu_time;
        // The parser drops the core numbers, which have gaps if a core is offline.
        let numbers = stat.split_whitespace().filter_map(|word| word.strip_prefix("cpu")?.parse().ok());

        let mut sum = Self::default();
        for (time, _) in times.iter().zip(numbers).filter(|(_, core)| cores.contains(core)) {
            let busy = time.user + time.nice + time.system + time.irq? + time.softirq? + time.steal?;
            sum.busy += busy;
            sum.total += busy + time.idle + time.iowait?;
        }
        Some(sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_and_iowait_are_not_busy_and_guest_time_counts_once() {
        let stat = "cpu  1 1 1 1 1 1 1 1 1 1\n\
                    cpu0 1000 200 30 50000 600 7 8 9 400 100\n\
                    cpu12 1 2 3 4 5 6 7 8 9 10\n\
                    ctxt 1\nbtime 1\nprocesses 1\n";
        let busy = 1_000 + 200 + 30 + 7 + 8 + 9;
        assert_eq!(CpuTicks::sum(stat, &[0, 1]), Some(CpuTicks { busy, total: busy + 50_600 }));
        let both = CpuTicks { busy: busy + 27, total: busy + 50_600 + 36 };
        assert_eq!(CpuTicks::sum(stat, &[0, 12]), Some(both));
        assert_eq!(CpuTicks::sum("", &[0]), None);
    }
}
