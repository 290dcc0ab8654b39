//! Calibrates this machine's CPU cost per packet.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    sync::OnceLock,
    time::Duration,
};

use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use rumormill_net::MAX_PACKET_BYTES;

use rumormill_coordinator::thread_cpu_time;

/// Roughly the size of a probe or an acknowledgment.
const SMALL_BYTES: usize = 64;
pub(crate) const LARGE_PACKET_BYTES: usize = MAX_PACKET_BYTES as usize;

/// Samples per packet size, of which the median is used.
const SAMPLES: usize = 7;
const SAMPLE_SECONDS: f64 = 0.005;
/// Packets between two readings of the clock.
const PACKETS_PER_READING: u32 = 16;
/// The measurement fails if a packet does not arrive in this time.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(1);

/// CPU time to encrypt, send, receive and decrypt a packet over loopback. Real nodes cost a multiple of this.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct PacketCost {
    /// Cost of a 64-byte packet.
    pub(crate) small_seconds: f64,
    /// Cost of a 1,200-byte packet.
    pub(crate) large_seconds: f64,
}

impl PacketCost {
    /// The cost on the 2 GHz Xeon that the estimates were calibrated on.
    pub(crate) const REFERENCE: Self = Self { small_seconds: 6.7e-6, large_seconds: 7.2e-6 };

    /// The cost on this machine, or [`REFERENCE`](Self::REFERENCE) if it cannot be measured.
    ///
    /// The first call takes about 70 ms of CPU time, and the result is cached. Call it before starting any
    /// nodes, so that its packets don't show up in a run's kernel counters.
    pub(crate) fn current() -> Self {
        static MEASURED: OnceLock<PacketCost> = OnceLock::new();
        *MEASURED.get_or_init(|| {
            let cost = Self::measure();
            tracing::debug!(?cost, "measured the per-packet CPU cost");
            cost.unwrap_or(Self::REFERENCE)
        })
    }

    /// The cost of a large packet relative to the reference machine.
    pub(crate) fn slowdown(self) -> f64 {
        self.large_seconds / Self::REFERENCE.large_seconds
    }

    fn measure() -> io::Result<Self> {
        let link = LoopbackLink::open()?;
        let mut small = Vec::new();
        let mut large = Vec::new();
        for _ in 0..SAMPLES {
            small.push(link.sample(SMALL_BYTES)?);
            large.push(link.sample(LARGE_PACKET_BYTES)?);
        }
        Ok(Self { small_seconds: median(small), large_seconds: median(large) })
    }
}

/// A pair of loopback sockets using QUIC's AEAD cipher.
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

    /// Returns the mean cost of a packet of this size, using thread CPU time to exclude other processes.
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

/// Reusing the nonce is harmless because the packets contain no secrets.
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
        assert!(cost.small_seconds > 0.0, "{cost:?}");
        assert!(cost.large_seconds > 0.0, "{cost:?}");
    }
}
