use std::time::Duration;

use rumormill_harness::{Error, LiveStatus, Phase, Progress, Registry};
use rumormill_metrics::RunResult;
use rumormill_report::{PAGE, exports};
use serde::Serialize;

use crate::{Part, Watch, outline};

/// A run that has ended.
#[derive(Clone, Debug, Serialize)]
pub struct Finished {
    /// The result.
    pub result: RunResult,
    /// The text of `report.html`.
    pub report: String,
}

/// A page that shows a run.
pub trait Page {
    /// Shows the next part of the run. Called about once per second of virtual time.
    fn show(&mut self, part: Part);

    /// Whether the page has closed. The run then ends soon.
    fn is_gone(&self) -> bool {
        false
    }
}

/// Runs a scenario file for a page.
///
/// # Errors
/// If the scenario is not valid or cannot run in a page, or if the page has closed.
pub fn simulate(text: &str, registry: &Registry, page: &mut dyn Page) -> Result<Finished, Error> {
    let scenario = outline::scenario(text, registry)?;
    let mut experiment = rumormill_sim::simulated(scenario, registry)?;
    let watch = Watch::new(registry);
    for variant in &mut experiment.variants {
        watch.follow(variant);
    }
    let mut viewer = Viewer { watch, page };
    let (result, records) = experiment.measure_variants(registry, &mut viewer)?;
    if viewer.interrupted() {
        return Err(Error::Failed("the page has closed".to_owned()));
    }
    viewer.page.show(viewer.watch.rest());
    let json = serde_json::to_string_pretty(&result).map_err(|error| Error::Failed(error.to_string()))?;
    let page = exports(&result, &json, &records).into_iter().find(|file| file.name == PAGE);
    let report = page.map(|file| String::from_utf8_lossy(&file.content).into_owned()).unwrap_or_default();
    Ok(Finished { result, report })
}

/// Shows the changes to the page.
struct Viewer<'a> {
    watch: Watch,
    page: &'a mut dyn Page,
}

impl Progress for Viewer<'_> {
    fn phase(&mut self, phase: Phase, _: Option<Duration>) {
        self.watch.phase(phase);
    }

    fn tick(&mut self, status: &LiveStatus) {
        self.page.show(self.watch.tick(status));
    }

    fn interrupted(&self) -> bool {
        self.page.is_gone()
    }
}

#[cfg(test)]
mod tests {

    use rumormill_harness::Silent;

    use super::*;
    use crate::{PageUpdate, UpdateKind};

    const SCENARIO: &str = r#"
        on = "sim"
        protocol = "memberlist"
        cluster = {nodes = 20}
        phases = {warm_up = "0s", measure = "20s"}
        write = [{at = "1s"}]
        fault = [{at = "2s", kind = "crash", nodes = [7]}]
    "#;

    /// A page that closes after some parts.
    struct Seen {
        changes: Vec<PageUpdate>,
        parts_left: usize,
    }

    impl Page for Seen {
        fn show(&mut self, part: Part) {
            assert!(!self.is_gone(), "the run ends with the page");
            self.changes.extend(part.changes);
            self.parts_left -= 1;
        }

        fn is_gone(&self) -> bool {
            self.parts_left == 0
        }
    }

    fn changes(scenario: &str) -> Vec<PageUpdate> {
        let mut seen = Seen { changes: Vec::new(), parts_left: usize::MAX };
        simulate(scenario, &crate::registry(), &mut seen).expect("a valid scenario");
        seen.changes
    }

    fn updates_with_kind(changes: &[PageUpdate], kind: UpdateKind) -> Vec<PageUpdate> {
        changes.iter().copied().filter(|change| change.kind == kind).collect()
    }

