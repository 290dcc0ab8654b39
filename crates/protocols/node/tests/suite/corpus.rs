//! Repeats the inputs that the fuzzer has kept (`fuzz/corpus`). Each goes to the function for which the fuzzer made it.

#[path = "../fuzz/decode.rs"]
mod decode;
#[path = "../fuzz/operations.rs"]
mod operations;
#[path = "../../../../../fuzz/corpus.rs"]
mod packed_inputs;

use allocation_counter::measure;

/// The greatest amount of memory that a node or a reader may use for one of these short inputs.
/// A table grows to 10 MiB if a message names the last possible number, and growing copies it.
const BYTES_AT_MOST: u64 = 64 << 20;

/// Runs a target with all its inputs.
fn replay(packed: &str, entry: fn(&[u8])) {
    for (line, input) in (1..).zip(packed_inputs::inputs(packed)) {
        println!("line {line}");
        let most = measure(|| entry(&input)).bytes_max;
        assert!(most <= BYTES_AT_MOST, "{most} bytes for {} of input", input.len());
    }
}

#[test]
fn messages_of_the_corpus_are_refused_or_read() {
    replay(include_str!("../../../../../fuzz/corpus/decode.hex"), decode::decode);
}

#[test]
fn a_node_survives_every_sequence_of_the_corpus() {
    replay(include_str!("../../../../../fuzz/corpus/operations.hex"), operations::operations);
}
