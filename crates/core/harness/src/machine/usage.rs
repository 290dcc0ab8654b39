use std::{
    fs, thread,
    time::{Duration, Instant},
};

use rumormill_metrics::MachineUsage;

use super::{
    kernel::{process_cpu_time, thread_cpu_time, ticks_per_second},
    proc::{self, CpuTicks},
    quota::{QuotaReading, usable_cores},
    resources::memory_available_bytes,
};

/// The time for which [`busy_fraction`] measures.
const BUSY_SAMPLE_TIME: Duration = Duration::from_millis(250);

/// Measures the resources that a phase uses. The peak memory is that of the process since any meter last started.
#[derive(Debug)]
pub struct UsageMeter {
    began_at: Instant,
    /// The CPU time of the measured thread at the start, or `None` if the whole process is measured.
    thread_cpu_time: Option<Duration>,
    at_start: Reading,
}

impl UsageMeter {
    /// Starts the measurement of this process.
    pub fn start() -> Self {
        // "5" resets the peak memory (proc(5)). If the kernel refuses, the peak is that of the whole process.
        let _ = fs::write("/proc/self/clear_refs", "5");
        Self { began_at: Instant::now(), thread_cpu_time: None, at_start: Reading::take() }
    }

    /// Starts the measurement of this thread. Only the CPU time is that of the thread.
    pub(crate) fn for_thread() -> Self {
        Self { thread_cpu_time: Some(thread_cpu_time()), ..Self::start() }
    }

    /// Ends the measurement, and returns the resources used since [`UsageMeter::start`].
    pub fn stop(self) -> MachineUsage {
        let mut usage = self.at_start.usage_until(&Reading::take(), self.began_at.elapsed());
        if let Some(before) = self.thread_cpu_time {
            usage.cpu_seconds = thread_cpu_time().saturating_sub(before).as_secs_f64();
        }
        usage
    }
}

/// The share of this machine's CPU that other programs use now.
/// The measurement takes a quarter of a second. `None` if it cannot be read.
pub fn busy_fraction() -> Option<f64> {
    let mut gauge = Gauge::start();
    thread::sleep(BUSY_SAMPLE_TIME);
    gauge.take_report().other_cpu_fraction
}

/// Measures the resources used between two reports. Independent of [`UsageMeter`].
#[derive(Debug)]
pub struct Gauge {
    at: Instant,
    last: Reading,
}

impl Gauge {
    /// Starts the measurement.
    pub fn start() -> Self {
        Self { at: Instant::now(), last: Reading::take() }
    }

    /// Resources used since the last update. The memory peak is that of the current phase.
    pub fn take_report(&mut self) -> MachineUsage {
        let now = Self::start();
        let report = self.last.usage_until(&now.last, now.at - self.at);
        *self = now;
        report
    }
}

/// Counters of the kernel, which only increase.
#[derive(Clone, Debug)]
struct Reading {
    cpu_seconds: f64,
    /// Time of the cores that this process may use.
    machine: Option<CpuTicks>,
    swapped_in: Option<u64>,
    memory_stalled_us: Option<u64>,
    /// Not a counter but a current value.
    memory_available_bytes: Option<u64>,
    quota: Option<QuotaReading>,
}

impl Reading {
    fn take() -> Self {
        Self {
            cpu_seconds: process_cpu_time().as_secs_f64(),
            machine: read("/proc/stat")
                .zip(read("/proc/self/status"))
                .and_then(|(stat, status)| CpuTicks::parse(&stat, &proc::allowed_cores(&status)?)),
            swapped_in: read("/proc/vmstat").and_then(|vmstat| {
                // Pages from compressed memory (zswap) have their own counter.
                let zswap = proc::field(&vmstat, "zswpin").unwrap_or(0);
                proc::field(&vmstat, "pswpin").map(|pages| pages + zswap)
            }),
            memory_stalled_us: read("/proc/pressure/memory").and_then(|pressure| proc::stalled_us(&pressure)),
            memory_available_bytes: memory_available_bytes(),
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
        // A control group can limit CPU time while the cores are idle. So compare with the granted time as
        // well.
        let granted = usable_cores() * wall.as_secs_f64();
        let granted_fraction = if granted > 0.0 { (cpu_seconds / granted).min(1.0) } else { 0.0 };
        MachineUsage {
            wall_seconds: wall.as_secs_f64(),
            cpu_seconds,
            nodes_cpu_seconds: None,
            machine_busy_fraction: fractions.map(|(busy, _)| busy.max(granted_fraction)),
            other_cpu_fraction: fractions.map(|(_, foreign)| foreign),
            swapped_in_pages: self.swapped_in.zip(now.swapped_in).map(|(then, now)| now.saturating_sub(then)),
            memory_stalled_fraction: stalled
                .map(|(then, now)| now.saturating_sub(then) as f64 / 1e6 / wall.as_secs_f64())
                .filter(|fraction| fraction.is_finite()),
            memory_available_bytes: available,
            peak_rss_bytes: peak_rss_bytes().unwrap_or(0),
            cpu_quota: self.quota.zip(now.quota).map(|(then, now)| now.since(then)),
        }
    }
}

/// The busy share of some cores, and the share used by other processes. `None` if the time is shorter than a
/// tick of the kernel.
fn fractions(then: CpuTicks, now: CpuTicks, own_cpu_seconds: f64) -> Option<(f64, f64)> {
    let total = now.total.checked_sub(then.total).filter(|&total| total > 0)? as f64;
    let busy = now.busy.saturating_sub(then.busy) as f64 / total;
    let process_fraction = own_cpu_seconds * ticks_per_second() / total;
    // The two clocks have different resolutions, so the process can seem to use more than the machine.
    Some((busy, (busy - process_fraction).max(0.0)))
}

fn peak_rss_bytes() -> Option<u64> {
    read("/proc/self/status").and_then(|status| proc::field(&status, "VmHWM")).map(|kib| kib * 1_024)
}

fn read(path: &str) -> Option<String> {
    fs::read_to_string(path).ok()
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    #[test]
    fn work_costs_cpu_and_no_more_than_the_cores_have() {
        let meter = UsageMeter::start();
        let mut sum = 0u64;
        for number in 0..20_000_000u64 {
            sum = black_box(sum.wrapping_add(number));
        }
        let report = meter.stop();
        // Other tests of this process run on the other cores meanwhile.
        let cores = thread::available_parallelism().map_or(1, usize::from) as f64;
        assert!(report.cpu_seconds > 0.0, "{report:?}");
        assert!(report.cpu_seconds <= cores * report.wall_seconds + 0.1, "{report:?}");
    }

    #[test]
    fn the_peak_is_that_of_the_phase() {
        let used = {
            let meter = UsageMeter::start();
            let block = black_box(vec![1u8; 64 << 20]);
            let report = meter.stop();
            drop(block);
            report.peak_rss_bytes
        };
        assert!(used >= 64 << 20, "{used}");
        let after = UsageMeter::start().stop().peak_rss_bytes;
        assert!(after > 0 && after < used, "{after} after {used}");
    }

    #[test]
    fn what_is_not_ours_is_foreign() {
        let ticks = ticks_per_second();
        let then = CpuTicks { busy: 500, total: 10_000 };
        let now = CpuTicks { busy: 700, total: 10_400 };
        let own_seconds = 100.0 / ticks;
        assert_eq!(fractions(then, now, own_seconds), Some((0.5, 0.25)));
        assert_eq!(fractions(then, now, 1_000.0 / ticks), Some((0.5, 0.0)));
        assert_eq!(fractions(then, then, 0.0), None);
    }
}
