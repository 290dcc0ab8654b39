//! Measures the CPU time that this machine needs for a packet.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    sync::OnceLock,
    time::Duration,
};

use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use rumormill_net::MAX_PACKET_BYTES;

use rumormill_harness::thread_cpu_time;

/// The sizes of the measured packets: a probe or an acknowledgement, and a full packet.
const SMALL_BYTES: usize = 64;
pub(crate) const LARGE_BYTES: usize = MAX_PACKET_BYTES as usize;

/// Each size has this many samples, and each sample takes this much CPU time. The median counts.
const SAMPLES: usize = 7;
const SAMPLE_SECONDS: f64 = 0.005;
/// Packets between two readings of the clock.
const PACKETS_PER_READING: u32 = 16;
/// The measurement fails if a packet does not arrive in this time.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(1);

/// The CPU time to encrypt a packet, send it over the loopback interface, receive it and decrypt it. Nodes need a multiple of it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PacketCost {
    /// For a packet of 64 B.
    pub small_seconds: f64,
    /// For a packet of 1,200 B.
    pub large_seconds: f64,
}

impl PacketCost {
    /// The cost on the machine that calibrated all estimates, a Xeon with 2 GHz.
    pub const REFERENCE: Self = Self { small_seconds: 6.7e-6, large_seconds: 7.2e-6 };

    /// The cost on this machine, or [`REFERENCE`](Self::REFERENCE) if it cannot be measured.
    ///
    /// The first call in a process measures for 70 ms of CPU time, and other calls wait for it.
    /// A run calls this before it starts its nodes, so the kernel never counts these packets during a run.
    pub fn current() -> Self {
        static MEASURED: OnceLock<PacketCost> = OnceLock::new();
        *MEASURED.get_or_init(|| {
            let cost = Self::measure();
            tracing::debug!(?cost, "measured the CPU time of a packet");
            cost.unwrap_or(Self::REFERENCE)
        })
    }

    /// The reference, times the power of two that is nearest to this cost. Repeated measurements give the same value.
    pub(crate) fn rounded(self) -> Self {
        let factor = self.slowdown().log2().round().exp2();
        let Self { small_seconds, large_seconds } = Self::REFERENCE;
        Self { small_seconds: small_seconds * factor, large_seconds: large_seconds * factor }
    }

    /// How many times as long as the reference this machine needs for a large packet.
    pub(crate) fn slowdown(self) -> f64 {
        self.large_seconds / Self::REFERENCE.large_seconds
    }

    fn measure() -> io::Result<Self> {
        let link = LoopbackLink::open()?;
        let mut small = Vec::new();
        let mut large = Vec::new();
        for _ in 0..SAMPLES {
            small.push(link.sample(SMALL_BYTES)?);
            large.push(link.sample(LARGE_BYTES)?);
        }
        Ok(Self { small_seconds: median(small), large_seconds: median(large) })
    }
}

/// Two sockets with the cipher of QUIC.
struct LoopbackLink {
    sender: UdpSocket,
    receiver: UdpSocket,
    destination: SocketAddr,
    key: LessSafeKey,
}

impl LoopbackLink {
    fn open() -> io::Result<Self> {
        let sender = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        let receiver = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        receiver.set_read_timeout(Some(RECEIVE_TIMEOUT))?;
        let destination = receiver.local_addr()?;
        let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &[0; 16]).map_err(cipher_error)?);
        Ok(Self { sender, receiver, destination, key })
    }

    /// The mean CPU time of a packet with this size. Other programs do not count, because the clock is that of this thread.
    fn sample(&self, bytes: usize) -> io::Result<f64> {
        let began = thread_cpu_time().as_secs_f64();
        let mut buffer = Vec::with_capacity(bytes);
        let mut packets = 0;
        loop {
            for _ in 0..PACKETS_PER_READING {
                self.transfer(bytes, &mut buffer)?;
            }
            packets += PACKETS_PER_READING;
            let seconds = thread_cpu_time().as_secs_f64() - began;
            if seconds >= SAMPLE_SECONDS {
                return Ok(seconds / f64::from(packets));
            }
        }
    }

    fn transfer(&self, bytes: usize, buffer: &mut Vec<u8>) -> io::Result<()> {
        buffer.resize(bytes - AES_128_GCM.tag_len(), 0);
        self.key.seal_in_place_append_tag(nonce(), Aad::empty(), buffer).map_err(cipher_error)?;
        self.sender.send_to(buffer, self.destination)?;
        self.receiver.recv_from(buffer)?;
        self.key.open_in_place(nonce(), Aad::empty(), buffer).map_err(cipher_error)?;
        Ok(())
    }
}

/// The packets contain no secret, so all have the same nonce.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

fn cipher_error(_: ring::error::Unspecified) -> io::Error {
    io::Error::other("AES-GCM failed")
}

fn median(mut samples: Vec<f64>) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[samples.len() / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loopback_interface_can_be_measured() {
        let cost = PacketCost::measure().expect("packets arrive");
        assert!(cost.small_seconds > 0.0 && cost.large_seconds > 0.0, "{cost:?}");
    }

    #[test]
    fn similar_measurements_have_the_same_rounded_cost() {
        for (slowdown, rounded) in [(0.8, 1.0), (1.3, 1.0), (1.6, 2.0), (0.3, 0.25)] {
            let large_seconds = PacketCost::REFERENCE.large_seconds * slowdown;
            assert_eq!(PacketCost { large_seconds, ..PacketCost::REFERENCE }.rounded().slowdown(), rounded);
        }
    }
}
