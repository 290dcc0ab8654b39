//! Integration tests, combined into one binary to save link time.

mod chatter;
mod cluster;
mod faults;
mod outsider;
mod stepped;
mod support;
