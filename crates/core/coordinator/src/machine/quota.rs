//! CPU quotas and throttling statistics from cgroup v1 or v2.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rumormill_results::CpuQuota;

use super::{cgroup, cores, kernel::allowed_cores};

/// The tightest CPU quota on this process, with that cgroup's throttling counters.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct QuotaReading {
    pub(super) cores: f64,
    periods: u64,
    throttled_periods: u64,
    throttled_us: u64,
}

impl QuotaReading {
    /// Returns `None` if there is no quota.
    pub(super) fn take() -> Option<Self> {
        Self::tightest(&cgroup::directories("cpu"))
    }

    fn tightest(groups: &[PathBuf]) -> Option<Self> {
        let readings = groups.iter().filter_map(|group| Self::read_group(group));
        readings.min_by(|left, right| left.cores.total_cmp(&right.cores))
    }

    fn read_group(group: &Path) -> Option<Self> {
        let file = |name| fs::read_to_string(group.join(name)).ok();
        let limit =
            file("cpu.max").or_else(|| Some(file("cpu.cfs_quota_us")? + &file("cpu.cfs_period_us")?))?;
        // Without a limit, the quota is "max" or -1.
        let mut numbers = limit.split_whitespace().map(|word| word.parse::<u64>().ok().filter(|&us| us > 0));
        let quota_us = numbers.next()??;
        let period_us = numbers.next()??;

        let stat = group.join("cpu.stat");
        let throttled_us = cgroup::counter(&stat, "throttled_usec")
            .or_else(|| Some(cgroup::counter(&stat, "throttled_time")? / 1_000));
        Some(Self {
            cores: quota_us as f64 / period_us as f64,
            periods: cgroup::counter(&stat, "nr_periods").unwrap_or(0),
            throttled_periods: cgroup::counter(&stat, "nr_throttled").unwrap_or(0),
            throttled_us: throttled_us.unwrap_or(0),
        })
    }

    /// The quota and the throttling since an earlier reading.
    pub(super) fn since(self, earlier: Self) -> CpuQuota {
        let periods = self.periods.saturating_sub(earlier.periods);
        CpuQuota {
            cores: self.cores,
            throttled_fraction: self.throttled_periods.saturating_sub(earlier.throttled_periods) as f64
                / periods.max(1) as f64,
            throttled_seconds: self.throttled_us.saturating_sub(earlier.throttled_us) as f64 / 1e6,
        }
    }
}

/// The number of cores available to this process, which may be fractional under a container's CPU quota.
pub fn usable_cores() -> f64 {
    let Some(quota) = QuotaReading::take() else { return cores() as f64 };
    allowed_cores().map_or(quota.cores, |allowed| quota.cores.min(allowed.len() as f64))
}

#[cfg(test)]
mod tests {
    use procfs_core::{FromRead, ProcessCGroups};

    use super::*;

    fn read(files: &[(&str, &str)], groups: &str) -> Option<QuotaReading> {
        let mount = tempfile::tempdir().expect("a temporary directory");
        for (name, text) in files {
            let file = mount.path().join(name);
            fs::create_dir_all(file.parent().expect("the file has a parent directory"))
                .expect("the temporary directory is writable");
            fs::write(file, text).expect("the temporary directory is writable");
        }
        let groups = ProcessCGroups::from_read(groups.as_bytes()).expect("the kernel's format");
        QuotaReading::tightest(&cgroup::directories_below(mount.path(), &groups, "cpu"))
    }

    #[test]
    fn tightest_ancestor_quota_applies() {
        let stat = "usage_usec 7\nnr_periods 209\nnr_throttled 204\nthrottled_usec 9500000\n";
        let files = [
            ("pod/cpu.max", "50000 100000\n"),
            ("pod/cpu.stat", stat),
            ("pod/agent/cpu.max", "190000 100000\n"),
        ];
        let now = read(&files, "0::/pod/agent\n").expect("there is a limit");
        let start = QuotaReading { periods: 9, throttled_periods: 4, throttled_us: 500_000, ..now };

        assert_eq!(
            now.since(start),
            CpuQuota { cores: 0.5, throttled_fraction: 1.0, throttled_seconds: 9.0 }
        );
        assert_eq!(read(&[("cpu.max", "max 100000\n")], "0::/\n"), None);
    }

    #[test]
    fn cgroup_v1_container_finds_its_quota_at_the_root() {
        let groups = "5:cpuset:/\n4:cpu,cpuacct:/docker/1f\n";
        let period = ("cpu/cpu.cfs_period_us", "100000\n");
        let files =
            [("cpu/cpu.cfs_quota_us", "190000\n"), period, ("cpu/cpu.stat", "throttled_time 3000000\n")];
        assert_eq!(read(&files, groups).map(|quota| (quota.cores, quota.throttled_us)), Some((1.9, 3_000)));
        assert_eq!(read(&[("cpu/cpu.cfs_quota_us", "-1\n"), period], groups), None);
    }
}
