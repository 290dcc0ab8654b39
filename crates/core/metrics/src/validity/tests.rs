use expect_test::expect;
use rumormill_scenario::Clock;

use super::{machine::rounded_down, *};
use crate::{
    AgentResult, Awaited, ConsensusResult, CpuQuota, ElectionResult, FleetResult, MachineUsage, NetworkLoss,
    QueueDepth, Summary,
};

fn calm() -> (VariantResult, Conditions) {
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
        peak_rss_bytes: 1 << 28,
        cpu_quota: None,
    };
    let conditions = Conditions {
        booted: 100,
        writes_requested: true,
        writes_due: 60,
        steady: true,
        handshakes: Some(Handshaking::FirstContacts),
        real_time: Some(RealTime::default()),
        ..Conditions::default()
    };
    (variant, conditions)
}

/// The verdict on a calm run after a change.
fn with(change: impl FnOnce(&mut VariantResult, &mut Conditions)) -> Verdict {
    let (mut variant, mut conditions) = calm();
    change(&mut variant, &mut conditions);
    validate(&variant, &conditions)
}

fn on_machine(disturb: impl FnOnce(&mut RealTime)) -> Verdict {
    with(|_, conditions| disturb(conditions.real_time.get_or_insert_default()))
}

/// The status, and then the code of each reason and warning.
fn outcome(verdict: &Verdict) -> String {
    let diagnostics = verdict.reasons.iter().chain(&verdict.warnings);
    diagnostics.fold(verdict.status.to_string(), |all, diagnostic| all + " " + &diagnostic.code)
}

/// The texts of the reasons and warnings of several verdicts, one in each line.
fn texts(verdicts: &[Verdict]) -> String {
    let diagnostics = verdicts.iter().flat_map(|verdict| verdict.reasons.iter().chain(&verdict.warnings));
    // Each further sentence of a remark gets an indented line.
    diagnostics.map(|diagnostic| diagnostic.text.replace(". ", ".\n  ") + "\n").collect()
}

const VALID: &str = "valid";

#[test]
fn a_calm_run_is_valid_without_warnings() {
    assert_eq!(outcome(&with(|_, _| {})), VALID);
}

#[test]
fn lag_warns_above_25_ms_and_saturates_above_100_ms() {
    for (p99, expected) in [
        (25_000, VALID),
        (25_001, "valid cpu-overload"),
        (100_000, "valid cpu-overload"),
        (100_001, "saturated cpu-overload"),
    ] {
        assert_eq!(outcome(&with(|variant, _| variant.scheduler_lag_us.p99 = p99)), expected);
    }
}

/// The first three rows are measured runs. With the stepped clock, they converge after 16 ms, 10.5 s and at most 10 ms.
#[test]
fn a_time_is_marked_if_the_machine_explains_a_quarter_of_it_and_20_ms() {
    let times = |us| Summary { count: 60, p50: us, p99: us, max: us, ..Summary::default() };
    for (nodes, lag_us, convergence_us, is_marked) in [
        (3_000, 31_000, 142_000, true),
        (100, 8_000, 10_500_000, false),
        (100, 2_000, 4_000, false),
        (100, 8_000, 20_000, false),
        (100, 8_000, 21_000, true),
    ] {
        let (mut variant, mut conditions) = calm();
        variant.nodes = nodes;
        conditions.booted = nodes;
        variant.scheduler_lag_us.p99 = lag_us;
        variant.convergence.t100_us = times(convergence_us);
        variant.detection.failures = 60;
        variant.detection.all_dead_us = times(8_000_000);
        variant.verdict = validate(&variant, &conditions);
        let trusts = |name| variant.trusts(&crate::Metric::find(name).expect("a metric"));
        assert_eq!(
            ["convergence", "detection", "bandwidth"].map(trusts),
            [!is_marked, true, true],
            "{convergence_us}"
        );
        assert_eq!(outcome(&variant.verdict).starts_with("saturated cpu-overload"), is_marked);
    }
}

#[test]
fn the_stepped_clock_ignores_the_usage_but_not_the_kernel() {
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
        let effect = StallEffect { awaited: Awaited::Write, p99_us, without_us };
        on_machine(|machine| machine.stall_effects = vec![effect])
    };
    // Two stalls of 0.44 s among 20 writes.
    let warned = changed(297_000, 1_300);
    assert_eq!(outcome(&warned), "valid stall");
    assert_eq!(outcome(&changed(1_300, 1_300)), VALID);
    // A failure that takes 9 s to detect hardly depends on them.
    assert_eq!(outcome(&changed(9_440_000, 9_000_000)), VALID);
}

