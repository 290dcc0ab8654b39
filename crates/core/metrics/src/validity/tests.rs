//! Tests each validity check by perturbing an otherwise healthy run.
//!
//! Where problems share a code, tests compare whole verdicts to pin down the cause.

use expect_test::expect;
use rumormill_scenario::Clock;

use super::{machine::rounded_down, *};
use crate::{
    AgentResult, ConsensusResult, CpuQuota, ElectionResult, FleetResult, MachineUsage, MissingEvents,
    NetworkLoss, PropagatedEvent, QueueDepth, Remedy, Severity, Summary,
};

fn healthy_run() -> (VariantResult, Conditions) {
    let mut variant = VariantResult { nodes: 100, measured_seconds: 60.0, ..VariantResult::default() };
    variant.clock = Some(Clock::Real);
    variant.transport.packets_sent = 100_000;
    variant.convergence.writes = 60;
    variant.scheduler_lag_us.p99 = 2_000;
    variant.bandwidth.kernel_wire_bytes = Some(10_000);
    variant.bandwidth.submitted_wire_bytes = 10_000;
    variant.bandwidth.wire_bytes_per_node_per_second.mean = 100.0;
    variant.load = MachineUsage {
        wall_seconds: 60.0,
        cpu_seconds: 12.0,
        nodes_cpu_seconds: Some(11.0),
        machine_busy_fraction: Some(0.12),
        other_cpu_fraction: Some(0.02),
        swapped_in_pages: Some(0),
        memory_stalled_fraction: Some(0.0),
        memory_available_bytes: Some(1 << 30),
        peak_rss_bytes: Some(1 << 28),
        cpu_quota: None,
    };

    let conditions = Conditions {
        booted: 100,
        has_write_workload: true,
        scheduled_writes: 60,
        steady: true,
        handshakes: Some(HandshakeCause::FirstContacts),
        real_time: Some(RealTimeConditions::default()),
        ..Conditions::default()
    };
    (variant, conditions)
}

/// Validates a healthy run after applying `change`.
fn with(change: impl FnOnce(&mut VariantResult, &mut Conditions)) -> Verdict {
    let (mut variant, mut conditions) = healthy_run();
    change(&mut variant, &mut conditions);
    validate(&variant, &conditions)
}

fn on_machine(change: impl FnOnce(&mut RealTimeConditions)) -> Verdict {
    with(|_, conditions| change(conditions.real_time.get_or_insert_default()))
}

/// Formats the status, followed by all codes.
fn outcome(verdict: &Verdict) -> String {
    let diagnostics = verdict.reasons.iter().chain(&verdict.warnings);
    diagnostics.fold(verdict.status.to_string(), |all, diagnostic| all + " " + &diagnostic.code)
}

/// Formats the messages of `verdicts` for a snapshot.
fn texts(verdicts: &[Verdict]) -> String {
    let diagnostics = verdicts.iter().flat_map(|verdict| verdict.reasons.iter().chain(&verdict.warnings));
    // One sentence per line keeps the snapshots readable.
    diagnostics.map(|diagnostic| diagnostic.text.replace(". ", ".\n  ") + "\n").collect()
}

/// The verdict that reports `problem` and nothing else.
fn only(problem: Problem) -> Verdict {
    Verdict::from_iter([problem])
}

const VALID: &str = "valid";

#[test]
fn a_healthy_run_is_valid_without_warnings() {
    assert_eq!(outcome(&with(|_, _| {})), VALID);
}

#[test]
fn lag_warns_above_25_ms_and_saturates_above_100_ms() {
    let with_lag = |p99| with(|variant, _| variant.scheduler_lag_us.p99 = p99);
    assert_eq!(outcome(&with_lag(25_000)), VALID);

    let remedy = Remedy::FewerNodes { fitting_nodes: None };
    for (p99_us, severity, changes_bytes) in [
        (25_001, Severity::Warning, false),
        (100_000, Severity::Warning, true),
        (100_001, Severity::Saturated, true),
    ] {
        assert_eq!(with_lag(p99_us), only(Problem::Lag { severity, p99_us, changes_bytes, remedy }));
    }
}

