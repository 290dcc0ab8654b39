//! Integration tests, combined into one binary to save link time.

mod shell;
