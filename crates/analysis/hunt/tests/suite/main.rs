//! The integration tests of `hunt`. They are one program, because each program takes time to link.

mod planted;