/// The first three rows are measured runs. With the stepped clock, they converge after 16 ms, 10.5 s and at
/// most 10 ms.
#[test]
fn latency_is_untrusted_if_lag_explains_a_quarter_of_it_and_20_ms() {
    let times = |us| Summary { count: 60, p50: us, p99: us, max: us, ..Summary::default() };
    for (nodes, lag_us, convergence_us, is_marked) in [
        (3_000, 31_000, 142_000, true),
        (100, 8_000, 10_500_000, false),
        (100, 2_000, 4_000, false),
        (100, 8_000, 20_000, false),
        (100, 8_000, 21_000, true),
    ] {
        let (mut variant, mut conditions) = healthy_run();
        variant.nodes = nodes;
        conditions.booted = nodes;
        variant.scheduler_lag_us.p99 = lag_us;
        variant.convergence.reach_all_us = times(convergence_us);
        variant.detection.failures = 60;
        variant.detection.all_dead_us = times(8_000_000);
        variant.verdict = validate(&variant, &conditions);

        let trusts = |name| variant.trusts(&crate::Metric::find(name).expect("a metric"));
        assert_eq!(
            ["convergence", "detection", "bandwidth"].map(trusts),
            [!is_marked, true, true],
            "{convergence_us}"
        );
        assert!(variant.verdict.status.is_valid());
        assert_eq!(outcome(&variant.verdict).ends_with("scheduling-delay"), is_marked);
        assert_eq!(variant.verdict.machine_delay_us.is_some(), is_marked);
    }
}

#[test]
fn scheduling_delay_saturates_a_run_only_if_the_machine_fell_behind() {
    let delayed = |change: fn(&mut VariantResult, &mut RealTimeConditions)| {
        with(|variant, conditions| {
            variant.scheduler_lag_us.p99 = 8_000;
            variant.convergence.reach_all_us = Summary { count: 60, p50: 50_000, ..Summary::default() };
            change(variant, conditions.real_time.get_or_insert_default());
        })
    };
    assert_eq!(outcome(&delayed(|_, _| {})), "valid scheduling-delay");
    assert!(delayed(|variant, _| variant.scheduler_lag_us.p99 = 60_000).machine_delay_us.is_some());
    // Swapping affects all latencies, not just the short ones.
    assert_eq!(delayed(|variant, _| variant.load.swapped_in_pages = Some(1)).machine_delay_us, None);

    for verdict in [
        delayed(|variant, _| variant.throughput.get_or_insert_default().late_writes = 1),
        delayed(|variant, _| variant.throughput.get_or_insert_default().dropped_writes = 1),
        delayed(|variant, _| variant.throughput.get_or_insert_default().backlog_grows = true),
        delayed(|variant, _| variant.transport.kernel_drops = 1),
        delayed(|_, real_time| {
            let awaited = PropagatedEvent::Write;
            real_time.stall_effects.push(StallEffect { awaited, p99_us: 300_000, without_us: 60_000 });
        }),
    ] {
        assert!(outcome(&verdict).starts_with("saturated cpu-overload"), "{verdict:?}");
    }
}

#[test]
fn stepped_clock_ignores_machine_load_but_not_kernel_drops() {
    let stepped = |kernel_drops, kernel_bytes| {
        outcome(&with(|variant, conditions| {
            variant.clock = Some(Clock::Stepped);
            conditions.real_time = None;
            variant.load.machine_busy_fraction = Some(1.0);
            variant.transport.kernel_drops = kernel_drops;
            variant.bandwidth.kernel_wire_bytes = Some(kernel_bytes);
        }))
    };
    assert_eq!(stepped(0, 10_000), VALID);
    assert_eq!(stepped(101, 11_000), "saturated kernel-drops byte-count-mismatch");
}

