//! Integration tests in one program, which builds faster than one program per file.

mod allocation;
mod cluster;
mod consensus;
mod corpus;
mod detector;
mod election;
mod ended_writers;
mod faults;
mod law;
mod lifeguard;
mod reconciliation;
mod rumor;
mod seeds;
mod sharing;
mod state;
mod tree;
mod world;
