//! The integration tests of `explain`. They are one program, because each program takes time to link.

mod bugs;
