//! Criterion runner for the `runs` suite.

mod timing;

use criterion::Criterion;
use rumormill_benches::suites;

fn main() {
    timing::time(Criterion::default().sample_size(10), &suites::runs::all());
}
