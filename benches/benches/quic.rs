//! Criterion runner for the `quic` suite.

mod timing;

use criterion::Criterion;
use rumormill_benches::suites;

fn main() {
    timing::time(Criterion::default(), &suites::quic::all());
}
