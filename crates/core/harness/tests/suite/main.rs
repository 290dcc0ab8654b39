//! The integration tests of `harness`. They are one program, because each program takes time to link.

mod fake_cluster;
mod remote;
mod runner;
mod scenarios;