#[test]
fn one_stall_makes_a_run_saturated() {
    let stall = LongestStall { lasted_us: 5_020_000, phase: "measure", into_phase_us: 7_200_000, others: 0 };
    let stalled = on_machine(|machine| machine.stall = Some(stall));
    assert_eq!(outcome(&stalled), "saturated stall");
    assert_eq!(outcome(&on_machine(|machine| machine.boot_stall = Some(stall))), "valid stall");
}

#[test]
fn a_busy_machine_warns_above_65_percent_and_saturates_only_programs() {
    for (fraction, expected) in [
        (0.65, VALID),
        (0.66, "valid cpu-overload"),
        (0.90, "valid cpu-overload"),
        (1.0, "valid cpu-overload"),
    ] {
        assert_eq!(
            outcome(&with(|variant, _| variant.load.machine_busy_fraction = Some(fraction))),
            expected
        );
    }
    let programs = with(|variant, conditions| {
        variant.load.machine_busy_fraction = Some(0.91);
        conditions.real_time = Some(RealTime { has_programs: true, ..RealTime::default() });
    });
    assert_eq!(outcome(&programs), "saturated cpu-overload");
    assert_eq!(outcome(&with(|variant, _| variant.load.machine_busy_fraction = None)), "valid unknown-load");
    assert_eq!(
        outcome(&with(|variant, _| variant.load.other_cpu_fraction = Some(0.11))),
        "valid background-load"
    );
}

