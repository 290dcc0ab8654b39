//! Merges a scenario's workload, churn and faults into one timeline.

use std::collections::{BTreeMap, VecDeque};

use rumormill_protocol::Time;
use rumormill_scenario::{Case, FaultKind, FaultPlan, PlannedFault};

use crate::{
    step::ScheduledStep,
    workload::{self, StepGenerator, Writers, WrittenValues},
};

/// A scenario's steps in time order. They depend only on the scenario, so every variant gets the same ones.
///
/// Random writes run from the start of the warm-up to the end of the measured phase. Each puts or deletes a
/// shared key or one of a live writer's own. Fixed-time writes, joins and leaves happen in the measured
/// phase. Faults may start up to `phases.fault_lead_time` before it and may end after it.
pub(crate) struct Schedule {
    /// Fault transitions, joins and leaves, in time order.
    events: VecDeque<(Time, ScheduledStep)>,
    generators: Vec<Box<dyn StepGenerator>>,
    writers: Writers,
}

impl Schedule {
    /// Creates the schedule of a scenario whose warm-up begins at `start`.
    pub(crate) fn new(case: &Case, plan: &FaultPlan, start: Time) -> Self {
        let measured = start + case.phases.warm_up;
        let fault_lead_time = case.phases.fault_lead_time;
        // The origin of `PlannedFault::at`.
        let faults_from = start + (case.phases.warm_up - fault_lead_time);
        let mut events = Vec::new();
        let mut down = BTreeMap::<_, Vec<_>>::new();

        // Sort each rekey's end after a simultaneous start of the next, so that links don't briefly recover
        // in between.
        let mut rekey_ends = Vec::new();
        for (number, fault) in plan.faults.iter().enumerate() {
            let at = faults_from + fault.at;
            events.push((at, ScheduledStep::Begin(number)));
            events.extend(periods(fault, number, faults_from));
            let ends = if fault.kind == FaultKind::Rekey { &mut rekey_ends } else { &mut events };
            ends.extend(fault.ends_after().map(|duration| (at + duration, ScheduledStep::End(number))));

            let absence = match fault.kind {
                FaultKind::JoinStorm => Time::ZERO..at,
                kind if kind.stops_nodes() => {
                    at..fault.duration.map_or(Time(u64::MAX), |duration| at + duration)
                }
                _ => continue,
            };
            for &node in &fault.nodes {
                down.entry(node).or_default().push(absence.clone());
            }
        }
        events.append(&mut rekey_ends);

        for &(at, node) in &plan.joins {
            events.push((measured + at, ScheduledStep::Join(node, fault_lead_time + at)));
            down.entry(node).or_default().push(Time::ZERO..measured + at);
        }
        for &(at, node) in &plan.leaves {
            events.push((measured + at, ScheduledStep::Leave(node)));
            down.entry(node).or_default().push(measured + at..Time(u64::MAX));
        }
        events.sort_by_key(|(at, _)| *at);

        let writers = Writers::new(case, down);
        Self { events: events.into(), generators: workload::from_case(case, start, &writers), writers }
    }

    /// The time of the next action.
    pub(crate) fn next_at(&self) -> Option<Time> {
        let event = self.events.front().map(|&(at, _)| at);
        self.generators.iter().filter_map(|generator| generator.next_at()).chain(event).min()
    }

    /// Pops the next step due by `now`, along with its scheduled time.
    pub(crate) fn pop(&mut self, now: Time, values: &mut WrittenValues<'_>) -> Option<(Time, ScheduledStep)> {
        let at = self.next_at().filter(|&at| at <= now)?;
        if self.events.front().is_some_and(|&(event_at, _)| event_at == at) {
            return self.events.pop_front();
        }

        let generator = self.generators.iter_mut().find(|generator| generator.next_at() == Some(at))?;
        let step = generator.next(&mut self.writers, values)?;
        Some((at, step))
    }
}

