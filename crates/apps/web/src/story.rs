use std::time::Duration;

use rumormill_explain::{Subject, TESTS_MAX, chart, explain};
use rumormill_harness::{Error, Progress, Registry};
use rumormill_protocol::NodeId;
use rumormill_scenario::Scenario;
use serde::Serialize;

use crate::outline;

/// The story of a node, for a page.
#[derive(Clone, Debug, Serialize)]
pub struct Told {
    /// The steps, one in each line.
    pub text: String,
    /// The steps as a message diagram, in SVG.
    pub picture: String,
    /// Whether the causes were tested, or there are none.
    pub is_tested: bool,
}

/// Simulates a scenario file again, and tells the worst thing that happened to a node. If nothing went wrong, it tells the life of the
/// node. With `tests`, it also tests the causes, for at most half a minute.
///
/// # Errors
/// If the scenario is not valid or cannot run in a page, or if it has no such node.
pub fn story(
    text: &str,
    node: u32,
    tests: bool,
    registry: &Registry,
    progress: &mut dyn Progress,
) -> Result<Told, String> {
    let scenario = outline::scenario(text, registry)?;
    if node as usize >= scenario.nodes_ever() {
        return Err(format!("the run has no node {node}, only {} nodes", scenario.nodes_ever()));
    }
    tell(scenario, node, tests, registry, progress).map_err(|failure| failure.to_string())
}

fn tell(
    scenario: Scenario,
    node: u32,
    tests: bool,
    registry: &Registry,
    progress: &mut dyn Progress,
) -> Result<Told, Error> {
    let experiment = rumormill_sim::simulated(scenario, registry)?;
    let variant = &experiment.variants[0];
    let (mut story, metrics) =
        explain(variant, &Subject::Node(NodeId(node)), Duration::ZERO, registry, progress)?;
    // The anomalies of a result begin with the worst.
    let mut anomalies = metrics.anomalies.into_iter();
    let worst = anomalies.find(|one| one.is_bad() && [one.node, one.first].contains(&node));
    let is_tested = tests || worst.is_none();
    if let Some(worst) = worst {
        let tests = if tests { TESTS_MAX } else { Duration::ZERO };
        (story, _) = explain(variant, &Subject::Anomaly(worst), tests, registry, progress)?;
    }
    Ok(Told { text: story.to_string(), picture: chart(&story), is_tested })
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
        let told = story(SCENARIO, 3, true, &crate::registry(), &mut Silent).expect("a valid scenario");
        let first = told.text.lines().find(|line| line.contains(" s  ")).expect("a step");
        assert!(first.trim_start().starts_with("2.000 s  n3 "), "{}", told.text);
        assert!(told.text.contains("dead") && told.picture.contains(">n3</text>"), "{}", told.text);
    }

    #[test]
    fn a_node_that_does_not_exist_has_no_story() {
        let problem =
            story(SCENARIO, 5, true, &crate::registry(), &mut Silent).expect_err("nodes 0 to 4 exist");
        assert_eq!(problem, "the run has no node 5, only 5 nodes");
    }
}
