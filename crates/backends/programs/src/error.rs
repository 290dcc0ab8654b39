//! Errors from setting up the sandbox and namespaces.

use std::io;

use thiserror::Error;

/// Why programs cannot run as nodes.
#[derive(Debug, Error)]
pub enum ProgramError {
    /// A permission is missing.
    #[error(
        "cannot {what}: {source}\n\
         hint: run rumormill as root, or allow user namespaces (`sysctl \
         kernel.unprivileged_userns_clone=1 kernel.apparmor_restrict_unprivileged_userns=0`) and \
         TUN devices (`modprobe tun; chmod 0666 /dev/net/tun`)"
    )]
    Rejected {
        /// The attempted action.
        what: &'static str,
        /// The underlying OS error.
        source: io::Error,
    },
    /// The host does not have this congestion control, or does not allow it in namespaces.
    #[error(
        "`network.congestion_control` is `{name}`, but the kernel rejected it: {source}\n\
         hint: use `reno`, or run `modprobe tcp_{name}` and `sysctl \
         net.ipv4.tcp_allowed_congestion_control='reno {name}'` as root"
    )]
    CongestionControl {
        /// The algorithm's name in Linux.
        name: String,
        /// The underlying OS error.
        source: io::Error,
    },
    /// The operating system reported an error.
    #[error("cannot {what}: {source}")]
    System {
        /// The attempted action.
        what: &'static str,
        /// The underlying OS error.
        source: io::Error,
    },
    /// The coordinator was killed by this signal.
    #[error("the run was killed by signal {0}, and all of its programs have been stopped")]
    Killed(i32),
}
