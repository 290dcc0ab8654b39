//! Settings for the abstract epidemic model, in which one rumor spreads through a population.
//!
//! There is no protocol or network, so most other scenario keys don't apply.

use rumormill_protocol::{DeclaredSettings, Range, choices, settings};
use toml::{Table, Value};

use crate::ScenarioError;

/// The key that turns a scenario into an epidemic.
pub(crate) const SPREAD_KEY: &str = "spread";

/// Maximum population of an epidemic.
pub const NODES_MAX: u32 = 10_000_000;

/// Maximum calls per round. Any more would take minutes to simulate.
const CALLS_MAX: u64 = 1_000_000_000;

const MILLION: Range = Range::integer(1, 1_000_000);

settings! {
    /// Parameters of the epidemic model.
    pub struct EpidemicSettings {
        /// Direction in which the rumor spreads.
        spread: Spread = Spread::Push, Spread::RANGE;
        /// Number of peers that a node calls per round.
        fanout: u32 = 1, Range::integer(1, NODES_MAX as u64 - 1);
        /// How calls are scheduled.
        calls: CallSchedule = CallSchedule::Rounds, CallSchedule::RANGE;
        /// When a node stops spreading the rumor.
        stop: StopRule = StopRule::Never, StopRule::RANGE;
        /// Parameter k of the `stop` rule. Higher values keep nodes spreading the rumor for longer.
        k: u32 = 1, MILLION;
        /// Number of runs, each with a different seed. The default shown applies to epidemics. Simulated and
        /// stepped clusters default to three runs if they have at most 300 nodes and measure for at most five
        /// minutes. Other clusters run once.
        repetitions: u64 = 100, MILLION;
    }
}

choices! {
    /// Direction in which a rumor spreads.
    pub enum Spread {
        /// From caller to callee.
        Push = "push",
        /// From callee to caller.
        Pull = "pull",
        /// In both directions.
        PushPull = "push-pull",
    }
}

choices! {
    /// How calls are scheduled. Time is measured in rounds, each one period of a node's clock.
    pub enum CallSchedule {
        /// Synchronous rounds. A newly informed node starts spreading the rumor in the next round.
        Rounds = "rounds",
        /// Each node follows an independent Poisson process, averaging one call per period.
        Poisson = "poisson",
        /// Each node calls once per period, on a timer with a random phase.
        Periodic = "periodic",
    }
}

choices! {
    /// When a node stops spreading the rumor. These are the variants of rumor mongering (Demers et al. 1987,
    /// section 1.4).
    ///
    /// A cycle is one synchronous round, or the interval between two ticks of a node's own clock. After each
    /// cycle, the node checks whether it sent a useful copy, meaning one whose receiver was uninformed at the
    /// start of the round (or, with independent clocks, when it was sent). Only the blind rules count cycles
    /// in which nothing was sent.
    pub enum StopRule {
        /// Never. The epidemic ends when all nodes know the rumor.
        Never = "never",
        /// After k consecutive rounds in which it informs no new node.
        FeedbackCounter = "feedback-counter",
        /// With probability 1/k after each round in which it informs no new node.
        FeedbackCoin = "feedback-coin",
        /// After k rounds.
        BlindCounter = "blind-counter",
        /// With probability 1/k after each round.
        BlindCoin = "blind-coin",
    }
}

impl StopRule {
    /// Whether the rule depends on the usefulness of sent copies.
    #[inline]
    pub const fn is_feedback(self) -> bool {
        matches!(self, Self::FeedbackCounter | Self::FeedbackCoin)
    }

    /// Whether the rule counts cycles rather than flipping a coin.
    #[inline]
    pub const fn is_counter(self) -> bool {
        matches!(self, Self::FeedbackCounter | Self::BlindCounter)
    }
}

/// Rejects epidemic keys in a cluster scenario, and vice versa.
pub(crate) fn reject_unsupported_keys(explicit: &Table) -> Result<(), ScenarioError> {
    let mut epidemic_keys = EpidemicSettings::SETTINGS.iter().map(|setting| setting.name);
    if !explicit.contains_key(SPREAD_KEY) {
        return match epidemic_keys.find(|key| explicit.contains_key(*key)) {
            Some(key) => Err(ScenarioError::conflict(
                key,
                "only applies to epidemics, but this scenario is a cluster".to_owned(),
                "remove it, or set `spread` to run an epidemic (for a cluster's fanout, use `node.fanout`)",
            )),
            None => Ok(()),
        };
    }

    match first_cluster_key("", explicit) {
        Some(key) => Err(ScenarioError::conflict(
            &key,
            "does not apply to an epidemic".to_owned(),
            "remove it, or remove `spread` to run a cluster",
        )),
        None => Ok(()),
    }
}

/// The first key that only applies to clusters.
fn first_cluster_key(prefix: &str, table: &Table) -> Option<String> {
    table.iter().find_map(|(name, value)| {
        let path = if prefix.is_empty() { name.clone() } else { format!("{prefix}.{name}") };
        let is_own = ["name", "seed", "on", crate::thresholds::KEY, "cluster.nodes"].contains(&path.as_str())
            || EpidemicSettings::SETTINGS.iter().any(|setting| setting.name == path);
        match value {
            _ if is_own => None,
            Value::Table(inner) => first_cluster_key(&path, inner),
            _ => Some(path),
        }
    })
}

