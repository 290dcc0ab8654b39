//! Integration tests, built as one binary to save link time.

mod clocks;
mod exact_chain;
mod published;
