//! All integration tests are in one program, because that builds faster.

mod blobs;
mod cassandra;
mod changes;
mod content;
mod crypto;
mod determinism;
mod down;
mod effect;
mod experiment;
mod faults;
mod fidelity;
mod gossipsub;
mod known_faults;
mod limits;
mod memory;
mod products;
mod shards;
mod simulated;
mod sockets;
mod streams;
mod support;
mod throughput;
mod utilization;
mod warm_up;
mod write_bytes;
mod zones;
