//! Options that select a scenario and override its keys.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use humantime::format_duration;
use itertools::Itertools;
use rumormill_input::{read_trace, read_values};
use rumormill_node::SyncStrategy;
use rumormill_protocol::{
    Error, SubjectKind, parse_bytes_per_second,
    secret::{is_secret, redact, redact_value},
};
use rumormill_scenario::{DeclaredProtocol, RUMORMILL, ScenarioBuilder, TraceWindow};

use super::lists;
use crate::{option_values::time, terminal::output};

/// Overrides for individual scenario keys. Numbers stay strings because the scenario builder parses them.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ScenarioOptions {
    /// Cluster size, or a sweep such as 100,1k,10k [default: 100]
    ///
    /// Sets `cluster.nodes`.
    #[arg(short, long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) nodes: Option<String>,
    /// Duration of the measured phase [default: 35s]
    ///
    /// The default grows to cover faults and low write rates. Sets `phases.measure`.
    #[arg(
        short,
        long,
        alias = "seconds",
        value_name = "TIME",
        allow_negative_numbers = true,
        value_parser = time
    )]
    pub(crate) duration: Option<Duration>,
    /// Cluster-wide writes/s, such as 50 or 1/min/node [default: 10]
    ///
    /// Rates that end in /node are per writer, and 1,10,100 is a sweep. Sets `workload.writes_per_second`.
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) rate: Option<String>,
    /// Time between gossip rounds, such as 250ms,1s [default: 1s]
    ///
    /// Sets `node.sync_interval`.
    #[arg(long, value_name = "TIME", allow_negative_numbers = true)]
    pub(crate) interval: Option<String>,
    /// Peers per gossip round, such as 3 or 1,2,4 [default: 1]
    ///
    /// Sets `node.fanout`.
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(crate) fanout: Option<String>,
    /// One-way network latency, such as 20ms or 1ms,50ms
    ///
    /// Sets `network.latency`.
    #[arg(long, value_name = "TIME", allow_negative_numbers = true)]
    pub(crate) latency: Option<String>,
    /// Packet loss, such as 1% or 0,1%,5%
    ///
    /// Sets `network.loss`.
    #[arg(long, value_name = "PERCENT", allow_negative_numbers = true)]
    pub(crate) loss: Option<String>,
    /// Workload: services, heartbeats, config or blocks
    ///
    /// Each one models the data and writes of a real application, and other options override its settings.
    /// See `rumormill keys workload.name`.
    #[arg(long, hide_short_help = true, value_name = "NAME")]
    pub(crate) workload: Option<String>,
    /// Generate JSON or random values, or read your own
    ///
    /// Pass JSON Lines, text lines or a JSON array of records, optionally compressed with gzip or zstd, or a
    /// directory with one value per file. The list json,random sweeps both. Sets `workload.values`.
    #[arg(long, value_name = "json|random|FILE")]
    pub(crate) values: Option<PathBuf>,

    /// Replay recorded writes, crashes, leaves and joins
    ///
    /// Pass JSON Lines or CSV with the columns time, node, event, key, and value or bytes, optionally compressed
    /// with gzip or zstd. See docs/guide/traces.md. Sets `workload.trace`.
    #[arg(long, hide_short_help = true, value_name = "FILE")]
    pub(crate) trace: Option<PathBuf>,
    /// Start measuring this far into the trace, such as 8m
    ///
    /// The writes just before that are the warm-up, and everything earlier becomes the initial state and membership
    /// without being simulated. Sets `workload.trace_from`.
    #[arg(long, hide_short_help = true, value_name = "TIME", value_parser = time)]
    pub(crate) from: Option<Duration>,

    /// Fraction of a value that each write changes, such as 5% [default: 100%]
    ///
    /// Sets `workload.change`.
    #[arg(long, hide_short_help = true, value_name = "PERCENT", allow_negative_numbers = true)]
    pub(crate) change: Option<String>,
    /// Size of each generated value, such as 1kB
    ///
    /// Sets `cluster.value_bytes` and `workload.write_bytes`.
    #[arg(
        long,
        hide_short_help = true,
        alias = "payload",
        value_name = "SIZE",
        allow_negative_numbers = true
    )]
    pub(crate) value_size: Option<String>,
    /// Total size of the values that each node owns, such as 10kB
    ///
    /// Determines the number of keys per node. Sets `cluster.state_bytes`.
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true)]
    pub(crate) state_size: Option<String>,
    /// Number or percentage of nodes that write, such as 1 or 10% [default: all]
    ///
    /// Sets `workload.writers`.
    #[arg(long, hide_short_help = true, value_name = "N|PERCENT", allow_negative_numbers = true)]
    pub(crate) writers: Option<String>,
    /// Built-in zones or regions, such as three-zones or aws-6
    ///
    /// Includes the latencies between them. Sets `topology`.
    #[arg(long, hide_short_help = true, value_name = "NAME")]
    pub(crate) topology: Option<String>,
    /// Random seed
    #[arg(long, hide_short_help = true, value_name = "S", allow_negative_numbers = true)]
    pub(crate) seed: Option<String>,
    /// Set any scenario key (see `rumormill keys`)
    ///
    /// For example, network.jitter=5ms, or stage.2.duration=5s for the second stage. A list such as
    /// network.rate=1mbit,10mbit runs a parameter sweep. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    pub(crate) set: Vec<String>,
}