/// Checks the epidemic's settings against each other and the population size.
pub(crate) fn check(epidemic: &EpidemicSettings, nodes: usize) -> Result<(), ScenarioError> {
    let fanout = epidemic.fanout;
    if fanout as usize >= nodes {
        let problem = format!("is {fanout}, but each node has only {} peers", nodes - 1);
        return Err(ScenarioError::conflict("fanout", problem, "lower it, or raise `cluster.nodes`"));
    }

    let calls = nodes as u64 * u64::from(fanout);
    if calls > CALLS_MAX {
        let problem =
            format!("is {fanout}, which results in {calls} calls per round (the maximum is {CALLS_MAX})");
        return Err(ScenarioError::conflict("fanout", problem, "lower `fanout` or `cluster.nodes`"));
    }

    if epidemic.stop == StopRule::Never && epidemic.k != 1 {
        let problem = format!("is {}, but has no effect with `stop = \"never\"`", epidemic.k);
        return Err(ScenarioError::conflict("k", problem, "remove it, or choose another `stop` rule"));
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Scenario, testing};

    fn preset(settings: &[&str]) -> Result<Scenario, ScenarioError> {
        let mut builder = testing::preset("epidemic");
        settings.iter().try_for_each(|setting| builder.set(setting))?;
        builder.finish()
    }

    #[test]
    fn only_the_epidemic_preset_is_an_epidemic() {
        let epidemic = preset(&[]).expect("a valid preset").epidemic.expect("an epidemic");
        assert_eq!((epidemic.spread, epidemic.stop, epidemic.fanout), (Spread::Push, StopRule::Never, 1));
        let other = testing::preset("crash").finish().expect("a valid preset");
        assert_eq!(other.epidemic, None);
        assert!(!other.to_toml().contains("spread"));
    }

    #[test]
    fn an_epidemic_round_trips_and_prints_only_its_keys() {
        let settings = [
            "spread=push-pull",
            "calls=poisson",
            "stop=blind-coin",
            "k=3",
            "fanout=2",
            "cluster.nodes=10000000",
        ];
        let scenario = preset(&settings).expect("a valid epidemic");
        let text = scenario.to_toml();

        let mut builder = testing::builder();
        builder.overlay(&text).expect("printed by to_toml");
        assert_eq!(builder.finish().expect("printed by to_toml"), scenario);
        assert!(!text.contains("[node]"), "{text}");
        assert!(text.contains("repetitions = 100"), "{text}");
    }

    #[test]
    fn the_key_spread_turns_a_scenario_into_an_epidemic() {
        let mut builder = testing::builder();
        builder.overlay("spread = \"pull\"\n[cluster]\nnodes = 50").expect("known keys");
        let scenario = builder.finish().expect("a valid epidemic");

        let expected = EpidemicSettings {
            repetitions: 100,
            spread: Spread::Pull,
            fanout: 1,
            calls: CallSchedule::Rounds,
            stop: StopRule::Never,
            k: 1,
        };
        assert_eq!((scenario.epidemic, scenario.cluster.nodes), (Some(expected), 50));
    }

    #[test]
    fn contradictions_are_reported_with_their_key() {
        for (settings, key) in [
            (&["fanout=10000"][..], "fanout"),
            (&["fanout=0"], "fanout"),
            (&["fanout=1000", "cluster.nodes=2000000"], "fanout"),
            (&["cluster.nodes=10000001"], "cluster.nodes"),
            (&["cluster.nodes=1"], "cluster.nodes"),
            (&["k=0"], "k"),
            (&["k=2"], "k"),
            (&["repetitions=0"], "repetitions"),
            (&["spread=shout"], "spread"),
            (&["calls=sundial"], "calls"),
            (&["stop=soon"], "stop"),
            (&["node.fanout=4"], "node.fanout"),
            // This equals the default, but the user expects an effect.
            (&["node.fanout=3"], "node.fanout"),
            (&["network.loss=0.1"], "network.loss"),
            (&["fault=[{at = \"5s\", kind = \"crash\", nodes = 1}]"], "fault"),
        ] {
            let error = preset(settings).expect_err("an invalid epidemic");
            assert_eq!(crate::location::key(&error).as_deref(), Some(key), "{settings:?}: {error}");
        }
    }

    #[test]
    fn keys_of_an_epidemic_are_rejected_for_clusters() {
        for setting in ["fanout=4", "stop=never", "k=3"] {
            let mut builder = testing::preset("idle");
            builder.set(setting).expect("a valid key");
            let error = builder.finish().expect_err("not an epidemic");
            assert_eq!(Some(testing::conflict_key(&error)), setting.split('=').next());
        }

        let mut builder = testing::preset("idle");
        builder.set("cluster.nodes=1000001").expect("allowed for an epidemic");
        assert!(builder.finish().is_err());
    }
}
