//! Turns the options of `run`, `compare` and `load` into a matrix, and binds its cases to their backends.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use clap::Args;
use itertools::Itertools;
use rumormill_coordinator::{Registry, Variant, comparison};
use rumormill_library::LIBRARY;
use rumormill_node::SyncStrategy;
use rumormill_protocol::{Error, SubjectKind};
use rumormill_results::{Metric, Point, Threshold, check_selector, metric, text::list};
use rumormill_scenario::{Boot, Case, Clock, Matrix, ScenarioBuilder, Values, is_used, key};

use crate::{
    backends::{self, fleet::FleetOptions, programs},
    options::{self, RunOptions},
};

/// Everything that decides which cases a command runs.
#[derive(Debug, Args)]
pub(crate) struct CaseOptions {
    /// Protocols to run, such as rumormill,foca [default: rumormill]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    pub(crate) protocol: Vec<String>,

    /// Unmodified programs to run as nodes, such as serf,chitchat
    ///
    /// Accepts recipe files and the names of built-in recipes. Can be combined with --protocol. Linux only.
    #[arg(long, hide_short_help = true, value_name = "NAME|FILE.toml,...", value_delimiter = ',')]
    program: Vec<String>,

    /// Simulate your own library, such as 'python3 gossip.py'
    ///
    /// The command hosts all nodes in virtual time. May be repeated, and combined with --protocol. See
    /// docs/guide/library.md.
    #[arg(long, value_name = "COMMAND")]
    pub(crate) library: Vec<String>,

    #[command(flatten)]
    pub(crate) options: RunOptions,

    #[command(flatten)]
    pub(crate) fleet: FleetOptions,
}

impl CaseOptions {
    /// Applies the scenario file or preset, the options, and the defaults that those imply.
    pub(crate) fn builder(&self, command: &str, registry: &Registry) -> Result<ScenarioBuilder, Error> {
        let mut protocols = self.protocol.clone();
        protocols.extend(registry.names(SubjectKind::Library).map(str::to_owned));
        protocols.extend(self.recipes());

        let mut builder = self.options.builder(&protocols, self.backend(), registry)?;
        if !protocols.is_empty() && builder.protocol_names() != protocols {
            return Err(Error::input(
                "`--set protocol` cannot be used with `--protocol`, `--program` or `--library`",
            )
            .hint("they set the same key, so remove one of them"));
        }
        if self.has_only_programs() && builder.values_of("on") != ["programs"] {
            return Err(Error::input("`--on` cannot be used with only `--program`")
                .hint("remove `--on`; programs always run as real processes"));
        }

        builder.default_to(key::NAME, command.to_owned())?;
        if self.options.backend.processes > Some(1) {
            require_real_time("`--processes`", &mut builder)?;
        }

        // Whatever is compared with a program runs under the same conditions.
        for recipe in self.recipes() {
            require_real_time("`--program`", &mut builder)?;
            builder.default_to(key::BOOT, Boot::Join)?;
            builder.default_to(key::SEEDS, 1)?;
            if !programs::carries_json(&recipe)? {
                builder.default_to(key::VALUES, Values::Random)?;
            }
        }
        Ok(builder)
    }

    /// The `protocol` values of the programs.
    pub(crate) fn recipes(&self) -> impl Iterator<Item = String> {
        self.program.iter().map(|program| programs::protocol(program))
    }

    /// The value of `--on`, or the backend that another option implies.
    fn backend(&self) -> Option<&str> {
        match self.options.backend.on.as_deref() {
            None if self.has_only_programs() => Some("programs"),
            None if !self.library.is_empty() => Some("sim"),
            None if self.fleet.implies_backend() => Some("fleet"),
            on => on,
        }
    }

    fn has_only_programs(&self) -> bool {
        !self.program.is_empty() && self.protocol.is_empty() && self.library.is_empty()
    }

    /// Binds and validates each case. The command set the `defaulted_keys`, so they are never reported as
    /// unused.
    pub(crate) fn variants(
        &self,
        matrix: &Matrix,
        defaulted_keys: &[&str],
        registry: &Registry,
    ) -> Result<Vec<Variant>, Error> {
        let mut variants = Vec::new();
        for (case, point) in matrix.cases.iter().zip(Point::all(matrix)) {
            let variant = self.variant(case, registry).map_err(|error| point.locate(error))?;
            variants.push(Variant { point, ..variant });
        }
        name_external_code(&mut variants)?;

        backends::reject_unused_options(&variants, &self.options.backend, &self.fleet)?;
        let unused = comparison::validate(&mut variants, defaulted_keys, registry)?;
        reject(&variants, &unused, registry)?;

        // A dry run shows what it needs even if this machine can't provide it.
        if !self.options.dry_run {
            variants.iter().try_for_each(Variant::preflight)?;
        }
        Ok(variants)
    }

    fn variant(&self, case: &Case, registry: &Registry) -> Result<Variant, Error> {
        // Scenarios may be untrusted, so only a recipe from the command line is ever registered.
        if case.subject().kind == SubjectKind::Program {
            return programs::variant(case);
        }
        let factory = registry.named(&case.protocol)?;
        let backend = backends::create(case, &self.options.backend, &self.fleet)?;
        Ok(Variant::new(case.clone(), Some(factory), backend))
    }
}

/// Selects the wall clock for real nodes, because `cause` can't use the stepped one.
pub(crate) fn require_real_time(cause: &str, builder: &mut ScenarioBuilder) -> Result<(), Error> {
    if builder.values_of("on") != ["sim"] && builder.includes(key::CLOCK, Clock::Stepped) {
        return Err(
            Error::input(format!("{cause} doesn't support the stepped clock")).hint("use `--clock real`")
        );
    }
    builder.default_to(key::CLOCK, Clock::Real)
}

