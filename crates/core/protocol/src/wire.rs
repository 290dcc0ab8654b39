//! Message encoding primitives and a bounds-checked reader.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::{DecodeError, NodeId, WIRE_ID_BYTES};

/// Maximum length of an encoded message in bytes, before and after compression. Larger data is split.
pub const MAX_MESSAGE_BYTES: usize = 1 << 20;

/// A message with a wire encoding.
pub trait Wire: Sized {
    /// Appends the encoded message to `out`, and returns its sizes.
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes;

    /// Returns the sizes that [`encode`](Self::encode) would, without producing the bytes.
    ///
    /// `payload` must be exact. `compressed` may be an estimate if the protocol documents its accuracy.
    fn sizes(&self) -> MessageSizes {
        self.encode(&mut Vec::new())
    }

    /// How many messages this one counts as, which is more than one for a
    /// [bundle](crate::ClusterShape::allows_bundles).
    fn message_count(&self) -> usize {
        1
    }

    /// Describes a message that is slow to compress, and that compresses much like others of its kind and size.
    ///
    /// A large simulation then calls [`sizes`](Self::sizes) for only a sample of such messages.
    fn compressible(&self) -> Option<Compressible> {
        None
    }

    /// Decodes an untrusted message.
    ///
    /// Implementations must not panic, and their memory use must be at most proportional to the uncompressed
    /// length, which the transport limits.
    ///
    /// # Errors
    /// Fails if the message is malformed.
    fn decode(bytes: &[u8]) -> Result<Self, DecodeError>;
}

/// A message's size before and after compression, excluding transport overhead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageSizes {
    /// Encoded bytes before compression.
    pub payload: usize,
    /// Bytes after compression, as given to the transport. At most one byte more than `payload`.
    pub compressed: usize,
}

/// A message before compression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compressible {
    /// A number that the protocol chooses for messages with similar contents.
    pub kind: u8,
    /// See [`MessageSizes::payload`].
    pub payload: usize,
}

/// A destination for encoded bytes, which may store them or merely count them.
pub trait Sink {
    /// Appends raw bytes.
    fn put(&mut self, bytes: &[u8]);

    /// Appends an unsigned LEB128 varint.
    fn put_varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.put(&[number as u8 | 0x80]);
            number >>= 7;
        }
        self.put(&[number as u8]);
    }
}

impl Sink for Vec<u8> {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Counts bytes without storing them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Length(pub usize);

impl Sink for Length {
    fn put(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn put_varint(&mut self, number: u64) {
        self.0 += varint_len(number);
    }
}

/// The number of bytes that `encode` writes.
pub fn length(encode: impl FnOnce(&mut Length)) -> usize {
    let mut length = Length::default();
    encode(&mut length);
    length.0
}

/// Appends an unsigned LEB128 varint.
pub fn put_varint(out: &mut impl Sink, number: u64) {
    out.put_varint(number);
}

/// The number of bytes that [`put_varint`] appends.
#[inline]
pub const fn varint_len(number: u64) -> usize {
    (64 - (number | 1).leading_zeros() as usize).div_ceil(7)
}

/// Appends a length-prefixed byte string.
pub fn put_bytes(out: &mut impl Sink, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.put(bytes);
}

/// Appends an address: one byte for the IP version, the IP address, and the port.
pub fn put_address(out: &mut impl Sink, address: SocketAddr) {
    match address.ip() {
        IpAddr::V4(ip) => {
            out.put(&[4]);
            out.put(&ip.octets());
        }
        IpAddr::V6(ip) => {
            out.put(&[6]);
            out.put(&ip.octets());
        }
    }
    out.put(&address.port().to_be_bytes());
}

/// A bounds-checked cursor over untrusted bytes.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Creates a reader positioned at the start of `bytes`.
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// The number of unread bytes.
    pub const fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Reads one byte.
    ///
    /// # Errors
    /// Fails at the end of the input.
    #[inline]
    pub fn u8(&mut self) -> Result<u8, DecodeError> {
        let (&byte, rest) = self.rest.split_first().ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(byte)
    }

    /// Reads `N` bytes.
    ///
    /// # Errors
    /// Fails if the input is truncated.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (head, rest) = self.rest.split_first_chunk().ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(*head)
    }

