//! Real-time scheduling for latency-sensitive threads.

use thread_priority::{
    RealtimeThreadSchedulePolicy, ThreadPriority, ThreadSchedulePolicy, set_thread_priority_and_policy,
    thread_native_id,
};

/// Tries to give this thread priority over the programs (`SCHED_RR`), which requires root. Without it,
/// packets may be delayed, and the result reports that lag.
pub(crate) fn raise_priority() {
    let _ = set_thread_priority_and_policy(
        thread_native_id(),
        ThreadPriority::Min,
        ThreadSchedulePolicy::Realtime(RealtimeThreadSchedulePolicy::RoundRobin),
    );
}