impl ScenarioOptions {
    /// Like [`apply_with_lists`](Self::apply_with_lists), for commands that don't support sweeps.
    pub(crate) fn apply(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        self.apply_with_lists(builder)?;

        let named = self
            .named_options()
            .into_iter()
            .filter_map(|named| Some(format!("{} {}", named.option, named.value?)));
        match named
            .chain(self.set.iter().map(|setting| format!("--set {setting}")))
            .find(|option| lists::items(option).len() > 1)
        {
            Some(option) => Err(Error::input(format!(
                "{}: this command doesn't support parameter sweeps",
                redact(&option)
            ))
            .hint("pass a single value, or use `run`, `compare` or `load`")),
            None => Ok(()),
        }
    }

    /// Applies the trace and the workload, then the dedicated options, and finally each `--set` in order.
    pub(crate) fn apply_with_lists(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        if let Some(rate) = self.rate.as_deref().filter(|rate| parse_bytes_per_second(rate).is_ok()) {
            return Err(Error::input(format!("invalid value `{rate}` for `--rate`")).hint(format!(
                "expected writes per second; to limit bandwidth, use `--set network.rate={rate}`"
            )));
        }
        if let Some(loss) = &self.loss {
            require_percent_signs(loss)?;
        }

        if let Some(path) = &self.trace {
            let option = format!("--trace {}", path.display());
            let trace =
                read_trace(path, self.trace_window(builder)).map_err(|error| error.context(&option))?;
            builder.set_trace(trace).map_err(|error| error.context(option))?;
        }

        set_if_given(builder, "--workload", "workload.name", self.workload.as_deref())?;
        let (workloads, settings): (Vec<_>, Vec<_>) =
            self.set.iter().partition(|setting| ScenarioBuilder::names_workload(setting));
        for setting in workloads {
            set(builder, &format!("--set {setting}"), setting)?;
        }

        self.apply_values_file(builder)?;
        for NamedOption { option, key, value } in self.named_options() {
            match value {
                // Sweep only `cluster.value_bytes`, which the write size defaults to.
                Some(sizes) if key == "workload.write_bytes" && lists::items(&sizes).len() > 1 => {
                    builder.remove(key);
                }
                Some(value) => {
                    // With stages, the workload's rate would only apply to the warm-up.
                    let stage_key = builder.single_stage_rate_key().filter(|_| option == "--rate");
                    let key = stage_key.as_deref().unwrap_or(key);
                    set_value_or_list(builder, &format!("{option} {value}"), &format!("{key}={value}"))?;
                }
                None => {}
            }
        }

        for setting in settings {
            set_value_or_list(builder, &format!("--set {}", redact(setting)), setting)?;
        }

        if self.interval.is_some() {
            require_node_key(builder, "--interval", "sync_interval")?;
        }
        if self.fanout.is_some() {
            require_node_key(builder, "--fanout", "fanout")?;
        }
        for warning in builder.warnings() {
            output::print_warning(&warning);
        }
        Ok(())
    }

    /// Looks ahead at the options that decide which part of a trace is needed.
    fn trace_window(&self, builder: &ScenarioBuilder) -> TraceWindow {
        let mut preview = builder.clone();
        let named = self
            .named_options()
            .into_iter()
            .filter_map(|named| Some(format!("{}={}", named.key, named.value?)));
        for setting in named.chain(self.set.iter().cloned()) {
            // Any error is reported when the setting is applied for real.
            let _ = set_value_or_list(&mut preview, "", &setting);
        }
        preview.trace_window()
    }