    /// Reads `len` bytes.
    ///
    /// # Errors
    /// Fails if the input is truncated.
    pub fn take(&mut self, len: usize) -> Result<&'a [u8], DecodeError> {
        let (head, rest) = self.rest.split_at_checked(len).ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(head)
    }

    /// Reads a varint written by [`put_varint`].
    ///
    /// # Errors
    /// Fails if the input is truncated or the value overflows a `u64`.
    #[inline]
    pub fn varint(&mut self) -> Result<u64, DecodeError> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.u8()?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                return Err(DecodeError::Range);
            }

            number |= bits << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }

        Err(DecodeError::Range)
    }

    /// Reads a 32-bit varint written by [`put_varint`].
    ///
    /// # Errors
    /// Fails if the input is truncated or the value overflows a `u32`.
    #[inline]
    pub fn varint_u32(&mut self) -> Result<u32, DecodeError> {
        u32::try_from(self.varint()?).map_err(|_| DecodeError::Range)
    }

    /// Reads the length of a list whose items take at least `min_item_bytes` each. The length is checked
    /// against the remaining input, so a forged one can't trigger a huge allocation.
    ///
    /// # Errors
    /// Fails if the remaining input cannot hold that many items.
    pub fn count(&mut self, min_item_bytes: usize) -> Result<usize, DecodeError> {
        let count = usize::try_from(self.varint()?).map_err(|_| DecodeError::TooLong)?;
        if count > self.remaining() / min_item_bytes.max(1) { Err(DecodeError::TooLong) } else { Ok(count) }
    }

    /// Reads a byte string written by [`put_bytes`].
    ///
    /// # Errors
    /// Fails if the input is truncated or the string is longer than `limit`.
    pub fn bytes(&mut self, limit: usize) -> Result<&'a [u8], DecodeError> {
        let len = self.varint()?;
        match usize::try_from(len) {
            Ok(len) if len <= limit => self.take(len),
            _ => Err(DecodeError::TooLong),
        }
    }

    /// Reads a 16-byte node identity.
    ///
    /// # Errors
    /// Fails if the input is truncated or the identity is invalid.
    pub fn identity(&mut self) -> Result<NodeId, DecodeError> {
        NodeId::from_wire(self.array::<WIRE_ID_BYTES>()?)
    }

    /// Reads an address written by [`put_address`].
    ///
    /// # Errors
    /// Fails if the input is truncated or the IP version is unknown.
    pub fn address(&mut self) -> Result<SocketAddr, DecodeError> {
        let ip = match self.u8()? {
            4 => IpAddr::V4(Ipv4Addr::from(self.array::<4>()?)),
            6 => IpAddr::V6(Ipv6Addr::from(self.array::<16>()?)),
            other => return Err(DecodeError::Tag(other)),
        };
        Ok(SocketAddr::new(ip, u16::from_be_bytes(self.array()?)))
    }

    /// Checks that all input has been consumed.
    ///
    /// # Errors
    /// Fails if there are trailing bytes.
    pub fn finish(self) -> Result<(), DecodeError> {
        if self.rest.is_empty() { Ok(()) } else { Err(DecodeError::Trailing) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_round_trip_with_the_expected_length() {
        for shift in 0..64 {
            for number in [1u64 << shift, (1u64 << shift) - 1, (1u64 << shift) | 1] {
                let mut out = Vec::new();
                put_varint(&mut out, number);
                assert_eq!(out.len(), varint_len(number), "{number}");
                let mut reader = Reader::new(&out);
                assert_eq!(reader.varint(), Ok(number));
                assert_eq!(reader.finish(), Ok(()));
            }
        }
    }

    #[test]
    fn a_varint_with_more_than_64_bits_is_rejected() {
        assert_eq!(Reader::new(&[0xff; 10]).varint(), Err(DecodeError::Range));
        assert_eq!(Reader::new(&[0x80; 9]).varint(), Err(DecodeError::Truncated));
    }

    #[test]
    fn a_count_larger_than_the_message_is_rejected() {
        let mut out = Vec::new();
        put_varint(&mut out, 1_000_000);
        out.extend_from_slice(&[0; 100]);
        assert_eq!(Reader::new(&out).count(1), Err(DecodeError::TooLong));
    }

    #[test]
    fn addresses_round_trip() {
        for address in ["127.0.0.1:65535", "[::1]:1"] {
            let address: SocketAddr = address.parse().expect("a literal address");
            let mut out = Vec::new();
            put_address(&mut out, address);
            assert_eq!(Reader::new(&out).address(), Ok(address));
        }
    }
}
