//! Integration tests, combined into one binary to save link time.

mod cassandra;
mod consistency;
mod crypto;
mod determinism;
mod down;
mod effect;
mod experiment;
mod faults;
mod fidelity;
mod fixed_writes;
mod joins;
mod known_failures;
mod limits;
mod memory;
mod simulated;
mod sockets;
mod support;
mod tcp;
mod throughput;
mod utilization;
mod warm_up;
mod zones;