/// Parses the scenario's thresholds, and checks that each one selects rows that can have its metric.
pub(crate) fn thresholds(variants: &[Variant]) -> Result<Vec<Threshold>, Error> {
    let thresholds = options::thresholds(&variants[0].case.thresholds, false)?;
    for threshold in &thresholds {
        let rows = variants.iter().map(|variant| (&variant.point, variant.name.as_str()));
        check_selector(threshold, threshold.selector(), rows)?;

        let mut selected =
            variants.iter().filter(|variant| variant.point.is_selected(&variant.name, threshold.selector()));
        if let Some(variant) = selected.find(|variant| !can_measure(variant, threshold.metric())) {
            return Err(unmeasured_cost(threshold, &variant.name));
        }
    }
    Ok(thresholds)
}

fn can_measure(variant: &Variant, metric: Metric) -> bool {
    let has_processes = cfg!(target_os = "linux") && variant.case.subject().is_external();
    if metric == metric::CPU_PER_NODE {
        has_processes || !variant.case.mode().is_simulated()
    } else {
        has_processes || metric != metric::MEMORY_PER_NODE
    }
}

/// The error for a threshold on the CPU time or memory of a variant that has no processes of its own.
pub(crate) fn unmeasured_cost(threshold: &Threshold, variant: &str) -> Error {
    Error::input(format!(
        "threshold `{threshold}`: {} is not measured for {variant}",
        threshold.metric().name()
    ))
    .hint("it is measured for `--library` and `--program` on Linux, such as `--program rumormill-node`")
}

/// Gives compared libraries and programs labels that tell them apart.
fn name_external_code(variants: &mut [Variant]) -> Result<(), Error> {
    let is_comparison =
        variants.iter().any(|variant| variant.case.subject().name != variants[0].case.subject().name);
    let mut owners = BTreeMap::new();
    for variant in variants {
        if let Some(command) = variant.command().filter(|_| is_comparison) {
            variant.name = library_name(command);
        }
        // A model may have the same name as the program that it imitates, such as `cassandra`.
        let protocol = &variant.case.protocol;
        if variant.has_programs() && owners.get(&variant.name).is_some_and(|owner| owner != protocol) {
            variant.name = format!("{}-program", variant.name);
        }

        if owners.insert(variant.name.clone(), protocol.clone()).is_some_and(|owner| owner != *protocol) {
            return Err(Error::input(format!("two variants are named `{}`", variant.name))
                .hint("give each library and recipe its own file name"));
        }
    }
    Ok(())
}

/// A short name of a library: `gossip` for `python3 ./gossip.py --fast`.
fn library_name(command: &str) -> String {
    // The name is published with the result, so it must not come from an option's value, which may be a
    // secret.
    let command = rumormill_library::redact_command(command);
    let words: Vec<_> = command.split_whitespace().filter(|word| !word.contains(['=', '@'])).collect();
    let is_operand = |&index: &usize| {
        let is_value = index > 0 && words[index - 1].starts_with('-') && !Path::new(words[index]).is_file();
        !words[index].starts_with('-') && !is_value
    };
    let file = (0..words.len()).rfind(is_operand).map_or(LIBRARY, |index| words[index]);
    Path::new(file).file_stem().map_or_else(|| file.to_owned(), |stem| stem.to_string_lossy().into_owned())
}

/// `unused` has the unused settings of each variant.
fn reject(variants: &[Variant], unused: &[Vec<String>], registry: &Registry) -> Result<(), Error> {
    for key in variants.iter().flat_map(|variant| variant.point.pairs().map(|(key, _)| key)).unique() {
        let cases = variants.iter().zip(unused).filter(|(variant, _)| !variant.point.value(key).is_empty());
        let (ignoring, others): (Vec<_>, Vec<_>) = cases.partition(|(variant, unused)| {
            unused.iter().any(|other| other == key) || !is_used(&variant.case, key)
        });

        // A default is never listed as unused, so one value proves nothing.
        let values: BTreeSet<_> = others.iter().map(|(variant, _)| variant.point.value(key)).collect();
        if let Some((example, _)) = ignoring.first()
            && values.len() <= 1
        {
            let names =
                list(&ignoring.iter().map(|(variant, _)| variant.name.clone()).unique().collect_vec());
            let problem =
                format!("cannot sweep `{key}`, because it has no effect on {names} in this scenario");
            return Err(Error::input(problem).hint(hint(key, example, registry)));
        }
    }
    Ok(())
}

fn hint(key: &str, variant: &Variant, registry: &Registry) -> String {
    let reads_key = |strategy: &SyncStrategy| {
        let mut builder = registry.builder();
        builder.overlay(&variant.case.to_toml()).ok()?;
        builder.assign(key::SYNC, strategy.name()).ok()?;
        let changed = Variant { case: builder.finish().ok()?, ..variant.clone() };
        Some(!changed.unused_settings(registry).iter().any(|unused| unused == key))
    };

    let has_strategy = key.starts_with("node.") && variant.case.subject().gossip.sync.is_some();
    let readers = SyncStrategy::all().filter(|strategy| has_strategy && reads_key(strategy) == Some(true));
    match &Vec::from_iter(readers.map(|strategy| strategy.to_string()))[..] {
        [] => format!("pass a single value, or see `rumormill keys {key}` for when it applies"),
        readers => format!("it is read by {}, so try `--sync {}`", list(readers), readers.join(",")),
    }
}
