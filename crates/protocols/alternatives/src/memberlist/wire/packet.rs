//! Packet framing: compound messages, compression, checksums and encryption overhead.

use std::cell::RefCell;

use rumormill_protocol::{DecodeError, MessageSizes, Reader, Sink, Wire, length};

use super::{
    Encoding, MemberlistMessage, kind, lzw,
    msgpack::{
        expect_map, put_field, put_map, put_number, put_str_length, read_field, read_number, read_str,
    },
    table_size,
};

/// The message type of [`Memberlist`](crate::Memberlist): a UDP datagram, or one message on a TCP connection.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberlistPacket {
    messages: Vec<MemberlistMessage>,
    format: PacketFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PacketFormat {
    pub(crate) encoding: Encoding,
    /// Whether compression is enabled. See [`PacketTransport`] for when it applies.
    pub(crate) compress: bool,
    /// Whether to pad the packet to its encrypted size. Nothing is actually encrypted.
    pub(crate) is_encrypted: bool,
    pub(crate) transport: PacketTransport,
}

impl PacketFormat {
    /// A datagram from a default Serf agent.
    const PLAIN: Self = Self {
        encoding: Encoding::PLAIN,
        compress: true,
        is_encrypted: false,
        transport: PacketTransport::Datagram,
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PacketTransport {
    /// A datagram, compressed only if that makes it smaller.
    Datagram,
    /// A datagram with a CRC, which memberlist adds when it has looked up the receiver's protocol
    /// version.
    CheckedDatagram,
    /// A TCP message, compressed even if that makes it larger.
    Stream,
}

const CHECKSUM_BYTES: usize = 1 + 4;

/// Encryption overhead per datagram: a version byte, and the AES-GCM nonce and tag.
pub(crate) const ENCRYPTION_BYTES: usize = 1 + 12 + 16;

/// Encryption overhead per TCP message, including an outer type and length.
const STREAM_ENCRYPTION_BYTES: usize = 1 + 4 + ENCRYPTION_BYTES;

impl MemberlistPacket {
    /// Creates a packet. There must be at least one message.
    pub(crate) fn new(messages: Vec<MemberlistMessage>, format: PacketFormat) -> Self {
        Self { messages, format }
    }

    pub(crate) fn into_messages(self) -> Vec<MemberlistMessage> {
        self.messages
    }

    pub(crate) const fn is_on_stream(&self) -> bool {
        matches!(self.format.transport, PacketTransport::Stream)
    }

    /// Writes the packet before compression and checksum.
    fn put_plain(&self, out: &mut impl Sink) {
        let encoding = self.format.encoding;
        if let [message] = &*self.messages {
            return message.put(out, encoding);
        }

        out.put(&[kind::COMPOUND, self.messages.len() as u8]);
        for message in &self.messages {
            out.put(&(message.length(encoding) as u16).to_be_bytes());
        }
        for message in &self.messages {
            message.put(out, encoding);
        }
    }

    fn may_compress(&self) -> bool {
        self.format.compress
            && (self.is_on_stream()
                || self.messages.len() > 1
                || self.messages.iter().any(MemberlistMessage::is_compressible))
    }

    /// The lengths before and after compression.
    fn body_sizes(&self) -> MessageSizes {
        if !self.may_compress() {
            let plain_bytes = length(|out| self.put_plain(out));
            return MessageSizes { payload: plain_bytes, compressed: plain_bytes };
        }

        let estimate = match &*self.messages {
            [MemberlistMessage::PushPull(state)] => table_size::estimate(state, self.format.encoding),
            _ => None,
        };
        let MessageSizes { payload: plain_bytes, compressed: compressed_bytes } =
            estimate.unwrap_or_else(|| {
                let mut plain = Vec::new();
                self.put_plain(&mut plain);
                MessageSizes { payload: plain.len(), compressed: cached_compressed_bytes(plain) }
            });

        let wrapped_bytes = compressed_bytes + length(|out| put_compressed_header(out, compressed_bytes));
        let compressed = if self.is_on_stream() { wrapped_bytes } else { wrapped_bytes.min(plain_bytes) };
        MessageSizes { payload: plain_bytes, compressed }
    }

    /// Checksum and encryption overhead.
    const fn header_bytes(&self) -> usize {
        let checksum = if matches!(self.format.transport, PacketTransport::CheckedDatagram) {
            CHECKSUM_BYTES
        } else {
            0
        };
        checksum + self.encryption_bytes()
    }

    const fn encryption_bytes(&self) -> usize {
        match self.format {
            PacketFormat { is_encrypted: false, .. } => 0,
            PacketFormat { transport: PacketTransport::Stream, .. } => STREAM_ENCRYPTION_BYTES,
            PacketFormat { .. } => ENCRYPTION_BYTES,
        }
    }
}

/// The compressed size, memoized for the last input. Nodes gossip the same payload to several peers in
/// a row, so this halves the compression work during mass failures.
fn cached_compressed_bytes(plain: Vec<u8>) -> usize {
    thread_local! {
        static LAST: RefCell<(Vec<u8>, usize)> = RefCell::default();
    }
    LAST.with_borrow_mut(|last| {
        if last.0 != plain {
            let compressed_bytes = lzw::compressed_bytes(&plain);
            *last = (plain, compressed_bytes);
        }
        last.1
    })
}

/// Writes the header of a compressed message.
fn put_compressed_header(out: &mut impl Sink, compressed_bytes: usize) {
    const LZW: u64 = 0;
    out.put(&[kind::COMPRESSED]);
    put_map(out, 2);
    put_number(put_field(out, "Algo"), LZW);
    put_str_length(put_field(out, "Buf"), compressed_bytes);
}

impl Wire for MemberlistPacket {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        let mut plain = Vec::new();
        self.put_plain(&mut plain);
        let payload = plain.len() + self.header_bytes();

        let mut body = plain;
        if self.may_compress() {
            let compressed = lzw::compress(&body);
            let mut wrapped = Vec::with_capacity(compressed.len() + 16);
            put_compressed_header(&mut wrapped, compressed.len());
            wrapped.extend(compressed);
            if self.is_on_stream() || wrapped.len() < body.len() {
                body = wrapped;
            }
        }

        if self.encryption_bytes() > 0 {
            let end = out.len() + self.encryption_bytes();
            out.extend([kind::ENCRYPTED, u8::from(self.is_on_stream())]);
            out.resize(end, 0);
        }
        if self.format.transport == PacketTransport::CheckedDatagram {
            out.push(kind::CHECKSUM);
            out.extend(crc32fast::hash(&body).to_be_bytes());
        }

        out.extend(&body);
        MessageSizes { payload, compressed: body.len() + self.header_bytes() }
    }

    /// Exact, except for the compressed size of tables with at least 768 members (144 with Consul's or
    /// Nomad's tags). That estimate is within 3%, or 6% without Serf, and 10% if all members have
    /// restarted. The values of more than 4,096 keys are extrapolated from that many.
    fn sizes(&self) -> MessageSizes {
        let body = self.body_sizes();
        let header_bytes = self.header_bytes();
        MessageSizes { payload: body.payload + header_bytes, compressed: body.compressed + header_bytes }
    }

    /// Only supports the default name pattern. Simulated messages are never decoded, so this is just
    /// for tests.
    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let encryption_bytes = match bytes {
            [kind::ENCRYPTED, 0, ..] => ENCRYPTION_BYTES,
            [kind::ENCRYPTED, ..] => STREAM_ENCRYPTION_BYTES,
            _ => 0,
        };
        let is_encrypted = encryption_bytes > 0;
        let mut body = bytes.get(encryption_bytes..).ok_or(DecodeError::Truncated)?;

        let mut transport = PacketTransport::Datagram;
        if let [kind::CHECKSUM, a, b, c, d, rest @ ..] = body {
            if crc32fast::hash(rest).to_be_bytes() != [*a, *b, *c, *d] {
                return Err(DecodeError::Compression);
            }
            body = rest;
            transport = PacketTransport::CheckedDatagram;
        }

        let plain;
        let is_compressed = body.first() == Some(&kind::COMPRESSED);
        if is_compressed {
            plain = decompress(&body[1..])?;
            body = &plain;
        }

        let mut encoding = Encoding::PLAIN;
        let messages = read_messages(body, &mut encoding)?;
        let packet =
            Self::new(messages, PacketFormat { encoding, is_encrypted, transport, ..PacketFormat::PLAIN });

        // Only TCP messages contain tables, or are compressed even when that makes them larger.
        let is_on_stream = is_compressed && !packet.may_compress()
            || matches!(&*packet.messages, [MemberlistMessage::PushPull(_)]);
        let transport = if is_on_stream { PacketTransport::Stream } else { transport };
        Ok(Self { format: PacketFormat { transport, ..packet.format }, ..packet })
    }
}

