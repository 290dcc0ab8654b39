//! Integration tests for `explain`, built as one binary to save link time.

mod bugs;
