use std::{collections::BTreeSet, time::Duration};

use rumormill_metrics::FaultReport;
use rumormill_protocol::{NodeId, NodeSet, Time};

use super::{lives::Lives, micros, turnover::Turnover};
use rumormill_scenario::{FaultKind, PlannedFault};

/// How long nodes count as unhealthy after a fault. They need time to correct their view.
const RECOVERY_TIME: Duration = Duration::from_secs(1);

/// Largest shares of wrong views of live nodes for [`FaultReport::healed_95_us`] and [`FaultReport::healed_99_us`].
const MOSTLY_RIGHT: [f64; 2] = [0.05, 0.01];

/// Shares of the separated pairs for [`FaultReport::noticed_50_us`], `noticed_99_us` and `noticed_us`.
const NOTICED: [f64; 3] = [0.5, 0.99, 1.0];

/// Tracks each fault until the cluster has recovered from it. Faults are numbered by their index in the
/// plan.
#[derive(Debug)]
pub(super) struct Faults {
    all: Vec<Watched>,
    /// Indexes of faults that have ended, but whose effects remain.
    healing: Vec<usize>,
    /// How long after its end a fault can still cause new false alarms.
    pub(super) late_alarms: Duration,
    /// Whether there are false alarms about live nodes, and whether live nodes are considered dead.
    has_alarms: bool,
    has_false_deaths: bool,
    /// The time since which the share of wrong views is at most that of [`MOSTLY_RIGHT`].
    mostly_right: [Option<Time>; 2],
}

#[derive(Debug)]
struct Watched {
    planned: PlannedFault,
    began: Option<Time>,
    ended: Option<Time>,
    healed: Option<Time>,
    /// [`Faults::mostly_right`] at the time when the fault had healed.
    mostly_healed: [Option<Time>; 2],
    /// False deaths between nodes that this partition separates.
    deaths_across: u64,
    /// The nodes of this partition that others have declared dead.
    declared_dead: BTreeSet<NodeId>,
    /// The number of its nodes that were live when it began.
    live: usize,
    /// The times at which these deaths reached the shares of [`NOTICED`].
    noticed: [Option<Time>; 3],
    /// The last time after its end, before it healed, at which a live node was considered dead.
    last_false_death: Option<Time>,
    /// Restarted and new nodes that others must know again before the fault has healed. The last one is checked
    /// first.
    awaited: Vec<NodeId>,
}

impl Faults {
    pub(super) fn new(faults: Vec<PlannedFault>) -> Self {
        let mut all = Vec::with_capacity(faults.len());
        for planned in faults {
            all.push(Watched {
                planned,
                began: None,
                ended: None,
                healed: None,
                mostly_healed: [None; 2],
                live: 0,
                deaths_across: 0,
                declared_dead: BTreeSet::new(),
                noticed: [None; 3],
                last_false_death: None,
                awaited: Vec::new(),
            });
        }
        Self {
            all,
            healing: Vec::new(),
            late_alarms: Duration::ZERO,
            has_alarms: false,
            has_false_deaths: false,
            mostly_right: [None; 2],
        }
    }

    pub(super) fn begin(&mut self, fault: usize, at: Time, lives: &Lives) -> &PlannedFault {
        let begun = &mut self.all[fault];
        begun.began = Some(at);
        begun.live = begun.planned.nodes.iter().filter(|node| lives.is_up(**node, at)).count();
        // A join storm ends when it begins. Only its effects must heal.
        if begun.planned.kind == FaultKind::JoinStorm {
            begun.awaited.clone_from(&begun.planned.nodes);
            self.healing.push(fault);
        }
        &self.all[fault].planned
    }

    pub(super) fn end(&mut self, fault: usize, at: Time) -> &PlannedFault {
        self.all[fault].ended = Some(at);
        self.healing.push(fault);
        &self.all[fault].planned
    }

    /// These nodes restarted or joined before the end of a fault, and some node does not know it yet.
    pub(super) fn await_nodes(&mut self, fault: usize, nodes: Vec<NodeId>) {
        self.all[fault].awaited = nodes;
    }