/// The start and end times of a recurring fault at each of its nodes.
fn periods(fault: &PlannedFault, number: usize, faults_from: Time) -> Vec<(Time, ScheduledStep)> {
    let Some(recurrence) = &fault.recurrence else { return Vec::new() };
    let Some(duration) = fault.duration else { return Vec::new() };

    let mut steps = Vec::new();
    for index in 0..fault.nodes.len() {
        for period in recurrence.periods(index, duration) {
            let begin = fault.at + period.start;
            let end = fault.at + period.end;
            steps.push((faults_from + begin, ScheduledStep::BeginPeriod(number, index)));
            steps.push((faults_from + end, ScheduledStep::EndPeriod(number, index, end)));
        }
    }
    steps
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rumormill_protocol::NodeId;

    use super::*;
    use std::collections::BTreeSet;

    use rumormill_scenario::{FaultSettings, FixedWrites};

    fn scenario() -> Case {
        let mut builder = crate::testing::builder();
        for setting in [
            "cluster.nodes=4",
            "workload.writes_per_second=100",
            "phases.warm_up=5s",
            "phases.measure=95s",
            r#"fault=[{at = "10s", kind = "restart", for = "90s", nodes = [0, 2]}]"#,
        ] {
            builder.set(setting).expect("a valid setting");
        }
        builder.finish().expect("a valid scenario")
    }

    fn steps_of(scenario: &Case, plan: &FaultPlan, start: Time) -> Vec<(Time, ScheduledStep)> {
        let mut schedule = Schedule::new(scenario, plan, start);
        let mut values = WrittenValues::new(scenario);
        std::iter::from_fn(|| schedule.pop(Time(u64::MAX), &mut values)).collect()
    }

    fn steps(start: Time) -> Vec<(Time, ScheduledStep)> {
        steps_of(&scenario(), scenario().plan(), start)
    }

    #[test]
    fn writes_follow_their_rate_and_crashed_nodes_do_not_write() {
        let all = steps(Time::ZERO);
        assert!(all.is_sorted_by_key(|(at, _)| *at));

        let crash = Time::ZERO + Duration::from_secs(15);
        let faults: Vec<_> =
            all.iter().filter(|(_, step)| !matches!(step, ScheduledStep::Write { .. })).collect();
        assert_eq!(
            faults,
            [&(crash, ScheduledStep::Begin(0)), &(crash + Duration::from_secs(90), ScheduledStep::End(0))]
        );

        let writes = all.len() - faults.len();
        assert_eq!(writes, 10_000, "100 writes per second for 100 s");
        for (at, step) in &all {
            if let ScheduledStep::Write { writer, value: Some(value), .. } = step {
                assert!(*at < crash || writer.0 % 2 == 1, "{writer} wrote at {at:?}");
                assert_eq!(value.len(), 128);
            }
        }
    }

    /// The writes of the measured phase, with their times since its start.
    fn measured_writes(scenario: &Case) -> Vec<(Duration, ScheduledStep)> {
        let begin = Time::ZERO + scenario.phases.warm_up;
        let all = steps_of(scenario, &FaultPlan::default(), Time::ZERO).into_iter();
        all.filter(|(at, _)| *at >= begin).map(|(at, step)| (at - begin, step)).collect()
    }

    #[test]
    fn seed_changes_write_times_but_not_their_count() {
        for (per_second, measure_ms, expected) in [(10.0, 10_000, 100), (0.1, 30_000, 3), (7.3, 2_500, 18)] {
            let mut scenario = scenario();
            scenario = scenario
                .derive(|settings| {
                    settings.faults.clear();
                    settings.workload.writes_per_second = per_second;
                    settings.phases.measure = Duration::from_millis(measure_ms);
                })
                .expect("valid settings");

            let mut first_times = BTreeSet::new();
            for seed in 1..=10 {
                scenario = scenario
                    .derive(|settings| {
                        settings.run.seed = seed;
                    })
                    .expect("valid settings");
                let writes = measured_writes(&scenario);
                assert_eq!(writes.len(), expected);
                assert!(writes.iter().all(|(at, _)| *at < scenario.phases.measure));
                first_times.insert(writes[0].0);
            }
            assert_eq!(first_times.len(), 10);
        }
    }

    #[test]
    fn a_longer_warm_up_does_not_change_the_measured_writes() {
        let mut longer = scenario();
        longer = longer
            .derive(|settings| {
                settings.phases.warm_up = Duration::from_secs(17);
            })
            .expect("valid settings");
        assert_eq!(measured_writes(&longer), measured_writes(&scenario()));
    }

    #[test]
    fn a_node_does_not_write_during_any_of_its_restarts() {
        let restart = |at_seconds, nodes: &[u32]| PlannedFault {
            at: Duration::from_secs(at_seconds),
            kind: FaultKind::Restart,
            duration: Some(Duration::from_secs(10)),
            settings: FaultSettings::default(),
            nodes: nodes.iter().copied().map(NodeId).collect(),
            first_side: None,
            recurrence: None,
        };
        let faults = vec![restart(10, &[0, 1]), restart(25, &[2, 3]), restart(40, &[0, 1, 2, 3])];
        let plan = FaultPlan { faults, ..FaultPlan::default() };

        let all = steps_of(&scenario(), &plan, Time::ZERO).into_iter();
        let writes = all.filter(|(_, step)| matches!(step, ScheduledStep::Write { .. }));
        let seconds: Vec<u64> = writes.map(|(at, _)| (at - Time::ZERO).as_secs()).collect();
        // The measured phase begins at 5 s, so all nodes are down from 45 s to 55 s.
        assert!(seconds.contains(&44));
        assert!(seconds.contains(&55));
        assert!(!seconds.iter().any(|second| (45..55).contains(second)));
    }

    #[test]
    fn restarted_and_new_nodes_write_once_they_are_up() {
        for (writers, expected_new) in [("100%", 4), ("50%", 2), ("4", 0)] {
            let mut builder = crate::testing::builder();
            for setting in [
                "cluster.nodes=4",
                "workload.writes_per_second=100",
                &format!("workload.writers={writers}"),
                concat!(
                    r#"fault=[{at = "0s", kind = "restart", for = "5s", nodes = [3]}, "#,
                    r#"{at = "5s", kind = "join_storm", nodes = 4}]"#
                ),
            ] {
                builder.set(setting).expect("a valid setting");
            }
            let scenario = builder.finish().expect("a valid scenario");

            let start = Time::ZERO + scenario.phases.warm_up + Duration::from_secs(5);
            let mut early = BTreeSet::new();
            let mut late = BTreeSet::new();
            for (at, step) in steps_of(&scenario, scenario.plan(), Time::ZERO) {
                if let ScheduledStep::Write { writer, .. } = step {
                    let seen = if at < start { &mut early } else { &mut late };
                    seen.insert(writer);
                }
            }

            assert!(early.iter().all(|writer| writer.0 < 4), "{early:?}");
            assert!(early.is_subset(&late), "{early:?} {late:?}");
            assert_eq!(late.len() - early.len(), expected_new);
        }
    }

    #[test]
    fn fixed_write_batch_has_one_writer_and_leaves_earlier_writes_unchanged() {
        let baseline = steps(Time::ZERO);
        for node in [None, Some(NodeId(3))] {
            let mut scenario = scenario();
            let at = Duration::from_secs(30);
            let blobs = FixedWrites { at, node, writer: None, count: 12, bytes: Some(700) };
            scenario = scenario
                .derive(|settings| {
                    settings.writes = vec![blobs.clone(), FixedWrites { count: 1, bytes: None, ..blobs }];
                })
                .expect("valid settings");

            let all = steps_of(&scenario, scenario.plan(), Time::ZERO);
            let fixed = Time::ZERO + Duration::from_secs(35);
            let index = all.iter().position(|(at, _)| *at == fixed).expect("the writes come at their time");
            assert_eq!(all[..index], baseline[..index]);

            let mut writers = BTreeSet::new();
            let mut keys = BTreeSet::new();
            for (number, (at, step)) in all[index..index + 13].iter().enumerate() {
                let ScheduledStep::Write { writer, key, value: Some(value) } = step else {
                    panic!("{step:?}")
                };
                assert_eq!((*at, value.len()), (fixed, if number < 12 { 700 } else { 128 }));
                writers.extend((number < 12).then_some(*writer));
                keys.insert((*writer, key.clone()));
            }
            assert_eq!((writers.len(), keys.len()), (1, 13));
            assert!(node.is_none_or(|node| writers.contains(&node)));
        }
    }

    /// The time and writer of each measured write in a named workload.
    fn writes_of(workload: &str, settings: &[&str]) -> Vec<(Duration, NodeId)> {
        let mut builder = crate::testing::builder();
        builder.set(&format!("workload.name={workload}")).expect("a workload");
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        let writer = |step| if let ScheduledStep::Write { writer, .. } = step { Some(writer) } else { None };
        let writes = measured_writes(&builder.finish().expect("a valid scenario")).into_iter();
        writes.filter_map(|(at, step)| Some((at, writer(step)?))).collect()
    }

    #[test]
    fn ring_workload_writes_every_15_seconds_per_node() {
        let writes = writes_of("heartbeats", &["cluster.nodes=60", "phases.measure=2m"]);
        for node in (0..60).map(NodeId) {
            let times: Vec<_> =
                writes.iter().filter(|(_, writer)| *writer == node).map(|(at, _)| at.as_secs_f64()).collect();
            assert_eq!(times.len(), 8);
            assert!(times.windows(2).all(|pair| (pair[1] - pair[0] - 15.0).abs() < 1.0), "{times:?}");
        }
    }

    #[test]
    fn a_leader_writes_in_bursts_at_the_rate_of_the_scenario() {
        let writes = writes_of("config", &["phases.measure=30s"]);
        assert_eq!(writes.len(), 60);
        assert!(writes.iter().all(|(at, _)| at.as_secs() % 5 == 0));
        assert!(writes.iter().all(|(_, writer)| *writer == writes[0].1));
        assert_eq!(writes_of("config", &["phases.measure=7s"]).len(), 14);
    }

    #[test]
    fn seed_selects_which_nodes_write() {
        let writers = |seed: &str| -> BTreeSet<NodeId> {
            writes_of("services", &["workload.writers=10%", seed])
                .into_iter()
                .map(|(_, writer)| writer)
                .collect()
        };
        assert_eq!([writers("seed=1").len(), writers("seed=2").len()], [10, 10]);
        assert_ne!(writers("seed=1"), writers("seed=2"));
    }

    #[test]
    fn a_later_start_shifts_all_actions_by_the_same_time() {
        let late = Duration::from_secs(3);
        let moved: Vec<_> = steps(Time::ZERO).into_iter().map(|(at, step)| (at + late, step)).collect();
        assert_eq!(moved, steps(Time::ZERO + late));
    }

    #[test]
    fn steps_are_not_popped_before_they_are_due() {
        let scenario = scenario();
        let mut schedule = Schedule::new(&scenario, scenario.plan(), Time::ZERO);
        let mut values = WrittenValues::new(&scenario);
        let first = schedule.next_at().expect("there are writes");
        assert_eq!(schedule.pop(Time(first.0 - 1), &mut values), None);
        assert!(schedule.pop(first, &mut values).is_some_and(|(at, _)| at == first));
    }
}
