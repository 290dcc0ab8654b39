//! Criterion runner for the `codec` suite.

mod timing;

use criterion::Criterion;
use rumormill_benches::suites;

fn main() {
    timing::time(Criterion::default(), &suites::codec::all());
}
