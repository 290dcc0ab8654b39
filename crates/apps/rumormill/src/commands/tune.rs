//! The command `tune`: settings that keep the limits and cost little, found in virtual time.

use std::{path::Path, time::Duration};

use clap::Args;
use rumormill_harness::{Error, Registry};
use rumormill_report::{Per, Role};
use rumormill_scenario::ScenarioBuilder;
use rumormill_sweep::SweepProgress;
use rumormill_tune::{Recommendation, Tune};
use serde_json::{Value, json};

use crate::{
    exit_code::{DONE, LIMIT_BROKEN},
    monitor::Monitor,
    options::{
        JobsOption, OutputOptions, PrintOption, ScenarioOptions, Source, new_builder, refuse_option, set,
        set_if_given, values,
    },
    sweep::COMMIT,
    terminal::output,
};

/// The key of `--stress` for nodes that stop for a while, each of them once an hour.
const PAUSE: &str = "pause";

/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(30);

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill tune --protocol consul --nodes 900 --detect-within 20s --stress loss=2%,pause=3s
  rumormill tune --config /etc/consul.d/consul.hcl --nodes 900 --detect-within 20s
  rumormill tune incident.toml --detect-within 60s --false-deaths-per-incident 0.1
  rumormill tune zone-fails.toml --protocol redis

If the scenario has a fault that happens once, tune finds the shortest suspicion that prevents false deaths. The slowest detection
then keeps --detect-within. The directories now and proposed have the results with the current and the proposed settings.
For Redis and Valkey, tune compares three values of cluster-node-timeout. For Cassandra, it changes phi_convict_threshold.

Exit codes: 0 settings found, 1 no settings keep the limits, 2 bad input, 3 interrupted.";

#[derive(Debug, Args)]
pub(crate) struct TuneArgs {
    #[command(flatten)]
    source: Source,
    /// Product or protocol of the nodes [default: consul]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    #[command(flatten)]
    scenario: ScenarioOptions,
    /// Limit for the time until all nodes know of a dead node (p99), or until all slots of Redis are served again
    #[arg(long, value_name = "TIME", value_parser = values::time)]
    detect_within: Option<Duration>,
    /// Limit for the number of live nodes that are declared dead per hour, in the whole cluster [default: 1]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = values::amount)]
    false_deaths_per_hour: Option<f64>,
    /// The same for each run of the scenario. Replaces the limit per hour if a fault happens once [default: 0.1]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = values::amount, conflicts_with = "false_deaths_per_hour")]
    false_deaths_per_incident: Option<f64>,
    /// Conditions of the network, as keys of [network], such as loss=5%. With pause=5s, each node also stops for 5 s once an hour
    #[arg(long, value_name = "KEY=VALUE,...", value_delimiter = ',')]
    stress: Vec<String>,
    #[command(flatten)]
    parallel: JobsOption,
    #[command(flatten)]
    output: OutputOptions,
    #[command(flatten)]
    preview: PrintOption,
}

/// Searches, prints the recommendation, and returns the exit code.
pub(crate) fn run(args: &TuneArgs, registry: &Registry) -> Result<u8, Error> {
    let pause = pause(args)?;
    let builder = builder(args, registry)?;
    if args.preview.print {
        if pause.is_some() {
            output::print_error(
                "the pauses of --stress are no part of the scenario: give them again when you use this file",
            );
        }
        return output::print(&builder.into_matrix()?.to_toml()).map(|()| DONE);
    }
    args.parallel.apply();
    let tune = Tune {
        registry,
        pause,
        builder,
        detect_within: args.detect_within,
        false_deaths_per_hour: args.false_deaths_per_hour,
        false_deaths_per_incident: args.false_deaths_per_incident,
        out: args.output.out.as_deref(),
        commit: COMMIT,
    };
    let mut monitor = Monitor::open(args.output.quiet)?;
    let recommendation = tune.run(&mut monitor)?;
    monitor.clear();
    // The terminal shows the answer even if its files cannot be saved.
    if args.output.json {
        let page = recommendation.save();
        output::print_json(&to_json(&recommendation, page.as_deref().ok()))?;
        page?;
    } else {
        output::print(&recommendation.text)?;
        if let Some(sentence) = &recommendation.page.leaves_out {
            output::print(&format!("\n{sentence}\n"))?;
        }
        output::print(&format!("\nReport with other settings: {}\n", recommendation.save()?.display()))?;
    }
    Ok(if recommendation.keeps_limits { DONE } else { LIMIT_BROKEN })
}

/// The output of --json. `page` is the path of the report, if it was saved.
fn to_json(recommendation: &Recommendation, page: Option<&Path>) -> Value {
    let tradeoff = &recommendation.page;
    let mut candidates = Vec::new();
    for candidate in &tradeoff.tried {
        candidates.push(json!({
            "settings": candidate.settings,
            "role": candidate.role.map(|role| match role {
                Role::Now => "now",
                Role::Proposed => "proposed",
            }),
            "detection_seconds": candidate.detection_seconds,
            "wire_bytes_per_node_per_second": candidate.wire_bytes_per_second,
            "false_deaths": candidate.false_deaths,
            "is_estimate": candidate.is_estimate,
        }));
    }
    json!({
        "keeps_limits": recommendation.keeps_limits,
        "summary": tradeoff.headline,
        "leaves_out": tradeoff.leaves_out,
        "configuration": tradeoff.lines,
        "false_deaths_per": match tradeoff.per {
            Per::Hour => "hour",
            Per::Incident => "incident",
            Per::Failover => "failover",
        },
        "candidates": candidates,
        "report": page.map(Path::to_string_lossy),
    })
}

/// The duration of the pauses in `--stress`.
fn pause(args: &TuneArgs) -> Result<Option<Duration>, Error> {
    for condition in &args.stress {
        let Some((PAUSE, value)) = condition.split_once('=') else { continue };
        let problem = match values::time(value) {
            Ok(pause) if pause <= PAUSE_MAX => return Ok(Some(pause).filter(|pause| !pause.is_zero())),
            Ok(_) => format!("give at most {}s", PAUSE_MAX.as_secs()),
            Err(_) => "pause takes a time such as 2s".to_owned(),
        };
        return Err(Error::BadInput(format!("--stress {condition}: {problem}")));
    }
    Ok(None)
}

/// The scenario with the current settings.
fn builder(args: &TuneArgs, registry: &Registry) -> Result<ScenarioBuilder, Error> {
    let advice = "tune chooses the length of each run: limit the time of a detection with --detect-within";
    refuse_option("--duration", args.scenario.duration, advice)?;
    let mut builder = new_builder(registry);
    if args.source.file.is_none() && args.scenario.config.is_empty() {
        builder.set("protocol=consul")?;
    }
    args.source.apply(&mut builder)?;
    builder.set("on=sim")?;
    set_if_given(&mut builder, "--protocol", "protocol", args.protocol.as_deref())?;
    args.scenario.apply(&mut builder)?;
    for condition in &args.stress {
        let option = format!("--stress {condition}");
        let Some((key, value)) = condition.split_once('=') else {
            let problem = format!("{option} is not of the form key=value, such as loss=5%");
            return Err(Error::BadInput(problem));
        };
        if key != PAUSE {
            set(&mut builder, &option, &format!("network.{key}={value}"))?;
        }
    }
    Ok(builder)
}
