use std::time::Duration;

use rumormill_explain::{Subject, TESTS_MAX, chart, explain};
use rumormill_harness::{Error, Progress, Registry};
use rumormill_protocol::NodeId;
use serde::Serialize;

use crate::outline;

/// The story of a node, for a page.
#[derive(Clone, Debug, Serialize)]
pub struct NodeStory {
    /// The steps, one in each line.
    pub text: String,
    /// The steps as a message diagram, in SVG.
    pub diagram: String,
    /// Whether the causes were tested, or there are none.
    pub is_tested: bool,
}

/// Simulates a scenario file again, and explains the worst anomaly of a node. Without an anomaly, it tells the
/// history of the node. With `tests`, it also tests the causes, for at most half a minute.
///
/// # Errors
/// If the scenario is not valid or cannot run in a page, or if it has no such node.
pub fn story(
    text: &str,
    node: u32,
    tests: bool,
    registry: &Registry,
    progress: &mut dyn Progress,
) -> Result<NodeStory, Error> {
    let scenario = outline::scenario(text, registry)?;
    if node as usize >= scenario.nodes_ever() {
        return Err(Error::BadInput(format!(
            "the run has no node {node}, only {} nodes",
            scenario.nodes_ever()
        )));
    }
    let experiment = rumormill_sim::simulated(scenario, registry)?;
    let variant = &experiment.variants[0];
    let (mut story, result) =
        explain(variant, &Subject::Node(NodeId(node)), Duration::ZERO, registry, progress)?;
    // The anomalies of a result begin with the worst.
    let mut anomalies = result.anomalies.into_iter();
    let worst = anomalies.find(|anomaly| anomaly.is_bad() && [anomaly.node, anomaly.first].contains(&node));
    let is_tested = tests || worst.is_none();
    if let Some(worst) = worst {
        let test_budget = if tests { TESTS_MAX } else { Duration::ZERO };
        (story, _) = explain(variant, &Subject::Anomaly(worst), test_budget, registry, progress)?;
    }
    Ok(NodeStory { text: story.to_string(), diagram: chart(&story), is_tested })
}

#[cfg(test)]
mod tests {

    use rumormill_harness::Silent;

    use super::*;

    const SCENARIO: &str = r#"
        on = "sim"
        protocol = "memberlist"
        cluster = {nodes = 5}
        phases = {warm_up = "0s", measure = "20s"}
        fault = [{at = "2s", kind = "crash", nodes = [3]}]
    "#;

    #[test]
    fn the_story_of_a_crashed_node_begins_with_its_crash() {
        let crashed = story(SCENARIO, 3, true, &crate::registry(), &mut Silent).expect("a valid scenario");
        let first = crashed.text.lines().find(|line| line.contains(" s  ")).expect("a step");
        assert!(first.trim_start().starts_with("2.000 s  n3 "), "{}", crashed.text);
        assert!(crashed.text.contains("dead") && crashed.diagram.contains(">n3</text>"), "{}", crashed.text);
    }

    #[test]
    fn a_node_that_does_not_exist_has_no_story() {
        let problem =
            story(SCENARIO, 5, true, &crate::registry(), &mut Silent).expect_err("nodes 0 to 4 exist");
        assert_eq!(problem.to_string(), "the run has no node 5, only 5 nodes");
    }
}
