//! The integration tests of `net`. They are one program, because each program takes time to link.

mod calibration;
mod corpus;
mod hosts;
mod parity;
mod uplink;
mod world;
