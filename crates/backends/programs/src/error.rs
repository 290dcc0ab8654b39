use std::io;

use thiserror::Error;

/// The reason why programs cannot run as nodes.
#[derive(Debug, Error)]
pub enum ProgramError {
    /// A permission is missing.
    #[error(
        "cannot {what}: {source}; programs run in namespaces of their own, so run rumormill as root, or allow user namespaces \
         (sysctl kernel.unprivileged_userns_clone=1, kernel.apparmor_restrict_unprivileged_userns=0) and /dev/net/tun \
         (modprobe tun, chmod 0666 /dev/net/tun)"
    )]
    Rejected {
        /// The attempted action.
        what: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The host does not have this congestion control, or does not allow it in namespaces.
    #[error(
        "network.congestion_control is {name}, but the host refuses it: {source}; as root, run modprobe tcp_{name} and sysctl \
         net.ipv4.tcp_allowed_congestion_control='reno {name}', or use reno"
    )]
    CongestionControl {
        /// Its name in Linux.
        name: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The operating system reported an error.
    #[error("cannot {what}: {source}")]
    System {
        /// The attempted action.
        what: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A signal ended the coordinator.
    #[error("signal {0} ended the run, and the kernel has ended all its programs")]
    Killed(i32),
}
