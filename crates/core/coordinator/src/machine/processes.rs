//! The CPU time and memory of the programs or the library under test. Only Linux reports them.

use std::{collections::BTreeMap, fs, time::Duration};

use procfs_core::{
    FromRead,
    process::{Stat, Status},
};
use rumormill_results::MachineUsage;

use super::kernel::ticks_per_second;

/// Measures a set of processes, which may start and exit in the meantime.
#[derive(Debug, Default)]
pub struct ProcessMeter {
    /// The latest reading of each process's CPU clock.
    readings: BTreeMap<i32, Duration>,
    at_start: BTreeMap<i32, Stat>,
    cpu_time: Duration,
}

impl ProcessMeter {
    /// Starts measuring. Any other process will be counted from its own start.
    pub fn start(pids: &[i32]) -> Self {
        Self {
            readings: pids.iter().filter_map(|&pid| Some((pid, cpu_time(pid)?))).collect(),
            at_start: pids.iter().filter_map(|&pid| Some((pid, stat(pid)?))).collect(),
            cpu_time: Duration::ZERO,
        }
    }

    /// Reads these and all known processes, whose CPU time would be lost once they exit.
    pub fn sample(&mut self, pids: &[i32]) {
        for &pid in pids {
            self.readings.entry(pid).or_default();
        }
        for (&pid, reading) in &mut self.readings {
            if let Some(now) = cpu_time(pid) {
                self.cpu_time += now.saturating_sub(std::mem::replace(reading, now));
            }
        }
    }

    /// Adds the measured CPU time and the current memory of `pids` to the harness's `own` usage.
    pub fn stop(mut self, pids: &[i32], own: MachineUsage) -> MachineUsage {
        if pids.is_empty() {
            return own;
        }
        self.sample(pids);

        let seconds = self.cpu_time.as_secs_f64() + self.reaped_seconds(pids);
        MachineUsage {
            cpu_seconds: own.cpu_seconds + seconds,
            nodes_cpu_seconds: Some(seconds),
            nodes_rss_bytes: Some(pids.iter().filter_map(|&pid| rss_bytes(pid)).sum()),
            major_faults: own.major_faults.map(|own| own + self.major_faults(pids)),
            ..own
        }
    }

    fn major_faults(&self, pids: &[i32]) -> u64 {
        let at_start = |pid| self.at_start.get(&pid).map_or(0, |stat| stat.majflt);
        pids.iter().filter_map(|&pid| Some(stat(pid)?.majflt.saturating_sub(at_start(pid)))).sum()
    }

    /// The CPU time of the children that `pids` have waited for, apart from what we read while those ran.
    fn reaped_seconds(&self, pids: &[i32]) -> f64 {
        let of_children = |stat: &Stat| (stat.cutime + stat.cstime) as f64 / ticks_per_second();
        let mut seconds: f64 = pids.iter().filter_map(|&pid| stat(pid)).map(|now| of_children(&now)).sum();
        for (pid, before) in &self.at_start {
            if pids.contains(pid) {
                seconds -= of_children(before);
            } else if pids.contains(&before.ppid) {
                seconds -= of_children(before) + self.readings.get(pid).map_or(0.0, Duration::as_secs_f64);
            }
        }
        seconds.max(0.0)
    }
}

/// Lists the processes whose process group matches, and all their descendants, because a wrapper such as
/// `timeout` starts a group of its own.
pub fn processes_in(is_wanted_group: impl Fn(i32) -> bool) -> Vec<i32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let (mut pending, mut others): (Vec<_>, Vec<_>) =
        pids.filter_map(stat).partition(|process| is_wanted_group(process.pgrp));

    let mut found = Vec::new();
    while let Some(parent) = pending.pop() {
        pending.extend(others.extract_if(.., |other| other.ppid == parent.pid));
        found.push(parent.pid);
    }
    found
}

fn stat(pid: i32) -> Option<Stat> {
    Stat::from_file(format!("/proc/{pid}/stat")).ok()
}

/// `/proc` counts in ticks of 10 ms, which is all that a quiet node uses in ten seconds.
#[cfg(target_os = "linux")]
fn cpu_time(pid: i32) -> Option<Duration> {
    let clock = nix::time::clock_getcpuclockid(nix::unistd::Pid::from_raw(pid)).ok()?;
    Some(clock.now().ok()?.into())
}

#[cfg(not(target_os = "linux"))]
fn cpu_time(_pid: i32) -> Option<Duration> {
    None
}

fn rss_bytes(pid: i32) -> Option<u64> {
    Some(Status::from_file(format!("/proc/{pid}/status")).ok()?.vmrss? * 1024)
}