    /// Applies `--sync`, unless it conflicts with `--set`.
    pub(crate) fn apply_sync(
        &self,
        builder: &mut ScenarioBuilder,
        strategies: &[SyncStrategy],
    ) -> Result<(), Error> {
        if strategies.is_empty() {
            return Ok(());
        }
        let protocols = builder.protocol_names();
        if !protocols
            .iter()
            .flat_map(|name| builder.protocols().find(name))
            .any(DeclaredProtocol::has_sync_strategies)
        {
            return Err(Error::input(format!("`--sync` doesn't apply to the `{}` protocol", protocols[0]))
                .hint(format!("remove `--sync`, or use `--protocol {RUMORMILL}`")));
        }
        if self.sets("node.sync") {
            return Err(Error::input("`--sync` cannot be used with `--set node.sync`")
                .hint("they set the same key, so remove one of them"));
        }

        let names = strategies.iter().map(|strategy| strategy.name()).join(",");
        set_value_or_list(builder, &format!("--sync {names}"), &format!("node.sync={names}"))
    }

    /// Whether `--set` gives this key a value.
    pub(crate) fn sets(&self, key: &str) -> bool {
        self.set.iter().any(|setting| has_key(setting, key))
    }

    /// The value of `--values`, unless it is a path.
    fn generated_values(&self) -> Option<String> {
        let text = self.values.as_deref()?.to_str()?;
        lists::items(text).iter().all(|item| ["json", "random"].contains(item)).then(|| text.to_owned())
    }

    fn apply_values_file(&self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        let (Some(path), None) = (&self.values, self.generated_values()) else { return Ok(()) };
        if self.value_size.is_some() {
            return Err(Error::input("`--value-size` cannot be used with values from a file")
                .hint("remove it, or use `--state-size` to set the amount of data per node"));
        }

        let option = format!("--values {}", path.display());
        let file = read_values(path).map_err(|error| error.context(&option))?;
        builder.set_values(file).map_err(|error| error.context(option))
    }

    fn named_options(&self) -> [NamedOption; 16] {
        let [duration, from] =
            [self.duration, self.from].map(|time| Some(format_duration(time?).to_string()));
        [
            NamedOption { option: "--values", key: "workload.values", value: self.generated_values() },
            NamedOption { option: "--nodes", key: "cluster.nodes", value: self.nodes.clone() },
            NamedOption { option: "--topology", key: "topology", value: self.topology.clone() },
            NamedOption { option: "--seed", key: "seed", value: self.seed.clone() },
            NamedOption { option: "--duration", key: "phases.measure", value: duration },
            NamedOption { option: "--from", key: "workload.trace_from", value: from },
            NamedOption { option: "--rate", key: "workload.writes_per_second", value: self.rate.clone() },
            NamedOption {
                option: "--value-size",
                key: "cluster.value_bytes",
                value: self.value_size.clone(),
            },
            NamedOption {
                option: "--value-size",
                key: "workload.write_bytes",
                value: self.value_size.clone(),
            },
            NamedOption {
                option: "--state-size",
                key: "cluster.state_bytes",
                value: self.state_size.clone(),
            },
            NamedOption { option: "--change", key: "workload.change", value: self.change.clone() },
            NamedOption { option: "--writers", key: "workload.writers", value: self.writers.clone() },
            NamedOption { option: "--interval", key: "node.sync_interval", value: self.interval.clone() },
            NamedOption { option: "--fanout", key: "node.fanout", value: self.fanout.clone() },
            NamedOption { option: "--latency", key: "network.latency", value: self.latency.clone() },
            NamedOption { option: "--loss", key: "network.loss", value: self.loss.clone() },
        ]
    }
}

/// Rejects a bare number for `--loss`, because `0.5` could mean 0.5% or 50%.
fn require_percent_signs(loss: &str) -> Result<(), Error> {
    for item in lists::items(loss) {
        let number = item.parse::<f64>().ok();
        if !item.is_empty() && !item.ends_with('%') && number != Some(0.0) {
            let example = number.filter(|number| (0.0..=100.0).contains(number)).unwrap_or(1.0);
            return Err(Error::input(format!("invalid value `{item}` for `--loss`"))
                .hint(format!("expected 0 or a percentage with its sign, such as `{example}%`")));
        }
    }
    Ok(())
}

