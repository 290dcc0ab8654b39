//! Checks whether this machine has the resources for a cluster of real nodes.

use std::cmp::Ordering;

use rumormill_harness::{Backend, Error, NodeFactory, Registry, Resources};
use rumormill_load::LoadThresholds;
use rumormill_local::{
    Capacity, CapacityRating, Local, PacketCost, ResourceCheck, ResourceEstimate, check_processes,
};
use rumormill_protocol::units;
use rumormill_scenario::{Clock, MatrixPoint};
use serde_json::json;

use crate::{
    backends,
    clock::{self, ClockPolicy},
    exit_code::SUCCESS,
    options::RunOptions,
    terminal::output,
    warm_up,
};

/// The default scenario.
const PRESET: &str = "idle";

const INDENT: &str = "  ";

/// Checks this machine, prints the result, and returns an error if the nodes do not fit.
pub(super) fn check(
    mut options: RunOptions,
    protocols: &[String],
    json: bool,
    registry: &Registry,
) -> Result<u8, Error> {
    if !options.source.is_given() {
        options.source.preset = Some(PRESET.to_owned());
    }

    let capacity = backends::capacity(&options.backend);
    let available = Resources::current();
    let mut builder = options.builder(protocols, registry)?;
    LoadThresholds::parse(&builder.thresholds())?;
    clock::choose(ClockPolicy::PreferStepped, true, &mut builder, &options.backend)?;
    let mut matrix = builder.into_matrix()?;

    let mut checks = Vec::new();
    for point in &mut matrix.points {
        warm_up::resolve(&mut point.scenario);
        let factory = registry.named("protocol", &point.scenario.protocol)?;
        check_processes(capacity.processes, point.scenario.cluster.nodes)?;
        factory.check(&point.scenario, Local::default().name())?;
        checks.push(MachineCheck::new(point, factory, &capacity, &available, PacketCost::current()));
    }

    // In a sweep, report only the most demanding point.
    let hardest = checks.into_iter().max_by(MachineCheck::compare_needs);
    let check = hardest.expect("a matrix has at least one point");
    output::print(&if json { check.json() } else { check.table() })?;

    let insufficient = check.insufficient_resources();
    if insufficient.is_empty() {
        return Ok(SUCCESS);
    }
    let nodes = units::count(check.nodes as u64);
    Err(Error::BadInput(format!(
        "{nodes} nodes don't fit on this machine (insufficient: {})\n\
         hint: reduce `--nodes`, or simulate the cluster with `run --on sim`",
        insufficient.join(", ")
    )))
}

/// The result of the check for one scenario.
struct MachineCheck {
    nodes: usize,
    /// The scenario name, followed by the sweep point if there is one.
    scenario: String,
    clock: Clock,
    cores: f64,
    processes: usize,
    needs: ResourceEstimate,
    rows: Vec<ResourceCheck>,
}

impl MachineCheck {
    fn new(
        point: &MatrixPoint,
        factory: &NodeFactory,
        capacity: &Capacity,
        available: &Resources,
        cost: PacketCost,
    ) -> Self {
        let scenario = &point.scenario;
        let footprint = factory.footprint(scenario);
        let point_name = if point.values.is_empty() { String::new() } else { format!(", {}", point.name()) };

        Self {
            nodes: scenario.cluster.nodes,
            scenario: scenario.name.clone() + &point_name,
            clock: scenario.run.clock,
            cores: available.cores,
            processes: capacity.processes,
            needs: ResourceEstimate::new(scenario, &footprint, capacity.processes, cost),
            rows: capacity.examine(scenario, &footprint, available, cost),
        }
    }

    /// The rating of the scarcest resource.
    fn worst(&self) -> Option<CapacityRating> {
        self.rows.iter().map(|row| row.verdict).max()
    }

    /// Orders by the worst resource, then by memory.
    fn compare_needs(&self, other: &Self) -> Ordering {
        self.worst().cmp(&other.worst()).then(self.needs.memory_bytes.total_cmp(&other.needs.memory_bytes))
    }

