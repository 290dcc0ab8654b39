use std::cell::RefCell;

use rumormill_protocol::{DecodeError, Reader, Sink, Sizes, Wire, length};

use super::{
    identity::Encoding,
    lzw,
    message::{MemberlistMessage, kind},
    msgpack::{
        expect_map, put_field, put_map, put_number, put_text_length, read_field, read_number, read_text,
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
pub(super) struct PacketFormat {
    pub(super) encoding: Encoding,
    /// Whether the packet is compressed if that makes it shorter. Messages over TCP are then always compressed.
    pub(super) compress: bool,
    /// Whether the packet is as long as an encrypted one. The simulation does not encrypt anything.
    pub(super) is_sealed: bool,
    pub(super) carrier: PacketTransport,
}

impl PacketFormat {
    /// A datagram of a Serf agent without special settings.
    const PLAIN: Self = Self {
        encoding: Encoding::PLAIN,
        compress: true,
        is_sealed: false,
        carrier: PacketTransport::Datagram,
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PacketTransport {
    /// A datagram. It is compressed if that makes it shorter.
    Datagram,
    /// A datagram with a checksum. memberlist adds one if it has looked up the receiver's versions.
    CheckedDatagram,
    /// A message over TCP. It is always compressed.
    Stream,
}

const CHECKSUM_BYTES: usize = 1 + 4;

/// The bytes that encryption adds to a datagram: the version, the nonce and the tag of AES-GCM.
pub(super) const SEAL_BYTES: usize = 1 + 12 + 16;

/// The bytes that encryption adds to a TCP message, including its type and length.
const STREAM_SEAL_BYTES: usize = 1 + 4 + SEAL_BYTES;

impl MemberlistPacket {
    /// Creates a packet. There must be at least one message.
    pub(super) fn new(messages: Vec<MemberlistMessage>, format: PacketFormat) -> Self {
        Self { messages, format }
    }

    pub(super) fn into_messages(self) -> Vec<MemberlistMessage> {
        self.messages
    }

    pub(super) const fn is_on_stream(&self) -> bool {
        matches!(self.format.carrier, PacketTransport::Stream)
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
    fn body_sizes(&self) -> Sizes {
        if !self.may_compress() {
            let plain_bytes = length(|out| self.put_plain(out));
            return Sizes { payload: plain_bytes, compressed: plain_bytes };
        }
        let encoding = self.format.encoding;
        let (plain_bytes, compressed_bytes) = match &*self.messages {
            [MemberlistMessage::PushPull(state)]
                if state.members.len() >= table_size::estimated_from(encoding.tags) =>
            {
                let plain_bytes = length(|out| self.put_plain(out));
                (plain_bytes, table_size::compressed_bytes(state, plain_bytes, encoding))
            }
            _ => {
                let mut plain = Vec::new();
                self.put_plain(&mut plain);
                (plain.len(), cached_compressed_bytes(plain))
            }
        };
        let wrapped_bytes = compressed_bytes + length(|out| put_compressed_header(out, compressed_bytes));
        let compressed = if self.is_on_stream() { wrapped_bytes } else { wrapped_bytes.min(plain_bytes) };
        Sizes { payload: plain_bytes, compressed }
    }

    /// The bytes that the packet has besides its messages.
    const fn header_bytes(&self) -> usize {
        let checksum =
            if matches!(self.format.carrier, PacketTransport::CheckedDatagram) { CHECKSUM_BYTES } else { 0 };
        checksum + self.seal_bytes()
    }

    const fn seal_bytes(&self) -> usize {
        match self.format {
            PacketFormat { is_sealed: false, .. } => 0,
            PacketFormat { carrier: PacketTransport::Stream, .. } => STREAM_SEAL_BYTES,
            PacketFormat { .. } => SEAL_BYTES,
        }
    }
}

/// The length after compression. A node gossips the same messages to several members in a row.
/// Caching the last result saves half of the compressions while many members fail.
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
    put_text_length(put_field(out, "Buf"), compressed_bytes);
}

impl Wire for MemberlistPacket {
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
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
        if self.seal_bytes() > 0 {
            let end = out.len() + self.seal_bytes();
            out.extend([kind::ENCRYPTED, u8::from(self.is_on_stream())]);
            out.resize(end, 0);
        }
        if self.format.carrier == PacketTransport::CheckedDatagram {
            out.push(kind::CHECKSUM);
            out.extend(crc32fast::hash(&body).to_be_bytes());
        }
        out.extend(&body);
        Sizes { payload, compressed: body.len() + self.header_bytes() }
    }

    /// Tables with at least 768 members, or 144 with the tags of Consul, have an estimated compressed size. The
    /// error is at most 3 %, and 6 % without Serf. It is up to 10 % if all members have restarted. All other sizes are exact.
    fn sizes(&self) -> Sizes {
        let body = self.body_sizes();
        let header_bytes = self.header_bytes();
        Sizes { payload: body.payload + header_bytes, compressed: body.compressed + header_bytes }
    }

    /// Reads only messages with default names.
    /// Simulated nodes exchange their messages without encoding them, so only tests need this.
    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let seal = match bytes {
            [kind::ENCRYPTED, 0, ..] => SEAL_BYTES,
            [kind::ENCRYPTED, ..] => STREAM_SEAL_BYTES,
            _ => 0,
        };
        let is_sealed = seal > 0;
        let mut body = bytes.get(seal..).ok_or(DecodeError::Truncated)?;
        let mut carrier = PacketTransport::Datagram;
        if let [kind::CHECKSUM, a, b, c, d, rest @ ..] = body {
            if crc32fast::hash(rest).to_be_bytes() != [*a, *b, *c, *d] {
                return Err(DecodeError::Compression);
            }
            body = rest;
            carrier = PacketTransport::CheckedDatagram;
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
            Self::new(messages, PacketFormat { encoding, is_sealed, carrier, ..PacketFormat::PLAIN });
        // Only TCP messages can contain tables, or be compressed although that makes them longer.
        let is_on_stream = is_compressed && !packet.may_compress()
            || matches!(&*packet.messages, [MemberlistMessage::PushPull(_)]);
        let carrier = if is_on_stream { PacketTransport::Stream } else { carrier };
        Ok(Self { format: PacketFormat { carrier, ..packet.format }, ..packet })
    }
}

fn decompress(body: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let mut reader = Reader::new(body);
    expect_map(&mut reader, 2)?;
    if read_number(read_field(&mut reader, "Algo")?)? != 0 {
        return Err(DecodeError::Compression);
    }
    let compressed = read_text(read_field(&mut reader, "Buf")?)?;
    reader.finish()?;
    lzw::decompress(compressed)
}

/// Reads the messages of a datagram, and stores in `encoding` what their addresses and tags show.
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
        for (carrier, added) in [
            (PacketTransport::Datagram, 29),
            (PacketTransport::CheckedDatagram, 29),
            (PacketTransport::Stream, 34),
        ] {
            let packet = |is_sealed| {
                MemberlistPacket::new(
                    vec![MemberlistMessage::Nack { sequence: 7 }],
                    PacketFormat { is_sealed, carrier, ..PacketFormat::PLAIN },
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
