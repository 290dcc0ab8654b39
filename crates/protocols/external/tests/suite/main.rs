//! The integration tests of `external`. They are one program, because each program takes time to link.

mod shell;
