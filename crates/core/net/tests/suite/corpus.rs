//! Runs the fuzz target with the stored inputs in `fuzz/corpus`.

#[path = "../../../../../fuzz/corpus.rs"]
mod corpus;
#[path = "../fuzz/frames.rs"]
mod frames;

#[test]
fn streams_of_the_corpus_give_the_same_messages_with_any_chunks() {
    corpus::inputs(include_str!("../../../../../fuzz/corpus/frames.hex"))
        .for_each(|input| frames::frames(&input));
}
