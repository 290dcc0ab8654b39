//! Length-prefixed message framing for streams.

use bytes::{Buf, Bytes, BytesMut};
use rumormill_protocol::{MAX_MESSAGE_BYTES, put_varint, varint_len};
use thiserror::Error;

/// Prefixes `message` with its length as a varint.
pub fn frame(message: &[u8]) -> Bytes {
    let mut framed = Vec::with_capacity(varint_len(message.len() as u64) + message.len());
    put_varint(&mut framed, message.len() as u64);
    framed.extend_from_slice(message);
    framed.into()
}

/// A length prefix exceeded [`MAX_MESSAGE_BYTES`]. The stream can't be resynchronized, so the connection must
/// be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("stream message exceeds the size limit")]
pub struct FrameTooLarge;

/// Reassembles messages from a stream that arrives in arbitrary chunks.
///
/// At most one partial message is buffered, and memory is only allocated for bytes that have actually
/// arrived.
#[derive(Debug, Default)]
pub struct FrameReader {
    length: PartialLength,
    /// The length of the current message, once its prefix has been read.
    expected_length: Option<usize>,
    partial: BytesMut,
}

#[derive(Debug, Default)]
struct PartialLength {
    value: usize,
    shift: u32,
}

impl FrameReader {
    /// Takes the next message from `chunk`, or buffers the remainder and returns `None` if it is incomplete.
    ///
    /// # Errors
    /// Fails if the length prefix exceeds [`MAX_MESSAGE_BYTES`].
    pub fn read(&mut self, chunk: &mut Bytes) -> Result<Option<Bytes>, FrameTooLarge> {
        let expected = match self.expected_length {
            Some(expected) => expected,
            None => match self.length.read(chunk)? {
                Some(expected) => *self.expected_length.insert(expected),
                None => return Ok(None),
            },
        };

        // Avoid the copy if the whole message is in this chunk.
        if self.partial.is_empty() && chunk.len() >= expected {
            self.expected_length = None;
            return Ok(Some(chunk.split_to(expected)));
        }

        let missing = (expected - self.partial.len()).min(chunk.len());
        self.partial.extend_from_slice(&chunk.split_to(missing));
        if self.partial.len() < expected {
            return Ok(None);
        }

        self.expected_length = None;
        Ok(Some(std::mem::take(&mut self.partial).freeze()))
    }
}

impl PartialLength {
    fn read(&mut self, chunk: &mut Bytes) -> Result<Option<usize>, FrameTooLarge> {
        while chunk.has_remaining() {
            let byte = chunk.get_u8();
            self.value |= usize::from(byte & 0x7f) << self.shift;
            // Any valid length fits in four bytes. Rejecting longer prefixes keeps the shift from
            // overflowing.
            if self.value > MAX_MESSAGE_BYTES || (byte >= 0x80 && self.shift >= 21) {
                return Err(FrameTooLarge);
            }
            if byte < 0x80 {
                return Ok(Some(std::mem::take(self).value));
            }
            self.shift += 7;
        }

        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::derive_seed;

    use super::*;

    fn read_all(reader: &mut FrameReader, mut chunk: Bytes) -> Result<Vec<Bytes>, FrameTooLarge> {
        let mut messages = Vec::new();
        while let Some(message) = reader.read(&mut chunk)? {
            messages.push(message);
        }
        assert!(chunk.is_empty());
        Ok(messages)
    }

    #[test]
    fn messages_are_reassembled_from_arbitrary_chunks() {
        for seed in 0..200 {
            let mut draws = 0;
            let mut draw = |below: u64| {
                draws += 1;
                derive_seed(seed * 10_000 + draws, rumormill_protocol::RandomStream::Network, None) % below
            };
            let messages: Vec<Vec<u8>> = (0..20)
                .map(|number| {
                    let len = if draw(10) == 0 { draw(40_000) } else { draw(300) };
                    vec![number; len as usize]
                })
                .collect();
            let mut wire: Bytes =
                messages.iter().flat_map(|message| frame(message).to_vec()).collect::<Vec<_>>().into();

            let mut reader = FrameReader::default();
            let mut read = Vec::new();
            while !wire.is_empty() {
                let chunk_len = (1 + draw(if seed % 2 == 0 { 7 } else { 5_000 }) as usize).min(wire.len());
                read.extend(
                    read_all(&mut reader, wire.split_to(chunk_len)).expect("no message is over the limit"),
                );
            }

            assert_eq!(read, messages);
        }
    }

    #[test]
    fn messages_over_the_limit_are_rejected() {
        let longest = vec![7; MAX_MESSAGE_BYTES];
        let read =
            read_all(&mut FrameReader::default(), frame(&longest)).expect("the message is within the limit");
        assert_eq!(read, [longest]);

        let mut forged = Vec::new();
        put_varint(&mut forged, MAX_MESSAGE_BYTES as u64 + 1);
        assert_eq!(read_all(&mut FrameReader::default(), forged.into()), Err(FrameTooLarge));
        assert_eq!(
            read_all(&mut FrameReader::default(), Bytes::from_static(&[0x80; 10])),
            Err(FrameTooLarge)
        );
    }

    #[test]
    fn length_prefix_alone_does_not_allocate() {
        let mut forged = Vec::new();
        put_varint(&mut forged, MAX_MESSAGE_BYTES as u64);
        forged.push(0);
        let mut reader = FrameReader::default();
        assert_eq!(read_all(&mut reader, forged.into()), Ok(vec![]));
        assert!(reader.partial.capacity() < 1_000);
    }
}
