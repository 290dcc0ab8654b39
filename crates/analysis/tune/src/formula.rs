//! Formulas for the cost and the detection time of memberlist, and for its false deaths. They rank all settings. Simulated runs correct them.

use rand::RngExt;
use rumormill_models::MemberlistSettings;
use rumormill_protocol::generator;
use rumormill_scenario::Scenario;

use crate::{
    choice::{Choice, SUSPICION_MULT_MAX},
    trial::TrialResult,
};

/// If this quantile is at the limit, the 99th percentile of 600 crashes breaks it by chance in 5 % of all cases: more than 6 crashes are slower,
/// and 3.3 are expected (Poisson).
const SAFE_QUANTILE: f64 = 0.9945;

/// Number of random crashes behind the percentiles.
const CRASHES: usize = 10_000;

/// The time in which a refutation reaches the other nodes, in seconds.
const REFUTED_AFTER: f64 = 1.5;

/// The expected metrics of some settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expected {
    /// Bytes per node and second.
    pub(crate) wire: f64,
    /// The time until all nodes know of a crash, in seconds: the 99th percentile, and [`SAFE_QUANTILE`].
    pub(crate) detection: f64,
    pub(crate) detection_max: f64,
    /// Live nodes declared dead, per hour.
    pub(crate) false_deaths: f64,
}

pub(crate) struct Formula {
    nodes: f64,
    loss: f64,
    /// Nodes that stop or are cut off for a while.
    stops: Vec<RecurringStop>,
    /// By `suspicion_mult`: the times until a crashed node is declared dead, in probe intervals and ascending order.
    crashes: Vec<Vec<f64>>,
    /// The settings that were simulated. The last test is the last entry.
    simulated: Vec<Correction>,
    /// The settings that were simulated first. The bytes of all others follow from theirs.
    first: Option<Choice>,
}

/// Simulated settings, and how much their metrics differ from the formulas.
struct Correction {
    choice: Choice,
    measured: TrialResult,
    /// Additional time of detection in seconds: gossip, and nodes that stand still when the news arrives.
    extra_detection_seconds: f64,
    /// Factor for the false deaths.
    more_deaths: f64,
}

/// How long nodes stop or are cut off, and how often.
#[derive(Clone, Copy, Debug)]
struct RecurringStop {
    seconds: f64,
    per_hour: f64,
}

