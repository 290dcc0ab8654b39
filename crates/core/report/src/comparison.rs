use std::collections::BTreeSet;

use rumormill_metrics::{Environment, Metric, Record, RunResult, VariantResult};
use rumormill_protocol::{
    IpVersion, printable,
    text::{WIDTH, paragraph, width},
    units,
};

use crate::{
    Index,
    answers::result_header,
    clock,
    differences::differences,
    epidemic,
    header::{blocks, lines},
    histograms::histograms,
    metrics::{
        MARK, PLUS_MINUS, format_margin, format_metric, is_comparison, key_metrics, plus_minus, sections,
    },
    notes::{Detail, notes},
    stages,
    strategies::{explanations, warm_ups},
    study::{self, Study, limits::checklist},
    table::Table,
    workload, zones,
};

/// A result as text for the terminal: the answer with a table, the limits, and the verdict. A single variant also has its three
/// histograms, from `records`. Lines have at most 100 characters unless names are long.
pub fn comparison(result: &RunResult, records: &[Record], detail: Detail) -> String {
    let index = Index::of_result(result);
    let study = Study::new(&index);
    let header = result_header(result);
    let mut notes = notes(result, detail);
    let mut parts = Vec::new();
    if result.variants.iter().any(|variant| variant.epidemic.is_some()) {
        parts.push(header.around(&epidemic::epidemics(result)));
        notes += &format!("{}\nTerms\n{}", epidemic::formulas(result), epidemic::terms());
    } else if is_comparison(&result.variants) {
        parts.push(
            header.around(&(study::table::table(&study).render() + &lines(&study::table::legend(&study)))),
        );
        if detail == Detail::Full {
            parts.extend([table(result, detail), zones::text(result)]);
        }
        parts.push(differences(result, detail));
    } else {
        let table = table(result, detail);
        let legend = lines(if table.contains('±') { PLUS_MINUS } else { "" });
        parts.extend([header.around(&(table + &legend)), zones::text(result)]);
        parts.extend(result.variants.first().map(|only| histograms(only, records.first())));
    }
    parts.splice(1..1, stages::table(result).map(|table| table.render() + &lines(stages::LEGEND)));
    if detail == Detail::Full {
        parts.push(setup(result) + &strategies(result));
    }
    blocks(parts.into_iter().chain([checklist(&study).text() + &notes]))
}

/// One line for each way to share state that the result compares.
fn strategies(result: &RunResult) -> String {
    let all = explanations(result);
    let name_width = all.iter().map(|(name, _)| width(name)).max().unwrap_or(0);
    let lines = all
        .iter()
        .map(|(name, explanation)| paragraph(&format!("  {:name_width$}  ", printable(name)), explanation));
    lines.chain(warm_ups(result).map(|sentence| paragraph("", &sentence))).collect()
}

fn table(result: &RunResult, detail: Detail) -> String {
    let variants = &result.variants;
    let mut table = Table::new(variants.iter().map(|variant| variant.name.clone()).collect());
    match detail {
        Detail::Main => {
            let is_zero = |metric: &Metric| {
                let is_zero_in = |variant| {
                    metric.get(variant).is_some_and(|measured| measured.value == 0.0 && !measured.is_bound)
                };
                variants.iter().all(is_zero_in)
            };
            let (zeros, others): (Vec<_>, Vec<_>) = key_metrics(variants).into_iter().partition(is_zero);
            rows(&mut table, "", &others, variants);
            table.render() + &line_of_zeros(&zeros, result)
        }
        Detail::Full => {
            for section in sections(variants) {
                table.heading(section.title);
                rows(&mut table, "  ", &section.metrics, variants);
            }
            table.render()
        }
    }
}

/// Names the metrics that are 0 in all variants. If the line is too long, it continues after a whole name.
fn line_of_zeros(zeros: &[Metric], result: &RunResult) -> String {
    const HEAD: &str = "Zero:";
    let mut text = String::new();
    let mut line = HEAD.to_owned();
    for (position, metric) in zeros.iter().enumerate() {
        let mark = if result.variants.iter().all(|variant| variant.trusts(metric)) { "" } else { MARK };
        let end = if position + 1 < zeros.len() { ";" } else { "" };
        let name = format!(" {}{mark}{end}", metric.label);
        if width(&line) + width(&name) > WIDTH {
            text += &format!("{line}\n");
            line = " ".repeat(HEAD.len());
        }
        line += &name;
    }
    if zeros.is_empty() { text } else { format!("{text}{line}\n") }
}

