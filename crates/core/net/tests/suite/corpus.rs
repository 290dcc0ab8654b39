//! Runs the fuzz target with the stored inputs in `fuzz/corpus`.

#[path = "../fuzz/frames.rs"]
mod frames;
#[path = "../../../../../fuzz/corpus.rs"]
mod packed_inputs;

#[test]
fn streams_of_the_corpus_give_the_same_messages_with_any_chunks() {
    packed_inputs::inputs(include_str!("../../../../../fuzz/corpus/frames.hex"))
        .for_each(|input| frames::frames(&input));
}
