//! The command `library check`: tries a library that runs as all nodes.

use std::path::Path;

use clap::{Args, Subcommand};
use rumormill_harness::{Error, Registry};
use rumormill_metrics::{Anomaly, AnomalyKind, VariantResult};
use rumormill_protocol::{LIBRARY, Unreported, units};
use rumormill_sweep::files::read_text;

use crate::{
    exit_code::{DONE, LIMIT_BROKEN},
    monitor::Monitor,
    terminal::{interruption, output},
};

#[derive(Debug, Subcommand)]
pub(crate) enum LibraryCommand {
    /// Simulates five nodes with a write, a crash and two restarts, and says what the library does not do yet
    Check(Check),
}

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// Command that starts the library, such as "python3 gossip.py"
    #[arg(value_name = "COMMAND")]
    pub(crate) command: String,
}

/// Shows and returns the command in the table `[library]` of a scenario file. Other problems of the file are reported later.
pub(crate) fn command_in_file(file: &Path) -> Option<String> {
    let table: toml::Table = read_text(file).ok()?.parse().ok()?;
    let command = table.get(LIBRARY)?.get("command")?.as_str()?;
    output::complain(&format!("{} names this command, which runs all nodes: {command}", file.display()));
    Some(command.to_owned())
}

/// The node that is down for 20 s, and the one that is down for 1 s. The others may not notice that this one was down.
const RESTARTED: [u32; 2] = [3, 2];

/// Writes and faults of the test.
const SETTINGS: [&str; 7] = [
    "name=library-check",
    "on=sim",
    "cluster.nodes=5",
    "phases.measure=3m",
    "phases.cool_down=1m",
    r#"write=[{at = "1s", node = 0}]"#,
    r#"fault=[{at = "10s", kind = "crash", nodes = [4]}, {at = "60s", kind = "restart", nodes = [3], for = "20s"}, {at = "120s", kind = "restart", nodes = [2], for = "1s"}]"#,
];

/// Prints a line for each step. Returns exit code 1 if one of them fails.
pub(crate) fn check(args: &Check, registry: &Registry) -> Result<u8, Error> {
    let mut builder = registry.builder();
    builder.set(&format!("protocol={LIBRARY}"))?;
    for setting in SETTINGS {
        builder.set(setting)?;
    }
    let experiment = rumormill_sim::simulated(builder.finish()?, registry)?;
    let mut monitor = Monitor::open(true)?;
    let mut run = || -> Result<VariantResult, Error> {
        let (result, _) = experiment.run(registry, &mut monitor)?;
        interruption::check()?;
        Ok(result.variants.into_iter().next().unwrap_or_default())
    };
    let first = run()?;
    let again = run()?;
    let packets = first.bandwidth.packets_per_node_per_second;
    let [knows_long, knows_short] = RESTARTED.map(|node| {
        let is_lost = |one: &Anomaly| one.kind == AnomalyKind::RestartUnknown && one.node == node;
        !first.anomalies.iter().any(is_lost)
    });
    let has_writes = !first.lacks(Unreported::Writes);
    let has_deaths = !first.lacks(Unreported::Deaths);
    // Each step begins with whether the library claims it at all.
    let steps = [
        (true, true, format!("{} starts, and answers", args.command)),
        (
            true,
            packets > 0.0,
            format!("the nodes send packets: {} per node and second", units::significant(packets)),
        ),
        (
            has_writes,
            first.convergence.unconverged_writes == 0,
            "a write reaches all nodes (received or applied)".to_owned(),
        ),
        (has_deaths, first.detection.undetected == 0, "all nodes notice a crash (dead)".to_owned()),
        (
            has_deaths,
            first.detection.first_suspect_us.count > 0 || first.lacks(Unreported::Suspicions),
            "nodes report suspicions (suspected), or that they have none (lacks suspected)".to_owned(),
        ),
        (has_deaths, first.detection.false_positives == 0, "live nodes are not declared dead".to_owned()),
        (
            has_deaths,
            knows_long,
            "all nodes know a node again that was down for 20 s, in its new generation (alive)".to_owned(),
        ),
        (has_deaths, knows_short, "the same after 1 s".to_owned()),
        (
            true,
            first.event_hash == again.event_hash || first.lacks(Unreported::Hashes),
            "the same seed gives the same run, or the library says that it can differ (lacks repeatability)"
                .to_owned(),
        ),
    ];
    let mut is_complete = true;
    let mut lines = String::new();
    for (_, is_done, step) in steps.into_iter().filter(|(is_claimed, ..)| *is_claimed) {
        is_complete &= is_done;
        lines += &format!("{}  {step}\n", if is_done { "yes" } else { "NO " });
    }
    output::print(&lines)?;
    Ok(if is_complete { DONE } else { LIMIT_BROKEN })
}
