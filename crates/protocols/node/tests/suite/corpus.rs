//! Replays the saved inputs in `fuzz/corpus` against their fuzz targets.

#[path = "../fuzz/decode.rs"]
mod decode;
#[path = "../fuzz/operations.rs"]
mod operations;
#[path = "../../../../../fuzz/corpus.rs"]
mod packed_inputs;

use allocation_counter::measure;

/// Memory limit per input. A message with the highest node ID grows the member table to 10 MiB, and
/// reallocation needs more than that.
const MAX_BYTES: u64 = 64 << 20;

/// Runs a target with all its inputs.
fn replay(packed: &str, entry: fn(&[u8])) {
    for (line, input) in (1..).zip(packed_inputs::inputs(packed)) {
        println!("line {line}");
        let peak = measure(|| entry(&input)).bytes_max;
        assert!(peak <= MAX_BYTES, "{peak} bytes for {} of input", input.len());
    }
}

#[test]
fn decode_corpus() {
    replay(include_str!("../../../../../fuzz/corpus/decode.hex"), decode::decode);
}

#[test]
fn operations_corpus() {
    replay(include_str!("../../../../../fuzz/corpus/operations.hex"), operations::operations);
}
