//! Compression with zstd.

use std::cell::RefCell;

use rumormill_protocol::{DecodeError, put_varint};
use zstd::bulk::{Compressor, Decompressor};

/// zstd's fastest standard level, since large messages mostly consist of incompressible values.
const LEVEL: i32 = 1;

thread_local! {
    // Contexts are too slow to create per message, and too large to keep per node.
    static COMPRESSOR: RefCell<Option<Compressor<'static>>> = const { RefCell::new(None) };
    static DECOMPRESSOR: RefCell<Option<Decompressor<'static>>> = const { RefCell::new(None) };
    static LAST_BATCH: RefCell<LastBatch> =
        const { RefCell::new(LastBatch { plain: Vec::new(), shorter: None }) };
}

/// The last batch of writes that this thread has compressed.
struct LastBatch {
    plain: Vec<u8>,
    shorter: Option<Vec<u8>>,
}

/// Like [`compressed`] with `plain.len()` as the limit, but caches the last result because a node often sends
/// the same batch to all its children.
pub(super) fn compressed_batch(plain: &[u8]) -> Option<Vec<u8>> {
    LAST_BATCH.with_borrow_mut(|last| {
        if last.plain != plain {
            plain.clone_into(&mut last.plain);
            last.shorter = compressed(plain, plain.len());
        }
        last.shorter.clone()
    })
}

/// Returns `plain`'s length as a varint followed by its zstd frame, if that takes fewer than `below` bytes.
pub(super) fn compressed(plain: &[u8], below: usize) -> Option<Vec<u8>> {
    COMPRESSOR.with_borrow_mut(|slot| {
        if slot.is_none() {
            *slot = Compressor::new(LEVEL).ok();
        }
        let compressor = slot.as_mut()?;
        let frame = compressor.compress(plain).ok()?;

        let mut out = Vec::with_capacity(frame.len() + 4);
        put_varint(&mut out, plain.len() as u64);
        out.extend_from_slice(&frame);
        (out.len() < below).then_some(out)
    })
}

pub(super) fn decompressed(frame: &[u8], length: usize) -> Result<Vec<u8>, DecodeError> {
    DECOMPRESSOR.with_borrow_mut(|slot| {
        if slot.is_none() {
            *slot = Decompressor::new().ok();
        }
        let decompressor = slot.as_mut().ok_or(DecodeError::Compression)?;
        let plain = decompressor.decompress(frame, length).map_err(|_| DecodeError::Compression)?;
        if plain.len() == length { Ok(plain) } else { Err(DecodeError::Compression) }
    })
}
