//! Machine resources for preflight checks.

use std::{
    fs,
    net::{Ipv6Addr, UdpSocket},
};

use super::{memory, raise_descriptor_limit, usable_cores};

/// The fraction of available memory that runs may use. The rest is headroom for estimation error.
const MEMORY_FRACTION: f64 = 0.9;

/// The resources available for running real nodes. Values that can't be read are `None`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Resources {
    /// The limit on open files, where `u64::MAX` means unlimited.
    pub descriptors: Option<u64>,
    /// The number of ephemeral ports on one address.
    pub ports: Option<u64>,
    /// Whether a socket can be bound to the IPv6 loopback address.
    pub ipv6: Option<bool>,
    /// How much more memory this process can use without swapping or exceeding a limit.
    pub memory_available_bytes: Option<u64>,
    /// The available cores, which may be fractional under a container's CPU quota.
    pub cores: f64,
}

impl Resources {
    /// Reads the current values. This raises the limit on open files, to learn what the system grants.
    pub fn current() -> Self {
        Self {
            descriptors: Some(raise_descriptor_limit()),
            ports: read("/proc/sys/net/ipv4/ip_local_port_range").and_then(|range| port_count(&range)),
            ipv6: Some(UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()),
            memory_available_bytes: memory::available_bytes(),
            cores: usable_cores(),
        }
    }

    /// The memory that runs may plan to use, with a conservative default if the available amount is unknown.
    pub fn usable_memory_bytes(&self) -> f64 {
        self.memory_available_bytes.unwrap_or(memory::ASSUMED_AVAILABLE_BYTES) as f64 * MEMORY_FRACTION
    }
}

/// The size of the inclusive range in `ip_local_port_range`.
fn port_count(range: &str) -> Option<u64> {
    let (low, high) = range.trim().split_once('\t')?;
    Some((low.parse::<u16>().ok()?..=high.parse().ok()?).len() as u64)
}

fn read(path: &str) -> Option<String> {
    fs::read_to_string(path).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resources_can_be_read() {
        let here = Resources::current();
        assert!(here.cores > 0.0, "{here:?}");
        assert_eq!(here.ports > Some(0), cfg!(target_os = "linux"), "{here:?}");
        assert!(here.memory_available_bytes.is_some_and(|bytes| bytes > 1 << 20), "{here:?}");
        assert!(here.descriptors.is_some_and(|descriptors| descriptors >= 64), "{here:?}");
    }

    #[test]
    fn port_range_is_inclusive() {
        assert_eq!(port_count("32768\t60999\n"), Some(28_232));
        assert_eq!(port_count("32768"), None);
    }

    #[test]
    fn unknown_memory_is_assumed_to_fit_a_small_laptop() {
        assert!((1e9..4e9).contains(&Resources::default().usable_memory_bytes()));
    }
}
