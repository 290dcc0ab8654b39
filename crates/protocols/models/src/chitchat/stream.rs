//! The stream of compressed blocks in which a delta travels.

use std::cell::RefCell;

use rumormill_protocol::{DecodeError, MAX_MESSAGE_BYTES, Reader, Sizes};
use zstd::bulk::{Compressor, Decompressor};

/// Longest block before compression.
const BLOCK_BYTES_MAX: usize = 16_384;
/// A block begins with its type and its length.
const BLOCK_HEADER_BYTES: usize = 3;

/// zstd's default.
const COMPRESSION_LEVEL: i32 = 0;

const END: u8 = 0;
const COMPRESSED: u8 = 1;
const PLAIN: u8 = 2;

thread_local! {
    // Creating a context takes longer than compressing a message.
    static COMPRESSOR: RefCell<Option<Compressor<'static>>> = const { RefCell::new(None) };
    static DECOMPRESSOR: RefCell<Option<Decompressor<'static>>> = const { RefCell::new(None) };
}

/// A stream that is being written. It never exceeds its limit.
pub(super) struct StreamWriter {
    limit: usize,
    block_bytes: usize,
    finished_blocks: Vec<u8>,
    finished_plain_bytes: usize,
    block: Vec<u8>,
}

impl StreamWriter {
    pub(super) fn new(limit: usize) -> Self {
        let block_bytes = BLOCK_BYTES_MAX.min(limit);
        Self { limit, block_bytes, finished_blocks: Vec::new(), finished_plain_bytes: 0, block: Vec::new() }
    }

    /// Appends an item if the stream stays within its limit, even if the rest does not compress. Returns whether it did.
    pub(super) fn append(&mut self, item: &[u8]) -> bool {
        let new_block = self.block.len() + item.len() > self.block_bytes;
        let headers = BLOCK_HEADER_BYTES * (1 + usize::from(new_block));
        if headers + self.finished_blocks.len() + self.block.len() + item.len() + 1 > self.limit {
            return false;
        }
        self.block.extend(item);
        while self.block.len() > self.block_bytes {
            let rest = self.block.split_off(self.block_bytes);
            self.end_block();
            self.block = rest;
        }
        true
    }

    fn end_block(&mut self) {
        if self.block.is_empty() {
            return;
        }
        let (kind, content) = match compressed(&self.block) {
            Some(frame) => (COMPRESSED, frame),
            None => (PLAIN, self.block.clone()),
        };
        self.finished_blocks.push(kind);
        self.finished_blocks.extend((content.len() as u16).to_le_bytes());
        self.finished_blocks.extend(content);
        self.finished_plain_bytes += BLOCK_HEADER_BYTES + self.block.len();
        self.block.clear();
    }

    /// Returns the stream, and its sizes with and without compression.
    pub(super) fn finish(mut self) -> (Vec<u8>, Sizes) {
        self.end_block();
        self.finished_blocks.push(END);
        let sizes = Sizes { payload: self.finished_plain_bytes + 1, compressed: self.finished_blocks.len() };
        (self.finished_blocks, sizes)
    }
}

/// The zstd frame of a block. `None` if it is longer than the block.
fn compressed(block: &[u8]) -> Option<Vec<u8>> {
    COMPRESSOR.with_borrow_mut(|slot| {
        if slot.is_none() {
            *slot = Compressor::new(COMPRESSION_LEVEL).ok();
        }
        let mut frame = vec![0; block.len()];
        let length = slot.as_mut()?.compress_to_buffer(block, frame.as_mut_slice()).ok()?;
        frame.truncate(length);
        Some(frame)
    })
}

/// Reads a stream and returns its items, and the sizes of the stream.
pub(super) fn read_stream(reader: &mut Reader<'_>) -> Result<(Vec<u8>, Sizes), DecodeError> {
    let mut items = Vec::new();
    let mut sizes = Sizes { payload: 1, compressed: 1 };
    loop {
        let kind = reader.u8()?;
        if kind == END {
            return Ok((items, sizes));
        }
        let length = usize::from(u16::from_le_bytes(reader.array()?));
        let content = reader.take(length)?;
        let before = items.len();
        match kind {
            COMPRESSED => items.extend(decompress_block(content)?),
            PLAIN => items.extend(content),
            other => return Err(DecodeError::Tag(other)),
        }
        sizes.payload += BLOCK_HEADER_BYTES + items.len() - before;
        sizes.compressed += BLOCK_HEADER_BYTES + length;
        if items.len() > MAX_MESSAGE_BYTES {
            return Err(DecodeError::TooLong);
        }
    }
}

fn decompress_block(frame: &[u8]) -> Result<Vec<u8>, DecodeError> {
    DECOMPRESSOR.with_borrow_mut(|slot| {
        if slot.is_none() {
            *slot = Decompressor::new().ok();
        }
        let decompressor = slot.as_mut().ok_or(DecodeError::Compression)?;
        decompressor.decompress(frame, u16::MAX.into()).map_err(|_| DecodeError::Compression)
    })
}
