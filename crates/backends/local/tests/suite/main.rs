//! The integration tests of `local`. They are one program, because each program takes time to link.

mod chatter;
mod cluster;
mod faults;
mod outsider;
mod stepped;
mod support;
