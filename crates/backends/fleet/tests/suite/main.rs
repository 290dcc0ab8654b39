//! The integration tests of `fleet`. They are one program, because each program takes time to link.

mod control;
