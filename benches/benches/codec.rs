//! Times the suite `codec`.

mod timing;

use criterion::Criterion;
use rumormill_benches::suites;

fn main() {
    timing::time(Criterion::default(), &suites::codec::all());
}