#[test]
fn short_stalls_warn_if_they_change_a_percentile() {
    let changed = |p99_us, without_us| {
        let effect = StallEffect { awaited: PropagatedEvent::Write, p99_us, without_us };
        on_machine(|machine| machine.stall_effects = vec![effect])
    };

    // Two stalls of 0.44 s among 20 writes.
    let warned = changed(297_000, 1_300);
    assert_eq!(outcome(&warned), "valid stall");
    let effect = StallEffect { awaited: PropagatedEvent::Write, p99_us: 297_000, without_us: 1_300 };
    assert_eq!(warned, only(Problem::ShortStalls(effect)));

    assert_eq!(outcome(&changed(1_300, 1_300)), VALID);
    // A failure that takes 9 s to detect hardly depends on them.
    assert_eq!(outcome(&changed(9_440_000, 9_000_000)), VALID);
}

#[test]
fn one_stall_makes_a_run_saturated() {
    let stall = LongestStall { lasted_us: 5_020_000, phase: "measure", into_phase_us: 7_200_000, others: 0 };
    let stalled = on_machine(|machine| machine.stall = Some(stall));
    assert_eq!(outcome(&stalled), "saturated stall");
    assert_eq!(stalled, only(Problem::Stall { stall, host: None }));

    let during_boot = on_machine(|machine| machine.boot_stall = Some(stall));
    assert_eq!(outcome(&during_boot), "valid stall");
    assert_eq!(during_boot, only(Problem::BootStall(stall)));
}

#[test]
fn a_busy_machine_warns_above_65_percent_and_saturates_only_programs() {
    let busy = |fraction| with(|variant, _| variant.load.machine_busy_fraction = Some(fraction));
    let expected = |severity, fraction, nodes| {
        let remedy = Remedy::FewerNodes { fitting_nodes: Some(nodes) };
        only(Problem::BusyCores { severity, fraction, remedy })
    };

    assert_eq!(outcome(&busy(0.65)), VALID);
    for (fraction, fitting_nodes) in [(0.66, 98), (0.90, 71), (1.0, 64)] {
        assert_eq!(busy(fraction), expected(Severity::Warning, fraction, fitting_nodes));
    }

    let programs = with(|variant, conditions| {
        variant.load.machine_busy_fraction = Some(0.91);
        conditions.real_time =
            Some(RealTimeConditions { has_programs: true, ..RealTimeConditions::default() });
    });
    assert_eq!(programs, expected(Severity::Delayed, 0.91, 70));

    assert_eq!(outcome(&with(|variant, _| variant.load.machine_busy_fraction = None)), "valid unknown-load");
    assert_eq!(
        with(|variant, _| variant.load.other_cpu_fraction = Some(0.11)),
        only(Problem::OtherPrograms { fraction: 0.11 })
    );
}

