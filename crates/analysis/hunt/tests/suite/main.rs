//! Integration tests for `hunt`, built as one binary to save link time.

mod planted;
