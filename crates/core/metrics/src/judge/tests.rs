use super::{machine::rounded_down, *};
use crate::{
    AgentResult, ConsensusResult, CpuQuota, ElectionResult, FleetResult, LoadReport, NetworkLoss, QueueDepth,
    VerdictStatus,
};

fn calm() -> (VariantResult, Conditions) {
    let mut variant = VariantResult { nodes: 100, measured_seconds: 60.0, ..VariantResult::default() };
    variant.transport.packets_sent = 100_000;
    variant.convergence.writes = 60;
    variant.scheduler_lag_us.p99 = 2_000;
    variant.bandwidth.kernel_wire_bytes = Some(10_000);
    variant.bandwidth.handed_over_wire_bytes = 10_000;
    variant.bandwidth.wire_bytes_per_node_per_second.mean = 100.0;
    variant.load = LoadReport {
        wall_seconds: 60.0,
        cpu_seconds: 12.0,
        machine_busy_share: Some(0.12),
        foreign_share: Some(0.02),
        swapped_in_pages: Some(0),
        memory_stalled_share: Some(0.0),
        memory_available_bytes: Some(1 << 30),
        peak_rss_bytes: 1 << 28,
        cpu_quota: None,
    };
    let conditions = Conditions {
        booted: 100,
        writes_asked: true,
        writes_due: 60,
        steady: true,
        drift: Some(0.01),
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
    judge(&variant, &conditions)
}

fn on_machine(disturb: impl FnOnce(&mut RealTime)) -> Verdict {
    with(|_, conditions| disturb(conditions.real_time.get_or_insert_default()))
}

fn outcome(verdict: &Verdict) -> (VerdictStatus, usize, usize) {
    (verdict.status, verdict.reasons.len(), verdict.warnings.len())
}

const VALID: (VerdictStatus, usize, usize) = (VerdictStatus::Valid, 0, 0);
const WARNED: (VerdictStatus, usize, usize) = (VerdictStatus::Valid, 0, 1);
const SATURATED: (VerdictStatus, usize, usize) = (VerdictStatus::Saturated, 1, 0);
const INVALID: (VerdictStatus, usize, usize) = (VerdictStatus::Invalid, 1, 0);

#[test]
fn a_calm_run_is_valid_without_warnings() {
    assert_eq!(outcome(&with(|_, _| {})), VALID);
}

#[test]
fn lag_warns_above_25_ms_and_saturates_above_100_ms() {
    for (p99, expected) in [(25_000, VALID), (25_001, WARNED), (100_000, WARNED), (100_001, SATURATED)] {
        assert_eq!(outcome(&with(|variant, _| variant.scheduler_lag_us.p99 = p99)), expected);
    }
}

#[test]
fn short_stalls_warn_if_they_change_a_percentile() {
    let changed = |p99_us, without_us| {
        let effect = StallEffect { until: "all nodes have a write", p99_us, without_us };
        on_machine(|machine| machine.stall_effects = vec![effect])
    };
    // Two stalls of 0.44 s among 20 writes.
    let warned = changed(297_000, 1_300);
    assert_eq!(outcome(&warned), WARNED);
    assert!(warned.warnings[0].contains("would be 1.30 ms instead of 297 ms"), "{warned:?}");
    assert_eq!(outcome(&changed(1_300, 1_300)), VALID);
    // A failure that takes 9 s to detect hardly depends on them.
    assert_eq!(outcome(&changed(9_440_000, 9_000_000)), VALID);
}

#[test]
fn one_stall_makes_a_run_saturated() {
    let stall = LongestStall { lasted_us: 5_020_000, phase: "measure", into_phase_us: 7_200_000, others: 0 };
    let stalled = on_machine(|machine| machine.stall = Some(stall));
    assert_eq!(outcome(&stalled), SATURATED);
    let reason = &stalled.reasons[0];
    assert!(reason.contains("5.02 s") && reason.contains("7.20 s into the measure phase"), "{reason}");
    assert_eq!(outcome(&on_machine(|machine| machine.boot_stall = Some(stall))), WARNED);
}

#[test]
fn a_busy_machine_warns_above_65_percent_and_saturates_above_90() {
    for (share, expected) in [(0.65, VALID), (0.66, WARNED), (0.90, WARNED), (0.91, SATURATED)] {
        assert_eq!(outcome(&with(|variant, _| variant.load.machine_busy_share = Some(share))), expected);
    }
    assert_eq!(outcome(&with(|variant, _| variant.load.machine_busy_share = None)), WARNED);
    assert_eq!(outcome(&with(|variant, _| variant.load.foreign_share = Some(0.11))), WARNED);
}

#[test]
fn the_advice_names_the_cause_of_the_load() {
    for (foreign_share, culprit) in
        [(Some(0.75), "other programs, which used 75.0 %"), (Some(0.05), "Run fewer nodes")]
    {
        let verdict = with(|variant, _| {
            variant.load.machine_busy_share = Some(0.95);
            variant.load.foreign_share = foreign_share;
            variant.scheduler_lag_us.p99 = 200_000;
        });
        assert!(verdict.reasons.iter().all(|reason| reason.contains(culprit)), "{:?}", verdict.reasons);
    }
    let unknown = with(|variant, _| {
        variant.load.machine_busy_share = Some(0.95);
        variant.load.foreign_share = None;
    });
    assert_eq!(outcome(&unknown), SATURATED);
}

#[test]
fn any_page_from_swap_saturates() {
    assert_eq!(outcome(&with(|variant, _| variant.load.swapped_in_pages = Some(1))), SATURATED);
    assert_eq!(outcome(&with(|variant, _| variant.load.swapped_in_pages = None)), VALID);
}

#[test]
fn waiting_for_memory_warns_above_1_percent_and_saturates_above_5() {
    for (share, expected) in [(0.01, VALID), (0.02, WARNED), (0.05, WARNED), (0.06, SATURATED)] {
        assert_eq!(outcome(&with(|variant, _| variant.load.memory_stalled_share = Some(share))), expected);
    }
    assert_eq!(outcome(&with(|variant, _| variant.load.memory_stalled_share = None)), VALID);
    let left = |bytes| with(|variant, _| variant.load.memory_available_bytes = bytes);
    assert_eq!(outcome(&left(Some(1 << 24))), WARNED, "1/16 of the run's memory");
    assert_eq!([outcome(&left(Some(1 << 26))), outcome(&left(None))], [VALID; 2]);
}

#[test]
fn a_saturated_run_estimates_how_many_nodes_fit() {
    // Other programs use 0.05 of the CPU. The 100 nodes use 0.90, and may use 0.60. So two thirds of them fit.
    let busy = |foreign| {
        with(|variant, _| {
            variant.load.machine_busy_share = Some(0.95);
            variant.load.foreign_share = Some(foreign);
            variant.scheduler_lag_us.p99 = 200_000;
        })
    };
    let verdict = busy(0.05);
    assert!(
        verdict.reasons.iter().all(|reason| reason.contains("about 66 fit on this machine")),
        "{verdict:?}"
    );
    assert!(busy(0.6).reasons.iter().all(|reason| !reason.contains("fit on")), "other programs used the CPU");
    // The run used 256 MiB and nothing was left. It should use 80 % of that.
    let swapping = with(|variant, _| {
        variant.load.swapped_in_pages = Some(1);
        variant.load.memory_available_bytes = Some(0);
    });
    assert!(swapping.reasons[0].contains("about 80 fit on this machine"), "{swapping:?}");
    assert_eq!([0.9, 9.9, 99.9, 1_239.0].map(rounded_down), [0, 9, 99, 1_200]);
}

#[test]
fn kernel_drops_warn_from_the_first_and_saturate_above_one_in_a_thousand() {
    for (kernel_drops, expected) in [(0, VALID), (1, WARNED), (100, WARNED), (101, SATURATED)] {
        assert_eq!(outcome(&with(|variant, _| variant.transport.kernel_drops = kernel_drops)), expected);
    }
}

#[test]
fn many_packets_from_other_programs_cause_a_warning() {
    assert_eq!(outcome(&on_machine(|machine| machine.strange_packets = 1_000)), VALID);
    assert_eq!(outcome(&on_machine(|machine| machine.strange_packets = 1_001)), WARNED);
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
    for (case, change) in broken.into_iter().enumerate() {
        assert_eq!(outcome(&with(change)), INVALID, "case {case}");
    }
    let idle = with(|variant, conditions| (variant.convergence.writes, conditions.writes_asked) = (0, false));
    assert_eq!(outcome(&idle), VALID);
}

#[test]
fn each_quality_problem_causes_one_warning() {
    let doubtful: [fn(&mut VariantResult, &mut Conditions); 14] = [
        |variant, _| variant.transport.crowded_out = 1,
        |variant, _| variant.transport.downlink_drops = 1,
        |variant, _| variant.transport.send_refused = 1,
        |variant, _| variant.transport.overflows = 1,
        |_, conditions| conditions.leaderless = Some(Leaderless::Unexplained),
        |variant, _| {
            variant.election = Some(ElectionResult { two_leaders_us: 1, ..ElectionResult::default() });
        },
        |variant, _| {
            variant.consensus = Some(ConsensusResult { acted_on_two: 1, ..ConsensusResult::default() });
        },
        |_, conditions| conditions.drift = Some(-0.3),
        |variant, _| variant.convergence.unconverged_writes = 1,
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
    for (case, change) in doubtful.into_iter().enumerate() {
        assert_eq!(outcome(&with(change)), WARNED, "case {case}");
    }
    assert_eq!(outcome(&with(|variant, _| variant.bandwidth.kernel_wire_bytes = Some(10_100))), VALID);
}

/// Sets the bytes of handshakes, of 100 in all.
fn connect_often(variant: &mut VariantResult, bytes: f64) {
    variant.bandwidth.by_cause_bytes_per_node_per_second.insert("quic-handshake".into(), bytes);
}

/// The only reason or warning after a change.
fn hint(change: impl FnOnce(&mut VariantResult, &mut Conditions)) -> String {
    let Verdict { reasons, warnings, .. } = with(change);
    let all = [reasons, warnings].concat();
    let [hint] = &all[..] else { panic!("expected one reason or warning, not {all:?}") };
    hint.clone()
}

#[test]
fn the_advice_to_send_less_state_needs_nodes_that_can_receive() {
    let advice = |cut_off| {
        hint(|variant, conditions| (variant.transport.overflows, conditions.cut_off) = (1, cut_off))
    };
    assert!(advice(false).contains("Send less state") && !advice(true).contains("Send less state"));
}

#[test]
fn many_refused_writes_cause_a_warning_with_their_reason() {
    let refused = |refused, writes| {
        move |variant: &mut VariantResult, conditions: &mut Conditions| {
            variant.convergence.refused_writes = refused;
            variant.convergence.writes = writes;
            conditions.writes_due = 380;
            conditions.refusal = (refused > 0).then_some(Refusal::Unsupported);
        }
    };
    assert_eq!(
        [(0, 380), (3, 377), (4, 376)].map(|(no, yes)| outcome(&with(refused(no, yes)))),
        [VALID, VALID, WARNED]
    );
    let most = hint(refused(353, 27));
    assert!(most.contains("353 of 380") && most.contains("workload.deletes"), "{most}");
    assert_eq!(outcome(&with(refused(380, 0))), INVALID, "a run without writes needs no second sentence");
}

#[test]
fn the_advice_to_write_more_often_needs_a_missing_schedule() {
    let none_due = hint(|variant, conditions| (variant.convergence.writes, conditions.writes_due) = (0, 0));
    assert!(none_due.contains("write more often"), "{none_due}");
    let refused = hint(|variant, conditions| {
        (variant.convergence.writes, conditions.refusal) = (0, Some(Refusal::ValueLength));
    });
    assert!(refused.contains("value is too long") && !refused.contains("more often"), "{refused}");
    let unknown = hint(|variant, _| variant.convergence.writes = 0);
    assert!(unknown.contains("60 writes were scheduled") && !unknown.contains("more often"), "{unknown}");
}

#[test]
fn the_advice_to_wait_longer_needs_events_that_can_still_arrive() {
    let advice = |writes, failures, unmade_writes, may_lose_writes| {
        hint(|variant, conditions| {
            variant.convergence.unconverged_writes = writes;
            variant.convergence.unmade_writes = unmade_writes;
            variant.detection.undetected = failures;
            conditions.may_lose_writes = may_lose_writes;
        })
    };
    assert!(advice(3, 0, 0, false).contains("phases.cool_down longer"));
    assert!(!advice(3, 0, 0, true).contains("cool_down"), "{}", advice(3, 0, 0, true));
    assert!(advice(3, 1, 0, true).contains("For the rest, make phases.cool_down longer"));
    let unmade = advice(0, 0, 2, false);
    assert!(unmade.contains("were down") && !unmade.contains("cool_down"), "{unmade}");
}

#[test]
fn the_advice_to_warm_up_longer_needs_first_contacts() {
    let advice = |cause| {
        hint(|variant, conditions| {
            connect_often(variant, 80.0);
            conditions.handshakes = Some(cause);
        })
    };
    assert!(advice(Handshaking::FirstContacts).contains("phases.warm_up longer"));
    let dead = advice(Handshaking::ToTheDead { dials: 918, failed: 569 });
    assert!(dead.contains("569 of 918") && !dead.contains("warm_up"), "{dead}");
    assert!(!advice(Handshaking::Repeated).contains("warm_up"));
}

#[test]
fn the_warning_explains_two_leaders() {
    let outcome = |why| {
        hint(|variant, conditions| {
            variant.election =
                Some(ElectionResult { two_leaders_us: 9_000_000, ..ElectionResult::default() });
            conditions.two_leaders = why;
        })
    };
    let skewed = outcome(Split { skewed: true, grew_apart: false });
    assert!(skewed.contains("clocks") && !skewed.contains("joined"), "{skewed}");
    let grew_apart = outcome(Split { skewed: false, grew_apart: true });
    assert!(grew_apart.contains("joined") && !grew_apart.contains("clocks"), "{grew_apart}");
    assert!(outcome(Split::default()).contains("report it"));
}

#[test]
fn the_machine_does_not_matter_in_virtual_time() {
    assert_eq!(outcome(&with(|_, conditions| conditions.real_time = None)), VALID);
}

#[test]
fn messages_have_metrics_and_advice() {
    let verdict = with(|variant, _| variant.transport.kernel_drops = 1_234);
    assert!(verdict.reasons[0].contains("1,234 of 100,000 packets"), "{:?}", verdict.reasons);
    assert!(verdict.reasons[0].contains("net.core.rmem_max"), "{:?}", verdict.reasons);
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
        let verdict = with(|variant, _| variant.queues = Some(queues));
        assert_eq!(verdict.status, VerdictStatus::Valid);
        verdict.warnings
    };
    assert_eq!(warnings(3.0, 0).len(), 0);
    let held_up = warnings(140.0, 0);
    assert!(
        held_up.len() == 1 && held_up[0].contains("140 of them waited in a node on average"),
        "{held_up:?}"
    );
    let logged = warnings(3.0, 7);
    assert!(
        logged.len() == 1 && logged[0].contains("\"serf: Event queue depth\", 7 lines in all"),
        "{logged:?}"
    );
}

#[test]
fn throttling_warns_above_1_percent_of_the_periods_and_saturates_above_10() {
    for (throttled_share, expected) in [(0.01, VALID), (0.02, WARNED), (204.0 / 209.0, SATURATED)] {
        let quota = CpuQuota { cores: 0.5, throttled_share, throttled_seconds: 9.0 };
        let verdict = with(|variant, _| variant.load.cpu_quota = Some(quota));
        assert_eq!(outcome(&verdict), expected);
        assert!(verdict.reasons.iter().all(|reason| reason.contains("limit of 0.5 cores")), "{verdict:?}");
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
        conditions.real_time = Some(RealTime { has_hosts: true, ..RealTime::default() });
    })
}

