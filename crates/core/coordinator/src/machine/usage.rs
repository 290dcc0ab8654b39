//! Measures CPU and memory usage over an interval.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use procfs_core::{
    ExplicitSystemInfo, FromRead, FromReadSI, KernelStats, MemoryPressure, VmStat, process::Stat,
};
use rumormill_results::MachineUsage;

use super::{
    kernel::{allowed_cores, process_cpu_time, process_status, thread_cpu_time, ticks_per_second},
    memory,
    quota::{QuotaReading, usable_cores},
};

/// How long [`busy_fraction`] samples for.
const BUSY_SAMPLE_TIME: Duration = Duration::from_millis(250);

/// The parser only needs these for unit conversions, which we don't use.
const NO_UNITS: ExplicitSystemInfo =
    ExplicitSystemInfo { boot_time_secs: 0, ticks_per_second: 1, page_size: 1, is_little_endian: true };

/// Measures a phase's resource usage. Peak memory is process-wide and is reset whenever any meter starts.
#[derive(Debug)]
pub struct UsageMeter {
    began_at: Instant,
    /// The CPU time of the measured thread at the start, or `None` if the whole process is measured.
    thread_cpu_time: Option<Duration>,
    at_start: Reading,
}

impl UsageMeter {
    /// Starts measuring the whole process.
    pub fn start() -> Self {
        // Writing "5" resets the peak RSS (see proc(5)). If that fails, we report the lifetime peak.
        let _ = fs::write("/proc/self/clear_refs", "5");
        Self { began_at: Instant::now(), thread_cpu_time: None, at_start: Reading::take() }
    }

    /// Like [`start`](Self::start), but counts only the calling thread's CPU time.
    pub(crate) fn for_thread() -> Self {
        Self { thread_cpu_time: Some(thread_cpu_time()), ..Self::start() }
    }

    /// Returns the resources used since [`UsageMeter::start`].
    pub fn stop(self) -> MachineUsage {
        let mut usage = self.at_start.usage_until(&Reading::take(), self.began_at.elapsed());
        if let Some(before) = self.thread_cpu_time {
            usage.cpu_seconds = thread_cpu_time().saturating_sub(before).as_secs_f64();
        }
        usage
    }
}

/// The fraction of the CPU that other processes are using, if it can be read. Blocks for 250 ms.
pub fn busy_fraction() -> Option<f64> {
    let mut gauge = UsageSampler::start();
    thread::sleep(BUSY_SAMPLE_TIME);
    gauge.take_report().other_cpu_fraction
}

/// Samples resource usage periodically, without interfering with a [`UsageMeter`].
#[derive(Debug)]
pub struct UsageSampler {
    at: Instant,
    last: Reading,
}

impl UsageSampler {
    /// Starts the first interval.
    pub fn start() -> Self {
        Self { at: Instant::now(), last: Reading::take() }
    }

    /// Returns the usage since the previous call. Peak memory covers the whole current phase.
    pub fn take_report(&mut self) -> MachineUsage {
        let now = Self::start();
        let report = self.last.usage_until(&now.last, now.at - self.at);
        *self = now;
        report
    }
}

/// A snapshot of the kernel's cumulative counters.
#[derive(Clone, Debug)]
struct Reading {
    cpu_seconds: f64,
    /// Covers only the cores that this process may use.
    machine: Option<CpuTicks>,
    swapped_in: Option<u64>,
    major_faults: Option<u64>,
    memory_stalled_us: Option<u64>,
    /// An instantaneous value, unlike the other fields.
    memory_available_bytes: Option<u64>,
    quota: Option<QuotaReading>,
}

impl Reading {
    fn take() -> Self {
        Self {
            cpu_seconds: process_cpu_time().as_secs_f64(),
            machine: CpuTicks::current(),
            swapped_in: swapped_in_pages(),
            major_faults: Stat::from_file("/proc/self/stat").ok().map(|stat| stat.majflt),
            memory_stalled_us: MemoryPressure::from_file("/proc/pressure/memory")
                .ok()
                .map(|pressure| pressure.some.total),
            memory_available_bytes: memory::available_bytes(),
            quota: QuotaReading::take(),
        }
    }

