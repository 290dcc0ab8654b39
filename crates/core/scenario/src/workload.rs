//! Workload configuration: value contents and sizes, writers, write rate and built-in workloads.

mod memory;
pub(crate) mod named;
pub(crate) mod rate;
pub(crate) mod sizes;
pub(crate) mod values;
pub(crate) mod writers;

#[cfg(test)]
mod tests;
