//! Tests each validity check by perturbing an otherwise healthy run.

use std::time::Duration;

use expect_test::expect;
use rumormill_net::NodeSnapshot;
use rumormill_protocol::{NodeId, RejectReason, Time};
use rumormill_results::{
    AgentResult, CpuQuota, Details, FaultReport, FleetResult, MachineUsage, NetworkLoss, Percentiles,
    QueueDepth, QueueDepths, Statistic,
};
use rumormill_scenario::Case;

use super::{machine::rounded_down, *};
use crate::{
    Ending, Stall, TimedSnapshot,
    traffic::Traffic,
    truth::{GroundTruth, WriteRequest},
};

fn healthy_run() -> (Run, Setup) {
    let mut run = Run::default();
    run.conditions.nodes = 100;
    run.conditions.measured_seconds = 60.0;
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
        major_faults: Some(0),
        memory_stalled_fraction: Some(0.0),
        memory_available_bytes: Some(1 << 30),
        peak_rss_bytes: Some(1 << 28),
        nodes_rss_bytes: None,
        cpu_quota: None,
    };

    let outcome = RunOutcome {
        boot: crate::BootResult { nodes_up: 100, ..Default::default() },
        timeline: vec![(Phase::Boot, Time::ZERO), (Phase::Measure, second(10))],
        ..RunOutcome::default()
    };
    (
        run,
        Setup {
            settings: vec!["workload.writes_per_second=1"],
            outcome,
            scheduled_writes: 60,
            rejection: None,
            stall_effects: Vec::new(),
        },
    )
}

/// What rules know about a run apart from its result.
struct Setup {
    settings: Vec<&'static str>,
    outcome: RunOutcome,
    scheduled_writes: u64,
    rejection: Option<RejectReason>,
    stall_effects: Vec<StallEffect>,
}

impl Setup {
    fn case(&self) -> Case {
        let mut builder = crate::recorder::tests::builder();
        for setting in ["cluster.nodes=100"].iter().chain(&self.settings) {
            builder.set(setting).expect("a valid setting");
        }
        builder.finish().expect("a valid scenario")
    }

    fn validate(&self, case: &Case, run: &Run) -> Verdict {
        let mut truth = GroundTruth::new(100, 0, second(10)..second(70), vec![0; 100], Vec::new());
        if let Some(rejection) = self.rejection {
            let request = WriteRequest {
                writer: NodeId(0),
                at: second(20),
                key: "key".into(),
                value_bytes: None,
                hash: 0,
            };
            let number = truth.writes.schedule_write(request);
            truth.writes.record_rejection(number, rejection);
        }

        let Self { outcome, scheduled_writes, stall_effects, .. } = self;
        let is_interrupted = outcome.ending != Ending::Finished;
        let end = &End {
            at: second(70),
            is_interrupted,
            is_cut_off: is_interrupted,
            case,
            reports: outcome.reports,
            truth: &truth,
            traffic: &Traffic::between(case, &truth, TimedSnapshot::default(), TimedSnapshot::default()),
            usage: &outcome.usage,
        };
        let collectors = &Collectors::new(case, &truth, Vec::new());
        validate(&Facts {
            run,
            end,
            outcome,
            collectors,
            scheduled_writes: *scheduled_writes,
            stall_effects: stall_effects.clone(),
        })
    }

    fn add_fault(&mut self, run: &mut Run, fault: &'static str) {
        self.settings.push(fault);
        run.details.faults.push(FaultReport::default());
    }

    fn first_node(&mut self) -> &mut NodeSnapshot {
        let nodes = &mut self.outcome.snapshot.snapshot.nodes;
        nodes.push(NodeSnapshot::default());
        &mut nodes[0]
    }
}

const PARTITION: &str = "fault=[{at='1s', kind='partition', nodes=5, for='5s'}]";

fn second(seconds: u64) -> Time {
    Time::ZERO + Duration::from_secs(seconds)
}

