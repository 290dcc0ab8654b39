//! The integration tests of `harness`. They are one program, because each program takes time to link.

mod clockwork;
mod distant;
mod runner;
mod scenarios;
