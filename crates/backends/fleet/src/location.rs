//! Identifies which processes share a machine or a network namespace.

use std::fs;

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
        let host = kernel_value("hostname");
        let machine = kernel_value("random/boot_id");
        let namespace = fs::read_link("/proc/self/ns/net").unwrap_or_default();
        let network = format!("{machine} {}", namespace.display());
        Self { host, machine, network }
    }
}

/// Reads a file under `/proc/sys/kernel`, or returns an empty string.
fn kernel_value(name: &str) -> String {
    let text = fs::read_to_string(format!("/proc/sys/kernel/{name}")).unwrap_or_default();
    text.trim().to_owned()
}