fn rows(table: &mut Table, indent: &str, metrics: &[Metric], variants: &[VariantResult]) {
    for metric in metrics {
        let mut cells: Vec<_> = variants.iter().map(|variant| format_metric(variant, metric)).collect();
        if !is_comparison(variants)
            && let Some(only) = VariantResult::only(variants)
        {
            cells[0] += &plus_minus(metric.seed_difference(only));
        }
        table.row(format!("{indent}{}", metric.label), cells);
        let margins: Vec<_> =
            variants.iter().map(|variant| format_margin(variant, metric, variants)).collect();
        if margins.iter().any(Option::is_some) {
            table.row(
                format!("{indent}  95 % interval"),
                margins.into_iter().map(Option::unwrap_or_default).collect(),
            );
        }
    }
}

/// The scenario, the measured workload and the machine.
fn setup(result: &RunResult) -> String {
    let mut facts = facts(result);
    facts.insert(0, result.scenario.clone());
    let environment = &result.environment;
    if !environment.optimised {
        facts.push("built without optimisations".to_owned());
    }
    let mut title = paragraph("", &format!("{}: {}", result.tool, facts.join(", ")));
    if let Some(settings) = settings(result) {
        title += &paragraph("", &settings);
    }
    if let Some(workload) = workload::sentence(result) {
        title += &paragraph("", &workload);
    }
    title + &paragraph("", &machine(environment))
}

/// The backend, the size and the length of the run, and the versions of the programs that it runs or simulates.
pub(crate) fn facts(result: &RunResult) -> Vec<String> {
    let mut facts = vec![backend(result)];
    facts.extend(clock::of(result).map(|clock| clock::name(clock).to_owned()));
    facts.push(format!("seed {}", result.seed));
    if let Some(variant) = result.variants.first() {
        facts.push(format!("{} nodes", units::count(variant.nodes)));
        if variant.epidemic.is_none() {
            facts.push(format!("measured {}", units::seconds(variant.measured_seconds)));
        }
    }
    if let Some(rounds) = result.variants.iter().filter_map(|variant| variant.detection.crash_rounds).max() {
        facts.push(format!(
            "then {rounds} round{} of crashes without writes",
            if rounds == 1 { "" } else { "s" }
        ));
    }
    let followed: BTreeSet<_> = result
        .variants
        .iter()
        .filter_map(|variant| Some((variant.is_library(), variant.follows.as_ref()?)))
        .collect();
    let verb = |is_library| if is_library { "runs" } else { "simulates" };
    facts.extend(followed.into_iter().map(|(is_library, name)| format!("{} {name}", verb(is_library))));
    for variant in &result.variants {
        facts.extend(
            variant.program_version.as_ref().map(|version| format!("runs {} {version}", variant.protocol)),
        );
    }
    let control = result.variants.iter().find_map(|variant| variant.congestion_control.as_ref());
    facts.extend(control.map(|name| format!("TCP with {name}")));
    facts
}

/// The maximum number of settings in the list. A scenario may have thousands of faults.
const SETTINGS_SHOWN: usize = 16;

/// The settings that differ from the defaults.
pub(crate) fn settings(result: &RunResult) -> Option<String> {
    let settings = result.changed_settings.as_ref()?;
    let (shown, more) = settings.split_at(settings.len().min(SETTINGS_SHOWN));
    let more = if more.is_empty() { String::new() } else { format!(" and {} more", more.len()) };
    (!shown.is_empty()).then(|| format!("Settings: {}{more}", shown.join(", ")))
}

/// The backend of all variants. If backends differ, the variants are named after them.
pub(crate) fn backend(result: &RunResult) -> String {
    let mut backends = result.variants.iter().map(|variant| (variant.backend, variant.fidelity.as_deref()));
    let first = backends.next().unwrap_or((None, None));
    let backend = match (backends.all(|other| other == first), first.1) {
        (false, _) => "several backends".to_owned(),
        (true, Some("quic")) => format!("backend {}, fidelity quic", result.backend),
        (true, _) => format!("backend {}", result.backend),
    };
    match result.variants.first().map(|variant| variant.ip) {
        Some(IpVersion::V6) => format!("{backend}, IPv6"),
        _ => backend,
    }
}

/// The machine and the commit of the result.
pub(crate) fn machine(environment: &Environment) -> String {
    let Environment { cpu_model, memory_bytes, os, kernel, commit, .. } = environment;
    let cores = environment.usable_cores();
    let memory = units::bytes(*memory_bytes as f64);
    // If the sources differ from the commit, `commit` ends with a mark such as `-dirty`.
    let (hash, mark) = commit.split_at(commit.find('-').unwrap_or(commit.len()));
    format!("{cpu_model}, {cores} cores, {memory}, {os} {kernel}, commit {hash:.12}{mark}")
}
