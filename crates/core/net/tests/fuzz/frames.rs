//! Fuzz target for stream framing.

use bytes::Bytes;
use rumormill_net::{FrameReader, FrameTooLarge, frame};
use rumormill_protocol::MAX_MESSAGE_BYTES;

/// Checks that decoding doesn't depend on chunk boundaries, and that the decoded messages round-trip.
pub(crate) fn frames(bytes: &[u8]) {
    let Some((&chunk_len, stream)) = bytes.split_first() else { return };
    let (whole, error) = read(stream, stream.len());
    assert_eq!(read(stream, 1 + usize::from(chunk_len)), (whole.clone(), error));
    assert!(whole.iter().all(|message| message.len() <= MAX_MESSAGE_BYTES));
    let framed: Vec<u8> = whole.iter().flat_map(|message| frame(message)).collect();
    assert_eq!(read(&framed, framed.len().max(1)), (whole, None));
}

/// Decodes `stream` in pieces of `chunk` bytes, returning the messages and any error.
fn read(stream: &[u8], chunk: usize) -> (Vec<Bytes>, Option<FrameTooLarge>) {
    let mut reader = FrameReader::default();
    let mut messages = Vec::new();
    for chunk in stream.chunks(chunk.max(1)) {
        let mut chunk = Bytes::copy_from_slice(chunk);
        loop {
            match reader.read(&mut chunk) {
                Ok(Some(message)) => messages.push(message),
                Ok(None) => break,
                Err(error) => return (messages, Some(error)),
            }
        }
    }

    (messages, None)
}
