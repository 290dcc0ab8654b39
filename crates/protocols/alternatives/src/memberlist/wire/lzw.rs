//! LZW as in Go's `compress/lzw`: LSB first, with 8-bit literals.
//!
//! We have our own encoder because simulations only need each packet's compressed size, not its bytes.

use rumormill_protocol::{DecodeError, MAX_MESSAGE_BYTES};
use weezl::{BitOrder, decode::Decoder};

const LITERAL_BITS: u8 = 8;
const CLEAR: u32 = 1 << LITERAL_BITS;
const END: u32 = CLEAR + 1;
const MIN_WIDTH: u32 = LITERAL_BITS as u32 + 1;
const MAX_WIDTH: u32 = 12;
const MAX_CODE: u32 = (1 << MAX_WIDTH) - 1;

/// Keeps the hash table's load factor at or below one half.
const MAX_TABLE_SLOTS: usize = 2 << MAX_WIDTH;
/// 2³² divided by the golden ratio (Knuth, The Art of Computer Programming, volume 3, section 6.4).
const HASH_FACTOR: u32 = 0x9e37_79b1;
const HASH_SHIFT: u32 = 32 - MAX_TABLE_SLOTS.ilog2();

pub(super) fn compress(plain: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut buffer = 0;
    let mut buffered = 0;
    encode(plain, |code, width| {
        buffer |= code << buffered;
        buffered += width;
        while buffered >= 8 {
            out.push(buffer as u8);
            buffer >>= 8;
            buffered -= 8;
        }
    });

    if buffered > 0 {
        out.push(buffer as u8);
    }
    out
}

/// The length of `compress(plain)`.
pub(super) fn compressed_bytes(plain: &[u8]) -> usize {
    let mut bits = 0;
    encode(plain, |_, width| bits += width as usize);
    bits.div_ceil(8)
}

/// Passes all codes to `put`, each with its width in bits.
fn encode(plain: &[u8], mut put: impl FnMut(u32, u32)) {
    put(CLEAR, MIN_WIDTH);
    let Some(&first) = plain.first() else { return put(END, MIN_WIDTH) };

    // A linear-probing hash table. Each entry packs a prefix code, the next byte and the code for both,
    // with 0 meaning empty.
    let mut table = vec![0_u32; (2 * plain.len()).next_power_of_two().min(MAX_TABLE_SLOTS)];
    let mut width = MIN_WIDTH;
    let mut newest_code = END;
    // The code for the longest match so far, which hasn't been emitted yet.
    let mut prefix = u32::from(first);

    // The final `None` never matches, so it flushes the last prefix. Like any other code, that can
    // widen or clear the dictionary.
    for position in 1..=plain.len() {
        let byte = plain.get(position).map(|byte| u32::from(*byte));
        let pair = (prefix << LITERAL_BITS) | byte.unwrap_or_default();
        let mut slot = (pair.wrapping_mul(HASH_FACTOR) as usize >> HASH_SHIFT) & (table.len() - 1);
        while table[slot] != 0 && (table[slot] >> MAX_WIDTH) != pair {
            slot = (slot + 1) & (table.len() - 1);
        }

        if byte.is_some() && table[slot] != 0 {
            prefix = table[slot] & MAX_CODE;
            continue;
        }

        put(prefix, width);
        newest_code += 1;
        if newest_code == 1 << width {
            width += 1;
        }
        table[slot] = (pair << MAX_WIDTH) | newest_code;

        if newest_code == MAX_CODE {
            put(CLEAR, width);
            width = MIN_WIDTH;
            newest_code = END;
            table.fill(0);
        }
        prefix = byte.unwrap_or_default();
    }

    put(END, width);
}

/// Decompresses at most [`MAX_MESSAGE_BYTES`].
pub(super) fn decompress(compressed: &[u8]) -> Result<Vec<u8>, DecodeError> {
    const CHUNK_BYTES: usize = 1 << 14;
    let mut decoder = Decoder::new(BitOrder::Lsb, LITERAL_BITS);
    let mut plain = Vec::new();
    let mut rest = compressed;

    while !decoder.has_ended() {
        let read = plain.len();
        if read > MAX_MESSAGE_BYTES {
            return Err(DecodeError::TooLong);
        }

        plain.resize(read + CHUNK_BYTES, 0);
        let result = decoder.decode_bytes(rest, &mut plain[read..]);
        plain.truncate(read + result.consumed_out);
        rest = &rest[result.consumed_in..];
        if result.status.is_err() || result.consumed_in + result.consumed_out == 0 {
            return Err(DecodeError::Compression);
        }
    }

    Ok(plain)
}

#[cfg(test)]
mod tests {
    use rand::RngExt;
    use rumormill_protocol::seeded_rng;

    use super::*;

    /// The [textbook example](https://en.wikipedia.org/wiki/Lempel–Ziv–Welch) has 16 codes, and Go adds
    /// `CLEAR` and `END`.
    #[test]
    fn size_matches_the_textbook_example() {
        assert_eq!(compressed_bytes(b"TOBEORNOTTOBEORTOBEORNOT"), (18_usize * 9).div_ceil(8));
    }

    #[test]
    fn output_round_trips_through_weezl() {
        let mut random = seeded_rng(1);
        for letters in [1, 2, 20, 256] {
            for length in (1..600).chain([5_000, 50_000, 300_000]) {
                let plain: Vec<_> = (0..length).map(|_| random.random_range(0..letters) as u8).collect();
                let compressed = compress(&plain);
                assert_eq!(compressed.len(), compressed_bytes(&plain), "{length} bytes of {letters}");
                assert!(decompress(&compressed).as_ref() == Ok(&plain), "{length} bytes of {letters}");
            }
        }
    }
}
