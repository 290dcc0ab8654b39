//! Integration tests in one program, which builds faster than one program per file.

mod allocation;
mod cluster;
mod consensus;
mod corpus;
mod detection_theory;
mod detector;
mod election;
mod faults;
mod lifeguard;
mod past_generations;
mod reconciliation;
mod rumor;
mod seeds;
mod sharing;
mod state;
mod tree;
mod world;
