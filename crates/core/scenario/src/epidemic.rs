//! The scenario of an epidemic. It describes no cluster, so most other keys do not apply.

use rumormill_protocol::{Declared, Range, choices, settings};
use toml::{Table, Value};

use crate::ScenarioError;

/// The key that turns a scenario into an epidemic.
pub(crate) const SPREAD_KEY: &str = "spread";

/// Maximum number of nodes of an epidemic.
pub const NODES_MAX: u32 = 10_000_000;

/// The maximum number of calls per round. More calls would take minutes.
const CALLS_MAX: u64 = 1_000_000_000;

const MILLION: Range = Range::integer(1, 1_000_000);

settings! {
    /// The keys of an epidemic.
    pub struct EpidemicSettings {
        /// Direction in which the rumor spreads.
        spread: Spread = Spread::Push, Spread::RANGE;
        /// Number of other nodes that a node calls at each tick of its clock.
        fanout: u32 = 1, Range::integer(1, NODES_MAX as u64 - 1);
        /// When nodes call others.
        calls: Calls = Calls::Rounds, Calls::RANGE;
        /// When a node stops spreading the rumor.
        stop: Stop = Stop::Never, Stop::RANGE;
        /// Parameter k of the rule `stop`. A higher value means that nodes spread the rumor longer.
        k: u32 = 1, MILLION;
        /// Number of runs, each with a different seed. The default shown is that of an epidemic. A simulated or stepped
        /// cluster with up to 300 nodes and five measured minutes runs three times, and any other cluster once.
        repetitions: u64 = 100, MILLION;
    }
}

choices! {
    /// Direction in which a rumor spreads.
    pub enum Spread {
        /// From the caller to the called node.
        Push = "push",
        /// From the called node to the caller.
        Pull = "pull",
        /// In both directions.
        PushPull = "push-pull",
    }
}

choices! {
    /// When nodes call others. Times are in rounds, which are the periods of a node's clock.
    pub enum Calls {
        /// All nodes call at the same time. A node that learns the rumor spreads it from the next round on.
        Rounds = "rounds",
        /// Each node calls at the events of its own Poisson process, once per period on average.
        Poisson = "poisson",
        /// Each node calls once per period, at a random phase, as a timer does.
        Periodic = "periodic",
    }
}

choices! {
    /// When a node stops spreading the rumor. These are the variants of rumor mongering (Demers et al. 1987,
    /// section 1.4).
    ///
    /// A cycle is one round, or the time between two ticks of a node's own clock. At its end, the node checks
    /// the copies that it sent. A copy is useful if the receiver did not know the rumor at the beginning of
    /// the round. If nodes have own clocks, the time of sending counts instead. Cycles without any copy count
    /// only for the blind rules.
    pub enum Stop {
        /// Never. The epidemic ends when all nodes know the rumor.
        Never = "never",
        /// After k cycles without a useful copy. A useful cycle resets the count.
        FeedbackCounter = "feedback-counter",
        /// With probability 1/k after each cycle without a useful copy.
        FeedbackCoin = "feedback-coin",
        /// After k cycles.
        BlindCounter = "blind-counter",
        /// With probability 1/k after each cycle.
        BlindCoin = "blind-coin",
    }
}

impl Stop {
    /// Whether the rule depends on the usefulness of sent copies.
    #[inline]
    pub const fn is_feedback(self) -> bool {
        matches!(self, Self::FeedbackCounter | Self::FeedbackCoin)
    }

    /// Whether the rule counts cycles. Otherwise it is random.
    #[inline]
    pub const fn is_counter(self) -> bool {
        matches!(self, Self::FeedbackCounter | Self::BlindCounter)
    }
}

/// Rejects keys that belong to the other kind of scenario.
pub(crate) fn reject_foreign(explicit: &Table) -> Result<(), ScenarioError> {
    let mut epidemic_keys = EpidemicSettings::SETTINGS.iter().map(|setting| setting.name);
    if !explicit.contains_key(SPREAD_KEY) {
        return match epidemic_keys.find(|key| explicit.contains_key(*key)) {
            Some(key) => Err(ScenarioError::conflict(
                key,
                "belongs to an epidemic, but this scenario is a cluster".to_owned(),
                "set spread as well, or leave it out (the fanout of a cluster is node.fanout)",
            )),
            None => Ok(()),
        };
    }
    match first_cluster_key("", explicit) {
        Some(key) => Err(ScenarioError::conflict(
            &key,
            "does not apply to an epidemic, and spread makes this scenario one".to_owned(),
            "leave it out, or leave out spread",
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

/// Checks whether the keys of an epidemic fit together.
pub(crate) fn check(epidemic: &EpidemicSettings, nodes: usize) -> Result<(), ScenarioError> {
    let fanout = epidemic.fanout;
    if fanout as usize >= nodes {
        let problem = format!("is {fanout}, but a node has only {} others to call", nodes - 1);
        return Err(ScenarioError::conflict("fanout", problem, "lower it, or raise cluster.nodes"));
    }
    let calls = nodes as u64 * u64::from(fanout);
    if calls > CALLS_MAX {
        let problem =
            format!("is {fanout}, which gives {calls} calls per round, over the limit of {CALLS_MAX}");
        return Err(ScenarioError::conflict("fanout", problem, "lower it or cluster.nodes"));
    }
    if epidemic.stop == Stop::Never && epidemic.k != 1 {
        let problem = format!("is {}, but has no effect with stop = \"never\"", epidemic.k);
        return Err(ScenarioError::conflict("k", problem, "set stop to another rule, or leave it out"));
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
        assert_eq!((epidemic.spread, epidemic.stop, epidemic.fanout), (Spread::Push, Stop::Never, 1));
        let other = testing::preset("crash").finish().expect("a valid preset");
        assert_eq!(other.epidemic, None);
        assert!(!other.to_toml().contains("spread"));
    }

    #[test]
    fn an_epidemic_reads_back_unchanged_and_prints_only_its_keys() {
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
        assert!(!text.contains("[node]") && text.contains("repetitions = 100"), "{text}");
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
            calls: Calls::Rounds,
            stop: Stop::Never,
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
            let sentence = preset(settings).expect_err("a contradiction").to_string();
            assert!(sentence.starts_with(&format!("{key} ")), "{settings:?}: {sentence}");
            assert!(!sentence.contains('\n'));
        }
    }

    #[test]
    fn keys_of_an_epidemic_are_rejected_for_clusters() {
        for setting in ["fanout=4", "stop=never", "k=3"] {
            let mut builder = testing::preset("idle");
            builder.set(setting).expect("a valid key");
            let sentence = builder.finish().expect_err("no epidemic").to_string();
            assert!(sentence.contains("belongs to an epidemic"), "{sentence}");
        }
        let mut builder = testing::preset("idle");
        builder.set("cluster.nodes=1000001").expect("allowed for an epidemic");
        assert!(builder.finish().is_err());
    }
}