#[test]
fn the_advice_names_the_cause_of_the_usage() {
    let busy = |other_cpu_fraction| {
        with(|variant, _| {
            variant.load.machine_busy_fraction = Some(0.95);
            variant.load.other_cpu_fraction = other_cpu_fraction;
            variant.scheduler_lag_us.p99 = 200_000;
        })
    };
    // In the second case, the 100 nodes use 0.90 of the CPU, and may use 0.60. So two thirds of them fit.
    expect![[r#"
        Nodes woke up 200 ms late (p99), so the measured times and bytes depend on this machine.
          Stop other programs, which used 75.0% of the CPU, or use --clock stepped in one process.
        The machine's cores were busy 95.0% of the time, so a burst may overload it.
          Stop other programs, which used 75.0% of the CPU.
        Nodes woke up 200 ms late (p99), so the measured times and bytes depend on this machine.
          Run fewer nodes (about 66 fit on this machine), or use --clock stepped in one process.
        The machine's cores were busy 95.0% of the time, so a burst may overload it.
          Run fewer nodes (about 66 fit on this machine).
        Nodes woke up 200 ms late (p99), so the measured times and bytes depend on this machine.
          Run fewer nodes, or use --clock stepped in one process.
        The machine's cores were busy 95.0% of the time, so a burst may overload it.
          Run fewer nodes.
    "#]]
    .assert_eq(&texts(&[Some(0.75), Some(0.05), None].map(busy)));
}

#[test]
fn any_page_from_swap_saturates() {
    assert_eq!(outcome(&with(|variant, _| variant.load.swapped_in_pages = Some(1))), "saturated low-memory");
    assert_eq!(outcome(&with(|variant, _| variant.load.swapped_in_pages = None)), VALID);
}

#[test]
fn waiting_for_memory_warns_above_1_percent_and_saturates_above_5() {
    for (fraction, expected) in [
        (0.01, VALID),
        (0.02, "valid low-memory"),
        (0.05, "valid low-memory"),
        (0.06, "saturated low-memory"),
    ] {
        assert_eq!(
            outcome(&with(|variant, _| variant.load.memory_stalled_fraction = Some(fraction))),
            expected
        );
    }
    assert_eq!(outcome(&with(|variant, _| variant.load.memory_stalled_fraction = None)), VALID);
    let left = |bytes| with(|variant, _| variant.load.memory_available_bytes = bytes);
    assert_eq!(outcome(&left(Some(1 << 24))), "valid low-memory", "1/16 of the run's memory");
    assert_eq!([outcome(&left(Some(1 << 26))), outcome(&left(None))], [VALID; 2]);
}

#[test]
fn a_run_without_memory_estimates_how_many_nodes_fit() {
    // The run of 100 nodes used 256 MiB and nothing was left. It should use 80 % of that.
    let swapping = with(|variant, _| {
        variant.load.swapped_in_pages = Some(1);
        variant.load.memory_available_bytes = Some(0);
    });
    expect![[r#"
        The machine read 1 pages back from swap, which stops nodes for a while.
          Run fewer nodes (about 80 fit on this machine), or free memory.
        Only 0 B of memory was free while this run used 268 MB.
          Run fewer nodes, or free memory.
    "#]]
    .assert_eq(&texts(&[swapping]));
    assert_eq!([0.9, 9.9, 99.9, 1_239.0].map(rounded_down), [0, 9, 99, 1_200]);
}

#[test]
fn kernel_drops_warn_from_the_first_and_saturate_above_one_in_a_thousand() {
    for (kernel_drops, expected) in
        [(0, VALID), (1, "valid kernel-drops"), (100, "valid kernel-drops"), (101, "saturated kernel-drops")]
    {
        assert_eq!(outcome(&with(|variant, _| variant.transport.kernel_drops = kernel_drops)), expected);
    }
}

#[test]
fn many_packets_from_other_programs_cause_a_warning() {
    assert_eq!(outcome(&with(|_, conditions| conditions.foreign_packets = 0)), VALID);
    assert_eq!(outcome(&with(|_, conditions| conditions.foreign_packets = 1)), "valid foreign-packets");
}

#[test]
fn a_run_with_missing_data_is_invalid() {
    let broken: [fn(&mut VariantResult, &mut Conditions); 7] = [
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
    let codes = [
        "interrupted",
        "interrupted",
        "short-warm-up",
        "node-exited",
        "nothing-measured",
        "nothing-measured",
        "rejected-writes",
    ];
    assert_eq!(broken.map(|change| outcome(&with(change))), codes.map(|code| format!("invalid {code}")));
    let idle =
        with(|variant, conditions| (variant.convergence.writes, conditions.writes_requested) = (0, false));
    assert_eq!(outcome(&idle), VALID);
}

#[test]
fn each_quality_problem_causes_one_warning() {
    let doubtful: [fn(&mut VariantResult, &mut Conditions); 14] = [
        |variant, _| variant.transport.uplink_drops = 1,
        |variant, _| variant.transport.downlink_drops = 1,
        |variant, _| variant.transport.send_errors = 1,
        |variant, _| variant.transport.overflows = 1,
        |_, conditions| conditions.leaderless = Some(Leaderless::Unexplained),
        |variant, _| {
            variant.election = Some(ElectionResult { two_leaders_us: 1, ..ElectionResult::default() });
        },
        |variant, _| {
            variant.consensus =
                Some(ConsensusResult { conflicting_decisions: 1, ..ConsensusResult::default() });
        },
        |_, conditions| conditions.bandwidth_drift = Some(Drift::Bandwidth { change: -0.3 }),
        |variant, _| variant.convergence.undelivered_writes = 1,
        |variant, conditions| (variant.boot.last_change, conditions.steady) = (Some(0.2), false),
        |variant, _| connect_often(variant, 51.0),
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
    let codes = [
        "link-drops",
        "link-drops",
        "kernel-drops",
        "send-queue-overflow",
        "no-leader",
        "two-leaders",
        "conflicting-decisions",
        "drift",
        "not-converged",
        "short-warm-up",
        "short-warm-up",
        "short-probe-timeout",
        "byte-count-mismatch",
        "byte-count-mismatch",
    ];
    assert_eq!(doubtful.map(|change| outcome(&with(change))), codes.map(|code| format!("valid {code}")));
    assert_eq!(outcome(&with(|variant, _| variant.bandwidth.kernel_wire_bytes = Some(10_100))), VALID);
}

/// Sets the bytes of handshakes, of 100 in all.
fn connect_often(variant: &mut VariantResult, bytes: f64) {
    variant.bandwidth.by_cause_bytes_per_node_per_second.insert("quic-handshake".into(), bytes);
}

#[test]
fn the_advice_to_send_less_state_needs_nodes_that_can_receive() {
    let overflow = |partitioned| {
        with(|variant, conditions| {
            variant.transport.overflows = 8;
            conditions.partitioned = partitioned;
        })
    };
    expect![[r#"
        8 connections were closed because too much data waited for the peer.
          Send less state, or send it less often.
        8 connections were closed because too much data waited for the peer.
          Faults paused, blocked or cut off nodes, and such nodes receive nothing.
    "#]]
    .assert_eq(&texts(&[false, true].map(overflow)));
}

#[test]
fn many_refused_writes_cause_a_warning_with_their_reason() {
    let rejected = |rejected, writes| {
        move |variant: &mut VariantResult, conditions: &mut Conditions| {
            variant.convergence.rejected_writes = rejected;
            variant.convergence.writes = writes;
            conditions.writes_due = 380;
            conditions.rejection = (rejected > 0).then_some(RejectReason::Unsupported);
        }
    };
    assert_eq!(
        [(0, 380), (3, 377), (4, 376)].map(|(no, yes)| outcome(&with(rejected(no, yes)))),
        [VALID, VALID, "valid rejected-writes"]
    );
    assert_eq!(
        outcome(&with(rejected(380, 0))),
        "invalid rejected-writes",
        "a run without writes needs no second sentence"
    );
}

#[test]
fn the_advice_to_write_more_often_needs_a_missing_schedule() {
    let none_due = with(|variant, conditions| {
        variant.convergence.writes = 0;
        conditions.writes_due = 0;
    });
    assert_eq!(outcome(&none_due), "invalid nothing-measured");
    let none_made = |rejection| {
        with(|variant, conditions| {
            variant.convergence.writes = 0;
            conditions.rejection = rejection;
        })
    };
    expect![[r#"
        60 writes were scheduled in the measured phase, but no node made one.
          Nodes refused them: the value is too long for this protocol, so lower workload.write_bytes.
        60 writes were scheduled in the measured phase, but no node made one.
    "#]]
    .assert_eq(&texts(&[Some(RejectReason::ValueLength), None].map(none_made)));
}

#[test]
fn the_advice_to_wait_longer_needs_events_that_can_still_arrive() {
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
          Missing events count with their waiting time, which is a lower bound (marked >).
          Make phases.cool_down longer, or check whether faults or packet loss prevent this.
        When the run ended, 3 writes had not reached all nodes.
          Missing events count with their waiting time, which is a lower bound (marked >).
          Nodes may never get writes that they missed.
        When the run ended, 3 writes had not reached all nodes, one failure was not known to all nodes.
          Missing events count with their waiting time, which is a lower bound (marked >).
          Nodes may never get writes that they missed.
          For the rest, make phases.cool_down longer, or check whether faults or packet loss prevent this.
        When the run ended, 2 scheduled writes had not been made.
          The nodes that should make writes were down or stood still.
    "#]]
    .assert_eq(&texts(&verdicts));
}

#[test]
fn each_cause_of_handshakes_has_its_code() {
    for (cause, expected) in [
        (Handshaking::FirstContacts, "valid short-warm-up"),
        (Handshaking::ToTheDead { dials: 918, failed: 569 }, "valid handshake-overhead"),
        (Handshaking::Repeated, "valid handshake-overhead"),
    ] {
        let verdict = with(|variant, conditions| {
            connect_often(variant, 80.0);
            conditions.handshakes = Some(cause);
        });
        assert_eq!(outcome(&verdict), expected);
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
        Split { skewed: true, joined_during_partition: false },
        Split { skewed: false, joined_during_partition: true },
        Split::default(),
    ];
    expect![[r#"
        There was more than one leader for a total of 9.00 s.
          A fault made clocks run at different speeds, so a leader kept its lease longer than its voters did.
        There was more than one leader for a total of 9.00 s.
          Nodes joined while others were cut off, so each side may have had a majority of the members that it knew.
        There was more than one leader for a total of 9.00 s.
          No fault of this scenario explains this.
          Please report it with the scenario and its seed.
    "#]].assert_eq(&texts(&causes.map(two_leaders)));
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
        outcome(&with(|variant, _| variant.queues = Some(queues)))
    };
    assert_eq!(warnings(3.0, 0), VALID);
    assert_eq!(warnings(140.0, 0), "valid gossip-backlog");
    assert_eq!(warnings(3.0, 7), "valid gossip-backlog");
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

/// The verdict on a calm run on the hosts a, b and c, after a change of b.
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
        conditions.real_time =
            Some(RealTime { has_hosts: true, real_loss_max: 0.001, ..RealTime::default() });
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
        On b: Nodes woke up 100 ms late (p99), so the measured times and bytes depend on this machine.
          Run fewer nodes, or use --clock stepped in one process.
        On b: The machine's cores were busy 95.0% of the time, so a burst may overload it.
          Run fewer nodes (about 20 fit on this machine).
        On b: The container used up its CPU limit of 0 cores in 50.0% of all periods, and the kernel throttled it for 0 s.
          Raise the limit, or run fewer nodes.
    "#]].assert_eq(&texts(&verdicts));
}

#[test]
fn the_worst_host_is_named_with_those_that_are_as_bad() {
    let verdict = with(|variant, conditions| {
        let agents =
            [("a", 150_000), ("b", 300_000), ("c", 30_000), ("d", 200_000)].map(|(name, p99)| AgentResult {
                name: name.into(),
                load: variant.load,
                scheduler_lag_us: Summary { p99, ..Summary::default() },
                ..AgentResult::default()
            });
        variant.fleet = Some(FleetResult { agents: agents.into(), ..FleetResult::default() });
        conditions.real_time =
            Some(RealTime { has_hosts: true, real_loss_max: 0.001, ..RealTime::default() });
    });
    expect![[r#"
        On b: Nodes woke up 300 ms late (p99), so the measured times and bytes depend on this machine.
          Run fewer nodes, or use --clock stepped in one process.
          This also affects a and d.
    "#]]
    .assert_eq(&texts(&[verdict]));
}

#[test]
fn late_actions_have_the_limits_of_lag() {
    for (late_us, expected) in
        [(25_000, VALID), (25_001, "valid late-actions"), (100_001, "saturated late-actions")]
    {
        assert_eq!(outcome(&on_host_b(|agent| agent.actions_late_us.p99 = late_us)), expected);
        assert_eq!(outcome(&on_host_b(|agent| agent.faults_late_us_max = late_us)), expected);
    }
}

#[test]
fn loss_of_the_real_network_is_named_by_host_and_makes_a_run_invalid() {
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
        The network lost 0.800% of the UDP packets between the hosts (4 of 500 test packets).
          The metrics include this loss.
          Lower network.real_loss_max to refuse it.
        The network lost 0.100% of the UDP packets between the hosts (9 of 9,000 test packets).
          The metrics include this loss.
          Lower network.real_loss_max to refuse it.
        The network lost 20.0% of the UDP packets to b (100 of 500 test packets).
          Check the firewalls and the links, or raise network.real_loss_max to accept this loss.
    "#]]
    .assert_eq(&texts(&verdicts));
}

/// The hosts lose a Poisson number of 4,000 packets each. With a mean of 2, one of 50 hosts loses about 6.
#[test]
fn equal_loss_of_many_hosts_blames_none_of_them() {
    for (more_lost, real_loss_max, expected) in [
        (0, 0.001, "valid network-loss"),
        (6, 0.001, "invalid network-loss"),
        (6, 0.005, "valid network-loss"),
    ] {
        let verdict = with(|variant, conditions| {
            let mut agents = Vec::new();
            for (lost, hosts) in (more_lost..).zip([7, 13, 13, 9, 5, 2, 1]) {
                let mut loss = NetworkLoss::default();
                loss.incoming.add(4_000, 4_000 - lost);
                agents.extend(vec![AgentResult { loss: Some(loss), ..AgentResult::default() }; hosts]);
            }
            variant.fleet = Some(FleetResult { agents, ..FleetResult::default() });
            conditions.real_time = Some(RealTime { real_loss_max, ..RealTime::default() });
        });
        assert_eq!(outcome(&verdict), expected);
        assert!(texts(&[verdict]).contains("between the hosts"));
    }
}

#[test]
fn a_time_below_the_error_of_the_clocks_is_marked() {
    for (time_us, time_uncertainty_us, expected) in [
        (84_000, 104_000, "saturated clock-uncertainty"),
        (840, 1_040, "valid clock-uncertainty"),
        (840, 800, VALID),
    ] {
        let verdict = with(|variant, _| {
            variant.convergence.t100_us = Summary {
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
