//! The statistical tests behind a finding. All functions are pure.

mod multiple_tests;
mod t_test;

pub(crate) use multiple_tests::benjamini_hochberg;
pub(crate) use t_test::{SampleMean, TTest};
