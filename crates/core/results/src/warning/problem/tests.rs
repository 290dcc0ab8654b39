//! Generates the reference page that lists all verdict codes.

use expect_test::expect_file;
use strum::VariantNames;

use super::*;
use crate::{
    Direction, LongestStall, MissingEvents, NoLeaderReason, PropagatedEvent, Remedy, SplitBrainCauses,
    StallEffect,
};

/// An example of each problem, with each severity that it can have.
#[rustfmt::skip]
fn examples() -> Vec<Problem> {
    use Problem::*;
    use Severity::{Delayed, Invalid, Saturated, Warning};

    let stall = LongestStall { lasted_us: 5_020_000, phase: "measure", into_phase_us: 7_200_000, others: 0 };
    let remedy = Remedy::FewerNodes { fitting_nodes: Some(660) };
    let quota = |throttled_fraction| CpuQuota { cores: 0.5, throttled_fraction, throttled_seconds: 9.0 };
    let lost = |lost, sent| LostPackets { sent, lost, fraction: lost as f64 / sent as f64 };

    vec![
        Interrupted,
        MissingVariant,
        RunFailed,
        NothingMeasured,
        IncompleteBoot { booted: 97, nodes: 100 },
        IncompleteState { spread: 256, total: 800 },
        LostNodes { lost: 3, nodes: 100 },
        ProgramEnded { node: "n4".into(), exit: "exit code 1".into(), log: "out of memory".into() },
        NoWriteScheduled,
        NoWriteIssued { due: 60, rejection: Some(RejectReason::ValueLength) },
        RejectedWrites { rejected: 353, due: 380, rejection: RejectReason::Unsupported },
        Unsupported { features: vec!["writes"] },
        SettingsWithoutEffect { settings: vec!["node.sync_interval".into()] },
        SyncBehind { fraction: 0.25 },
        DeliveriesAfterPhase { fraction: 0.3, measured: Duration::from_secs(30), needed: Duration::from_secs(6) },
        DeliveriesFromWarmUp { fraction: 0.3 },
        ShortWarmUp { warm_up: Duration::from_secs(30), needed: Duration::from_secs(90) },
        UnsteadyTraffic { change: 0.3 },
        RareFullSyncs { interval: Duration::from_secs(600) },
        Drift(crate::Drift::State { from_bytes: 1_000.0, to_bytes: 450.0, trace_starts_empty: None }),
        DeadData { stored_bytes: 20_000, live_bytes: 1_000, mostly: "overwritten values of shared keys" },
        RepeatedValues { distinct: 50, needed: 1_000, error: 0.2 },
        SmallTrainingSet { training_bytes: 10_240, needed_bytes: 40_960 },
        TooFewKeys { replaced: 120, due: 280 },
        ReplacedValues,
        RecipeWithoutSteadyAfter,
        RecipeChangesDefaults { changes: vec!["a small heap".into()] },
        NondeterministicLibrary,
        ShortProbeTimeout { round_trip_us: 600_000, timeout_us: 500_000, needs_handshake: false },
        ColdDetector { age_us: 10_000_000, needed_us: 60_000_000, is_assumed: true },
        ReplacedSeeds { seeds: 3 },
        NotConverged(MissingEvents { writes: 12, failures: 1, ..MissingEvents::default() }),
        NoCrashRound,
        Diverged { nodes: 2 },
        NoLeader(NoLeaderReason::NoMajority { up: 2, members: 5 }),
        TwoLeaders {
            time_us: 9_000_000,
            cause: SplitBrainCauses { skewed: true, joined_during_partition: false },
        },
        ConflictingDecisions {
            slots: 2,
            cause: SplitBrainCauses { skewed: false, joined_during_partition: true },
        },
        UplinkDrops { packets: 1_200 },
        DownlinkDrops { packets: 1_200 },
        CpuDrops { packets: 1_200 },
        CpuNotModeled { packets_per_second: 15_000.0, core_fraction: 0.375 },
        NoCongestionControl,
        OversizedDatagrams { datagrams: 40 },
        WritesBehindMembers { members: QueueDepth { mean: 140.0, max: 300 } },
        LongQueues { warnings: 7, depth_max: 200, dropped: 0 },
        SendQueueOverflow { connections: 8, is_by_fault: false },
        FirstContacts { fraction: 0.8 },
        DialsToDeadNodes { fraction: 0.8, dials: 918, failed: 569 },
        RepeatedHandshakes { fraction: 0.8 },
        Lag { severity: Warning, p99_us: 60_000, changes_bytes: true, remedy },
        Lag { severity: Saturated, p99_us: 180_000, changes_bytes: true, remedy },
        DelayedTimes { severity: Delayed, delay_us: 120_000, lag_p99_us: 8_000, remedy },
        DelayedTimes { severity: Warning, delay_us: 120_000, lag_p99_us: 8_000, remedy },
        Stall { stall, host: None },
        BootStall(LongestStall { phase: "boot", ..stall }),
        ShortStalls(StallEffect { awaited: PropagatedEvent::Write, p99_us: 297_000, without_us: 1_300 }),
        DisturbedSteps { steps: 2, repeated: 2, reason: "Other programs used 30% of the cores.".into() },
        UnknownLoad,
        BusyCores { severity: Warning, fraction: 0.7, remedy },
        BusyCores { severity: Delayed, fraction: 0.95, remedy: Remedy::StopOtherPrograms { fraction: 0.75 } },
        OtherPrograms { fraction: 0.2 },
        Throttled { severity: Warning, quota: quota(0.02) },
        Throttled { severity: Delayed, quota: quota(0.5) },
        Swap { pages: 4_000, fitting_nodes: Some(800) },
        MemoryWaits { severity: Warning, fraction: 0.02, fitting_nodes: None },
        MemoryWaits { severity: Delayed, fraction: 0.2, fitting_nodes: Some(800) },
        LittleMemory { free_bytes: 100_000_000, used_bytes: 2_000_000_000 },
        KernelDrops { severity: Warning, dropped: 12, sent: 100_000, fitting_nodes: None },
        KernelDrops { severity: Delayed, dropped: 500, sent: 100_000, fitting_nodes: None },
        KernelDrops { severity: Saturated, dropped: 1_234, sent: 100_000, fitting_nodes: Some(660) },
        RefusedPackets { packets: 40 },
        ForeignPackets { packets: 5_000 },
        ByteCountMismatch { node_bytes: 10_000_000, kernel_bytes: 10_400_000 },
        LateActions { severity: Warning, host: "b".into(), late_us: 40_000 },
        LateActions { severity: Delayed, host: "b".into(), late_us: 400_000 },
        NetworkLoss { severity: Warning, host: None, packets: lost(4, 500) },
        NetworkLoss {
            severity: Invalid,
            host: Some((Direction::Incoming, "b".into())),
            packets: lost(100, 500),
        },
        LostHost { host: "b".into(), at_us: 42_000_000, why: "its connection has ended".into() },
        ClockUncertainty { uncertainty_us: 2_000 },
        SharedHost { host: "node07".into(), cores: 1, host_cores: 64 },
        SlowCoordinator { busy_fraction: 1.6 },
    ]
}

