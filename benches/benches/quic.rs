//! Times the suite `quic`.

mod timing;

use criterion::Criterion;
use rumormill_benches::suites;

fn main() {
    timing::time(Criterion::default(), &suites::quic::all());
}