impl Formula {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let nodes = scenario.cluster.nodes;
        let mut stops = Vec::new();
        for fault in &scenario.faults {
            let Some(lasts) = fault.lasts.filter(|_| fault.kind.holds_up() || fault.kind.cuts_off()) else {
                continue;
            };
            let every = if fault.recurs() { fault.settings.every } else { scenario.phases.measure };
            let per_hour = fault.nodes.count(nodes) as f64 * 3_600.0 / every.as_secs_f64();
            stops.push(RecurringStop { seconds: lasts.as_secs_f64(), per_hour });
        }
        let config = scenario.node.read::<MemberlistSettings>();
        let mut crashes = Vec::new();
        for mult in 0..=config.suspicion_mult.max(SUSPICION_MULT_MAX) {
            crashes.push(declared_after(nodes as f64, mult, config.suspicion_max_timeout_mult as f64));
        }
        Self {
            nodes: nodes as f64,
            loss: scenario.network.loss,
            stops,
            crashes,
            simulated: Vec::new(),
            first: None,
        }
    }

    /// Corrects the formulas with simulated metrics of these settings.
    pub(crate) fn correct(&mut self, choice: Choice, measured: TrialResult) {
        self.simulated.retain(|simulated| simulated.choice != choice);
        let all = &self.crashes[choice.suspicion_mult];
        // The 90th percentile depends less on chance than the 99th.
        let slow = all[all.len() * 9 / 10] * choice.probe_interval.as_secs_f64();
        let later = measured.detection(0.9) - slow;
        // The lower end of the confidence interval, because a few deaths can be chance.
        let deaths = measured.false_deaths as f64 - 1.645 * (measured.false_deaths as f64).sqrt();
        let expected_deaths = self.false_deaths(choice, 1.0) * measured.hours();
        let more_deaths = (deaths / expected_deaths.max(1e-9)).max(1.0);
        self.simulated.push(Correction { choice, measured, extra_detection_seconds: later, more_deaths });
        self.first.get_or_insert(choice);
    }

    /// The simulated metrics of these settings.
    pub(crate) fn measured_result(&self, choice: Choice) -> Option<&TrialResult> {
        self.simulated
            .iter()
            .find(|simulated| simulated.choice == choice)
            .map(|simulated| &simulated.measured)
    }

    /// The number of simulated settings.
    pub(crate) const fn tests(&self) -> usize {
        self.simulated.len()
    }

    /// The time in which nearly all crashes are known, in seconds. It needs no simulated settings.
    pub(crate) fn slowest_detection(&self, choice: Choice) -> f64 {
        let all = &self.crashes[choice.suspicion_mult];
        all[(all.len() as f64 * SAFE_QUANTILE) as usize] * choice.probe_interval.as_secs_f64()
    }

    /// The expected metrics of settings. The settings that were simulated last correct those that were not simulated.
    pub(crate) fn expect(&self, choice: Choice) -> Expected {
        let own = self.simulated.iter().find(|simulated| simulated.choice == choice);
        let correction = own.or(self.simulated.last()).expect("the current settings were simulated");
        let mut expected = self.uncorrected(choice);
        expected.wire *= correction.measured.wire() / self.wire(correction.choice);
        expected.detection += correction.extra_detection_seconds;
        expected.detection_max += correction.extra_detection_seconds;
        if let Some(simulated) = own {
            expected.detection_max = expected.detection_max.max(simulated.measured.detection(0.99));
        }
        expected.false_deaths *= correction.more_deaths;
        expected
    }

    /// The metrics of the formulas alone. Only differences between settings are right.
    pub(crate) fn uncorrected(&self, choice: Choice) -> Expected {
        let all = &self.crashes[choice.suspicion_mult];
        let interval = choice.probe_interval.as_secs_f64();
        Expected {
            wire: self.wire(choice),
            detection: all[all.len() * 99 / 100] * interval,
            detection_max: self.slowest_detection(choice),
            false_deaths: self.false_deaths(choice, 1.0),
        }
    }

    /// Bytes per node and second. Probes cost in proportion to their rate. News costs in proportion to the suspicions and to the copies of
    /// each message. The rest does not depend on these settings.
    fn wire(&self, choice: Choice) -> f64 {
        let first = self.simulated.iter().find(|simulated| self.first == Some(simulated.choice));
        let Correction { choice: current, measured, .. } =
            first.expect("the current settings were simulated");
        let probes = measured.probe_wire();
        let news = measured.news_wire();
        let rest = measured.wire() - probes - news;
        let before = self.suspicions(*current, 1.0);
        let after = self.suspicions(choice, 1.0);
        let suspicions = if before > 0.0 { after / before } else { 1.0 };
        let copies = choice.retransmit_mult as f64 / current.retransmit_mult as f64;
        rest + probes * current.probe_interval.div_duration_f64(choice.probe_interval)
            + news * suspicions * copies
    }

    /// The number of live nodes that are suspected per hour, if stops last `harder` times as long. A node that stops for D seconds is suspected
    /// if somebody probes it at least one interval before it goes on.
    fn suspicions(&self, choice: Choice, harder: f64) -> f64 {
        let mut suspicions = 0.0;
        for RecurringStop { seconds, per_hour } in &self.stops {
            let intervals = seconds * harder / choice.probe_interval.as_secs_f64();
            suspicions += per_hour * (1.0 - (1.0 - intervals.max(1.0)).exp());
        }
        suspicions
    }

    /// The number of live nodes that are declared dead per hour, if stops last `harder` times as long and this many times as many packets are
    /// lost.
    pub(crate) fn false_deaths(&self, choice: Choice, harder: f64) -> f64 {
        // Each node sends so many copies of a message to random nodes. So the number of copies that reach a node is a Poisson variable.
        let copies = choice.retransmit_mult as f64 * (self.nodes + 1.0).log10().ceil();
        let misses_refutation = (-copies * (1.0 - (self.loss * harder).min(1.0))).exp();
        let mut deaths = self.suspicions(choice, harder) * self.nodes * misses_refutation;
        let all = &self.crashes[choice.suspicion_mult];
        let interval = choice.probe_interval.as_secs_f64();
        let suspicion = choice.suspicion_mult as f64 * self.nodes.log10().max(1.0) * interval;
        for RecurringStop { seconds, per_hour } in &self.stops {
            let lasts = seconds * harder;
            let refuted = (lasts + REFUTED_AFTER) / interval;
            let too_late = all.partition_point(|declared| *declared < refuted) as f64 / all.len() as f64;
            // A node that stops can miss the refutation of another one. It declares that one dead if the suspicion ends before it goes on.
            let missed = (2.0 * lasts - interval - suspicion).max(0.0);
            let missed = missed - interval * (1.0 - (-missed / interval).exp());
            deaths += per_hour * (too_late + missed * per_hour / 3_600.0);
        }
        deaths
    }
}

/// The times until a crashed node is declared dead, in probe intervals and ascending order.
fn declared_after(nodes: f64, suspicion_mult: usize, longest: f64) -> Vec<f64> {
    let shortest = suspicion_mult as f64 * nodes.log10().max(1.0);
    let wanted = if nodes < suspicion_mult as f64 { 0 } else { suspicion_mult.saturating_sub(2) };
    let mut random = generator(1);
    let mut times = Vec::new();
    for _ in 0..CRASHES {
        // The cluster probes the node once per interval on average, at random times. Each probe fails one interval later.
        let first = 1.0 - (1.0 - random.random::<f64>()).ln();
        let mut confirmed_at = first;
        let mut confirmed = 0;
        loop {
            let progress =
                if wanted == 0 { 1.0 } else { f64::from(confirmed + 1).ln() / (wanted as f64 + 1.0).ln() };
            let timeout = shortest * (longest - progress * (longest - 1.0));
            let dead_at = confirmed_at.max(first + timeout);
            confirmed_at -= (1.0 - random.random::<f64>()).ln();
            if confirmed as usize == wanted || dead_at <= confirmed_at {
                times.push(dead_at);
                break;
            }
            confirmed += 1;
        }
    }
    times.sort_by(f64::total_cmp);
    times
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without confirmations, a suspicion has a fixed length, and the first probe comes after an exponential time.
    #[test]
    fn a_suspicion_without_confirmations_has_an_exact_distribution() {
        let times = declared_after(100.0, 2, 6.0);
        for share in [0.5_f64, 0.9, 0.99] {
            let exact = 1.0 - (1.0 - share).ln() + 2.0 * 2.0;
            let drawn = times[(times.len() as f64 * share) as usize];
            assert!((drawn - exact).abs() < 0.2, "{share}: {drawn}, exactly {exact}");
        }
    }
}
