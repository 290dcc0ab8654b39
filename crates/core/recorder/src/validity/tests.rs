//! Tests each validity check by perturbing an otherwise healthy run.
//!
//! Where problems share a code, tests compare whole verdicts to pin down the cause.

use std::time::Duration;

use expect_test::expect;
use rumormill_results::{
    AgentResult, CpuQuota, FleetResult, MachineUsage, MissingEvents, NetworkLoss, Percentiles,
    PropagatedEvent, QueueDepth, Remedy, Severity, Statistic,
};
use rumormill_scenario::Clock;

use super::{machine::rounded_down, *};

fn healthy_run() -> (Run, Evidence) {
    let mut run = Run::default();
    run.conditions.nodes = 100;
    run.conditions.measured_seconds = 60.0;
    run.conditions.clock = Some(Clock::Real);
    run.details.transport.packets_sent = 100_000;
    run.metrics.set(metric::WRITES, 60);
    run.metrics.set(metric::LAG.at(Statistic::P99), Duration::from_micros(2_000));
    run.metrics.set(metric::KERNEL_TOTAL, 10_000);
    run.details.transport.submitted_wire_bytes = 10_000;
    run.metrics.set(metric::BANDWIDTH, 100.0);
    run.details.usage = MachineUsage {
        wall_seconds: 60.0,
        cpu_seconds: 12.0,
        nodes_cpu_seconds: Some(11.0),
        machine_busy_fraction: Some(0.12),
        other_cpu_fraction: Some(0.02),
        swapped_in_pages: Some(0),
        memory_stalled_fraction: Some(0.0),
        memory_available_bytes: Some(1 << 30),
        peak_rss_bytes: Some(1 << 28),
        nodes_rss_bytes: None,
        cpu_quota: None,
    };

    let evidence = Evidence {
        booted: 100,
        has_write_workload: true,
        scheduled_writes: 60,

        handshakes: Some(HandshakeCause::FirstContacts),
        real_time: Some(RealTimeEvidence::default()),
        ..Evidence::default()
    };
    (run, evidence)
}

/// Validates a healthy run after applying `change`.
fn with(change: impl FnOnce(&mut Run, &mut Evidence)) -> Verdict {
    let (mut run, mut evidence) = healthy_run();
    change(&mut run, &mut evidence);
    validate(&run, &evidence)
}

fn on_machine(change: impl FnOnce(&mut RealTimeEvidence)) -> Verdict {
    with(|_, evidence| change(evidence.real_time.get_or_insert_default()))
}

/// Formats the status, followed by all codes.
fn outcome(verdict: &Verdict) -> String {
    let diagnostics = verdict.warnings.iter();
    diagnostics.fold(verdict.status.to_string(), |all, diagnostic| all + " " + &diagnostic.code)
}

/// Formats the messages of `verdicts` for a snapshot.
fn texts(verdicts: &[Verdict]) -> String {
    let diagnostics = verdicts.iter().flat_map(|verdict| verdict.warnings.iter());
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
    let with_lag =
        |p99| with(|run, _| run.metrics.set(metric::LAG.at(Statistic::P99), Duration::from_micros(p99)));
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
    for (nodes, lag_us, convergence_us, is_marked) in [
        (3_000, 31_000, 142_000, true),
        (100, 8_000, 10_500_000, false),
        (100, 2_000, 4_000, false),
        (100, 8_000, 20_000, false),
        (100, 8_000, 21_000, true),
    ] {
        let (mut run, mut evidence) = healthy_run();
        run.conditions.nodes = nodes;
        evidence.booted = nodes;
        run.metrics.set(metric::LAG.at(Statistic::P99), Duration::from_micros(lag_us));
        run.metrics.set(metric::CONVERGENCE, Duration::from_micros(convergence_us));
        run.metrics.set(metric::FAILURES, 60);
        run.metrics.set(metric::DETECTION, 8.0);
        run.verdict = validate(&run, &evidence);

        run.mark_invalid_metrics();
        let trusts = |metric| run.metrics.valid(metric).is_some();
        assert_eq!(
            [metric::CONVERGENCE, metric::DETECTION, metric::BANDWIDTH].map(trusts),
            [!is_marked, true, true],
            "{convergence_us}"
        );
        assert!(run.verdict.status.is_valid());
        assert_eq!(outcome(&run.verdict).ends_with("scheduling-delay"), is_marked);
        assert_eq!(run.verdict.machine_delay_us.is_some(), is_marked);
    }
}

