//! Integration tests for `hunt`, built as one binary to save link time.

mod buggy;
mod consistency;
mod invariants;
mod planted;