/// Validates a healthy run after applying `change`.
fn with(change: impl FnOnce(&mut Run, &mut Setup)) -> Verdict {
    let (mut run, mut setup) = healthy_run();
    change(&mut run, &mut setup);
    setup.validate(&setup.case(), &run)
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

/// Formats the outcome and the messages of each verdict for a snapshot.
fn described(verdicts: &[Verdict]) -> String {
    let describe = |verdict: &Verdict| {
        format!(
            "[{}{}]\n{}",
            outcome(verdict),
            if verdict.latency_only { ", latency only" } else { "" },
            texts(std::slice::from_ref(verdict))
        )
    };
    verdicts.iter().map(describe).collect()
}

const VALID: &str = "valid";

#[test]
fn a_healthy_run_is_valid_without_warnings() {
    assert_eq!(outcome(&with(|_, _| {})), VALID);
}

#[test]
fn lag_saturates_above_100_ms() {
    let with_lag =
        |p99| with(|run, _| run.metrics.set(metric::LAG.at(Statistic::P99), Duration::from_micros(p99)));
    expect![[r#"
        [valid]
        [saturated cpu-overload]
        Scheduler lag was 100 ms (p99), so both latency and bandwidth depend on this machine.
          Run fewer nodes.
    "#]]
    .assert_eq(&described(&[100_000, 100_001].map(with_lag)));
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
        let (mut run, setup) = healthy_run();
        run.conditions.nodes = nodes;
        run.metrics.set(metric::LAG.at(Statistic::P99), Duration::from_micros(lag_us));
        run.metrics.set(metric::CONVERGENCE, Duration::from_micros(convergence_us));
        run.metrics.set(metric::FAILURES, 60);
        run.metrics.set(metric::DETECTION, 8.0);
        run.verdict = setup.validate(&setup.case(), &run);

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
    let delayed = |change: fn(&mut Run, &mut Setup)| {
        with(|run, setup| {
            run.metrics.set(metric::LAG.at(Statistic::P99), Duration::from_micros(8_000));
            run.metrics.set(metric::CONVERGENCE, 0.05);
            change(run, setup);
        })
    };
    assert_eq!(outcome(&delayed(|_, _| {})), "valid scheduling-delay");
    assert!(
        delayed(|run, _| run.metrics.set(metric::LAG.at(Statistic::P99), 0.06)).machine_delay_us.is_some()
    );
    // Swapping affects all latencies, not just the short ones.
    assert_eq!(delayed(|run, _| thrash(run)).machine_delay_us, None);

    for verdict in [
        delayed(|run, _| run.details.late_writes = 1),
        delayed(|run, _| run.metrics.set(metric::DROPPED_WRITES, 1)),
        delayed(|run, _| run.metrics.set(metric::BACKLOG_GROWS, 1)),
        delayed(|run, _| run.details.transport.kernel_drops = 1),
        delayed(|_, setup| {
            setup.stall_effects.push(StallEffect {
                latency: "convergence",
                p99_us: 300_000,
                without_us: 60_000,
            });
        }),
    ] {
        assert!(outcome(&verdict).starts_with("saturated cpu-overload"), "{verdict:?}");
    }
}

#[test]
fn stepped_clock_ignores_machine_load_but_not_kernel_drops() {
    let stepped = |kernel_drops, kernel_bytes| {
        outcome(&with(|run, setup| {
            setup.settings.push("clock=stepped");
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
        with(|_, setup| setup.stall_effects.push(StallEffect { latency: "convergence", p99_us, without_us }))
    };

    // Two stalls of 0.44 s among 20 writes.
    expect![[r#"
        [valid stall]
        Threads stalled briefly.
          Without the stalls, p99 convergence latency would be 1.30 ms instead of 297 ms.
          Rerun on an idle machine, without pausing the process or suspending the machine.
    "#]]
    .assert_eq(&described(&[changed(297_000, 1_300)]));
    assert_eq!(outcome(&changed(1_300, 1_300)), VALID);
    // A failure that takes 9 s to detect hardly depends on them.
    assert_eq!(outcome(&changed(9_440_000, 9_000_000)), VALID);
}

#[test]
fn one_stall_makes_a_run_saturated() {
    let stalled = |at| {
        with(|_, setup| {
            setup.outcome.boot.has_joined = true;
            setup
                .outcome
                .snapshot
                .snapshot
                .stalls
                .push(Stall { began: second(at), lasted: Duration::from_secs(5) });
        })
    };
    expect![[r#"
        [saturated stall]
        A process stalled for 5.00 s, 7.00 s into the measure phase.
          This inflates latencies and may have caused false suspicions.
          Rerun on an idle machine, without pausing the process or suspending the machine.
        [valid stall]
        A process stalled for 5.00 s, 1.00 s into the boot phase.
          This inflates the boot times.
          Rerun on an idle machine, without pausing the process or suspending the machine.
    "#]]
    .assert_eq(&described(&[17, 1].map(stalled)));
}

#[test]
fn a_busy_machine_saturates_only_programs() {
    let busy = |(fraction, on)| {
        with(|run, setup| {
            run.details.usage.machine_busy_fraction = Some(fraction);
            setup.settings.push(on);
        })
    };
    expect![[r#"
        [valid]
        [valid]
        [saturated cpu-overload, latency only]
        The machine's CPU utilization was 91.0%, which leaves no headroom for bursts.
          Run fewer nodes (about 70 fit on this machine).
    "#]]
    .assert_eq(&described(&[(1.0, "on=local"), (0.9, "on=programs"), (0.91, "on=programs")].map(busy)));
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
        Scheduler lag was 200 ms (p99), so both latency and bandwidth depend on this machine.
          Run fewer nodes (about 66 fit on this machine).
        Scheduler lag was 200 ms (p99), so both latency and bandwidth depend on this machine.
          Run fewer nodes.
    "#]]
    .assert_eq(&texts(&[Some(0.75), Some(0.05), None].map(busy)));
}

#[test]
fn other_programs_saturate_a_run_only_if_they_delay_it() {
    let shared = with(|run, setup| {
        setup.settings.push("on=programs");
        run.details.usage.machine_busy_fraction = Some(1.0);
        run.details.usage.other_cpu_fraction = Some(0.9);
    });
    assert_eq!(outcome(&shared), VALID);
}

/// The nodes swap in 1,000 pages per second.
const fn thrash(run: &mut Run) {
    run.details.usage.swapped_in_pages = Some(60_000);
    run.details.usage.major_faults = Some(60_000);
}

#[test]
fn only_the_nodes_own_waits_for_memory_count() {
    for (swapped_in_pages, stalled_fraction, major_faults, expected) in [
        (1, 0.0, 1, VALID),
        // Another process thrashes.
        (1_000_000, 0.9, 20, VALID),
        // A program maps its data files.
        (0, 0.0, 1_000_000, VALID),
        (60_000, 0.0, 60_000, "saturated low-memory"),
        // Without swap, the kernel evicts the executable.
        (0, 0.05, 60_000, VALID),
        (0, 0.06, 60_000, "saturated low-memory"),
    ] {
        let verdict = with(|run, _| {
            run.details.usage.swapped_in_pages = Some(swapped_in_pages);
            run.details.usage.memory_stalled_fraction = Some(stalled_fraction);
            run.details.usage.major_faults = Some(major_faults);
        });
        assert_eq!(outcome(&verdict), expected, "{swapped_in_pages} {stalled_fraction} {major_faults}");
    }
}

#[test]
fn memory_pressure_hint_estimates_how_many_nodes_fit() {
    // The run of 100 nodes used 256 MiB and nothing was left. It should use 80% of that.
    let swapping = with(|run, _| {
        thrash(run);
        run.details.usage.memory_available_bytes = Some(0);
    });
    expect![[r#"
        The nodes waited for memory about 10.0% of the time.
          Free some, or run fewer nodes (about 80 fit on this machine).
    "#]]
    .assert_eq(&texts(&[swapping]));
    assert_eq!([0.9, 9.9, 99.9, 1_239.0].map(rounded_down), [0, 9, 99, 1_200]);
}

#[test]
fn kernel_drops_saturate_above_one_in_a_thousand() {
    let dropping = |dropped| with(|run, _| run.details.transport.kernel_drops = dropped);
    expect![[r#"
        [valid]
        [saturated kernel-drops, latency only]
        The kernel dropped 101 of 100,000 packets, adding loss that is not part of the scenario.
          Raise net.core.rmem_max and net.core.wmem_max, and check the firewall.
          If that doesn't help, run fewer nodes.
        [saturated kernel-drops]
        The kernel dropped 1,001 of 100,000 packets, adding loss that is not part of the scenario.
          Raise net.core.rmem_max and net.core.wmem_max, and check the firewall.
          If that doesn't help, run fewer nodes.
    "#]]
    .assert_eq(&described(&[100, 101, 1_001].map(dropping)));
}

#[test]
fn a_run_with_missing_data_is_invalid() {
    let changes: [fn(&mut Run, &mut Setup); 7] = [
        |_, setup| setup.outcome.ending = Ending::CutOff,
        |run, setup| {
            (setup.outcome.ending, setup.outcome.boot.nodes_up, run.conditions.measured_seconds) =
                (Ending::CutOff, 0, 0.0);
        },
        |_, setup| setup.outcome.boot.nodes_up = 99,
        |_, setup| setup.first_node().crashed = true,
        |run, _| run.conditions.measured_seconds = 0.0,
        |run, _| run.details.transport.packets_sent = 0,
        |run, _| run.metrics.set(metric::WRITES, 0),
    ];
    expect![[r#"
        [stopped interrupted]
        The run was interrupted, so the metrics cover only part of it.
          Let it finish if it has to pass a threshold or `diff`.
        [stopped interrupted]
        The run was interrupted, so the metrics cover only part of it.
          Let it finish if it has to pass a threshold or `diff`.
        [invalid failed-boot]
        The boot failed: 1 of 100 nodes still lacked members or connections when measurement began.
          If they are only slow, increase phases.warm_up.
        [invalid node-exited]
        1 of 100 nodes exited unexpectedly, so the metrics describe a smaller cluster.
          Check the node logs for the cause, then rerun.
        [invalid nothing-measured]
        No packets were sent during the measured phase.
          Increase --duration.
        [invalid nothing-measured]
        No packets were sent during the measured phase.
          Increase --duration.
        [invalid rejected-writes]
        None of the 60 writes scheduled during the measured phase was issued.
          Adjust the workload to what the nodes accept.
    "#]]
    .assert_eq(&described(&changes.map(with)));

    let idle = with(|run, setup| {
        run.metrics.set(metric::WRITES, 0);
        setup.settings.clear();
    });
    assert_eq!(outcome(&idle), VALID);
}

#[test]
fn each_quality_problem_causes_one_warning() {
    let changes: [fn(&mut Run, &mut Setup); 11] = [
        |run, _| run.details.transport.uplink_drops = 1_001,
        |run, _| run.metrics.set(metric::DOWNLINK, 0.91),
        |run, _| run.details.transport.send_errors = 101,
        |run, _| run.details.transport.slow_peer_disconnects = 1,
        |run, _| run.metrics.set(metric::ELECTIONS, 0),
        |run, _| run.metrics.set(metric::TWO_LEADERS, 1e-6),
        |run, _| run.metrics.set(metric::CONFLICTING_DECISIONS, 1),
        |run, _| run.metrics.set(metric::UNDELIVERED, 1),
        |run, _| run.metrics.set(metric::BACKLOG_GROWS, 1),
        |run, _| run.metrics.set(metric::KERNEL_TOTAL, 10_101),
        |run, _| run.metrics.set(metric::KERNEL_TOTAL, 9_899),
    ];
    expect![[r#"
        [valid link-full]
        Some uplinks were full at times, and dropped 1,001 packets, so the figures depend on that limit and not just on the protocol.
          Raise network.rate.
        [valid link-full]
        The busiest downlink was full (91.0% in use), so the figures depend on that limit and not just on the protocol.
          Raise network.downlink_rate.
        [valid kernel-drops]
        The kernel failed to send 101 packets because of a full send buffer or a firewall.
          Raise net.core.rmem_max and net.core.wmem_max, and check the firewall.
        [valid gossip-backlog]
        Full send queues closed 1 connection.
          Lower --state-size.
        [valid no-leader]
        There was no leader during the measured phase, because an election needs a majority and only 0 of 100 members were up.
        [valid two-leaders]
        There was more than one leader for a total of 1.00 µs.
          No fault in the scenario explains this.
          Please report it with the scenario and seed.
        [valid conflicting-decisions]
        Nodes decided conflicting values for 1 slot.
          No fault in the scenario explains this.
          Please report it with the scenario and seed.
        [valid not-converged]
        When the run ended, one write had not reached all nodes.
          The affected latencies are lower bounds (marked >).
          The protocol had stopped spreading those writes.
        [valid gossip-backlog]
        The nodes spread writes more slowly than they arrive, so latency grows with the duration.
          Lower --rate.
        [valid byte-count-mismatch]
        The nodes passed 10.0 kB to the kernel, but the kernel counted 10.1 kB.
          Don't rely on this run's bandwidth until the difference is explained.
        [valid byte-count-mismatch]
        The nodes passed 10.0 kB to the kernel, but the kernel counted 9.90 kB.
          Don't rely on this run's bandwidth until the difference is explained.
    "#]].assert_eq(&described(&changes.map(with)));

    assert_eq!(outcome(&with(|run, _| run.metrics.set(metric::KERNEL_TOTAL, 10_100))), VALID);
    assert_eq!(outcome(&with(|run, _| run.details.transport.uplink_drops = 1_000)), VALID);
}

#[test]
fn send_queues_may_overflow_during_a_partition() {
    let overflow = |partitioned| {
        with(|run, setup| {
            run.details.transport.slow_peer_disconnects = 8;
            if partitioned {
                setup.add_fault(run, PARTITION);
            }
        })
    };
    expect![[r#"
        Full send queues closed 8 connections.
          Lower --state-size.
    "#]]
    .assert_eq(&texts(&[false, true].map(overflow)));
}

#[test]
fn many_rejected_writes_cause_a_warning_with_the_reason() {
    let rejected = |rejected: u64, writes: u64| {
        move |run: &mut Run, setup: &mut Setup| {
            run.metrics.set(metric::REJECTED_WRITES, rejected);
            run.metrics.set(metric::WRITES, writes);
            setup.scheduled_writes = 380;
            setup.rejection = (rejected > 0).then_some(RejectReason::Unsupported);
        }
    };

    assert_eq!(outcome(&with(rejected(0, 380))), VALID);
    assert_eq!(outcome(&with(rejected(3, 377))), VALID);

    expect![[r#"
        [valid rejected-writes]
        Nodes rejected 4 of 380 writes because this protocol doesn't support deletes (set workload.delete_fraction to 0).
          Adjust the workload to what the nodes accept.
        [invalid rejected-writes]
        None of the 380 writes scheduled during the measured phase was issued, because this protocol doesn't support deletes (set workload.delete_fraction to 0).
          Adjust the workload to what the nodes accept.
    "#]].assert_eq(&described(&[with(rejected(4, 376)), with(rejected(380, 0))]));
}

#[test]
fn unscheduled_and_unissued_writes_are_told_apart() {
    let none_due = with(|run, setup| {
        run.metrics.set(metric::WRITES, 0);
        setup.scheduled_writes = 0;
    });
    assert_eq!(outcome(&none_due), "invalid nothing-measured");

    let none_issued = |rejection| {
        with(|run, setup| {
            run.metrics.set(metric::WRITES, 0);
            setup.rejection = rejection;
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
    let missing = |writes, failures, unissued_writes, cool_down| {
        with(|run, setup| {
            run.metrics.set(metric::UNDELIVERED, writes);
            run.metrics.set(metric::UNISSUED_WRITES, unissued_writes);
            run.metrics.set(metric::UNDETECTED, failures);
            setup.settings.push(cool_down);
        })
    };

    let [short, full] = ["phases.cool_down=5s", "phases.cool_down=1m"];
    let verdicts =
        [missing(3, 0, 0, short), missing(3, 0, 0, full), missing(3, 1, 0, full), missing(0, 0, 2, short)];
    expect![[r#"
        When the run ended, 3 writes had not reached all nodes.
          The affected latencies are lower bounds (marked >).
          Increase phases.cool_down.
        When the run ended, 3 writes had not reached all nodes.
          The affected latencies are lower bounds (marked >).
          The protocol had stopped spreading those writes.
        When the run ended, 3 writes had not reached all nodes, one failure had not been detected by all nodes.
          The affected latencies are lower bounds (marked >).
          The protocol had stopped spreading those writes.
          For the rest, increase phases.cool_down.
        When the run ended, 2 scheduled writes had not been issued.
          The writers were down or stalled.
    "#]].assert_eq(&texts(&verdicts));
}

#[test]
fn the_warning_explains_two_leaders() {
    let two_leaders = |cause| {
        with(|run, setup| {
            run.metrics.set(metric::TWO_LEADERS, 9.0);
            run.details.joined_nodes = 1;
            setup.add_fault(run, cause);
        })
    };
    let causes = ["fault=[{at='1s', kind='skew', nodes=5, for='5s', drift=0.5}]", PARTITION, "fault=[]"];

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
    assert_eq!(outcome(&with(|_, setup| setup.settings.push("on=sim"))), VALID);
}

#[test]
fn simulated_nodes_without_a_cpu_limit_must_not_be_too_busy() {
    let simulated = |packets_per_second, cpu_drops| {
        outcome(&with(|run, setup| {
            setup.settings.push("on=sim");
            run.details.transport.packets_per_second_max = packets_per_second;
            run.details.transport.cpu_drops = cpu_drops;
        }))
    };
    assert_eq!(simulated(30_000.0, 0), VALID);
    assert_eq!(simulated(40_000.0, 0), "valid cpu-not-modeled");
    assert_eq!(simulated(100.0, 1_001), "valid cpu-full");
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
    expect![[r#"
        [valid gossip-backlog]
        Writes were delayed because membership updates, which take priority, filled the gossip packets.
          Nodes had 140 of them queued on average.
        [valid gossip-backlog]
        Real nodes would log 7 queue depth warnings.
          The longest queue held 200 messages, and none were dropped.
          Lower --rate.
    "#]]
    .assert_eq(&described(&[warnings(140.0, 0), warnings(3.0, 7)]));
}

#[test]
fn throttling_saturates_above_10_percent_of_the_periods() {
    for (throttled_fraction, expected) in [(0.1, VALID), (0.11, "saturated cpu-overload")] {
        let quota = CpuQuota { cores: 0.5, throttled_fraction, throttled_seconds: 9.0 };
        let verdict = with(|run, _| run.details.usage.cpu_quota = Some(quota));
        assert_eq!(outcome(&verdict), expected);
    }
}

/// Validates a healthy run on hosts a, b and c after applying `change` to b.
fn on_host_b(change: impl FnOnce(&mut AgentResult)) -> Verdict {
    with(|run, setup| {
        let agent = |name: &str| AgentResult {
            name: name.into(),
            nodes: 30,
            load: run.details.usage,
            ..AgentResult::default()
        };
        let mut agents = ["a", "b", "c"].map(agent);
        change(&mut agents[1]);
        run.details.fleet = Some(FleetResult { agents: agents.into(), ..FleetResult::default() });
        setup.settings.push("on=fleet");
    })
}

#[test]
fn one_slow_host_saturates_the_run_and_is_named() {
    assert_eq!(outcome(&on_host_b(|_| {})), VALID);
    let changes: [fn(&mut AgentResult); 3] = [
        |agent| agent.scheduler_lag_us.p99 = 100_001,
        |agent| agent.load.machine_busy_fraction = Some(0.95),
        |agent| {
            agent.load.cpu_quota =
                Some(CpuQuota { cores: 2.0, throttled_fraction: 0.5, ..CpuQuota::default() });
        },
    ];

    let verdicts = changes.map(on_host_b);
    assert_eq!(verdicts.each_ref().map(outcome), ["saturated cpu-overload", VALID, "saturated cpu-overload"]);
    expect![[r#"
        On b: Scheduler lag was 100 ms (p99), so both latency and bandwidth depend on this machine.
          Run fewer nodes.
        On b: The container was throttled in 50.0% of the scheduling periods.
          Raise the container's CPU limit of 2 cores.
    "#]]
    .assert_eq(&texts(&verdicts));
}

#[test]
fn verdict_names_the_worst_host_and_others_of_equal_severity() {
    let verdict = with(|run, setup| {
        let agents =
            [("a", 150_000), ("b", 300_000), ("c", 30_000), ("d", 200_000)].map(|(name, p99)| AgentResult {
                name: name.into(),
                load: run.details.usage,
                scheduler_lag_us: Percentiles { p99, ..Percentiles::default() },
                ..AgentResult::default()
            });
        run.details.fleet = Some(FleetResult { agents: agents.into(), ..FleetResult::default() });
        setup.settings.push("on=fleet");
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
    for (sent, lost, expected) in
        [(500, 0, VALID), (500, 4, VALID), (9_000, 9, VALID), (500, 100, "invalid network-loss")]
    {
        let mut loss = NetworkLoss::default();
        loss.incoming.add(sent, sent - lost);
        let verdict = on_host_b(|agent| agent.loss = Some(loss));
        assert_eq!(outcome(&verdict), expected);
        verdicts.push(verdict);
    }

    expect![[r#"
        The network lost 20.0% of the UDP packets to b (100 of 500).
          Check the firewalls and the links, or raise network.real_loss_max to accept this loss.
    "#]]
    .assert_eq(&texts(&verdicts));
}

/// Each host's losses out of 4,000 packets are Poisson distributed. With a mean of 2, the worst of 50 hosts
/// loses about 6.
#[test]
fn equal_loss_of_many_hosts_blames_none_of_them() {
    for (more_lost, limit, status) in [
        (0, None, "valid"),
        (6, None, "invalid network-loss"),
        (6, Some("network.real_loss_max=0.005"), "valid"),
    ] {
        let verdict = with(|run, setup| {
            let mut agents = Vec::new();
            for (lost, hosts) in (more_lost..).zip([7, 13, 13, 9, 5, 2, 1]) {
                let mut loss = NetworkLoss::default();
                loss.incoming.add(4_000, 4_000 - lost);
                agents.extend(vec![AgentResult { loss: Some(loss), ..AgentResult::default() }; hosts]);
            }
            run.details.fleet = Some(FleetResult { agents, ..FleetResult::default() });
            setup.settings.extend(limit);
        });

        assert_eq!(outcome(&verdict), status);
        assert!(verdict.warnings.iter().all(|warning| warning.text.contains("between the hosts")));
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

#[test]
fn nodes_that_joined_late_vote_until_they_leave() {
    let (_, mut setup) = healthy_run();
    setup.settings.push("cluster.nodes=4");
    let reason = |crashed: u64, joined: u64, left: u64| {
        let details = Details { joined_nodes: joined, departed_nodes: left, ..Details::default() };
        agreement::leaderless_reason(&setup.case(), 4 + joined - left - crashed, &details)
    };

    assert_eq!([reason(1, 4, 4), reason(2, 4, 3)], [""; 2]);
    assert!(reason(2, 4, 4).ends_with("only 2 of 4 members were up"));
}
