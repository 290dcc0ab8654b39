//! Integration tests, in a single binary to keep build times down.

mod allocation;
mod catch_up;
mod cluster;
mod consensus;
mod corpus;
mod detection_theory;
mod detector;
mod election;
mod faults;
mod hashes;
mod lifeguard;
mod past_generations;
mod reconciliation;
mod rumor;
mod seeds;
mod sharing;
mod state;
mod tree;
mod world;
