//! The command `tune`: settings that keep the limits and cost little, found in virtual time.

mod answer;
mod choice;
mod failover;
mod formula;
mod incident;
mod search;
mod trial;

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use clap::Args;
use rumormill_report::{Change, PAGE, Per, Tradeoff, tradeoff_page};
use rumormill_scenario::Draft;
use rumormill_session::{Failure, Registry};

use crate::{
    configuration,
    exit_code::{DONE, LIMIT_BROKEN},
    files::NewDirectory,
    monitor::Monitor,
    options::{overlay, refuse_epidemic, set},
    terminal::output,
};
use answer::Answer;
use choice::Choice;
use formula::Formula;
use rumormill_protocol::units;
use search::Search;
use trial::{Laboratory, Work};

/// The key of `--stress` for nodes that stop for a while, each of them once an hour.
const PAUSE: &str = "pause";

/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The longest time for `--detect-within`.
const DETECTION_MAX: Duration = Duration::from_secs(600);

/// Number of seeds that are reserved for the runs of one search. So two searches have no run in common.
const SEEDS: u64 = 10_000;

/// Number of searches with different seeds. All their runs have seeds that a scenario accepts.
const SEARCHES: u64 = 1 << 40;

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill tune --protocol consul --nodes 900 --detect-within 20s --stress loss=2%,pause=3s
  rumormill tune --config /etc/consul.d/consul.hcl --nodes 900 --detect-within 20s
  rumormill tune incident.toml --detect-within 60s --false-deaths-per-incident 0.1
  rumormill tune zone-fails.toml --protocol redis

If the scenario has a fault that happens once, tune finds the shortest suspicion that prevents false deaths. The slowest detection
then keeps --detect-within. The directories now and proposed have the results with the current and the proposed settings.
For Redis and Valkey, tune compares three values of cluster-node-timeout.

Exit codes: 0 settings found, 1 no settings keep the limits, 2 bad input, 3 interrupted.";

#[derive(Debug, Args)]
pub(crate) struct Tune {
    /// Scenario file. Without it, the options describe the cluster
    #[arg(value_name = "SCENARIO.toml")]
    file: Option<PathBuf>,
    /// Product, such as consul, swarm, loki or redis, or the protocol memberlist [default: consul]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Start from the gossip settings of a file: the product's configuration, its command line, or its environment variables
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Number of nodes of the cluster [default: 100]
    #[arg(long, value_name = "N")]
    nodes: Option<String>,
    /// Limit for the time until all nodes know of a dead node (p99), or until all slots of Redis are served again
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    detect_within: Option<Duration>,
    /// Limit for the number of live nodes that are declared dead per hour, in the whole cluster [default: 1]
    #[arg(long, value_name = "N")]
    false_deaths_per_hour: Option<f64>,
    /// The same for each run of the scenario. Replaces the limit per hour if a fault happens once [default: 0.1]
    #[arg(long, value_name = "N", conflicts_with = "false_deaths_per_hour")]
    false_deaths_per_incident: Option<f64>,
    /// Three built-in zones a, b and c: three-zones or three-regions
    #[arg(long, value_name = "NAME")]
    topology: Option<String>,
    /// Conditions of the network, as keys of [network], such as loss=5%. With pause=5s, each node also stops for 5 s once an hour
    #[arg(long, value_name = "KEY=VALUE,...", value_delimiter = ',')]
    stress: Vec<String>,
    /// Seed of the random numbers
    #[arg(long, value_name = "S")]
    seed: Option<String>,
    /// Directory for the report [default: runs/TIME-tune]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Shows no progress
    #[arg(long)]
    quiet: bool,
}

/// The limits that settings must keep.
#[derive(Clone, Copy, Debug)]
struct Limits {
    detection: f64,
    false_deaths: f64,
}

impl Limits {
    fn are_kept(self, detection: f64, false_deaths: f64) -> bool {
        detection <= self.detection && false_deaths <= self.false_deaths
    }
}

