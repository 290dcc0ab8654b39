//! Replays recorded churn from `workload.trace`.

use std::{collections::BTreeMap, time::Duration};

use humantime::{format_duration, parse_duration};
use rand::RngExt;
use rumormill_protocol::{
    NodeId, Random,
    settings::{Syntax, value_schema},
};
use schemars::Schema;
use toml::Value;

use crate::{FaultPlan, Scenario, ScenarioError, limits::JOINING_NODES_MAX, table::TextFile};

pub(crate) const KEY: &str = "workload.trace";

/// The time units that a header may specify, as in `time (ms)`. The default is seconds.
const UNITS: [(&str, &str); 11] = [
    ("us", "us"),
    // The micro sign, and the Greek letter.
    ("\u{b5}s", "us"),
    ("\u{3bc}s", "us"),
    ("microseconds", "us"),
    ("ms", "ms"),
    ("milliseconds", "ms"),
    ("s", "s"),
    ("sec", "s"),
    ("secs", "s"),
    ("second", "s"),
    ("seconds", "s"),
];

/// The other words that the time column's header may contain. Any further word may be a unit.
const HEADER_WORDS: [&str; 16] = [
    "arrival",
    "at",
    "elapsed",
    "event",
    "in",
    "offset",
    "relative",
    "sim",
    "simulation",
    "since",
    "start",
    "t",
    "time",
    "timestamp",
    "ts",
    "when",
];

/// A join or leave in a churn trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChurnEvent {
    /// Time since the start of the measured phase.
    pub at: Duration,
    /// Name of the node in the trace.
    pub node: String,
    /// `true` for a join, `false` for a leave.
    pub joins: bool,
}

/// Parses a trace and sorts it by time.
pub(crate) fn read(file: TextFile<'_>) -> Result<Vec<ChurnEvent>, ScenarioError> {
    let mut events = Vec::new();
    let mut unit = "s";
    for (index, row) in file.rows().iter().enumerate() {
        let [at, node, event, ..] = &row[..] else {
            return Err(file.error(
                &row[0],
                "too few columns\nhint: expected a time, a node, and \"joins\" or \"leaves\"",
            ));
        };

        let joins = match event.text.to_lowercase().as_str() {
            "join" | "joins" => true,
            "leave" | "leaves" => false,
            // The first row may be a header.
            _ if index == 0 && !at.text.starts_with(|letter: char| letter.is_ascii_digit()) => {
                unit = header_unit(&at.text).ok_or_else(|| {
                    let problem = format!(
                        "unknown time unit in the header {:?}\n\
                         hint: expected \"time (s)\", \"time (ms)\" or \"time (us)\"",
                        at.text
                    );
                    file.error(at, problem)
                })?;
                continue;
            }
            _ => {
                let problem =
                    format!("unknown event {:?}\nhint: expected \"joins\" or \"leaves\"", event.text);
                return Err(file.error(event, problem));
            }
        };

        let text =
            if at.text.parse::<f64>().is_ok() { format!("{}{unit}", at.text) } else { at.text.clone() };
        let at = parse_duration(&text).map_err(|_| {
            file.error(
                at,
                format!(
                    "invalid time {:?}\nhint: expected a number or a duration such as \"1m 30s\"",
                    at.text
                ),
            )
        })?;
        events.push(ChurnEvent { at, node: node.text.clone(), joins });
    }

    events.sort_by_key(|step| step.at);
    Ok(events)
}

/// The unit that a header names, or `None` if it contains a word that we don't know.
fn header_unit(header: &str) -> Option<&'static str> {
    let header = header.to_lowercase();
    let words = header.split(|letter: char| !letter.is_alphanumeric());

    let mut unit = None;
    for word in words.filter(|word| !word.is_empty() && !HEADER_WORDS.contains(word)) {
        let (_, symbol) = UNITS.into_iter().find(|(name, _)| *name == word)?;
        if unit.replace(symbol).is_some_and(|earlier| earlier != symbol) {
            return None;
        }
    }
    Some(unit.unwrap_or("s"))
}

/// The syntax of a trace whose file the builder has inlined.
pub(crate) struct Trace;

impl Syntax for Trace {
    type Parsed = Vec<ChurnEvent>;

    fn read(value: &Value) -> Option<Vec<ChurnEvent>> {
        read(TextFile { name: KEY, text: value.as_str()? }).ok()
    }

    fn write(trace: Vec<ChurnEvent>) -> Value {
        let mut text = "time,node,event\n".to_owned();
        for ChurnEvent { at, node, joins } in trace {
            let event = if joins { "joins" } else { "leaves" };
            text += &format!("{},\"{}\",{event}\n", format_duration(at), node.replace('"', "\"\""));
        }
        text.into()
    }

    fn schema() -> Schema {
        value_schema(&["string"], TextFile::EXPECTED)
    }
}

