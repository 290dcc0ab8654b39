//! The command `doctor`: checks whether this machine can run a number of real nodes.

use std::cmp::Ordering;

use clap::{ArgAction, Args};
use rumormill_harness::{Backend, Error, NodeFactory, Registry, Resources};
use rumormill_local::{Capacity, Grade, Local, Needs, ResourceCheck, check_processes};
use rumormill_protocol::units;
use rumormill_scenario::MatrixCell;
use serde_json::json;

use crate::{
    backends::{self, programs},
    exit_code::DONE,
    options::{
        BackendOptions, PROCESSES_MAX, RunOptions, ScenarioOptions, Source, refuse_epidemic,
        values::count_up_to,
    },
    terminal::output,
};

/// The default scenario.
const PRESET: &str = "idle";

/// Indentation of the table rows and of the advice below them.
const INDENT: &str = "  ";

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill doctor --nodes 10000
  rumormill doctor --nodes 10000 --preset crash --set node.protocol_period=500ms
  rumormill doctor crash.toml --json

The check is for real nodes on this machine (--on local). Exit codes: 0 they fit, 2 they do not.";

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    pub(crate) source: Source,
    /// Number of nodes (cluster.nodes)
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) nodes: Option<String>,
    /// Protocol of the nodes [default: rumormill]
    #[arg(long, value_name = "NAME")]
    pub(crate) protocol: Option<String>,
    /// Starts a few nodes of a program, and says how many fit on this machine: serf, nomad, alertmanager, redis-cluster, chitchat, libp2p-gossipsub, or your own recipe
    #[arg(
        long,
        value_name = "NAME|FILE.toml",
        conflicts_with_all = ["file", "preset", "protocol", "processes", "set"]
    )]
    pub(crate) program: Option<String>,
    /// Number of processes, as for run [default: 1]
    #[arg(long, value_name = "P", value_parser = count_up_to(PROCESSES_MAX))]
    pub(crate) processes: Option<usize>,
    /// Sets a key of the scenario; may be repeated
    #[arg(long, value_name = "KEY=VALUE", action = ArgAction::Append)]
    pub(crate) set: Vec<String>,
    /// Prints the answer as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Checks this machine, prints the result, and returns an error if the nodes do not fit.
pub(crate) fn run(args: DoctorArgs, registry: &Registry) -> Result<u8, Error> {
    let DoctorArgs { mut source, nodes, protocol, program, processes, set, json } = args;
    if let Some(program) = program {
        return match programs::enter_sandbox()? {
            Some(code) => Ok(code),
            None => programs::examine(&program, nodes.as_deref(), json).map(|()| DONE),
        };
    }
    if !source.is_given() {
        source.preset = Some(PRESET.to_owned());
    }
    let options = RunOptions {
        source,
        scenario: ScenarioOptions { nodes, set, ..ScenarioOptions::default() },
        backend: BackendOptions { processes, ..BackendOptions::default() },
        ..RunOptions::default()
    };
    let capacity = backends::capacity(&options.backend);
    let there = Resources::here();
    let series = options.matrix(protocol.as_slice(), registry)?;
    let mut findings = Vec::new();
    for cell in &series.cells {
        refuse_epidemic(&cell.scenario, "doctor")?;
        let factory = registry.named("protocol", &cell.scenario.protocol)?;
        check_processes(capacity.processes, cell.scenario.cluster.nodes)?;
        factory.check(&cell.scenario, Local { force: false }.name())?;
        findings.push(Finding::new(cell, factory, &capacity, &there));
    }
    let hardest = findings.into_iter().max_by(Finding::is_harder);
    let finding = hardest.expect("a series has a cell at least");
    output::print(&if json { finding.json() } else { finding.table() })?;
    let lacking = finding.lacking();
    if lacking.is_empty() {
        return Ok(DONE);
    }
    let nodes = units::count(finding.nodes as u64);
    Err(Error::BadInput(format!("{nodes} nodes need more than this machine has: {}", lacking.join(", "))))
}

/// The result of the check for one scenario.
struct Finding {
    nodes: usize,
    /// The name of the scenario, and the cell of the matrix if there are several.
    scenario: String,
    cores: usize,
    needs: Needs,
    rows: Vec<ResourceCheck>,
}