    fn insufficient_resources(&self) -> Vec<&'static str> {
        self.rows.iter().filter(|row| !row.verdict.fits()).map(|row| row.resource).collect()
    }

    fn table(&self) -> String {
        let mut lines = vec![["resource", "needed", "available", "verdict"]];
        for row in &self.rows {
            lines.push([row.resource, &row.needed, &row.available, row.verdict.name()]);
        }

        let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
        let resource_width = width(0);
        let needed_width = width(1);
        let available_width = width(2);

        let nodes = units::count(self.nodes as u64);
        let mut text = format!("{nodes} real nodes on this machine, scenario {}\n\n", self.scenario);
        for [resource, needed, available, verdict] in &lines {
            text += &format!(
                "{INDENT}{resource:resource_width$}  {needed:>needed_width$}  \
                 {available:>available_width$}  {verdict}\n"
            );
        }

        let fixes: Vec<_> =
            self.rows.iter().filter_map(|row| Some((row.resource, row.fix.as_ref()?))).collect();
        if !fixes.is_empty() {
            text += "\nSuggested fixes:\n";
        }
        for (resource, fix) in fixes {
            text += &format!("{INDENT}{resource:resource_width$}  {fix}\n");
        }

        let verdict =
            if self.insufficient_resources().is_empty() { "The nodes fit" } else { "The nodes don't fit" };
        text + &format!("\n{verdict}. Estimate: {}.\n", self.needs.estimate(self.cores))
    }

    fn json(&self) -> String {
        let object = json!({
            "nodes": self.nodes,
            "scenario": self.scenario,
            "clock": self.clock,
            "fits": self.insufficient_resources().is_empty(),
            "rows": self.rows,
            "estimate": {
                "descriptors": self.needs.descriptors(self.cores / self.processes as f64),
                "ports": self.needs.ports,
                "memory_bytes": self.needs.memory_bytes.round(),
                "cores": self.needs.cores,
                "until_warm_up_seconds": self.needs.time_until_warm_up(self.cores).as_secs_f64(),
                "seconds": self.needs.duration(self.cores).as_secs_f64(),
            },
        });
        format!("{object:#}\n")
    }
}

#[cfg(test)]
mod tests {
    use rumormill_scenario::RUMORMILL;

    use super::*;
    use crate::options::BackendOptions;

    fn with_descriptors(descriptors: u64) -> MachineCheck {
        let registry = crate::standard_registry();
        let mut builder = registry.builder();
        builder.apply_preset(PRESET).expect("a preset");
        builder.set("cluster.nodes=10000").expect("a valid size");
        let matrix = builder.into_matrix().expect("a valid scenario");

        let available = Resources { descriptors: Some(descriptors), cores: 2.0, ..Resources::default() };
        let factory = registry.named("protocol", RUMORMILL).expect("the default protocol is registered");
        // Makes each packet in an idle cluster cost 60 µs.
        let cost = PacketCost { small_seconds: 60e-6 / 6.0, ..PacketCost::REFERENCE };

        MachineCheck::new(
            &matrix.points[0],
            factory,
            &backends::capacity(&BackendOptions::default()),
            &available,
            cost,
        )
    }

    #[test]
    fn the_table_lists_all_resources_and_a_fix_for_each_missing_one() {
        let check = with_descriptors(1_024);
        assert_eq!(check.insufficient_resources(), ["file descriptors"]);
        assert!(with_descriptors(20_000).insufficient_resources().is_empty());

        let table = check.table();
        for part in ["10,000", "10,080", "1,024", "--nofile=10080:10080", "2.08 GB", "0.930", "31s"] {
            assert!(table.contains(part), "{part} not found in {table}");
        }
        expect_test::expect![[r#"
            10,000 real nodes on this machine, scenario idle

              resource           needed  available  verdict
              file descriptors   10,080      1,024  insufficient
              UDP ports          10,000    unknown  unknown
              IPv6                   no    unknown  unknown
              memory            2.08 GB    unknown  unknown
              swapped out           0 B    unknown  unknown
              cores               0.930          2  fits
              receive buffer    1.05 MB    unknown  unknown
              send buffer       1.05 MB    unknown  unknown
              clock                fast    unknown  unknown

            Suggested fixes:
              file descriptors  sudo prlimit --pid $$ --nofile=10080:10080

            The nodes don't fit. Estimate: 2.08 GB of memory, 0.930 of 2 cores, 31s to boot, and about 1m 16s per variant.
        "#]].assert_eq(&table);
        expect_test::expect![[r#"
            10,000 real nodes on this machine, scenario idle

              resource           needed  available  verdict
              file descriptors   10,080     20,000  fits
              UDP ports          10,000    unknown  unknown
              IPv6                   no    unknown  unknown
              memory            2.08 GB    unknown  unknown
              swapped out           0 B    unknown  unknown
              cores               0.930          2  fits
              receive buffer    1.05 MB    unknown  unknown
              send buffer       1.05 MB    unknown  unknown
              clock                fast    unknown  unknown

            The nodes fit. Estimate: 2.08 GB of memory, 0.930 of 2 cores, 31s to boot, and about 1m 16s per variant.
        "#]].assert_eq(&with_descriptors(20_000).table());
    }

    #[test]
    fn the_json_output_has_the_same_content() {
        let json: serde_json::Value = serde_json::from_str(&with_descriptors(1_024).json()).expect("JSON");
        assert_eq!(json["fits"], false);
        assert_eq!(json["rows"][0]["verdict"], "insufficient");
        assert_eq!(json["estimate"]["descriptors"], 10_080);
    }
}
