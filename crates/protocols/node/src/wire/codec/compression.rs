//! Compression with zstd.

use std::{cell::RefCell, io};

use rumormill_protocol::{DecodeError, put_varint};
use zstd::bulk::{Compressor, Decompressor};

use crate::dictionary::Dictionary;

/// zstd's fastest standard level, since large messages mostly consist of incompressible values.
const LEVEL: i32 = 1;

thread_local! {
    // Contexts are too slow to create per message, and too large to keep per node.
    static PLAIN: RefCell<Option<Contexts>> = const { RefCell::new(None) };
    static WITH_DICTIONARY: RefCell<Option<Contexts>> = const { RefCell::new(None) };
}

/// A thread's zstd state for one dictionary.
struct Contexts {
    dictionary_hash: Option<u64>,
    compressor: Compressor<'static>,
    decompressor: Decompressor<'static>,
    /// The last batch of writes, before and after compression.
    last_batch: Vec<u8>,
    last_result: Option<Vec<u8>>,
}

impl Contexts {
    fn new(dictionary: Option<&Dictionary>) -> io::Result<Self> {
        let bytes = dictionary.map_or(&[][..], Dictionary::bytes);
        let mut compressor = Compressor::with_dictionary(LEVEL, bytes)?;
        compressor.include_dictid(false)?;

        Ok(Self {
            dictionary_hash: dictionary.map(Dictionary::hash),
            compressor,
            decompressor: Decompressor::with_dictionary(bytes)?,
            last_batch: Vec::new(),
            last_result: None,
        })
    }

    fn with<T>(dictionary: Option<&Dictionary>, work: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let slot = if dictionary.is_some() { &WITH_DICTIONARY } else { &PLAIN };
        slot.with_borrow_mut(|slot| {
            if slot.as_ref().is_none_or(|known| known.dictionary_hash != dictionary.map(Dictionary::hash)) {
                *slot = Self::new(dictionary).ok();
            }
            work(slot.as_mut()?)
        })
    }

    fn compress(&mut self, plain: &[u8]) -> Option<Vec<u8>> {
        let frame = self.compressor.compress(plain).ok()?;
        let mut out = Vec::with_capacity(frame.len() + 4);
        put_varint(&mut out, plain.len() as u64);
        out.extend_from_slice(&frame);
        (out.len() < plain.len()).then_some(out)
    }
}

/// Returns `plain`'s length as a varint followed by its zstd frame, if that is shorter than `plain`.
pub(super) fn compressed(plain: &[u8], dictionary: Option<&Dictionary>) -> Option<Vec<u8>> {
    Contexts::with(dictionary, |contexts| contexts.compress(plain))
}

/// Like [`compressed`], but caches the last result because a node often sends the same batch to all its children.
pub(super) fn compressed_batch(plain: &[u8], dictionary: Option<&Dictionary>) -> Option<Vec<u8>> {
    Contexts::with(dictionary, |contexts| {
        if contexts.last_batch != plain {
            plain.clone_into(&mut contexts.last_batch);
            contexts.last_result = contexts.compress(plain);
        }
        contexts.last_result.clone()
    })
}

pub(super) fn decompressed(
    frame: &[u8],
    length: usize,
    dictionary: Option<&Dictionary>,
) -> Result<Vec<u8>, DecodeError> {
    let plain = Contexts::with(dictionary, |contexts| contexts.decompressor.decompress(frame, length).ok());
    plain.filter(|plain| plain.len() == length).ok_or(DecodeError::Compression)
}
