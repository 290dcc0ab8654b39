//! `workload.trace`: nodes that join and leave at recorded times.

use std::{collections::BTreeMap, time::Duration};

use humantime::{format_duration, parse_duration};
use rand::RngExt;
use rumormill_protocol::{NodeId, Random};
use toml::Value;

use crate::{FaultPlan, Scenario, ScenarioError, limits::JOINING_NODES_MAX, table::TextFile};

/// The key that names the file.
pub(crate) const KEY: &str = "workload.trace";

/// The units that the first cell can name. Without one, numbers are seconds.
const UNITS: [&str; 3] = ["us", "ms", "s"];

/// A node that joins or leaves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChurnEvent {
    /// Time since the start of the measured phase.
    pub at: Duration,
    /// Name of the node in the trace.
    pub node: String,
    /// Whether the node joins. Otherwise it leaves.
    pub joins: bool,
}

/// Reads a trace, and puts it in the order of time.
pub(crate) fn read(file: TextFile<'_>) -> Result<Vec<ChurnEvent>, ScenarioError> {
    let mut moves = Vec::new();
    let mut unit = "s";
    for (index, row) in file.rows().iter().enumerate() {
        let [at, node, event, ..] = &row[..] else {
            return Err(file.error(&row[0], "the row must have a time, a node, and \"joins\" or \"leaves\""));
        };
        let joins = match event.text.to_lowercase().as_str() {
            "join" | "joins" => true,
            "leave" | "leaves" => false,
            // The first row can have titles.
            _ if index == 0 => {
                let words = at.text.split(|letter: char| !letter.is_alphanumeric());
                unit = words
                    .filter_map(|word| UNITS.into_iter().find(|unit| *unit == word))
                    .next_back()
                    .unwrap_or("s");
                continue;
            }
            _ => {
                let problem = format!("the event is {:?}, but must be \"joins\" or \"leaves\"", event.text);
                return Err(file.error(event, problem));
            }
        };
        let text =
            if at.text.parse::<f64>().is_ok() { format!("{}{unit}", at.text) } else { at.text.clone() };
        let at = parse_duration(&text).map_err(|_| {
            file.error(
                at,
                format!("the time is {:?}, but must be a number or a duration such as 1m 30s", at.text),
            )
        })?;
        moves.push(ChurnEvent { at, node: node.text.clone(), joins });
    }
    moves.sort_by_key(|step| step.at);
    Ok(moves)
}

/// Reads the value of a key that [`to_toml_value`] wrote.
pub(crate) fn read_key(value: Option<&Value>) -> Vec<ChurnEvent> {
    let text = value.and_then(Value::as_str).unwrap_or_default();
    read(TextFile { name: KEY, text }).unwrap_or_default()
}

/// The trace in the format of a scenario file.
pub(crate) fn to_toml_value(trace: &[ChurnEvent]) -> Value {
    let mut text = "time,node,event\n".to_owned();
    for ChurnEvent { at, node, joins } in trace {
        let event = if *joins { "joins" } else { "leaves" };
        text += &format!("{},\"{}\",{event}\n", format_duration(*at), node.replace('"', "\"\""));
    }
    text.into()
}

impl FaultPlan {
    /// Plans the joins and leaves of a trace. `staying` are the nodes of the boot that may leave.
    pub(crate) fn follow(
        &mut self,
        scenario: &Scenario,
        mut staying: Vec<NodeId>,
        random: &mut Random,
    ) -> Result<(), ScenarioError> {
        let conflict = |problem: String, fix: &str| Err(ScenarioError::conflict(KEY, problem, fix));
        if scenario.trace.len() as f64 > JOINING_NODES_MAX {
            let problem = format!(
                "has {} joins and leaves, over the limit of {JOINING_NODES_MAX}",
                scenario.trace.len()
            );
            return conflict(problem, "shorten it");
        }
        // The nodes of the trace. `None` stands for a node that has left.
        let mut nodes = BTreeMap::<&str, Option<NodeId>>::new();
        for ChurnEvent { at, node: name, joins } in &scenario.trace {
            let shown = format_duration(*at);
            if *at >= scenario.phases.measure {
                let measure = format_duration(scenario.phases.measure);
                return conflict(
                    format!("ends at {shown}, but phases.measure is {measure}"),
                    "make the phase longer",
                );
            }
            let known = nodes.get(name.as_str()).copied();
            match (joins, known) {
                (true, Some(Some(_))) => {
                    return conflict(
                        format!("makes {name} join at {shown}, but it is up"),
                        "let it leave before",
                    );
                }
                (false, Some(None)) => {
                    return conflict(
                        format!("makes {name} leave at {shown}, but it is not up"),
                        "let it join before",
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
                    if staying.is_empty() {
                        let problem =
                            format!("makes {name} leave at {shown}, but no node is left that may leave");
                        return conflict(problem, "raise cluster.nodes");
                    }
                    let position = staying.iter().position(|node| name.parse() == Ok(node.0));
                    let place = position.unwrap_or_else(|| random.random_range(0..staying.len()));
                    self.leaves.push((*at, staying.swap_remove(place)));
                    nodes.insert(name, None);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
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
            "a second life is a new node"
        );
        assert_eq!((*nodes, leaves.len()), (22, 3));
        assert_eq!([ms(&leaves[0]), ms(&leaves[2])], [(2_000, 17), (9_000, 20)]);
        let resident = leaves[1].1;
        assert!(resident.0 < 20 && resident.0 != 17 && !seeds.contains(&resident));
        let mut again = testing::builder();
        again.overlay(&scenario.to_toml()).expect("printed by to_toml");
        assert_eq!(again.finish(), Ok(scenario));
    }

    #[test]
    fn traces_that_contradict_themselves_are_refused() {
        for (trace, settings, expected) in [
            ("1,a\n", &[][..], "workload.trace, line 1, column 1: the row must have a time, a node, and"),
            (
                "t,n,e\n1,a,dies\n",
                &[],
                "workload.trace, line 2, column 3: the event is \"dies\", but must be",
            ),
            ("soon,a,joins\n", &[], "workload.trace, line 1, column 1: the time is \"soon\", but must be"),
            ("1,a,joins\n2,a,joins\n", &[], "workload.trace makes a join at 2s, but it is up: "),
            ("1,a,leaves\n2,a,leaves\n", &[], "workload.trace makes a leave at 2s, but it is not up: "),
            ("31,a,joins\n", &[], "workload.trace ends at 31s, but phases.measure is 30s: "),
            (
                "1,a,leaves\n2,b,leaves\n",
                &["cluster.nodes=4"],
                "workload.trace makes b leave at 2s, but no node is left",
            ),
            (
                "1,a,joins\n",
                &["workload.joins_per_second=1"],
                "workload.joins_per_second is 1, but workload.trace has all",
            ),
        ] {
            let error = scenario(trace, settings).expect_err(trace).to_string();
            assert!(error.starts_with(expected), "{trace}: {error}");
        }
    }
}
