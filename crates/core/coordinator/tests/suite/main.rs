//! Integration tests, built as a single binary to save link time.

mod fake_cluster;
mod remote;
mod runner;
mod scenarios;
