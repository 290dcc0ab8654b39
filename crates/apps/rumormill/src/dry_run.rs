//! `--dry-run`: shows what a command would run and what that needs.

use rumormill_coordinator::{Registry, ResourceNeeds, Variant, comparison};
use rumormill_local::cores_with_headroom;
use rumormill_protocol::Error;
use rumormill_report::{
    layout::{Fact, describe_clusters},
    terminal,
};
use rumormill_results::{Conditions, units};
use rumormill_scenario::{Mode, changed_settings};

use crate::{
    backends::fleet::FleetOptions,
    exit_code::SUCCESS,
    terminal::{log, output},
};

const UNKNOWN: &str = "depends on the program; measure a small cluster first";

/// Everything that a command would run.
pub(crate) struct DryRun<'a> {
    /// The variants of all sweep points. Never empty.
    pub(crate) variants: &'a [Variant],
    /// The number of runs, in words.
    pub(crate) runs: String,
}

impl DryRun<'_> {
    /// Prints the plan, and then fails if the command itself would not fit on this machine.
    pub(crate) fn print(&self, fleet: &FleetOptions, registry: &Registry) -> Result<u8, Error> {
        let parts = [self.conditions(registry), self.resources()];
        let mut parts = Vec::from(parts.map(|facts| terminal::facts(output::line_width(), &facts)));
        if let Some(variant) = self.variants.iter().find(|variant| variant.case.mode() == Mode::Hosts) {
            let commands = fleet.fleet(&variant.case.name, false)?.dry_run()?;
            let note = "Add -v to see the commands that launch the agents.\n";
            parts.push(if log::active_filter().is_some() { commands } else { note.to_owned() });
        }
        output::print(&parts.join("\n"))?;

        for warning in comparison::warnings(self.variants) {
            output::print_warning(&warning);
        }
        for variant in self.variants {
            variant.backend.check_capacity(variant)?;
        }
        Ok(SUCCESS)
    }

    fn conditions(&self, registry: &Registry) -> Vec<Fact> {
        let mut clusters = Vec::new();
        let mut names = Vec::new();
        for variant in self.variants {
            let changed = changed_settings(&variant.case, registry.protocols());
            let mut cluster =
                Conditions { agents: variant.needs().agents as u64, ..Conditions::planned(&variant.case) };
            cluster.list_settings(&changed);
            clusters.push(cluster);
            if !names.contains(&variant.name.as_str()) {
                names.push(variant.name.as_str());
            }
        }

        let mut facts = describe_clusters(&clusters.iter().collect::<Vec<_>>());
        facts.push(Fact::new("variants", names.join(", ")));
        facts.push(Fact::new("runs", &self.runs));
        facts
    }

    /// The most that any run needs of each resource. Runs only share the machine if there is room.
    fn resources(&self) -> Vec<Fact> {
        let needs: Vec<_> = self.variants.iter().map(Variant::needs).collect();
        let has_hosts = self.variants.iter().any(|variant| variant.case.mode() == Mode::Hosts);
        let scope = if has_hosts { "per host" } else { "per run" };

        let has_library = self.variants.iter().any(|variant| variant.command().is_some());
        let library = if has_library { ", plus what the library uses" } else { "" };
        let memory = match largest(&needs, |run| run.memory_bytes) {
            Some(bytes) => format!("about {} {scope}{library}", units::bytes(bytes)),
            None => UNKNOWN.to_owned(),
        };

        let is_real_time = self.variants.iter().any(|variant| variant.case.mode().is_real_time());
        let cores = match largest(&needs, |run| run.cores).map(cores_with_headroom).map(units::count) {
            _ if !is_real_time => "any number, because time is virtual".to_owned(),
            Some(cores) => format!("about {cores} {scope}, including headroom"),
            None => UNKNOWN.to_owned(),
        };

        let descriptors = needs.iter().map(|run| run.descriptors).max().unwrap_or(0);
        let ports = needs.iter().map(|run| run.ports).max().unwrap_or(0);
        vec![
            Fact::new("memory", memory),
            Fact::new("descriptors", format!("{} per process", units::count(descriptors))),
            Fact::new("ports", format!("{} {scope}", units::count(ports))),
            Fact::new("cores", cores),
        ]
    }
}

/// The largest amount, or `None` if one of them is unknown.
fn largest(needs: &[ResourceNeeds], amount: fn(&ResourceNeeds) -> Option<f64>) -> Option<f64> {
    needs.iter().try_fold(0.0, |largest, run| Some(amount(run)?.max(largest)))
}
