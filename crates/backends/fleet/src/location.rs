//! Identifies which processes share a machine or a network namespace.

use std::fs;

use nix::unistd::gethostname;
use serde::{Deserialize, Serialize};

/// Where a process is running. Fields that cannot be read are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ProcessLocation {
    /// Host name.
    pub(crate) host: String,
    /// Identifies the machine. Equal for all processes under the same kernel.
    pub(crate) machine: String,
    /// Identifies the network namespace. Equal for all processes that share interfaces.
    pub(crate) network: String,
}

impl ProcessLocation {
    pub(crate) fn current() -> Self {
        let host = gethostname().unwrap_or_default().to_string_lossy().into_owned();
        let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id");
        let machine = boot_id.as_deref().unwrap_or(&host).trim().to_owned();
        let namespace = fs::read_link("/proc/self/ns/net").unwrap_or_default();
        let network = format!("{machine} {}", namespace.display());
        Self { host, machine, network }
    }
}