#[test]
fn one_slow_host_saturates_the_run_and_is_named() {
    assert_eq!(outcome(&on_host_b(|_| {})), VALID);
    let changes: [fn(&mut AgentResult); 3] = [
        |agent| agent.scheduler_lag_us.p99 = 100_001,
        |agent| agent.load.machine_busy_share = Some(0.95),
        |agent| agent.load.cpu_quota = Some(CpuQuota { throttled_share: 0.5, ..CpuQuota::default() }),
    ];
    for change in changes {
        let verdict = on_host_b(change);
        assert_eq!(outcome(&verdict), SATURATED);
        assert!(verdict.reasons[0].starts_with("On b: "), "{verdict:?}");
    }
}

#[test]
fn late_actions_have_the_limits_of_lag() {
    for (late_us, expected) in [(25_000, VALID), (25_001, WARNED), (100_001, SATURATED)] {
        assert_eq!(outcome(&on_host_b(|agent| agent.actions_late_us.p99 = late_us)), expected);
        assert_eq!(outcome(&on_host_b(|agent| agent.faults_late_us_max = late_us)), expected);
    }
}

#[test]
fn loss_of_the_real_network_is_named_by_host_and_makes_a_run_invalid() {
    for (sent, lost, expected) in [(500, 0, VALID), (500, 4, WARNED), (9_000, 9, WARNED), (500, 100, INVALID)]
    {
        let mut loss = NetworkLoss::default();
        loss.incoming.add(sent, sent - lost);
        let verdict = on_host_b(|agent| agent.loss = Some(loss));
        assert_eq!(outcome(&verdict), expected);
        assert!(
            verdict.reasons.iter().all(|reason| reason.contains("UDP packets to b (100 of 500")),
            "{verdict:?}"
        );
    }
}