#[test]
fn overload_hint_depends_on_who_used_the_cpu() {
    let busy = |other_cpu_fraction| {
        with(|variant, _| {
            variant.load.machine_busy_fraction = Some(0.95);
            variant.load.other_cpu_fraction = other_cpu_fraction;
            variant.scheduler_lag_us.p99 = 200_000;
        })
    };

    // In the second case, the 100 nodes use 0.90 of the CPU, and may use 0.60, so two thirds of them fit.
    expect![[r#"
        Scheduler lag was 200 ms (p99), so both latency and bandwidth depend on this machine.
          Stop other programs, which used 75.0% of the CPU.
        The machine's CPU utilization was 95.0%, so a burst may overload it.
          Stop other programs, which used 75.0% of the CPU.
        Scheduler lag was 200 ms (p99), so both latency and bandwidth depend on this machine.
          Run fewer nodes (about 66 fit on this machine).
        The machine's CPU utilization was 95.0%, so a burst may overload it.
          Run fewer nodes (about 66 fit on this machine).
        Scheduler lag was 200 ms (p99), so both latency and bandwidth depend on this machine.
          Run fewer nodes.
        The machine's CPU utilization was 95.0%, so a burst may overload it.
          Run fewer nodes.
    "#]]
    .assert_eq(&texts(&[Some(0.75), Some(0.05), None].map(busy)));
}

#[test]
fn any_swap_in_marks_the_run_saturated() {
    let swapping = with(|variant, _| variant.load.swapped_in_pages = Some(1));
    assert_eq!(outcome(&swapping), "saturated low-memory");
    assert_eq!(swapping, only(Problem::Swap { pages: 1, fitting_nodes: None }));
    assert_eq!(outcome(&with(|variant, _| variant.load.swapped_in_pages = None)), VALID);
}

#[test]
fn waiting_for_memory_warns_above_1_percent_and_saturates_above_5() {
    let waiting = |fraction| with(|variant, _| variant.load.memory_stalled_fraction = fraction);
    assert_eq!([outcome(&waiting(Some(0.01))), outcome(&waiting(None))], [VALID; 2]);
    for (fraction, severity) in
        [(0.02, Severity::Warning), (0.05, Severity::Warning), (0.06, Severity::Delayed)]
    {
        let expected = Problem::MemoryWaits { severity, fraction, fitting_nodes: None };
        assert_eq!(waiting(Some(fraction)), only(expected));
    }

    let left = |bytes| with(|variant, _| variant.load.memory_available_bytes = bytes);
    assert_eq!(left(Some(1 << 24)), only(Problem::LittleMemory { free_bytes: 1 << 24, used_bytes: 1 << 28 }));
    assert_eq!([outcome(&left(Some(1 << 26))), outcome(&left(None))], [VALID; 2]);
}

#[test]
fn memory_pressure_hint_estimates_how_many_nodes_fit() {
    // The run of 100 nodes used 256 MiB and nothing was left. It should use 80% of that.
    let swapping = with(|variant, _| {
        variant.load.swapped_in_pages = Some(1);
        variant.load.memory_available_bytes = Some(0);
    });
    expect![[r#"
        The machine swapped in 1 page, which stalls nodes.
          Run fewer nodes (about 80 fit on this machine), or free memory.
        Only 0 B of memory was free while this run used 268 MB.
          Run fewer nodes, or free memory.
    "#]]
    .assert_eq(&texts(&[swapping]));
    assert_eq!([0.9, 9.9, 99.9, 1_239.0].map(rounded_down), [0, 9, 99, 1_200]);
}

#[test]
fn kernel_drops_warn_from_the_first_and_saturate_above_one_in_a_thousand() {
    for (dropped, severity) in [(1, Severity::Warning), (100, Severity::Warning), (101, Severity::Delayed)] {
        let expected = Problem::KernelDrops { severity, dropped, sent: 100_000, fitting_nodes: None };
        assert_eq!(with(|variant, _| variant.transport.kernel_drops = dropped), only(expected));
    }
}

#[test]
fn packets_from_outside_the_cluster_cause_a_warning() {
    assert_eq!(outcome(&with(|_, conditions| conditions.foreign_packets = 0)), VALID);
    assert_eq!(outcome(&with(|_, conditions| conditions.foreign_packets = 1)), "valid foreign-packets");
}

#[test]
fn a_run_with_missing_data_is_invalid() {
    let changes: [fn(&mut VariantResult, &mut Conditions); 7] = [
        |_, conditions| conditions.interrupted = true,
        |variant, conditions| {
            (conditions.interrupted, conditions.booted, variant.measured_seconds) = (true, 0, 0.0);
        },
        |_, conditions| conditions.booted = 99,
        |_, conditions| conditions.lost = 1,
        |variant, _| variant.measured_seconds = 0.0,
        |variant, _| variant.transport.packets_sent = 0,
        |variant, _| variant.convergence.writes = 0,
    ];
    let problems = [
        Problem::Interrupted,
        Problem::Interrupted,
        Problem::IncompleteBoot { booted: 99, nodes: 100 },
        Problem::LostNodes { lost: 1, nodes: 100 },
        Problem::NothingMeasured,
        Problem::NothingMeasured,
        Problem::NoWriteIssued { due: 60, rejection: None },
    ];
    for (change, problem) in changes.into_iter().zip(problems) {
        assert_eq!(problem.severity(), Severity::Invalid, "{problem:?}");
        assert_eq!(with(change), only(problem));
    }

    let idle =
        with(|variant, conditions| (variant.convergence.writes, conditions.has_write_workload) = (0, false));
    assert_eq!(outcome(&idle), VALID);
}

#[test]
fn each_quality_problem_causes_one_warning() {
    let changes: [fn(&mut VariantResult, &mut Conditions); 14] = [
        |variant, _| variant.transport.uplink_drops = 1,
        |variant, _| variant.transport.downlink_drops = 1,
        |variant, _| variant.transport.send_errors = 1,
        |variant, _| variant.transport.slow_peer_disconnects = 1,
        |_, conditions| conditions.leaderless = Some(NoLeaderReason::Unexplained),
        |variant, _| {
            variant.election = Some(ElectionResult { two_leaders_us: 1, ..ElectionResult::default() });
        },
        |variant, _| {
            variant.consensus =
                Some(ConsensusResult { conflicting_decisions: 1, ..ConsensusResult::default() });
        },
        |_, conditions| conditions.bandwidth_drift = Some(Drift::Bandwidth { change: -0.3 }),
        |variant, _| variant.convergence.undelivered_writes = 1,
        |variant, conditions| {
            (variant.boot.final_traffic_change_fraction, conditions.steady) = (Some(0.2), false);
        },
        |variant, _| set_handshake_bytes(variant, 51.0),
        |_, conditions| {
            conditions.probe_timeout_too_short = Some(ProbeTimeoutTooShort {
                round_trip_us: 600_000,
                timeout_us: 500_000,
                needs_handshake: false,
            });
        },
        |variant, _| variant.bandwidth.kernel_wire_bytes = Some(10_101),
        |variant, _| variant.bandwidth.kernel_wire_bytes = Some(9_899),
    ];
    let problems = [
        Problem::UplinkDrops { packets: 1 },
        Problem::DownlinkDrops { packets: 1 },
        Problem::RefusedPackets { packets: 1 },
        Problem::SendQueueOverflow { connections: 1, is_by_fault: false },
        Problem::NoLeader(NoLeaderReason::Unexplained),
        Problem::TwoLeaders { time_us: 1, cause: SplitBrainCauses::default() },
        Problem::ConflictingDecisions { slots: 1, cause: SplitBrainCauses::default() },
        Problem::Drift(Drift::Bandwidth { change: -0.3 }),
        Problem::NotConverged(MissingEvents { writes: 1, ..MissingEvents::default() }),
        Problem::UnsteadyTraffic { change: 0.2 },
        Problem::FirstContacts { fraction: 0.51 },
        Problem::ShortProbeTimeout { round_trip_us: 600_000, timeout_us: 500_000, needs_handshake: false },
        Problem::ByteCountMismatch { node_bytes: 10_000, kernel_bytes: 10_101 },
        Problem::ByteCountMismatch { node_bytes: 10_000, kernel_bytes: 9_899 },
    ];
    for (change, problem) in changes.into_iter().zip(problems) {
        assert_eq!(problem.severity(), Severity::Warning, "{problem:?}");
        assert_eq!(with(change), only(problem));
    }

    assert_eq!(outcome(&with(|variant, _| variant.bandwidth.kernel_wire_bytes = Some(10_100))), VALID);
}

/// Attributes `bytes` of the healthy run's 100 B/s to handshakes.
fn set_handshake_bytes(variant: &mut VariantResult, bytes: f64) {
    variant.bandwidth.by_category_bytes_per_node_per_second.insert("quic-handshake".into(), bytes);
}

#[test]
fn overflow_hint_depends_on_faults() {
    let overflow = |partitioned| {
        with(|variant, conditions| {
            variant.transport.slow_peer_disconnects = 8;
            conditions.partitioned = partitioned;
        })
    };
    expect![[r#"
        8 connections were closed because their send queues overflowed.
          Reduce the state size or sync less often.
        8 connections were closed because their send queues overflowed.
          This is expected when faults pause, block or partition the receivers.
    "#]]
    .assert_eq(&texts(&[false, true].map(overflow)));
}

#[test]
fn many_rejected_writes_cause_a_warning_with_the_reason() {
    let rejected = |rejected, writes| {
        move |variant: &mut VariantResult, conditions: &mut Conditions| {
            variant.convergence.rejected_writes = rejected;
            variant.convergence.writes = writes;
            conditions.scheduled_writes = 380;
            conditions.rejection = (rejected > 0).then_some(RejectReason::Unsupported);
        }
    };

    assert_eq!(outcome(&with(rejected(0, 380))), VALID);
    assert_eq!(outcome(&with(rejected(3, 377))), VALID);

    let rejection = RejectReason::Unsupported;
    assert_eq!(with(rejected(4, 376)), only(Problem::RejectedWrites { rejected: 4, due: 380, rejection }));
    assert_eq!(with(rejected(380, 0)), only(Problem::NoWriteIssued { due: 380, rejection: Some(rejection) }));
}

#[test]
fn unscheduled_and_unissued_writes_are_told_apart() {
    let none_due = with(|variant, conditions| {
        variant.convergence.writes = 0;
        conditions.scheduled_writes = 0;
    });
    assert_eq!(none_due, only(Problem::NoWriteScheduled));

    let none_issued = |rejection| {
        with(|variant, conditions| {
            variant.convergence.writes = 0;
            conditions.rejection = rejection;
        })
    };
    expect![[r#"
        None of the 60 writes scheduled during the measured phase was issued, because the value is too long for this protocol (lower workload.write_bytes).
          Adjust the workload to what the nodes accept.
        None of the 60 writes scheduled during the measured phase was issued.
          Adjust the workload to what the nodes accept.
    "#]].assert_eq(&texts(&[Some(RejectReason::ValueLength), None].map(none_issued)));
}

#[test]
fn a_longer_cool_down_is_only_suggested_if_it_can_help() {
    let missing = |writes, failures, unissued_writes, may_lose_writes| {
        with(|variant, conditions| {
            variant.convergence.undelivered_writes = writes;
            variant.convergence.unissued_writes = unissued_writes;
            variant.detection.undetected = failures;
            conditions.may_lose_writes = may_lose_writes;
        })
    };

    let verdicts =
        [missing(3, 0, 0, false), missing(3, 0, 0, true), missing(3, 1, 0, true), missing(0, 0, 2, false)];
    expect![[r#"
        When the run ended, 3 writes had not reached all nodes.
          The affected latencies are lower bounds (marked >).
          Increase phases.cool_down, or check whether faults, loss or key expiry prevent convergence.
        When the run ended, 3 writes had not reached all nodes.
          The affected latencies are lower bounds (marked >).
          This protocol may never deliver writes that a node missed.
        When the run ended, 3 writes had not reached all nodes, one failure had not been detected by all nodes.
          The affected latencies are lower bounds (marked >).
          This protocol may never deliver writes that a node missed.
          For the rest, increase phases.cool_down, or check whether faults, loss or key expiry prevent convergence.
        When the run ended, 2 scheduled writes had not been issued.
          The writers were down or stalled.
    "#]].assert_eq(&texts(&verdicts));
}

#[test]
fn handshake_overhead_is_reported_with_its_cause() {
    for (cause, expected) in [
        (HandshakeCause::FirstContacts, Problem::FirstContacts { fraction: 0.8 }),
        (
            HandshakeCause::ToDeadNodes { dials: 918, failed: 569 },
            Problem::DialsToDeadNodes { fraction: 0.8, dials: 918, failed: 569 },
        ),
        (HandshakeCause::Repeated, Problem::RepeatedHandshakes { fraction: 0.8 }),
    ] {
        let verdict = with(|variant, conditions| {
            set_handshake_bytes(variant, 80.0);
            conditions.handshakes = Some(cause);
        });
        assert_eq!(verdict, only(expected));
    }
}

#[test]
fn the_warning_explains_two_leaders() {
    let two_leaders = |cause| {
        with(|variant, conditions| {
            variant.election =
                Some(ElectionResult { two_leaders_us: 9_000_000, ..ElectionResult::default() });
            conditions.two_leaders = cause;
        })
    };
    let causes = [
        SplitBrainCauses { skewed: true, joined_during_partition: false },
        SplitBrainCauses { skewed: false, joined_during_partition: true },
        SplitBrainCauses::default(),
    ];

    expect![[r#"
        There was more than one leader for a total of 9.00 s.
          Clock skew let a leader hold its lease longer than its voters expected.
        There was more than one leader for a total of 9.00 s.
          Nodes joined during a partition, so each side may have had a majority of the members it knew.
        There was more than one leader for a total of 9.00 s.
          No fault in the scenario explains this.
          Please report it with the scenario and seed.
    "#]]
    .assert_eq(&texts(&causes.map(two_leaders)));
}

#[test]
fn the_machine_does_not_matter_in_virtual_time() {
    assert_eq!(outcome(&with(|_, conditions| conditions.real_time = None)), VALID);
}

#[test]
fn long_queues_are_explained() {
    let warnings = |members: f64, warnings: u64| {
        let depth = |mean, max| QueueDepth { mean, max };
        let queues = QueueDepths {
            members: depth(members, 300),
            writes: depth(0.5, 200),
            warnings,
            ..QueueDepths::default()
        };
        with(|variant, _| variant.queues = Some(queues))
    };

    assert_eq!(outcome(&warnings(3.0, 0)), VALID);
    let members = QueueDepth { mean: 140.0, max: 300 };
    assert_eq!(warnings(140.0, 0), only(Problem::WritesBehindMembers { members }));
    assert_eq!(warnings(3.0, 7), only(Problem::LongQueues { warnings: 7, depth_max: 200, dropped: 0 }));
}

#[test]
fn throttling_warns_above_1_percent_of_the_periods_and_saturates_above_10() {
    for (throttled_fraction, expected) in
        [(0.01, VALID), (0.02, "valid throttled"), (204.0 / 209.0, "saturated throttled")]
    {
        let quota = CpuQuota { cores: 0.5, throttled_fraction, throttled_seconds: 9.0 };
        let verdict = with(|variant, _| variant.load.cpu_quota = Some(quota));
        assert_eq!(outcome(&verdict), expected);
    }
}

/// Validates a healthy run on hosts a, b and c after applying `change` to b.
fn on_host_b(change: impl FnOnce(&mut AgentResult)) -> Verdict {
    with(|variant, conditions| {
        let agent = |name: &str| AgentResult {
            name: name.into(),
            nodes: 30,
            load: variant.load,
            ..AgentResult::default()
        };
        let mut agents = ["a", "b", "c"].map(agent);
        change(&mut agents[1]);
        variant.fleet = Some(FleetResult { agents: agents.into(), ..FleetResult::default() });
        conditions.real_time = Some(RealTimeConditions {
            has_hosts: true,
            real_loss_max: 0.001,
            ..RealTimeConditions::default()
        });
    })
}

#[test]
fn one_slow_host_saturates_the_run_and_is_named() {
    assert_eq!(outcome(&on_host_b(|_| {})), VALID);
    let changes: [fn(&mut AgentResult); 3] = [
        |agent| agent.scheduler_lag_us.p99 = 100_001,
        |agent| agent.load.machine_busy_fraction = Some(0.95),
        |agent| agent.load.cpu_quota = Some(CpuQuota { throttled_fraction: 0.5, ..CpuQuota::default() }),
    ];

    let verdicts = changes.map(on_host_b);
    assert_eq!(
        verdicts.each_ref().map(outcome),
        ["saturated cpu-overload", "valid cpu-overload", "saturated throttled"]
    );
    expect![[r#"
        On b: Scheduler lag was 100 ms (p99), so both latency and bandwidth depend on this machine.
          Run fewer nodes.
        On b: The machine's CPU utilization was 95.0%, so a burst may overload it.
          Run fewer nodes (about 20 fit on this machine).
        On b: The container hit its CPU limit of 0 cores in 50.0% of the scheduling periods and was throttled for 0 s.
          Raise the limit or run fewer nodes.
    "#]].assert_eq(&texts(&verdicts));
}

#[test]
fn verdict_names_the_worst_host_and_others_of_equal_severity() {
    let verdict = with(|variant, conditions| {
        let agents =
            [("a", 150_000), ("b", 300_000), ("c", 30_000), ("d", 200_000)].map(|(name, p99)| AgentResult {
                name: name.into(),
                load: variant.load,
                scheduler_lag_us: Summary { p99, ..Summary::default() },
                ..AgentResult::default()
            });
        variant.fleet = Some(FleetResult { agents: agents.into(), ..FleetResult::default() });
        conditions.real_time = Some(RealTimeConditions {
            has_hosts: true,
            real_loss_max: 0.001,
            ..RealTimeConditions::default()
        });
    });

    expect![[r#"
        On b: Scheduler lag was 300 ms (p99), so both latency and bandwidth depend on this machine.
          Run fewer nodes.
          This also affects a and d.
    "#]]
    .assert_eq(&texts(&[verdict]));
}

#[test]
fn late_actions_use_the_lag_thresholds() {
    for (late_us, expected) in
        [(25_000, VALID), (25_001, "valid late-actions"), (100_001, "saturated late-actions")]
    {
        assert_eq!(outcome(&on_host_b(|agent| agent.action_delay_us.p99 = late_us)), expected);
        assert_eq!(outcome(&on_host_b(|agent| agent.faults_late_us_max = late_us)), expected);
    }
}

#[test]
fn real_packet_loss_names_the_host_and_invalidates_the_run() {
    let mut verdicts = Vec::new();
    for (sent, lost, expected) in [
        (500, 0, VALID),
        (500, 4, "valid network-loss"),
        (9_000, 9, "valid network-loss"),
        (500, 100, "invalid network-loss"),
    ] {
        let mut loss = NetworkLoss::default();
        loss.incoming.add(sent, sent - lost);
        let verdict = on_host_b(|agent| agent.loss = Some(loss));
        assert_eq!(outcome(&verdict), expected);
        verdicts.push(verdict);
    }

    expect![[r#"
        The network lost 0.800% of the UDP packets between the hosts (4 of 500).
          The metrics include this loss.
          Lower network.real_loss_max to reject such runs.
        The network lost 0.100% of the UDP packets between the hosts (9 of 9,000).
          The metrics include this loss.
          Lower network.real_loss_max to reject such runs.
        The network lost 20.0% of the UDP packets to b (100 of 500).
          Check the firewalls and the links, or raise network.real_loss_max to accept this loss.
    "#]]
    .assert_eq(&texts(&verdicts));
}

/// Each host's losses out of 4,000 packets are Poisson distributed. With a mean of 2, the worst of 50 hosts
/// loses about 6.
#[test]
fn equal_loss_of_many_hosts_blames_none_of_them() {
    for (more_lost, real_loss_max, severity) in
        [(0, 0.001, Severity::Warning), (6, 0.001, Severity::Invalid), (6, 0.005, Severity::Warning)]
    {
        let mut total = None;
        let verdict = with(|variant, conditions| {
            let mut agents = Vec::new();
            for (lost, hosts) in (more_lost..).zip([7, 13, 13, 9, 5, 2, 1]) {
                let mut loss = NetworkLoss::default();
                loss.incoming.add(4_000, 4_000 - lost);
                agents.extend(vec![AgentResult { loss: Some(loss), ..AgentResult::default() }; hosts]);
            }
            total = FleetResult::total_loss(&agents);
            variant.fleet = Some(FleetResult { agents, ..FleetResult::default() });
            conditions.real_time =
                Some(RealTimeConditions { real_loss_max, ..RealTimeConditions::default() });
        });

        let packets = total.expect("the agents measured their loss");
        assert_eq!(verdict, only(Problem::NetworkLoss { severity, host: None, packets }));
    }
}

#[test]
fn latency_below_the_clock_uncertainty_is_untrusted() {
    for (time_us, time_uncertainty_us, expected) in [
        (84_000, 104_000, "valid clock-uncertainty"),
        (840, 1_040, "valid clock-uncertainty"),
        (840, 800, VALID),
    ] {
        let verdict = with(|variant, _| {
            variant.convergence.reach_all_us = Summary {
                count: 100,
                p50: time_us,
                p90: time_us,
                p99: time_us,
                max: time_us,
                ..Summary::default()
            };
            variant.fleet = Some(FleetResult { time_uncertainty_us, ..FleetResult::default() });
            assert_eq!(
                variant.trusts(&crate::Metric::find("convergence").expect("a metric")),
                expected == VALID
            );
        });
        assert_eq!(outcome(&verdict), expected);
    }
}
