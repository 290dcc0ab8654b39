//! Criterion runner for the `recorder` suite.

mod timing;

use criterion::Criterion;
use rumormill_benches::suites;

fn main() {
    timing::time(Criterion::default(), &suites::recorder::all());
}