impl Finding {
    fn new(cell: &MatrixCell, factory: &NodeFactory, capacity: &Capacity, there: &Resources) -> Self {
        let scenario = &cell.scenario;
        let footprint = factory.footprint(scenario);
        let apart = if cell.values.is_empty() { String::new() } else { format!(", {}", cell.name()) };
        Self {
            nodes: scenario.cluster.nodes,
            scenario: scenario.name.clone() + &apart,
            cores: there.cores,
            needs: Needs::new(scenario, &footprint, capacity.processes),
            rows: capacity.examine(scenario, &footprint, there),
        }
    }

    /// The verdict on the scarcest resource.
    fn worst(&self) -> Option<Grade> {
        self.rows.iter().map(|row| row.verdict).max()
    }

    /// Orders by the worst resource, then by memory.
    fn is_harder(&self, than: &Self) -> Ordering {
        self.worst().cmp(&than.worst()).then(self.needs.memory_bytes.total_cmp(&than.needs.memory_bytes))
    }

    fn lacking(&self) -> Vec<&'static str> {
        self.rows.iter().filter(|row| !row.verdict.fits()).map(|row| row.resource).collect()
    }

    fn table(&self) -> String {
        let mut lines = vec![["resource", "needed", "there", "verdict"]];
        for row in &self.rows {
            lines.push([row.resource, &row.needed, &row.there, row.verdict.name()]);
        }
        let [first, second, third] =
            [0, 1, 2].map(|column| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0));
        let nodes = units::count(self.nodes as u64);
        let mut text = format!("{nodes} real nodes on this machine, scenario {}\n\n", self.scenario);
        for [resource, needed, there, verdict] in &lines {
            text += &format!("{INDENT}{resource:first$}  {needed:>second$}  {there:>third$}  {verdict}\n");
        }
        let fixes: Vec<_> =
            self.rows.iter().filter_map(|row| Some((row.resource, row.fix.as_ref()?))).collect();
        if !fixes.is_empty() {
            text += "\nWhat helps\n";
        }
        for (resource, fix) in fixes {
            text += &format!("{INDENT}{resource:first$}  {fix}\n");
        }
        let verdict = if self.lacking().is_empty() { "They fit" } else { "They do not fit" };
        text + &format!("\n{verdict}. By an estimate: {}.\n", self.needs.estimate(self.cores))
    }

    fn json(&self) -> String {
        let object = json!({
            "nodes": self.nodes,
            "scenario": self.scenario,
            "fits": self.lacking().is_empty(),
            "rows": self.rows,
            "estimate": {
                "descriptors": self.needs.descriptors,
                "ports": self.needs.ports,
                "memory_bytes": self.needs.memory_bytes.round(),
                "cores": self.needs.cores,
                "until_warm_up_seconds": self.needs.until_warm_up(self.cores).as_secs_f64(),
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
    use crate::testing::builder;

    fn finding(descriptors: u64) -> Finding {
        let mut builder = builder(PRESET);
        builder.set("cluster.nodes=10000").expect("a valid size");
        let series = builder.series().expect("a valid scenario");
        let there = Resources { descriptors: Some(descriptors), cores: 2, ..Resources::default() };
        let registry = crate::standard_registry();
        let factory = registry.named("protocol", RUMORMILL).expect("our own node");
        Finding::new(&series.cells[0], factory, &backends::capacity(&BackendOptions::default()), &there)
    }

    #[test]
    fn the_table_lists_all_resources_and_a_fix_for_each_missing_one() {
        let table = finding(1_024).table();
        for part in [
            "10,000 real nodes",
            "  file descriptors   10,064      1,024  too little\n",
            "  file descriptors  sudo prlimit --pid $$ --nofile=10064:10064\n",
            "They do not fit. By an estimate: 2.07 GB of memory, 0.930 of 2 cores, 31s until the warm-up",
        ] {
            assert!(table.contains(part), "{table} lacks {part}");
        }
        assert!(finding(20_000).table().contains("They fit."));
    }

    #[test]
    fn the_json_output_has_the_same_content() {
        let json: serde_json::Value = serde_json::from_str(&finding(1_024).json()).expect("JSON");
        assert_eq!(json["fits"], false);
        assert_eq!(json["rows"][0]["verdict"], "lacking");
        assert_eq!(json["estimate"]["descriptors"], 10_064);
    }
}