const PAGE_HEAD: &str = "\
# Verdict codes

The `warnings` of a result list its problems. Those with `invalidates` explain why its `verdict` is not \
`valid`. Each entry is an object:

```json
{ \"code\": \"cpu-overload\", \"invalidates\": true, \"text\": \"The machine's CPU utilization was 70.0%, …\" }
```

Scripts should match on `code`, because `text` can change between versions. In multi-host runs, messages \
also name the worst-affected host. See [Verdicts](../design/method.md#verdicts) for the thresholds.

A code has several rows if it covers several problems with the same remedy, or if its effect depends on how \
severe the problem is. With `saturated (times)`, bandwidth metrics remain valid.

<!-- Generated by crates/core/results/src/warning/problem/tests.rs. -->

| Code | Effect | Example |
|---|---|---|
";

#[test]
fn reference_page_lists_every_problem() {
    let mut page = PAGE_HEAD.to_owned();
    let mut variants: Vec<&str> = Vec::new();
    for problem in examples() {
        let effect = match problem.severity() {
            Severity::Warning => "warning",
            Severity::Stopped => "stopped",
            Severity::Delayed => "saturated (times)",
            Severity::Saturated => "saturated",
            Severity::Invalid => "invalid",
        };
        page +=
            &format!("| `{}` | {effect} | {} |\n", problem.code(), problem.to_string().replace('\n', " "));
        variants.push(problem.into());
    }

    expect_file!["../../../../../../docs/reference/verdicts.md"].assert_eq(&page);

    variants.dedup();
    // A problem on a host has no code of its own.
    variants.push("OnHost");
    assert_eq!(variants, Problem::VARIANTS);
}
