//! All integration tests are in one program, because that builds faster.

mod crypto;
mod determinism;
mod faults;
mod fidelity;
mod sockets;
mod stage;
mod streams;
mod zones;
