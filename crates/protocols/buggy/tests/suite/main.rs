//! The integration tests of `buggy`. They are one program, because each program takes time to link.

mod content;
mod invariants;