fn decompress(body: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let mut reader = Reader::new(body);
    expect_map(&mut reader, 2)?;
    if read_number(read_field(&mut reader, "Algo")?)? != 0 {
        return Err(DecodeError::Compression);
    }
    let compressed = read_str(read_field(&mut reader, "Buf")?)?;
    reader.finish()?;
    lzw::decompress(compressed)
}

/// Reads a single or compound message, inferring `encoding` from its addresses and tags.
fn read_messages(body: &[u8], encoding: &mut Encoding) -> Result<Vec<MemberlistMessage>, DecodeError> {
    let mut reader = Reader::new(body);
    let mut lengths = vec![body.len()];
    if let [kind::COMPOUND, count, ..] = body {
        reader.take(2)?;
        lengths =
            (0..*count).map(|_| Ok(u16::from_be_bytes(reader.array()?).into())).collect::<Result<_, _>>()?;
    }

    let mut messages = Vec::with_capacity(lengths.len());
    for length in lengths {
        let mut part = Reader::new(reader.take(length)?);
        messages.push(MemberlistMessage::read(&mut part, encoding)?);
        part.finish()?;
    }
    reader.finish()?;
    if messages.is_empty() { Err(DecodeError::Truncated) } else { Ok(messages) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected numbers follow from `encryptOverhead` and `encryptLocalState` in memberlist's security.go
    /// and net.go.
    #[test]
    fn encryption_adds_29_bytes_to_a_datagram_and_34_to_a_tcp_message() {
        for (transport, added) in [
            (PacketTransport::Datagram, 29),
            (PacketTransport::CheckedDatagram, 29),
            (PacketTransport::Stream, 34),
        ] {
            let packet = |is_encrypted| {
                MemberlistPacket::new(
                    vec![MemberlistMessage::Nack { sequence: 7 }],
                    PacketFormat { is_encrypted, transport, ..PacketFormat::PLAIN },
                )
            };
            let mut wire = Vec::new();
            let sizes = packet(true).encode(&mut wire);
            assert_eq!((sizes, wire.len()), (packet(true).sizes(), sizes.compressed));
            assert_eq!(sizes.compressed, packet(false).sizes().compressed + added);
            assert_eq!(MemberlistPacket::decode(&wire), Ok(packet(true)));
        }
    }
}