/// Rejects an option whose `[node]` key none of the protocols has, and suggests those of their own keys that
/// mention the option's name, preferably those about gossip.
fn require_node_key(builder: &ScenarioBuilder, option: &str, name: &str) -> Result<(), Error> {
    let protocols = builder.protocol_names();
    let mut declared = protocols.iter().flat_map(|protocol| builder.protocols().find(protocol));
    if declared.any(|protocol| protocol.key_names().any(|own| own == name)) {
        return Ok(());
    }

    let protocol = builder.protocols().find(&protocols[0])?;
    let word = option.trim_start_matches('-');
    let is_similar = |name: &&str| {
        name.contains(word)
            || protocol.key(name).is_some_and(|key| key.summary().to_lowercase().contains(word))
    };
    // The keys that we declare for a library describe it, and don't configure it.
    let is_setting = |name: &&str| protocol.kind != SubjectKind::Library || protocol.key(name).is_none();
    let mut own: Vec<_> = protocol.key_names().filter(is_setting).filter(is_similar).collect();
    if own.is_empty() {
        own.extend(protocol.key_names().filter(is_setting));
    } else if own.iter().any(|name| name.contains("gossip")) {
        own.retain(|name| name.contains("gossip"));
    }

    let hint = match &own[..] {
        [] => "if it has such a setting, pass it as `--set node.NAME=VALUE`".to_owned(),
        own => format!("use `--set` with one of its own keys: node.{}", own.join(", node.")),
    };
    Err(Error::input(format!("`{option}` sets `node.{name}`, which `{}` doesn't have", protocols[0]))
        .hint(hint))
}

/// Catches `--set key value` before the value is mistaken for a scenario file.
fn parse_setting(text: &str) -> Result<String, &'static str> {
    let expected = "expected `key=value` with no spaces, as in `--set network.loss=1%`";
    text.contains('=').then(|| text.to_owned()).ok_or(expected)
}

/// Whether a setting such as `seed=3` has this key.
fn has_key(setting: &str, key: &str) -> bool {
    setting.split_once('=').is_some_and(|(name, _)| name.trim() == key)
}

/// An option that sets one key of the scenario.
struct NamedOption {
    option: &'static str,
    key: &'static str,
    value: Option<String>,
}

/// Like [`set`], but a comma-separated value defines a sweep.
pub(super) fn set_value_or_list(
    builder: &mut ScenarioBuilder,
    option: &str,
    setting: &str,
) -> Result<(), Error> {
    let (key, value) = setting.split_once('=').unwrap_or_default();
    let items = lists::items(value);
    // Each item is redacted by itself, so the rest of a credential that has a comma would be saved.
    let shown = redact_value(key, value);
    if items.iter().any(|item| redact_value(key, item) == *item && !shown.contains(item) && !is_secret(key)) {
        return Err(Error::input(format!(
            "{option}: a comma within or after a credential would start a sweep"
        ))
        .hint(format!(
            "quote each value, as in `--set \"{key}='VALUE'\"`, and sweep them in a scenario's `[matrix]`"
        )));
    }
    let applied = if items.len() > 1 {
        lists::set(builder, option, key.trim(), &items)
    } else {
        set(builder, option, setting)
    };

    applied.map_err(|error| {
        let is_valid = |text: &str| builder.clone().set(&format!("{key}={text}")).is_ok();
        if let Some((from, to)) = value.split_once("..").filter(|(from, to)| is_valid(from) && is_valid(to)) {
            return error.hint(format!("to sweep, list each value, as in `{from},{to}`"));
        }

        // If a bare number would be valid with a unit, suggest one.
        let numbers = items.iter().filter(|item| item.parse::<f64>().is_ok() && !is_valid(item));
        let mut with_units =
            numbers.flat_map(|number| ["ms", "s", "mbit"].map(|unit| format!("{number}{unit}")));
        match with_units.find(|text| is_valid(text)) {
            Some(example) => error.hint(format!("add a unit, as in `{example}`")),
            None => error,
        }
    })
}

/// Applies a setting such as `seed=3`. Errors are prefixed with `option`, the argument as the user typed it.
pub(crate) fn set(builder: &mut ScenarioBuilder, option: &str, setting: &str) -> Result<(), Error> {
    tracing::debug!(option, setting = redact(setting), "setting a scenario key");
    builder.set(setting).map_err(|error| error.context(option))
}

/// Sets `key` to the option's value, if the option was passed.
pub(crate) fn set_if_given(
    builder: &mut ScenarioBuilder,
    option: &str,
    key: &str,
    value: Option<&str>,
) -> Result<(), Error> {
    value.map_or(Ok(()), |value| set(builder, &format!("{option} {value}"), &format!("{key}={value}")))
}
