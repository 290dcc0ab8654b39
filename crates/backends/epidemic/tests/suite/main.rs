//! The integration tests of `epidemic`. They are one program, because each program takes time to link.

mod clocks;
mod exact_chain;
mod published;
