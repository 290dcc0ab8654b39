//! A virtual host for one node: a network namespace with a TUN device, and its own host name.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    net::Ipv4Addr,
    os::fd::AsRawFd,
    thread,
};

use nix::{
    errno::Errno,
    sched::{CloneFlags, setns, unshare},
    sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, send, socket},
    unistd::sethostname,
};
use procfs_core::{FromRead, net::InterfaceDeviceStatus};
use rumormill_coordinator::{Interrupted, host_name};
use rumormill_protocol::Error;
use tun_rs::{DeviceBuilder, SyncDevice};

use crate::address::{PREFIX_BITS, address};

/// Length of the TUN transmit queue. The kernel drops packets beyond it.
const QUEUE_PACKETS: u32 = 10_000;

/// File descriptors per node: the TUN device, two namespaces, the kernel counters, the output pipe and the
/// log file.
pub const DESCRIPTORS_PER_NODE: u64 = 6;

/// Per-namespace setting, which is initially inherited from the host.
const CONGESTION_CONTROL: &str = "/proc/sys/net/ipv4/tcp_congestion_control";

/// Name of the device inside each namespace.
const DEVICE: &str = "eth0";

/// A node's namespaces, which live as long as this value or any process in them.
#[derive(Debug)]
pub(crate) struct VirtualHost {
    pub(crate) name: String,
    pub(crate) address: Ipv4Addr,
    network: File,
    uts: File,
    /// `/proc/net/dev` of this namespace.
    counters: File,
}

/// Kernel counters for a node's TUN device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counters {
    /// Bytes that reached the node.
    pub(crate) received_bytes: u64,
    /// Packets that the node sent and the kernel dropped, because the switch was too slow.
    pub(crate) dropped: u64,
}

impl VirtualHost {
    /// Creates `count` hosts and their TUN devices, or fewer if interrupted.
    pub(crate) fn all(
        count: usize,
        congestion_control: &str,
        interrupted: &Interrupted,
    ) -> Result<(Vec<Self>, Vec<SyncDevice>), Error> {
        // `unshare` moves the calling thread into the new namespace, so use a throwaway thread.
        let numbers = (0..count).take_while(|_| !interrupted());
        let created = thread::scope(|scope| {
            let worker = scope.spawn(|| numbers.map(Self::new).collect::<io::Result<Vec<_>>>());
            worker.join().expect("making namespaces does not panic")
        });
        let created = created.map_err(|source| match source.raw_os_error().map(Errno::from_raw) {
            // These are resource limits, so running as root wouldn't help.
            Some(Errno::EMFILE | Errno::ENFILE | Errno::ENOSPC | Errno::ENOMEM) => {
                Error::system("cannot create the nodes' network namespaces", source)
            }
            _ => permission_error("create the nodes' network namespaces", source),
        })?;

        let (hosts, devices): (Vec<Self>, _) = created.into_iter().unzip();
        for host in &hosts {
            let set = host.run_inside(|| fs::write(CONGESTION_CONTROL, congestion_control));
            set.map_err(|source| {
                let name = congestion_control;
                Error::conflict(
                    "network.congestion_control",
                    format!("is `{name}`, but the kernel rejected it: {source}"),
                    format!(
                        "use `reno`, or run `modprobe tcp_{name}` and `sysctl \
                         net.ipv4.tcp_allowed_congestion_control='reno {name}'` as root"
                    ),
                )
            })?;
        }

        Ok((hosts, devices))
    }

    fn new(number: usize) -> io::Result<(Self, SyncDevice)> {
        unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWUTS)?;
        let name = host_name(number);
        let address = address(number);
        sethostname(&name)?;

        // IPv6 is disabled, so that only the program sends packets. Some kernels have no IPv6.
        let _ = fs::write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1");
        bring_up_loopback()?;

        let device = DeviceBuilder::new().name(DEVICE).ipv4(address, PREFIX_BITS, None).build_sync()?;
        device.set_nonblocking(true)?;
        // This needs root outside of user namespaces. Otherwise the length stays at 500 packets.
        let _ = device.set_tx_queue_len(QUEUE_PACKETS);

