//! Measures simulator throughput in simulated node-seconds (criterion's "elements") per CPU second.
#![allow(missing_docs, reason = "criterion's macros generate undocumented functions")]

use std::time::Duration;

use criterion::{
    Criterion, SamplingMode, Throughput, criterion_group, criterion_main,
    measurement::{Measurement, ValueFormatter, WallTime},
};
use rumormill_benches::{registry, scenario};
use rumormill_coordinator::{NoProgress, Registry, Variant};
use rustix::time::{ClockId, clock_gettime};

/// Each benchmark group, with the settings that select its protocol.
const PROTOCOLS: [(&str, &[&str]); 3] = [
    ("serf", &["protocol=memberlist", "node.preset=serf"]),
    ("foca", &["protocol=foca"]),
    ("rumormill", &[]),
];
const PRESETS: [&str; 2] = ["idle", "crash"];

/// Thread CPU time, which is less sensitive to other processes. The simulation runs on one thread.
struct CpuTime;

impl Measurement for CpuTime {
    type Intermediate = Duration;
    type Value = Duration;

    fn start(&self) -> Duration {
        let now = clock_gettime(ClockId::ThreadCPUTime);
        Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
    }

    fn end(&self, begun: Duration) -> Duration {
        self.start() - begun
    }

    fn add(&self, left: &Duration, right: &Duration) -> Duration {
        *left + *right
    }

    fn zero(&self) -> Duration {
        Duration::ZERO
    }

    fn to_f64(&self, value: &Duration) -> f64 {
        value.as_nanos() as f64
    }

    fn formatter(&self) -> &dyn ValueFormatter {
        WallTime.formatter()
    }
}

fn simulator(criterion: &mut Criterion<CpuTime>) {
    let registry = registry();
    for (name, settings) in PROTOCOLS {
        let mut group = criterion.benchmark_group(name);
        group.sampling_mode(SamplingMode::Flat).sample_size(10);

        for preset in PRESETS {
            let variant = variant(&registry, settings, preset);
            let run = variant.measure_with_origin(&registry, &mut NoProgress).expect("the scenario is valid");
            let seconds = run.recording.series.last().map_or(0.0, |last| last.run_seconds);
            let nodes = variant.case.cluster.nodes as f64;

            group.throughput(Throughput::Elements((nodes * seconds) as u64));
            group.bench_function(preset, |bencher| {
                bencher
                    .iter(|| variant.measure_with_origin(&registry, &mut NoProgress).expect("it ran before"));
            });
        }
    }
}

/// A cluster of 500 nodes. With the preset `crash`, 5 of them crash.
fn variant(registry: &Registry, settings: &[&str], preset: &str) -> Variant {
    let scenario = scenario(preset, &[settings, &["cluster.nodes=500", "on=sim"]].concat());
    let variant = rumormill_sim::build_variant(scenario, registry).expect("the protocol can run it");
    variant.with_threads(1)
}

criterion_group! {
    name = benches;
    config = Criterion::default().with_measurement(CpuTime);
    targets = simulator
}
criterion_main!(benches);
