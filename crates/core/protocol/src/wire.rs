use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use thiserror::Error;

use crate::{NodeId, WIRE_ID_BYTES};

/// Maximum length of an encoded message in bytes, before and after compression. Larger data is split.
pub const MAX_MESSAGE_BYTES: usize = 1 << 20;

/// A message that can be encoded.
pub trait Wire: Sized {
    /// Appends the encoded message to `out`, and returns its sizes.
    fn encode(&self, out: &mut Vec<u8>) -> Sizes;

    /// The sizes that [`encode`](Self::encode) returns, without the bytes. `payload` is exact. `compressed`
    /// may be an estimate. Then the protocol documents its accuracy.
    fn sizes(&self) -> Sizes {
        self.encode(&mut Vec::new())
    }

    /// Decodes a message from the network. It never panics. Its memory use is at most proportional to the
    /// uncompressed length, which the transport limits.
    ///
    /// # Errors
    /// If the bytes are no valid message.
    fn decode(bytes: &[u8]) -> Result<Self, DecodeError>;
}

/// The sizes of a message at the two innermost layers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// Bytes of the encoded message.
    pub payload: usize,
    /// Bytes after compression, as given to the transport. At most one byte more than `payload`.
    pub compressed: usize,
}

/// The reason why bytes are no valid message. The message is dropped and counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// The message ends before it is complete.
    #[error("message ends early")]
    Truncated,
    /// Bytes follow the message.
    #[error("bytes follow the message")]
    Trailing,
    /// Another version of the wire format.
    #[error("unknown wire version {0}")]
    Version(u8),
    /// A kind, state or flag that this version does not know.
    #[error("unknown tag {0}")]
    Tag(u8),
    /// A length or a count above its limit.
    #[error("length over its limit")]
    TooLong,
    /// A number that does not fit its field.
    #[error("number out of range")]
    Range,
    /// A text that is not UTF-8.
    #[error("text is not UTF-8")]
    Text,
    /// 16 bytes that are not the identity of a node.
    #[error("not a node's identity")]
    UnknownIdentity,
    /// A compressed body that cannot be decompressed.
    #[error("compressed body is damaged")]
    Compression,
}

/// The target of an encoded message: its bytes, or only their number.
pub trait Sink {
    /// Appends these bytes.
    fn put(&mut self, bytes: &[u8]);

    /// Appends an unsigned LEB128 number, which has 7 bits per byte.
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

/// Appends an unsigned LEB128 number, which has 7 bits per byte.
pub fn put_varint(out: &mut impl Sink, number: u64) {
    out.put_varint(number);
}

/// The number of bytes that [`put_varint`] appends.
#[inline]
pub const fn varint_len(number: u64) -> usize {
    (64 - (number | 1).leading_zeros() as usize).div_ceil(7)
}

/// Appends the length and then the bytes.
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

/// Reads untrusted bytes with limits.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// A reader at the start of `bytes`.
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// Bytes not read yet.
    pub const fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// The next byte.
    ///
    /// # Errors
    /// If there are no more bytes.
    #[inline]
    pub fn u8(&mut self) -> Result<u8, DecodeError> {
        let (&byte, rest) = self.rest.split_first().ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(byte)
    }

    /// The next `N` bytes.
    ///
    /// # Errors
    /// If there are fewer.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (head, rest) = self.rest.split_first_chunk().ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(*head)
    }

    /// The next `len` bytes.
    ///
    /// # Errors
    /// If there are fewer.
    pub fn take(&mut self, len: usize) -> Result<&'a [u8], DecodeError> {
        let (head, rest) = self.rest.split_at_checked(len).ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(head)
    }

    /// Reads a number that [`put_varint`] wrote.
    ///
    /// # Errors
    /// If the bytes end early, or the number has more than 64 bits.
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

    /// Reads a number of at most 32 bits that [`put_varint`] wrote.
    ///
    /// # Errors
    /// If the bytes end early, or the number is larger.
    #[inline]
    pub fn varint_u32(&mut self) -> Result<u32, DecodeError> {
        u32::try_from(self.varint()?).map_err(|_| DecodeError::Range)
    }

    /// Reads a count of items with at least `least_bytes` each. So a forged count cannot cause an allocation
    /// that is larger than the message.
    ///
    /// # Errors
    /// If the rest of the message is too short for this count.
    pub fn count(&mut self, least_bytes: usize) -> Result<usize, DecodeError> {
        let count = usize::try_from(self.varint()?).map_err(|_| DecodeError::TooLong)?;
        if count > self.remaining() / least_bytes.max(1) { Err(DecodeError::TooLong) } else { Ok(count) }
    }

    /// Reads a byte string that [`put_bytes`] wrote.
    ///
    /// # Errors
    /// If there are more than `limit`, or if the bytes end early.
    pub fn bytes(&mut self, limit: usize) -> Result<&'a [u8], DecodeError> {
        let len = self.varint()?;
        match usize::try_from(len) {
            Ok(len) if len <= limit => self.take(len),
            _ => Err(DecodeError::TooLong),
        }
    }

    /// Reads the 16-byte identity of a node.
    ///
    /// # Errors
    /// If the bytes end early or are no identity.
    pub fn identity(&mut self) -> Result<NodeId, DecodeError> {
        NodeId::from_wire(self.array::<WIRE_ID_BYTES>()?)
    }

    /// Reads an address that [`put_address`] wrote.
    ///
    /// # Errors
    /// If the bytes end early or the IP version is wrong.
    pub fn address(&mut self) -> Result<SocketAddr, DecodeError> {
        let ip = match self.u8()? {
            4 => IpAddr::V4(Ipv4Addr::from(self.array::<4>()?)),
            6 => IpAddr::V6(Ipv6Addr::from(self.array::<16>()?)),
            other => return Err(DecodeError::Tag(other)),
        };
        Ok(SocketAddr::new(ip, u16::from_be_bytes(self.array()?)))
    }

    /// Checks that the message ends here.
    ///
    /// # Errors
    /// If there are more bytes.
    pub fn finish(self) -> Result<(), DecodeError> {
        if self.rest.is_empty() { Ok(()) } else { Err(DecodeError::Trailing) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_read_back_and_have_the_expected_length() {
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
    fn addresses_read_back() {
        for address in ["127.0.0.1:65535", "[::1]:1"] {
            let address: SocketAddr = address.parse().expect("a literal address");
            let mut out = Vec::new();
            put_address(&mut out, address);
            assert_eq!(Reader::new(&out).address(), Ok(address));
        }
    }
}