    /// Checks for recovered faults after an event. `suspicions` and `deaths` are the numbers of false alarms about live nodes.
    pub(super) fn observe(
        &mut self,
        at: Time,
        [suspicions, deaths]: [u64; 2],
        lives: &Lives,
        turnover: &Turnover,
    ) {
        let wrong = suspicions + deaths;
        let pairs = (lives.count_up() * lives.count_up().saturating_sub(1)) as f64;
        for (since, share) in self.mostly_right.iter_mut().zip(MOSTLY_RIGHT) {
            *since = (wrong as f64 <= share * pairs).then(|| since.unwrap_or(at));
        }
        let had_alarms = std::mem::replace(&mut self.has_alarms, wrong > 0);
        if wrong > 0 && !had_alarms {
            self.relapse(at);
        }
        let had_false_deaths = std::mem::replace(&mut self.has_false_deaths, deaths > 0);
        if had_false_deaths || deaths > 0 {
            for &fault in &self.healing {
                self.all[fault].last_false_death = Some(at);
            }
        }
        if wrong > 0 {
            return;
        }
        let (all, mostly_right) = (&mut self.all, self.mostly_right);
        self.healing.retain(|&fault| {
            let fault = &mut all[fault];
            while let Some(&node) = fault.awaited.last()
                && is_integrated(fault.planned.kind, node, lives, turnover)
            {
                fault.awaited.pop();
            }
            let healed = fault.awaited.is_empty();
            if healed {
                fault.healed = Some(at);
                fault.mostly_healed = mostly_right;
            }
            !healed
        });
    }

    /// An observer declares a live member dead, while `up` nodes are live.
    pub(super) fn declared(&mut self, at: Time, [observer, member]: [NodeId; 2], up: usize) {
        for fault in &mut self.all {
            let planned = &fault.planned;
            let is_under_way = fault.began.is_some() && fault.ended.is_none();
            let divides_all = planned.kind == FaultKind::Partition && planned.apart.is_none();
            if !is_under_way || !divides_all || !planned.separates(observer, member) {
                continue;
            }
            fault.deaths_across += 1;
            if planned.nodes.binary_search(&member).is_ok() {
                fault.declared_dead.insert(member);
            }
            let pairs = (2 * fault.live * up.saturating_sub(fault.live)) as f64;
            for (noticed, share) in fault.noticed.iter_mut().zip(NOTICED) {
                if noticed.is_none() && fault.deaths_across as f64 >= share * pairs {
                    *noticed = Some(at);
                }
            }
        }
    }

    /// False alarms begin. Faults that ended shortly before have not healed yet.
    fn relapse(&mut self, at: Time) {
        for (number, fault) in self.all.iter_mut().enumerate() {
            if fault.can_alarm(at, self.late_alarms) && fault.healed.take().is_some() {
                self.healing.push(number);
            }
        }
    }

    /// Whether a fault that has ended can still cause new false alarms.
    pub(super) fn can_alarm(&self, at: Time) -> bool {
        self.all.iter().any(|fault| fault.can_alarm(at, self.late_alarms))
    }

    /// Whether a fault disturbs `node` in the view of `observer` without stopping it, or did so less than
    /// [`RECOVERY_TIME`] ago.
    pub(super) fn disturb(&self, node: NodeId, observer: NodeId, at: Time) -> bool {
        self.all.iter().any(|fault| {
            let under_way = fault.began.is_some_and(|began| at >= began)
                && fault.ended.is_none_or(|ended| at < ended + RECOVERY_TIME);
            under_way
                && fault.disturbs()
                && fault.planned.hits(node, observer)
                && fault.began.is_some_and(|began| fault.planned.disturbs(node, at - began, RECOVERY_TIME))
        })
    }

    /// Whether a fault of the scenario ever hits this node. A join storm does not count. A fault between two groups hits a node
    /// only if `observer` is in the other group.
    pub(super) fn hit(&self, node: NodeId, observer: NodeId) -> bool {
        let mut planned = self.all.iter().map(|fault| &fault.planned);
        planned.any(|fault| match fault.apart {
            _ if fault.kind == FaultKind::JoinStorm => false,
            Some(_) => fault.hits(node, observer),
            None => fault.nodes.binary_search(&node).is_ok(),
        })
    }

    /// The latest fault that nodes survive, such as a partition or a pause. `None` if there was none so far.
    pub(super) fn latest_outage(&self) -> Option<usize> {
        let outages = self.all.iter().enumerate().filter(|(_, fault)| fault.disturbs());
        let (_, latest) = outages.filter_map(|(index, fault)| Some((fault.began?, index))).max()?;
        Some(latest)
    }

    /// The number of faults so far that nodes survive.
    pub(super) fn outages(&self) -> usize {
        self.all.iter().filter(|fault| fault.disturbs() && fault.began.is_some()).count()
    }

