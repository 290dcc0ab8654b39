//! Tells in plain words what happened in a run.

use rumormill_metrics::{FaultReport, RunResult, VariantResult};
use rumormill_protocol::units;
use rumormill_scenario::FaultKind;

use crate::chart::time;

/// The size of the cluster, the length of the run, and its faults.
pub(crate) fn story(result: &RunResult) -> String {
    let Some(variant) = result.variants.first() else { return String::new() };
    let nodes = units::count(variant.nodes);
    if let Some(epidemic) = &variant.epidemic {
        return format!("A rumor spread among {nodes} nodes, {} times.", units::count(epidemic.repetitions));
    }
    // Only simulated connections have a level of detail.
    let simulated = if variant.fidelity.is_some() { "simulated " } else { "" };
    let program = match &variant.follows {
        Some(program) if result.variants.len() == 1 => format!(" of {program}"),
        _ => String::new(),
    };
    let zones = match variant.bandwidth.between_zones.len() {
        0 => String::new(),
        zones => format!(" in {zones} zones"),
    };
    let writes = match variant.convergence.writes {
        0 => String::new(),
        1 => " with 1 write".to_owned(),
        writes => format!(" with {} writes", units::count(writes)),
    };
    let time = duration(variant.measured_seconds);
    let mut story = format!("{nodes} {simulated}nodes{program}{zones} ran for {time}{writes}.");
    for sentence in faults(variant) {
        story += &format!(" {sentence}.");
    }
    story
}

/// A sentence for each kind of fault, without a full stop.
pub(crate) fn faults(variant: &VariantResult) -> Vec<String> {
    let mut sentences = Vec::new();
    for &kind in FaultKind::ALL {
        let all: Vec<&FaultReport> = variant.faults.iter().filter(|fault| fault.kind == kind).collect();
        match &all[..] {
            [] => {}
            [only] => sentences.push(one_fault(only)),
            _ => sentences.push(format!(
                "Nodes {} {} times",
                kind.words().past,
                units::count(all.len() as u64)
            )),
        }
    }
    sentences
}

fn one_fault(fault: &FaultReport) -> String {
    let words = fault.kind.words().past;
    let words = if fault.nodes == 1 { words.replacen("were ", "was ", 1) } else { words.to_owned() };
    let nodes =
        if fault.nodes == 1 { "1 node".to_owned() } else { format!("{} nodes", units::count(fault.nodes)) };
    match fault.lasts_us {
        Some(lasts) => format!("{nodes} {words} for {}", duration(lasts as f64 / 1e6)),
        None => format!("{nodes} {words}"),
    }
}

/// A duration in words, in minutes or hours if it is a whole number of them.
pub(crate) fn duration(seconds: f64) -> String {
    for (unit, length) in [("h", 3_600.0), ("min", 60.0)] {
        if seconds >= length && seconds % length == 0.0 {
            return format!("{} {unit}", seconds / length);
        }
    }
    time(seconds)
}
