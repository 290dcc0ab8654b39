//! QUIC with real TLS between two nodes, without the kernel.

use crate::{
    Benchmark,
    pair::{NodePair, PairTemplate},
};

/// The benchmarks of this suite.
pub fn all() -> Vec<Benchmark> {
    vec![
        // A handshake's instruction count depends on the random keys.
        Benchmark::new("quic/handshake", handshake).timed_only(),
        Benchmark::new("quic/packet through two nodes", write),
    ]
}

fn handshake() -> impl FnMut() -> NodePair {
    let template = PairTemplate::default();
    move || NodePair::connect(&template)
}

fn write() -> impl FnMut() {
    // quinn does one key update at a random point in the first 1,000 packets, so get past it before counting.
    const TRIAL_WRITES: u64 = 2_000;

    let mut pair = NodePair::connect(&PairTemplate::default());
    let packets_before = pair.sent_packets();
    for _ in 0..TRIAL_WRITES {
        pair.write();
    }

    let packets_per_write = (pair.sent_packets() - packets_before) / TRIAL_WRITES;
    assert_eq!(packets_per_write, 2, "a write takes one packet and its acknowledgment");
    move || pair.write()
}
