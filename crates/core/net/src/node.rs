//! What every backend does with a node, whatever its transport: commands, faults, its clock and the final check.

pub(crate) mod action;
pub(crate) mod clock_rate;
pub(crate) mod consistency;
pub(crate) mod lifecycle;