#[test]
fn scheduling_delay_saturates_a_run_only_if_the_machine_fell_behind() {
    let delayed = |change: fn(&mut Run, &mut RealTimeEvidence)| {
        with(|run, evidence| {
            run.metrics.set(metric::LAG.at(Statistic::P99), Duration::from_micros(8_000));
            run.metrics.set(metric::CONVERGENCE, 0.05);
            change(run, evidence.real_time.get_or_insert_default());
        })
    };
    assert_eq!(outcome(&delayed(|_, _| {})), "valid scheduling-delay");
    assert!(
        delayed(|run, _| run.metrics.set(metric::LAG.at(Statistic::P99), 0.06)).machine_delay_us.is_some()
    );
    // Swapping affects all latencies, not just the short ones.
    assert_eq!(delayed(|run, _| run.details.usage.swapped_in_pages = Some(1)).machine_delay_us, None);

    for verdict in [
        delayed(|run, _| run.details.late_writes = 1),
        delayed(|run, _| run.metrics.set(metric::DROPPED_WRITES, 1)),
        delayed(|run, _| run.metrics.set(metric::BACKLOG_GROWS, 1)),
        delayed(|run, _| run.details.transport.kernel_drops = 1),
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
        outcome(&with(|run, evidence| {
            run.conditions.clock = Some(Clock::Stepped);
            evidence.real_time = None;
            run.details.usage.machine_busy_fraction = Some(1.0);
            run.details.transport.kernel_drops = kernel_drops;
            run.metrics.set(metric::KERNEL_TOTAL, kernel_bytes);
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
    let busy = |fraction| with(|run, _| run.details.usage.machine_busy_fraction = Some(fraction));
    let expected = |severity, fraction, nodes| {
        let remedy = Remedy::FewerNodes { fitting_nodes: Some(nodes) };
        only(Problem::BusyCores { severity, fraction, remedy })
    };

    assert_eq!(outcome(&busy(0.65)), VALID);
    for (fraction, fitting_nodes) in [(0.66, 98), (0.90, 71), (1.0, 64)] {
        assert_eq!(busy(fraction), expected(Severity::Warning, fraction, fitting_nodes));
    }

    let programs = with(|run, evidence| {
        run.details.usage.machine_busy_fraction = Some(0.91);
        evidence.real_time = Some(RealTimeEvidence { has_programs: true, ..RealTimeEvidence::default() });
    });
    assert_eq!(programs, expected(Severity::Delayed, 0.91, 70));

    assert_eq!(outcome(&with(|run, _| run.details.usage.machine_busy_fraction = None)), "valid unknown-load");
    assert_eq!(
        with(|run, _| run.details.usage.other_cpu_fraction = Some(0.11)),
        only(Problem::OtherPrograms { fraction: 0.11 })
    );
}

#[test]
fn overload_hint_depends_on_who_used_the_cpu() {
    let busy = |other_cpu_fraction| {
        with(|run, _| {
            run.details.usage.machine_busy_fraction = Some(0.95);
            run.details.usage.other_cpu_fraction = other_cpu_fraction;
            run.metrics.set(metric::LAG.at(Statistic::P99), Duration::from_micros(200_000));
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
    let swapping = with(|run, _| run.details.usage.swapped_in_pages = Some(1));
    assert_eq!(outcome(&swapping), "saturated low-memory");
    assert_eq!(swapping, only(Problem::Swap { pages: 1, fitting_nodes: None }));
    assert_eq!(outcome(&with(|run, _| run.details.usage.swapped_in_pages = None)), VALID);
}

#[test]
fn waiting_for_memory_warns_above_1_percent_and_saturates_above_5() {
    let waiting = |fraction| with(|run, _| run.details.usage.memory_stalled_fraction = fraction);
    assert_eq!([outcome(&waiting(Some(0.01))), outcome(&waiting(None))], [VALID; 2]);
    for (fraction, severity) in
        [(0.02, Severity::Warning), (0.05, Severity::Warning), (0.06, Severity::Delayed)]
    {
        let expected = Problem::MemoryWaits { severity, fraction, fitting_nodes: None };
        assert_eq!(waiting(Some(fraction)), only(expected));
    }

    let left = |bytes| with(|run, _| run.details.usage.memory_available_bytes = bytes);
    assert_eq!(left(Some(1 << 24)), only(Problem::LittleMemory { free_bytes: 1 << 24, used_bytes: 1 << 28 }));
    assert_eq!([outcome(&left(Some(1 << 26))), outcome(&left(None))], [VALID; 2]);
}

#[test]
fn memory_pressure_hint_estimates_how_many_nodes_fit() {
    // The run of 100 nodes used 256 MiB and nothing was left. It should use 80% of that.
    let swapping = with(|run, _| {
        run.details.usage.swapped_in_pages = Some(1);
        run.details.usage.memory_available_bytes = Some(0);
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
        assert_eq!(with(|run, _| run.details.transport.kernel_drops = dropped), only(expected));
    }
}

#[test]
fn packets_from_outside_the_cluster_cause_a_warning() {
    assert_eq!(outcome(&with(|_, evidence| evidence.foreign_packets = 0)), VALID);
    assert_eq!(outcome(&with(|_, evidence| evidence.foreign_packets = 1)), "valid foreign-packets");
}

#[test]
fn a_run_with_missing_data_is_invalid() {
    let changes: [fn(&mut Run, &mut Evidence); 7] = [
        |_, evidence| evidence.interrupted = true,
        |run, evidence| {
            (evidence.interrupted, evidence.booted, run.conditions.measured_seconds) = (true, 0, 0.0);
        },
        |_, evidence| evidence.booted = 99,
        |_, evidence| evidence.lost = 1,
        |run, _| run.conditions.measured_seconds = 0.0,
        |run, _| run.details.transport.packets_sent = 0,
        |run, _| run.metrics.set(metric::WRITES, 0),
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
        let severity =
            if matches!(problem, Problem::Interrupted) { Severity::Stopped } else { Severity::Invalid };
        assert_eq!(problem.severity(), severity, "{problem:?}");
        assert_eq!(with(change), only(problem));
    }

    let idle = with(|run, evidence| {
        run.metrics.set(metric::WRITES, 0);
        evidence.has_write_workload = false;
    });
    assert_eq!(outcome(&idle), VALID);
}

#[test]
fn each_quality_problem_causes_one_warning() {
    let changes: [fn(&mut Run, &mut Evidence); 14] = [
        |run, _| run.details.transport.uplink_drops = 1,
        |run, _| run.details.transport.downlink_drops = 1,
        |run, _| run.details.transport.send_errors = 1,
        |run, _| run.details.transport.slow_peer_disconnects = 1,
        |_, evidence| evidence.leaderless = Some(NoLeaderReason::Unexplained),
        |run, _| run.metrics.set(metric::TWO_LEADERS, 1e-6),
        |run, _| run.metrics.set(metric::CONFLICTING_DECISIONS, 1),
        |_, evidence| evidence.bandwidth_drift = Some(Drift::Bandwidth { change: -0.3 }),
        |run, _| run.metrics.set(metric::UNDELIVERED, 1),
        |_, evidence| evidence.unsteady_change = Some(0.2),
        |run, _| set_handshake_bytes(run, 51.0),
        |_, evidence| {
            evidence.probe_timeout_too_short = Some(ProbeTimeoutTooShort {
                round_trip_us: 600_000,
                timeout_us: 500_000,
                needs_handshake: false,
            });
        },
        |run, _| run.metrics.set(metric::KERNEL_TOTAL, 10_101),
        |run, _| run.metrics.set(metric::KERNEL_TOTAL, 9_899),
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

    assert_eq!(outcome(&with(|run, _| run.metrics.set(metric::KERNEL_TOTAL, 10_100))), VALID);
}

/// Attributes `bytes` of the healthy run's 100 B/s to handshakes.
fn set_handshake_bytes(run: &mut Run, bytes: f64) {
    run.metrics.set(metric::BANDWIDTH_FOR.of_type("quic-handshake"), bytes);
}

#[test]
fn overflow_hint_depends_on_faults() {
    let overflow = |partitioned| {
        with(|run, evidence| {
            run.details.transport.slow_peer_disconnects = 8;
            evidence.partitioned = partitioned;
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
    let rejected = |rejected: u64, writes: u64| {
        move |run: &mut Run, evidence: &mut Evidence| {
            run.metrics.set(metric::REJECTED_WRITES, rejected);
            run.metrics.set(metric::WRITES, writes);
            evidence.scheduled_writes = 380;
            evidence.rejection = (rejected > 0).then_some(RejectReason::Unsupported);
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
    let none_due = with(|run, evidence| {
        run.metrics.set(metric::WRITES, 0);
        evidence.scheduled_writes = 0;
    });
    assert_eq!(none_due, only(Problem::NoWriteScheduled));

    let none_issued = |rejection| {
        with(|run, evidence| {
            run.metrics.set(metric::WRITES, 0);
            evidence.rejection = rejection;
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
        with(|run, evidence| {
            run.metrics.set(metric::UNDELIVERED, writes);
            run.metrics.set(metric::UNISSUED_WRITES, unissued_writes);
            run.metrics.set(metric::UNDETECTED, failures);
            evidence.may_lose_writes = may_lose_writes;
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
        let verdict = with(|run, evidence| {
            set_handshake_bytes(run, 80.0);
            evidence.handshakes = Some(cause);
        });
        assert_eq!(verdict, only(expected));
    }
}

#[test]
fn the_warning_explains_two_leaders() {
    let two_leaders = |cause| {
        with(|run, evidence| {
            run.metrics.set(metric::TWO_LEADERS, 9.0);
            evidence.two_leaders = cause;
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
    assert_eq!(outcome(&with(|_, evidence| evidence.real_time = None)), VALID);
}

#[test]
fn simulated_nodes_without_a_cpu_limit_must_not_be_too_busy() {
    let simulated = |packets_per_second, cpu_drops| {
        outcome(&with(|run, evidence| {
            (run.conditions.clock, evidence.real_time) = (None, None);
            run.details.transport.packets_per_second_max = packets_per_second;
            run.details.transport.cpu_drops = cpu_drops;
        }))
    };
    assert_eq!(simulated(11_000.0, 0), VALID);
    assert_eq!(simulated(13_000.0, 0), "valid cpu-not-modeled");
    assert_eq!(simulated(100.0, 1), "valid cpu-drops");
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
        with(|run, _| run.details.queues = Some(queues))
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
        let verdict = with(|run, _| run.details.usage.cpu_quota = Some(quota));
        assert_eq!(outcome(&verdict), expected);
    }
}

/// Validates a healthy run on hosts a, b and c after applying `change` to b.
fn on_host_b(change: impl FnOnce(&mut AgentResult)) -> Verdict {
    with(|run, evidence| {
        let agent = |name: &str| AgentResult {
            name: name.into(),
            nodes: 30,
            load: run.details.usage,
            ..AgentResult::default()
        };
        let mut agents = ["a", "b", "c"].map(agent);
        change(&mut agents[1]);
        run.details.fleet = Some(FleetResult { agents: agents.into(), ..FleetResult::default() });
        evidence.real_time =
            Some(RealTimeEvidence { has_hosts: true, real_loss_max: 0.001, ..RealTimeEvidence::default() });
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
    let verdict = with(|run, evidence| {
        let agents =
            [("a", 150_000), ("b", 300_000), ("c", 30_000), ("d", 200_000)].map(|(name, p99)| AgentResult {
                name: name.into(),
                load: run.details.usage,
                scheduler_lag_us: Percentiles { p99, ..Percentiles::default() },
                ..AgentResult::default()
            });
        run.details.fleet = Some(FleetResult { agents: agents.into(), ..FleetResult::default() });
        evidence.real_time =
            Some(RealTimeEvidence { has_hosts: true, real_loss_max: 0.001, ..RealTimeEvidence::default() });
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
        let verdict = with(|run, evidence| {
            let mut agents = Vec::new();
            for (lost, hosts) in (more_lost..).zip([7, 13, 13, 9, 5, 2, 1]) {
                let mut loss = NetworkLoss::default();
                loss.incoming.add(4_000, 4_000 - lost);
                agents.extend(vec![AgentResult { loss: Some(loss), ..AgentResult::default() }; hosts]);
            }
            total = FleetResult::total_loss(&agents);
            run.details.fleet = Some(FleetResult { agents, ..FleetResult::default() });
            evidence.real_time = Some(RealTimeEvidence { real_loss_max, ..RealTimeEvidence::default() });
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
        let verdict = with(|run, _| {
            run.metrics.set(metric::CONVERGENCE, Duration::from_micros(time_us));
            run.details.fleet = Some(FleetResult { time_uncertainty_us, ..FleetResult::default() });
            run.mark_invalid_metrics();
            assert_eq!(run.metrics.valid(metric::CONVERGENCE).is_some(), expected == VALID);
        });
        assert_eq!(outcome(&verdict), expected);
    }
}
