//! Times the suite `recorder`.

mod timing;

use criterion::Criterion;
use rumormill_benches::suites;

fn main() {
    timing::time(Criterion::default(), &suites::recorder::all());
}
