//! Experiments with several variants.

use std::{fmt, sync::Arc};

use rumormill_harness::{Backend, Error, Experiment, MeasuredVariant, Progress, Silent, Variant};
use rumormill_metrics::{Record, RunResult};
use rumormill_scenario::{BackendKind, presets};
use rumormill_sim::Sim;

use crate::simulated::registry;

/// A backend on which no cluster starts.
struct Broken;

impl fmt::Display for Broken {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("--on broken")
    }
}

impl Backend for Broken {
    fn name(&self) -> BackendKind {
        BackendKind::Sim
    }

    fn run(&self, _: &Variant, _: &mut dyn Progress) -> Result<MeasuredVariant, Error> {
        Err(Error::Failed("no cluster".to_owned()))
    }
}

/// Runs one variant for each protocol. Those in `broken` cannot start.
fn run(protocols: &[&'static str], broken: &[&str]) -> Result<(RunResult, Vec<Record>), Error> {
    let registry = registry();
    let mut builder = registry.builder();
    for setting in ["on=sim", "cluster.nodes=5", "phases.measure=3s"] {
        builder.set(setting).expect("a valid setting");
    }
    let scenario = builder.finish().expect("a valid scenario");
    let mut variants = Vec::new();
    for &protocol in protocols {
        let scenario = scenario.with_protocol(protocol, registry.protocols()).expect("a protocol");
        let backend: Arc<dyn Backend> = match broken.contains(&protocol) {
            true => Arc::new(Broken),
            false => Arc::new(Sim::from_settings(&scenario.run)),
        };
        let factory = registry.named("protocol", protocol)?;
        variants.push(Variant { name: protocol, ..Variant::new(scenario, factory, backend) });
    }
    Experiment::new(scenario, variants)?.measure_variants(&registry, &mut Silent)
}

/// The last variant in the list runs first.
#[test]
fn finished_variants_survive_the_failure_of_a_later_one() {
    let protocols = ["all-to-all", "central", "foca", "rumormill"];
    let (result, records) = run(&protocols, &["central"]).expect("two finish");
    let names: Vec<_> = result.variants.iter().map(|variant| variant.name.as_str()).collect();
    assert_eq!((names, records.len()), (vec!["foca", "rumormill"], 2));
    assert!(!result.is_finished());
    for name in ["all-to-all", "central"] {
        let reasons = &result.verdict.reasons;
        assert!(
            reasons.iter().any(|reason| reason.code == "missing-variant" && reason.text.starts_with(name)),
            "{reasons:?}"
        );
    }
    let nothing = run(&["foca", "central"], &["central"]);
    assert_eq!(nothing.err(), Some(Error::Failed("no cluster".to_owned())));
}

#[test]
fn presets_set_nothing_without_effect() {
    let registry = registry();
    for preset in presets() {
        let mut builder = registry.builder();
        builder.apply_preset(preset).expect("a preset");
        for cell in builder.into_matrix().expect("a valid scenario").cells {
            let factory = registry.named("protocol", &cell.scenario.protocol).expect("a protocol");
            let sim = Arc::new(Sim::from_settings(&cell.scenario.run));
            let idle = Variant::new(cell.scenario, factory, sim).settings_without_effect(&registry);
            assert_eq!(idle, [""; 0], "{preset}");
        }
    }
}
