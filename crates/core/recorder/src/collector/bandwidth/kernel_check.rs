//! The kernel's count of the bytes that the nodes sent, as an independent check of their own counters.

use rumormill_results::units;

use crate::{CounterSnapshot, InterfaceCounter};

/// The relative difference up to which both counts agree.
pub(crate) const KERNEL_TOLERANCE: f64 = 0.01;

/// Why the nodes' count wasn't checked.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NoKernelCount {
    #[error("the kernel has no counter for these nodes alone")]
    NoInterface,
    #[error("simulated nodes use no kernel")]
    Simulated,
    #[error(
        "the interface carried {} more than the nodes sent, and other programs can use it too; \
         run rumormill in its own network namespace to rule them out",
        units::bytes(*.0 as f64)
    )]
    OtherTraffic(u64),
}

/// What the nodes' interface sent between two snapshots.
pub(super) fn interface_since(
    before: &CounterSnapshot,
    after: &CounterSnapshot,
    has_real_nodes: bool,
) -> Result<InterfaceCounter, NoKernelCount> {
    let Some((before, after)) = before.interface.zip(after.interface) else {
        return Err(if has_real_nodes { NoKernelCount::NoInterface } else { NoKernelCount::Simulated });
    };
    Ok(InterfaceCounter { wire_bytes: after.wire_bytes.saturating_sub(before.wire_bytes), ..after })
}

/// Returns the interface's byte count plus the headers hidden by GSO, if it can be attributed to the nodes.
///
/// Other programs can only add bytes, so a surplus on a shared interface proves nothing, whereas a deficit
/// does.
pub(super) fn attribute(
    interface: InterfaceCounter,
    offloaded_header_bytes: u64,
    node_bytes: u64,
) -> Result<u64, NoKernelCount> {
    let kernel_bytes = interface.wire_bytes + offloaded_header_bytes;
    let surplus = kernel_bytes.saturating_sub(node_bytes);
    if interface.is_shared && surplus as f64 > KERNEL_TOLERANCE * node_bytes as f64 {
        return Err(NoKernelCount::OtherTraffic(surplus));
    }
    Ok(kernel_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernel_check_is_skipped_only_for_excess_bytes_on_a_shared_interface() {
        let count = |wire_bytes, is_shared| attribute(InterfaceCounter { wire_bytes, is_shared }, 28, 1_028);

        assert_eq!(count(1_000, true), Ok(1_028));
        assert_eq!(count(500, true), Ok(528));
        assert_eq!(count(2_000, true), Err(NoKernelCount::OtherTraffic(1_000)));
        assert_eq!(count(2_000, false), Ok(2_028));
    }
}