    /// All nodes that a fault of the scenario ever hits.
    pub(super) fn all_hit(&self) -> NodeSet {
        self.all.iter().flat_map(|fault| fault.planned.nodes.iter().copied()).collect()
    }

    /// Whether a partition separates two nodes at this moment. Nodes with different keys count as connected, because users change
    /// keys on purpose, and expect no false deaths.
    pub(super) fn separate_now(&self, one: NodeId, other: NodeId) -> bool {
        let under_way = self.all.iter().filter(|fault| fault.began.is_some() && fault.ended.is_none());
        let mut partitions = under_way.filter(|fault| fault.planned.kind == FaultKind::Partition);
        partitions.any(|fault| fault.planned.separates(one, other))
    }

    /// Whether all temporary faults that began have ended and healed.
    pub(super) fn settled(&self) -> bool {
        self.all.iter().all(|fault| {
            let heals = fault.planned.lasts.is_some() || fault.planned.kind == FaultKind::JoinStorm;
            fault.healed.is_some() || fault.began.is_none() || !heals
        })
    }

    /// Reports all faults that began. The measured phase began at `start`. `agreed` takes a time, and returns
    /// the time at which all nodes had the writes scheduled before it.
    pub(super) fn reports(&self, start: Time, agreed: impl Fn(Time) -> Option<Time>) -> Vec<FaultReport> {
        let mut reports = Vec::new();
        for fault in &self.all {
            let Some(began) = fault.began else { continue };
            // The nodes get a new key one after the other. The cluster recovers after the last one.
            let goes_on = fault.planned.kind == FaultKind::Rekey
                && self.all.iter().any(|next| {
                    next.planned.kind == FaultKind::Rekey && Some(next.planned.at) == fault.planned.end()
                });
            let ended = fault.ended.filter(|_| !goes_on);
            let [noticed_50_us, noticed_99_us, noticed_us] =
                fault.noticed.map(|at| at.map(|at| micros(at - began)));
            let mostly_healed = if fault.healed.is_some() { fault.mostly_healed } else { self.mostly_right };
            let [healed_95_us, healed_99_us] = mostly_healed.map(|since| {
                let ended = ended.filter(|_| fault.disturbs())?;
                Some(micros(since?.max(ended) - ended))
            });
            let healed = fault.over().filter(|_| !goes_on).zip(fault.healed);
            let healed_us = healed.map(|(over, healed)| micros(healed - over));
            let no_false_death_us = match fault.disturbs() {
                true => ended
                    .filter(|_| !self.has_false_deaths)
                    .map(|ended| fault.last_false_death.map_or(0, |last| micros(last - ended))),
                // A restarted node counts as dead until the others know its new generation.
                false => healed_us,
            };
            reports.push(FaultReport {
                kind: fault.planned.kind,
                nodes: fault.planned.nodes.len() as u64,
                at_us: micros_after(began, start),
                until_us: ended.map(|ended| micros_after(ended, start)),
                lasts_us: fault.planned.lasts.map(micros),
                declared_dead: fault.declared_dead.len() as u64,
                noticed_50_us,
                noticed_99_us,
                noticed_us,
                healed_95_us,
                healed_99_us,
                no_false_death_us,
                healed_us,
                agreed_us: ended.and_then(|ended| Some(micros(agreed(ended)?.max(ended) - ended))),
            });
        }
        reports
    }
}

/// The time from `start` to `at`. Negative if `at` is earlier.
fn micros_after(at: Time, start: Time) -> i64 {
    micros(at - start) as i64 - micros(start - at) as i64
}

/// Whether others know a restarted or new node, or it has gone down again.
fn is_integrated(fault: FaultKind, node: NodeId, lives: &Lives, turnover: &Turnover) -> bool {
    match fault {
        FaultKind::JoinStorm => turnover.is_integrated(node, lives),
        _ => !lives.is_up_at_end(node) || lives.is_known_again(node),
    }
}

impl Watched {
    /// Whether the fault disturbs its nodes without ending them.
    fn disturbs(&self) -> bool {
        !self.planned.kind.ends_life() && self.planned.kind != FaultKind::JoinStorm
    }

    /// Whether the fault ended less than `late_alarms` ago.
    fn can_alarm(&self, at: Time, late_alarms: Duration) -> bool {
        self.ended.is_some_and(|ended| at < ended + late_alarms)
    }

    /// The time since which the cluster can recover.
    fn over(&self) -> Option<Time> {
        if self.planned.kind == FaultKind::JoinStorm { self.began } else { self.ended }
    }
}
