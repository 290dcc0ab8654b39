//! The machine and build behind a result.

use serde::{Deserialize, Serialize};

/// The machine and build that produced a result. Unknown values are "unknown", 0 or absent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Environment {
    /// Version of rumormill.
    pub version: String,
    /// Git commit of the build.
    pub commit: String,
    /// Version of the compiler.
    pub rustc: String,
    /// Whether the program was built with optimizations. Without them, CPU times are not representative.
    pub optimized: bool,
    /// Operating system and architecture.
    pub os: String,
    /// Kernel release.
    pub kernel: String,
    /// CPU model.
    pub cpu_model: String,
    /// Cores that this process may use.
    pub cores: u32,
    /// The container's CPU limit in cores, such as 1.9. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_cores: Option<f64>,
    /// Memory of the machine.
    pub memory_bytes: Option<u64>,
    /// Limit of open files for this process. `u64::MAX` means that there is no limit.
    pub open_files_limit: Option<u64>,
    /// Receive buffer that the system granted each socket.
    pub socket_receive_buffer_bytes: Option<u64>,
    /// Send buffer that the system granted each socket.
    pub socket_send_buffer_bytes: Option<u64>,
    /// Cryptography provider of QUIC.
    pub crypto_provider: Option<String>,
}

impl Environment {
    /// The cores available to the process, which can be fractional under a container limit.
    pub fn usable_cores(&self) -> f64 {
        let whole = f64::from(self.cores);
        // `cores` is the rounded limit, unless the machine has fewer.
        self.quota_cores.filter(|&quota| quota < whole + 1.0).unwrap_or(whole)
    }
}