impl FaultPlan {
    /// Schedules a trace's joins and leaves. `leave_candidates` are the initial nodes that may leave.
    pub(crate) fn replay_trace(
        &mut self,
        scenario: &Scenario,
        mut leave_candidates: Vec<NodeId>,
        random: &mut Random,
    ) -> Result<(), ScenarioError> {
        let conflict = |problem: String, hint: &str| Err(ScenarioError::conflict(KEY, problem, hint));
        if scenario.workload.trace.len() as f64 > JOINING_NODES_MAX {
            let problem =
                format!("has {} events (the maximum is {JOINING_NODES_MAX})", scenario.workload.trace.len());
            return conflict(problem, "use a shorter trace");
        }

        // Maps trace names to node IDs, or to `None` once the node has left.
        let mut nodes = BTreeMap::<&str, Option<NodeId>>::new();
        for ChurnEvent { at, node: name, joins } in &scenario.workload.trace {
            let shown = format_duration(*at);
            if *at >= scenario.phases.measure {
                let measure = format_duration(scenario.phases.measure);
                return conflict(
                    format!("has an event at {shown}, but the measured phase ends after {measure}"),
                    "lengthen `phases.measure`",
                );
            }

            let known = nodes.get(name.as_str()).copied();
            match (joins, known) {
                (true, Some(Some(_))) => {
                    return conflict(
                        format!("has a join for `{name}` at {shown}, but that node is already up"),
                        "remove the join, or add a leave before it",
                    );
                }
                (false, Some(None)) => {
                    return conflict(
                        format!("has a leave for `{name}` at {shown}, but that node has already left"),
                        "remove the leave, or add a join before it",
                    );
                }
                (true, _) => {
                    let node = NodeId(self.nodes as u32);
                    self.nodes += 1;
                    self.joins.push((*at, node));
                    nodes.insert(name, Some(node));
                }
                (false, Some(Some(node))) => {
                    self.leaves.push((*at, node));
                    nodes.insert(name, None);
                }
                // A node whose first event is a leave was up before the trace began.
                (false, None) => {
                    if leave_candidates.is_empty() {
                        let problem =
                            format!("has a leave for `{name}` at {shown}, but no remaining node can leave");
                        return conflict(problem, "raise `cluster.nodes`");
                    }

                    // Use the name as a node ID if possible, and otherwise pick a node at random.
                    let position = leave_candidates.iter().position(|node| name.parse() == Ok(node.0));
                    let index = position.unwrap_or_else(|| random.random_range(0..leave_candidates.len()));
                    self.leaves.push((*at, leave_candidates.swap_remove(index)));
                    nodes.insert(name, None);
                }
            }
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use super::*;
    use crate::testing;

    fn scenario(trace: &str, settings: &[&str]) -> Result<Scenario, ScenarioError> {
        let mut builder = testing::builder();
        builder.set_value(KEY, trace.into())?;
        settings.iter().try_for_each(|setting| builder.set(setting))?;
        builder.finish()
    }

    #[test]
    fn nodes_join_and_leave_at_the_recorded_times() {
        let trace = "time in ms,node,event\n9000,peer 1,leaves\n1500,peer 1,joins\n12s,peer 1,joins\n\
            2000,17,leaves\n3000,x,leaves\n";
        let scenario = scenario(trace, &["cluster.nodes=20"]).expect("a valid trace");

        let ms = |(at, node): &(Duration, NodeId)| (at.as_millis(), node.0);
        let FaultPlan { joins, leaves, seeds, nodes, .. } = &scenario.plan;
        assert_eq!(
            joins.iter().map(ms).collect::<Vec<_>>(),
            [(1_500, 20), (12_000, 21)],
            "a node that rejoins gets a new ID"
        );
        assert_eq!((*nodes, leaves.len()), (22, 3));
        assert_eq!([ms(&leaves[0]), ms(&leaves[2])], [(2_000, 17), (9_000, 20)]);
        let resident = leaves[1].1;
        assert!(resident.0 < 20);
        assert!(resident.0 != 17);
        assert!(!seeds.contains(&resident));

        let mut reloaded = testing::builder();
        reloaded.overlay(&scenario.to_toml()).expect("printed by to_toml");
        assert_eq!(reloaded.finish(), Ok(scenario));
    }

    #[test]
    fn traces_that_contradict_themselves_are_rejected() {
        let cases = [
            ("1,a\n", &[][..]),
            ("t,n,e\n1,a,dies\n", &[]),
            ("1,a,dies\n", &[]),
            ("time (min),node,event\n1,a,joins\n", &[]),
            ("soon,a,joins\n", &[]),
            ("1,a,joins\n2,a,joins\n", &[]),
            ("1,a,leaves\n2,a,leaves\n", &[]),
            ("31,a,joins\n", &[]),
            ("1,a,leaves\n2,b,leaves\n", &["cluster.nodes=4"]),
            ("1,a,joins\n", &["workload.joins_per_second=1"]),
        ];

        let errors = testing::errors(cases, |(trace, settings)| scenario(trace, settings).expect_err(trace));
        expect_file!["snapshots/trace.txt"].assert_eq(&errors);
    }
}