    /// Resources used between this reading and a later one.
    fn usage_until(&self, now: &Self, wall: Duration) -> MachineUsage {
        let cpu_seconds = now.cpu_seconds - self.cpu_seconds;
        let fractions =
            self.machine.zip(now.machine).and_then(|(then, now)| fractions(then, now, cpu_seconds));
        let stalled = self.memory_stalled_us.zip(now.memory_stalled_us);
        let available = [self.memory_available_bytes, now.memory_available_bytes].into_iter().flatten().min();

        // A cgroup quota can throttle us while the cores are idle, so also measure utilization against it.
        let granted = usable_cores() * wall.as_secs_f64();
        let granted_fraction = if granted > 0.0 { (cpu_seconds / granted).min(1.0) } else { 0.0 };

        MachineUsage {
            wall_seconds: wall.as_secs_f64(),
            cpu_seconds,
            nodes_cpu_seconds: None,
            nodes_rss_bytes: None,
            machine_busy_fraction: fractions.map(|(busy, _)| busy.max(granted_fraction)),
            other_cpu_fraction: fractions.map(|(_, other)| other),
            swapped_in_pages: self.swapped_in.zip(now.swapped_in).map(|(then, now)| now.saturating_sub(then)),
            major_faults: self.major_faults.zip(now.major_faults).map(|(then, now)| now.saturating_sub(then)),
            memory_stalled_fraction: stalled
                .map(|(then, now)| now.saturating_sub(then) as f64 / 1e6 / wall.as_secs_f64())
                .filter(|fraction| fraction.is_finite()),
            memory_available_bytes: available,
            peak_rss_bytes: process_status().and_then(|status| status.vmhwm).map(|kib| kib * 1_024),
            cpu_quota: self.quota.zip(now.quota).map(|(then, now)| now.since(then)),
        }
    }
}

/// Returns total CPU utilization and the part due to other processes, or `None` if no tick has elapsed.
fn fractions(then: CpuTicks, now: CpuTicks, own_cpu_seconds: f64) -> Option<(f64, f64)> {
    let total = now.total.checked_sub(then.total).filter(|&total| total > 0)? as f64;
    let busy = now.busy.saturating_sub(then.busy) as f64 / total;
    let process_fraction = own_cpu_seconds * ticks_per_second() / total;
    // The two clocks have different resolutions, so the process can seem to use more than the machine.
    Some((busy, (busy - process_fraction).max(0.0)))
}

fn swapped_in_pages() -> Option<u64> {
    let VmStat(counters) = VmStat::from_file("/proc/vmstat").ok()?;
    // Pages from compressed memory (zswap) have their own counter.
    (counters.get("pswpin")? + counters.get("zswpin").unwrap_or(&0)).try_into().ok()
}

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
    use std::hint::black_box;

    use super::*;

    #[test]
    fn cpu_time_is_positive_and_bounded_by_the_core_count() {
        let meter = UsageMeter::start();
        let mut sum = 0u64;
        for number in 0..20_000_000u64 {
            sum = black_box(sum.wrapping_add(number));
        }
        let report = meter.stop();
        // Other tests may be running on the remaining cores.
        let cores = thread::available_parallelism().map_or(1, usize::from) as f64;
        assert!(report.cpu_seconds > 0.0, "{report:?}");
        assert!(report.cpu_seconds <= cores * report.wall_seconds + 0.1, "{report:?}");
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn peak_memory_is_reset_for_each_phase() {
        let used = {
            let meter = UsageMeter::start();
            let block = black_box(vec![1u8; 64 << 20]);
            let report = meter.stop();
            drop(block);
            report.peak_rss_bytes.expect("Linux reports it")
        };
        assert!(used >= 64 << 20, "{used}");

        let after = UsageMeter::start().stop().peak_rss_bytes.expect("Linux reports it");
        assert!((1..used).contains(&after), "peak of {after} after a peak of {used}");
    }

    #[test]
    fn remaining_cpu_time_is_attributed_to_other_processes() {
        let ticks = ticks_per_second();
        let then = CpuTicks { busy: 500, total: 10_000 };
        let now = CpuTicks { busy: 700, total: 10_400 };
        let own_seconds = 100.0 / ticks;
        assert_eq!(fractions(then, now, own_seconds), Some((0.5, 0.25)));
        assert_eq!(fractions(then, now, 1_000.0 / ticks), Some((0.5, 0.0)));
        assert_eq!(fractions(then, then, 0.0), None);
    }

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
