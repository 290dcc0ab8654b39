//! Build and machine details recorded with each result.

use std::{
    env::consts::{ARCH, OS},
    thread,
};

use rumormill_results::Environment;
use sysinfo::{CpuRefreshKind, System};

use super::{descriptor_limit, memory, quota::QuotaReading};

/// Describes this build and machine. The caller fills in the commit, socket buffer sizes and crypto provider.
pub fn environment() -> Environment {
    Environment {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: unknown(),
        rustc: env!("RUMORMILL_RUSTC").to_owned(),
        optimized: env!("RUMORMILL_OPTIMIZED") == "true",
        os: format!("{OS} {ARCH}"),
        kernel: System::kernel_version().unwrap_or_else(|_| unknown()),
        cpu_model: cpu_model().unwrap_or_else(unknown),
        cores: thread::available_parallelism()
            .map_or(0, |cores| u32::try_from(cores.get()).unwrap_or(u32::MAX)),
        quota_cores: QuotaReading::take().map(|quota| quota.cores),
        memory_bytes: memory::figures().map(|system| system.total_memory()),
        open_files_limit: Some(descriptor_limit()),
        socket_receive_buffer_bytes: None,
        socket_send_buffer_bytes: None,
        crypto_provider: None,
    }
}

/// The number of cores in this machine, including those that this process may not use.
pub fn machine_cores() -> u32 {
    processors().map_or(0, |system| u32::try_from(system.cpus().len()).unwrap_or(u32::MAX))
}

fn processors() -> Option<System> {
    let mut system = System::new().ok()?;
    system.refresh_cpu_list(CpuRefreshKind::nothing());
    Some(system)
}

fn cpu_model() -> Option<String> {
    processors()?.cpus().iter().map(|cpu| cpu.brand().to_owned()).find(|brand| !brand.is_empty())
}

fn unknown() -> String {
    "unknown".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compiler_version_is_recorded() {
        assert!(environment().rustc.starts_with("rustc "), "{:?}", environment().rustc);
    }

    #[test]
    fn machine_is_detected() {
        let environment = environment();
        assert!(environment.cores > 0, "{environment:?}");
        assert!(environment.memory_bytes > Some(1 << 20), "{environment:?}");
        assert!(environment.kernel.starts_with(|first: char| first.is_ascii_digit()), "{environment:?}");
    }
}
