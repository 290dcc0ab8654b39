//! Machine resources for preflight checks.

use std::{
    fs,
    net::{Ipv6Addr, UdpSocket},
    path::Path,
};

use super::{descriptor_limit, proc, usable_cores};

/// The resources available for running real nodes. Values that can't be read are `None` and go unchecked.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Resources {
    /// The hard limit on open files, where `u64::MAX` means unlimited.
    pub descriptors: Option<u64>,
    /// The number of ephemeral ports on one address.
    pub ports: Option<u64>,
    /// Whether a socket can be bound to the IPv6 loopback address.
    pub ipv6: Option<bool>,
    /// The maximum socket receive buffer size (`net.core.rmem_max`).
    pub receive_buffer_max_bytes: Option<u64>,
    /// The maximum socket send buffer size (`net.core.wmem_max`).
    pub send_buffer_max_bytes: Option<u64>,
    /// How much more memory this process can use without swapping or exceeding a cgroup limit.
    pub memory_available_bytes: Option<u64>,
    /// Memory that is currently swapped out, in bytes.
    pub swapped_out_bytes: Option<u64>,
    /// The available cores, which may be fractional under a container's CPU quota.
    pub cores: f64,
    /// The clock source that the kernel uses.
    pub clock_source: Option<String>,
    /// The clock sources that the kernel could use.
    pub clock_sources: Vec<String>,
}

impl Resources {
    /// Reads the current values.
    pub fn current() -> Self {
        Self {
            descriptors: Some(descriptor_limit().1),
            ports: read("/proc/sys/net/ipv4/ip_local_port_range").and_then(|range| proc::ports(&range)),
            ipv6: Some(UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()),
            receive_buffer_max_bytes: read_number("/proc/sys/net/core/rmem_max"),
            send_buffer_max_bytes: read_number("/proc/sys/net/core/wmem_max"),
            memory_available_bytes: memory_available_bytes(),
            swapped_out_bytes: read("/proc/meminfo").and_then(|meminfo| {
                let total_kib = proc::field(&meminfo, "SwapTotal")?;
                Some(total_kib.saturating_sub(proc::field(&meminfo, "SwapFree")?) * 1_024)
            }),
            cores: usable_cores(),
            clock_source: clock_sources("current").map(|name| name.trim().to_owned()),
            clock_sources: clock_sources("available")
                .map(|names| names.split_whitespace().map(str::to_owned).collect())
                .unwrap_or_default(),
        }
    }
}

/// The machine's available memory or the cgroup headroom, whichever is smaller.
pub(super) fn memory_available_bytes() -> Option<u64> {
    let machine = read("/proc/meminfo").and_then(|meminfo| proc::field(&meminfo, "MemAvailable"));
    let group = read("/proc/self/cgroup").and_then(|groups| min_cgroup_headroom(&groups));
    machine.map(|kib| kib * 1_024).into_iter().chain(group).min()
}

/// The smallest memory headroom among this process's cgroups and their ancestors, in bytes. The page cache is
/// reclaimable, so it counts as free.
fn min_cgroup_headroom(groups: &str) -> Option<u64> {
    groups
        .lines()
        .filter_map(|line| {
            let mut columns = line.splitn(3, ':').skip(1);
            let controllers = columns.next()?;
            let path = columns.next()?.trim_start_matches('/');
            let (root, limit, used, cache) = match controllers {
                "" => ("/sys/fs/cgroup", "memory.max", "memory.current", ["active_file", "inactive_file"]),
                "memory" => (
                    "/sys/fs/cgroup/memory",
                    "memory.limit_in_bytes",
                    "memory.usage_in_bytes",
                    ["total_active_file", "total_inactive_file"],
                ),
                _ => return None,
            };

            let group = Path::new(root).join(path);
            let above = group.ancestors().take_while(|above| above.starts_with(root));
            above.filter_map(|group| cgroup_headroom(group, limit, used, cache)).min()
        })
        .min()
}

/// One cgroup's memory headroom. `limit` and `used` are file names.
fn cgroup_headroom(group: &Path, limit: &str, used: &str, cache: [&str; 2]) -> Option<u64> {
    // Without a limit, the file contains "max" or a number larger than any memory.
    let limit = read_number(group.join(limit).to_str()?)?;
    let used = read_number(group.join(used).to_str()?)?;
    let stat = read(group.join("memory.stat").to_str()?).unwrap_or_default();
    Some(limit.saturating_sub(used.saturating_sub(file_cache_bytes(&stat, cache))))
}

/// Sums `fields` in a cgroup's `memory.stat`.
fn file_cache_bytes(stat: &str, fields: [&str; 2]) -> u64 {
    fields.into_iter().filter_map(|name| proc::field(stat, name)).sum()
}

fn clock_sources(which: &str) -> Option<String> {
    read(&format!("/sys/devices/system/clocksource/clocksource0/{which}_clocksource"))
}

fn read_number(path: &str) -> Option<u64> {
    read(path)?.trim().parse().ok()
}

fn read(path: &str) -> Option<String> {
    fs::read_to_string(path).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resources_can_be_read_on_linux() {
        let here = Resources::current();
        assert!(here.cores > 0.0, "{here:?}");
        assert!(here.ports.is_some_and(|ports| ports > 0), "{here:?}");
        assert!(here.memory_available_bytes.is_some_and(|bytes| bytes > 1 << 20), "{here:?}");
        assert!(here.descriptors.is_some_and(|descriptors| descriptors >= 64), "{here:?}");
    }

    #[test]
    fn the_file_cache_of_child_groups_is_counted_once() {
        let stat = "active_file 1\ninactive_file 2\nanon 4\ntotal_active_file 8\ntotal_inactive_file 16\n";
        assert_eq!(file_cache_bytes(stat, ["active_file", "inactive_file"]), 3);
        assert_eq!(file_cache_bytes(stat, ["total_active_file", "total_inactive_file"]), 24);
    }

    #[test]
    fn missing_control_groups_set_no_limit() {
        let [named, root] = ["0::/none/such\n4:memory:/none/such\n3:cpuset:/\n", "0::/\n4:memory:/\n"]
            .map(min_cgroup_headroom);
        // Memory use changes between the two reads.
        let difference = named.zip(root).map(|(named, root)| named.abs_diff(root));
        assert_eq!(named.is_some(), root.is_some());
        assert!(difference.is_none_or(|bytes| bytes < 1 << 30), "{named:?}, {root:?}");
        assert_eq!(min_cgroup_headroom(""), None);
    }
}
