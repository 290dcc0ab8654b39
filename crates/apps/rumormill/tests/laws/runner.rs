//! Checks a law against its saved cases and then against random ones.

use std::{cell::Cell, env, fs, path::Path, thread};

use proptest::{
    prelude::*,
    test_runner::{RngSeed, TestCaseResult, TestError, TestRunner},
};

use crate::scenario::Scenario;

/// Each attempt to shrink a failure runs a simulation.
const MAX_SHRINK_ATTEMPTS: u32 = 300;

/// Checks `law` for a fixed sample of scenarios, or for `PROPTEST_CASES` new ones.
pub(crate) fn check(
    name: &str,
    sample_size: u32,
    scenarios: impl Strategy<Value = Scenario>,
    law: impl Fn(&Scenario) -> TestCaseResult,
) {
    let saved = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/laws/cases").join(name);
    for file in fs::read_dir(saved).into_iter().flatten() {
        let path = file.expect("a readable directory").path();
        let scenario = Scenario::from_toml(&fs::read_to_string(&path).expect("a readable file"));
        law(&scenario).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }

    let mut config = ProptestConfig {
        failure_persistence: None,
        max_shrink_iters: MAX_SHRINK_ATTEMPTS,
        ..ProptestConfig::default()
    };
    if env::var_os("PROPTEST_CASES").is_none() {
        config.cases = sample_size;
        config.rng_seed = RngSeed::Fixed(1);
    }
    // The program rejects contradictory scenarios, but a law must not lose most of its cases that way.
    config.max_global_rejects = config.cases / 2 + 2;

    match TestRunner::new(config).run(&scenarios, |scenario| law(&scenario)) {
        Ok(()) => {}
        Err(TestError::Abort(reason)) => panic!("{reason}"),
        Err(TestError::Fail(reason, scenario)) => {
            let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.toml"));
            fs::write(&path, scenario.to_string()).expect("a writable directory");
            panic!("{reason}\n\n{scenario}\nTo reproduce: rumormill run {}", path.display());
        }
    }
}

/// Counts the comparisons of a law that may skip some, and fails the test at its end if there were none.
pub(crate) struct Tally {
    what: &'static str,
    count: Cell<u32>,
}

impl Tally {
    pub(crate) const fn new(what: &'static str) -> Self {
        Self { what, count: Cell::new(0) }
    }

    pub(crate) fn add(&self) {
        self.count.update(|count| count + 1);
    }
}

impl Drop for Tally {
    fn drop(&mut self) {
        println!("compared {} {}", self.count.get(), self.what);
        assert!(self.count.get() > 0 || thread::panicking(), "the law compared no {}", self.what);
    }
}

pub(crate) fn is_close(left: f64, right: f64) -> bool {
    (left - right).abs() <= 1e-9 + 1e-6 * right.abs()
}