    #[test]
    fn the_page_sees_a_write_and_a_crash_reach_everybody() {
        let seen = changes(SCENARIO);
        assert!(seen.is_sorted_by_key(|change| change.at));
        let began =
            seen.iter().find(|change| change.kind == UpdateKind::Measured).expect("it is measured").at;
        assert_eq!(updates_with_kind(&seen, UpdateKind::Started).len(), 20);
        let writes = updates_with_kind(&seen, UpdateKind::Wrote);
        assert_eq!((writes.len(), writes[0].at - began), (1, 1_000));
        assert_eq!(updates_with_kind(&seen, UpdateKind::Received).len(), 19);
        let crashes = updates_with_kind(&seen, UpdateKind::Stopped);
        assert_eq!((crashes.len(), crashes[0].at - began, crashes[0].node), (1, 2_000, 7));
        let dead = updates_with_kind(&seen, UpdateKind::Dead);
        assert_eq!(dead.last().map(|change| (change.node, change.value)), Some((7, 19)));
    }

    #[test]
    fn a_run_ends_when_its_page_closes() {
        for parts_left in [0, 3] {
            let mut seen = Seen { changes: Vec::new(), parts_left };
            let ended = simulate(SCENARIO, &crate::registry(), &mut seen);
            assert!(ended.is_err() && seen.parts_left == 0);
            assert_eq!(
                updates_with_kind(&seen.changes, UpdateKind::Started).len(),
                if parts_left == 0 { 0 } else { 20 }
            );
        }
    }

    #[test]
    fn a_page_gets_no_simulation_that_needs_too_much_memory() {
        let large = SCENARIO.replace("nodes = 20", "nodes = 300_000").replace("memberlist", "rumormill");
        let problem = outline(&large, &crate::registry()).expect_err("it is too large").to_string();
        assert!(problem.contains("nodes fit; use rumormill run"), "{problem}");
        let menu = SCENARIO.replace("nodes = 20", "nodes = 10_000");
        assert!(outline(&menu, &crate::registry()).is_ok(), "the page offers this number");
    }

    /// The page shows zones side by side, and a line beside the nodes of a cut.
    #[test]
    fn the_outline_has_zones_and_cuts() {
        let cut = SCENARIO.replace("\"crash\", nodes = [7]", "\"partition\", nodes = [7, 9], for = \"3s\"");
        let outline = outline(&format!("topology = \"three-zones\"\n{cut}"), &crate::registry());
        let outline = serde_json::to_value(outline.expect("a valid scenario")).expect("plain data");
        assert_eq!(outline["zones"], serde_json::json!(["a", "b", "c"]));
        assert_eq!(outline["settings"]["topology"], "three-zones");
        assert_eq!(outline["zone_of_nodes"].as_array().map(Vec::len), Some(20));
        let expected = serde_json::json!([{"from_ms": 2000.0, "until_ms": 5000.0, "nodes": [7, 9]}]);
        assert_eq!(outline["cuts"], expected);
    }

    #[test]
    fn a_new_fault_does_not_change_the_past() {
        for protocol in crate::registry().names() {
            let with = SCENARIO.replace("memberlist", protocol);
            let without = with.lines().filter(|line| !line.contains("fault")).collect::<Vec<_>>().join("\n");
            let [with, without] = [with, without].map(|text| {
                let mut seen = changes(&text);
                let crash = updates_with_kind(&seen, UpdateKind::Measured)[0].at + 2_000;
                seen.retain(|change| change.at < crash);
                seen
            });
            assert_eq!(with, without, "{protocol}");
        }
    }

    #[test]
    fn watching_does_not_change_a_run() {
        let registry = crate::registry();
        let mut seen = Seen { changes: Vec::new(), parts_left: usize::MAX };
        let watched = simulate(SCENARIO, &registry, &mut seen);
        let watched = watched.expect("a valid scenario").result;
        let scenario = outline::scenario(SCENARIO, &registry).expect("a valid scenario");
        let experiment = rumormill_sim::simulated(scenario, &registry).expect("a valid experiment");
        let (alone, _) = experiment.measure_variants(&registry, &mut Silent).expect("it runs");
        assert_eq!(watched.variants[0].event_hash, alone.variants[0].event_hash);
    }
}
