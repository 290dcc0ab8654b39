//! Integration tests, built as a single binary to save link time.

mod calibration;
mod corpus;
mod hosts;
mod parity;
mod uplink;
mod world;
