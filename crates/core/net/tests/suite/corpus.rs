//! Replays the saved inputs in `fuzz/corpus` through the fuzz target.

#[path = "../fuzz/frames.rs"]
mod frames;
#[path = "../../../../../fuzz/corpus.rs"]
mod packed_inputs;

#[test]
fn frames_corpus() {
    packed_inputs::inputs(include_str!("../../../../../fuzz/corpus/frames.hex"))
        .for_each(|input| frames::frames(&input));
}