/// Searches, prints the recommendation, and returns the exit code.
pub(crate) fn carry_out(asked: &Tune, registry: &Registry) -> Result<u8, Failure> {
    let pause = pause(asked)?;
    let draft = draft(asked, registry)?;
    let cells = draft.clone().series()?.cells;
    if cells.len() > 1 {
        return Err(Failure::BadInput(
            "the scenario has a [matrix], and tune takes one scenario: leave it out".into(),
        ));
    }
    let scenario = &cells[0].scenario;
    refuse_epidemic(scenario, "tune")?;
    match scenario.protocol.as_str() {
        "memberlist" => {}
        "valkey" => return failover::carry_out(asked, &draft, registry),
        protocol => {
            return Err(Failure::BadInput(format!(
                "protocol is {protocol}, and tune supports only products that use memberlist, Redis and Valkey: add --protocol consul, swarm, loki or redis"
            )));
        }
    }
    let is_incident = asked.false_deaths_per_incident.is_some() || incident::is_incident(scenario);
    let limits = limits(asked, is_incident)?;
    if is_incident {
        if pause.is_some() {
            let problem = "--stress pause: the scenario has a fault that happens once, so give the pause as a [[fault]]";
            return Err(Failure::BadInput(problem.into()));
        }
        return incident::carry_out(asked, limits, draft, registry);
    }
    let seed = scenario.run.seed;
    let laboratory = Laboratory {
        draft,
        pause,
        seed: seed.wrapping_sub(1) % SEARCHES * SEEDS + 1,
        cool_down: Duration::from_secs_f64(limits.detection * 2.0 + 60.0),
        registry,
        monitor: Monitor::open(asked.quiet)?,
        progress: Work { begun: Instant::now(), planned: 0.0, done: 0.0 },
    };
    let scenario = laboratory.scenario(None, 1)?;
    let home = NewDirectory::claim(asked.out.as_deref(), "tune")?;
    let product = configuration::product(&scenario, registry.protocols())?;
    let current = Choice::of(&scenario.node, product);
    let alternatives = current.alternatives(product);
    let has_stress = !scenario.faults.is_empty() || scenario.network.loss > 0.0;
    let (formula, nodes) = (Formula::new(&scenario), scenario.cluster.nodes);
    let mut search = Search { laboratory, formula, limits, current, alternatives, nodes, has_stress };
    let slowest = Duration::from_secs_f64(search.formula.slowest_detection(current) * 1.5);
    search.laboratory.cool_down = search.laboratory.cool_down.max(slowest);
    let mut found = search.run()?;
    // If no setting of the product keeps the limits, the search finds what its authors would have to change.
    let mut fixed = None;
    if let Some(own) = product.filter(|product| !found.keeps_limits && product.fixes_detector()) {
        let change = Change::default();
        let first = Answer { product, fixed: None, search: &search, found: &found, change: &change };
        fixed = Some((own, first.reachable()));
        search.alternatives = current.alternatives(None);
        found = search.run()?;
    }
    let product = product.filter(|_| fixed.is_none());
    search.laboratory.monitor.clear();
    let proposed = search.laboratory.scenario(Some(found.choice), 1)?.node;
    let change = configuration::change(&scenario.node, &proposed, product);
    let answer = Answer { product, fixed, search: &search, found: &found, change: &change };
    output::print(&answer.to_string())?;
    let title = format!("Settings for {} nodes", units::count(scenario.cluster.nodes as u64));
    write_page(
        &home,
        &Tradeoff {
            title,
            headline: answer.headline(),
            lines: change.lines.clone(),
            applied: change.applied.clone(),
            per: Per::Hour,
            tried: answer.tradeoff(),
        },
    )?;
    Ok(if found.keeps_limits && answer.fixed.is_none() { DONE } else { LIMIT_BROKEN })
}