        let network = File::open("/proc/thread-self/ns/net")?;
        let uts = File::open("/proc/thread-self/ns/uts")?;
        let counters = File::open("/proc/thread-self/net/dev")?;
        let host = Self { name, address, network, uts, counters };
        Ok((host, device))
    }

    /// Runs `work` in the namespaces of this node. Processes and sockets that it creates stay there.
    pub(crate) fn run_inside<T: Send>(&self, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        thread::scope(|scope| {
            let worker = thread::Builder::new().spawn_scoped(scope, || {
                setns(&self.network, CloneFlags::CLONE_NEWNET)?;
                setns(&self.uts, CloneFlags::CLONE_NEWUTS)?;
                work()
            })?;
            worker.join().unwrap_or_else(|_| Err(io::Error::other("a thread panicked")))
        })
    }

    pub(crate) fn counters(&self) -> io::Result<Counters> {
        let mut text = String::new();
        let mut file = &self.counters;
        file.seek(SeekFrom::Start(0))?;
        file.read_to_string(&mut text)?;
        Counters::parse(&text).ok_or_else(|| io::Error::other("the TUN device is missing from /proc/net/dev"))
    }
}

/// Enables the loopback interface in the network namespace of this thread. It is always the first interface.
fn bring_up_loopback() -> io::Result<()> {
    // An rtnetlink(7) message as (value, size) pairs. The header is the length, RTM_NEWLINK, NLM_F_REQUEST,
    // sequence number and sender. The body is the interface's family, type and index, IFF_UP, and the change
    // mask.
    const MESSAGE: [(u32, usize); 10] =
        [(32, 4), (16, 2), (1, 2), (1, 4), (0, 4), (0, 2), (0, 2), (1, 4), (1, 4), (1, 4)];

    let mut message = Vec::new();
    for (value, bytes) in MESSAGE {
        let four = value.to_ne_bytes();
        message.extend_from_slice(if cfg!(target_endian = "little") {
            &four[..bytes]
        } else {
            &four[4 - bytes..]
        });
    }

    let route = SockProtocol::NetlinkRoute;
    let socket = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, route)?;
    send(socket.as_raw_fd(), &message, MsgFlags::empty())?;
    Ok(())
}

impl Counters {
    /// Parses `/proc/net/dev`.
    fn parse(text: &str) -> Option<Self> {
        let device = InterfaceDeviceStatus::from_read(text.as_bytes()).ok()?.0.remove(DEVICE)?;
        Some(Self { received_bytes: device.recv_bytes, dropped: device.sent_drop })
    }
}

/// The error for a missing permission to do `what`.
pub(crate) fn permission_error(what: &str, cause: impl Into<io::Error>) -> Error {
    Error::input(format!("cannot {what}: {}", cause.into())).hint(
        "run rumormill as root, or allow user namespaces (`sysctl kernel.unprivileged_userns_clone=1 \
         kernel.apparmor_restrict_unprivileged_userns=0`) and TUN devices (`modprobe tun; chmod 0666 \
         /dev/net/tun`)",
    )
}
#[cfg(test)]
mod tests {
    use super::*;

    /// The order of columns is that of `Inter-| Receive | Transmit` in the kernel's file.
    #[test]
    fn the_kernels_counters_are_read_by_their_columns() {
        let text = "Inter-|   Receive                                                |  Transmit\n \
                    face |bytes    packets errs drop fifo frame compressed multicast|\
                    bytes    packets errs drop fifo colls carrier compressed\n    \
                    lo:       1       2    3    4    5     6          7         8        \
                    9      10   11   12   13    14      15         16\n  \
                    eth0:     101     102  103  104  105   106        107       108      \
                    109     110  111  112  113   114     115        116\n";
        let counters = Counters { received_bytes: 101, dropped: 112 };
        assert_eq!(Counters::parse(text), Some(counters));
    }
}