/// Writes the page, moves all files to their place, and prints the path. The terminal shows the answer even if this fails.
fn write_page(home: &NewDirectory, page: &Tradeoff) -> Result<(), Failure> {
    home.draft.write(PAGE, tradeoff_page(page).as_bytes())?;
    home.finish()?;
    output::print(&format!("\nReport with other settings: {}\n", home.path().join(PAGE).display()))
}

/// The limits, whose false deaths count per hour or per incident.
fn limits(asked: &Tune, is_incident: bool) -> Result<Limits, Failure> {
    let Some(detect_within) = asked.detect_within else {
        return Err(Failure::BadInput("--detect-within is missing: give a time such as 20s".into()));
    };
    let (per_hour, per_incident) = (asked.false_deaths_per_hour, asked.false_deaths_per_incident);
    let (option, false_deaths) = match is_incident {
        true => ("--false-deaths-per-incident", per_incident.unwrap_or(0.1)),
        false => ("--false-deaths-per-hour", per_hour.unwrap_or(1.0)),
    };
    let problem = if is_incident && per_hour.is_some() {
        format!("--false-deaths-per-hour: the scenario has a fault that happens once, so use {option}")
    } else if detect_within.is_zero() {
        "--detect-within 0s: give a time above 0, such as 10s".to_owned()
    } else if detect_within > DETECTION_MAX {
        format!("--detect-within: give at most {}s", DETECTION_MAX.as_secs())
    } else if !(0.0..f64::INFINITY).contains(&false_deaths) {
        format!("{option} {false_deaths}: give a number from 0, such as 1")
    } else {
        return Ok(Limits { detection: detect_within.as_secs_f64(), false_deaths });
    };
    Err(Failure::BadInput(problem))
}

/// The duration of the pauses in `--stress`.
fn pause(asked: &Tune) -> Result<Option<Duration>, Failure> {
    for condition in &asked.stress {
        let Some((PAUSE, value)) = condition.split_once('=') else { continue };
        let problem = match humantime::parse_duration(value) {
            Ok(pause) if pause <= PAUSE_MAX => return Ok(Some(pause).filter(|pause| !pause.is_zero())),
            Ok(_) => format!("give at most {}s", PAUSE_MAX.as_secs()),
            Err(error) => format!("{error}; pause takes a time such as 2s"),
        };
        return Err(Failure::BadInput(format!("--stress {condition}: {problem}")));
    }
    Ok(None)
}

/// The scenario with the current settings.
fn draft(asked: &Tune, registry: &Registry) -> Result<Draft, Failure> {
    let mut draft = registry.draft();
    match &asked.file {
        Some(path) => overlay(&mut draft, path)
            .map_err(|problem| Failure::BadInput(format!("{}: {problem}", path.display())))?,
        None => draft.set("protocol=consul")?,
    }
    draft.set("on=sim")?;
    for (option, key, value) in [
        ("--protocol", "protocol", &asked.protocol),
        ("--nodes", "cluster.nodes", &asked.nodes),
        ("--topology", "topology", &asked.topology),
        ("--seed", "seed", &asked.seed),
    ] {
        if let Some(value) = value {
            set(&mut draft, &format!("{option} {value}"), &format!("{key}={value}"))?;
        }
    }
    if let Some(path) = &asked.config {
        configuration::apply(&mut draft, path)?;
    }
    for condition in &asked.stress {
        let option = format!("--stress {condition}");
        let Some((key, value)) = condition.split_once('=') else {
            let problem = format!("{option} is not of the form key=value, such as loss=5%");
            return Err(Failure::BadInput(problem));
        };
        if key != PAUSE {
            set(&mut draft, &option, &format!("network.{key}={}", without_percent(value)))?;
        }
    }
    Ok(draft)
}

/// Turns a percentage such as `5%` into a share.
fn without_percent(value: &str) -> String {
    let percent = value.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
    percent.map_or_else(|| value.to_owned(), |percent| (percent / 100.0).to_string())
}
