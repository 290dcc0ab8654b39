use std::{sync::Arc, time::Duration};

use humantime::format_duration;
use rumormill_harness::Tap;
use rumormill_metrics::{Problem, Reduction, Replication};
use rumormill_node::NodeSettings;
use rumormill_protocol::text::list;
use rumormill_scenario::{Fidelity, RUMORMILL, Scenario, without_effect};

use crate::{Failure, Registry, Sim, World, epidemic};

/// A scenario with one or more variants, such as protocols. A run measures the variants one after the other.
#[derive(Clone)]
pub struct Experiment {
    /// The scenario that all variants have in common.
    pub scenario: Scenario,
    /// In the order of the result. Never empty.
    pub variants: Vec<Variant>,
}

/// One variant of the result.
#[derive(Clone)]
pub struct Variant {
    /// The name in the result.
    pub name: &'static str,
    /// The protocol of the nodes.
    pub protocol: &'static str,
    /// The scenario with the settings of this variant.
    pub scenario: Scenario,
    /// The world of the nodes.
    pub world: Arc<dyn World>,
    /// How the nodes share their state, if the variants differ in that.
    pub replication: Option<Replication>,
    /// If set, nodes exchange state at a longer interval than requested.
    pub reduction: Option<Reduction>,
    /// Problems that are known before the run. They become a part of the verdict.
    pub warnings: Vec<Problem>,
    /// They see everything that happens in the cluster.
    pub taps: Vec<Arc<dyn Tap>>,
}

impl Variant {
    /// Creates a variant. It has the name of the product or the protocol that the scenario asks for.
    pub fn new(scenario: Scenario, protocol: &'static str, world: Arc<dyn World>) -> Self {
        let name = scenario.node.product.map_or(protocol, |product| product.name);
        Self {
            name,
            protocol,
            scenario,
            world,
            replication: None,
            reduction: None,
            warnings: Vec::new(),
            taps: Vec::new(),
        }
    }

    /// Whether another variant runs in the same kind of world.
    fn shares_world(&self, other: &Self) -> bool {
        (self.world.name(), self.world.fidelity()) == (other.world.name(), other.world.fidelity())
    }

    /// The same variant with one thread. A variant that needs the machine for itself stays the same.
    #[must_use]
    pub fn on_one_thread(&self) -> Self {
        let world = self.world.on_one_thread().unwrap_or_else(|| Arc::clone(&self.world));
        Self { world, ..self.clone() }
    }

    /// Whether the nodes are programs, which a scenario names by their recipe.
    pub fn has_programs(&self) -> bool {
        self.scenario.protocol.ends_with(".toml")
    }
}

impl Experiment {
    /// Creates an experiment, and checks that each variant can run in its world.
    ///
    /// # Errors
    /// If a variant cannot run.
    pub fn new(scenario: Scenario, variants: Vec<Variant>, registry: &Registry) -> Result<Self, Failure> {
        for variant in &variants {
            let Variant { world, protocol, scenario, .. } = variant;
            world.check(scenario, protocol)?;
            if !variant.has_programs() {
                registry.check(protocol, scenario, world.name()).map_err(Failure::BadInput)?;
            }
        }
        let proposals = scenario.workload.proposals_per_second;
        if proposals > 0.0 && !variants.iter().any(|variant| variant.scenario.node.traits.has_consensus) {
            let protocols: Vec<_> = variants.iter().map(|variant| variant.protocol.to_owned()).collect();
            let problem = format!(
                "workload.proposals_per_second is {proposals}, but nodes cannot propose values with {}: use --protocol {RUMORMILL}, or leave it out",
                list(&protocols)
            );
            return Err(Failure::BadInput(problem));
        }
        Ok(Self { scenario, variants })
    }

    /// An experiment with one variant in virtual time.
    ///
    /// # Errors
    /// If the protocol of the scenario does not exist, or cannot run it.
    pub fn simulated(scenario: Scenario, registry: &Registry) -> Result<Self, Failure> {
        let protocol = match &scenario.epidemic {
            Some(_) => epidemic::NAME,
            None => registry.named("protocol", &scenario.protocol)?,
        };
        let variant = Variant::new(scenario.clone(), protocol, Arc::new(Sim::of(&scenario.run)));
        Self::new(scenario, vec![variant], registry)
    }

    /// The same experiment with the random numbers of another repetition, counted from 0.
    ///
    /// # Errors
    /// If these make more nodes leave than are available.
    pub fn repetition(&self, number: u64) -> Result<Self, Failure> {
        let mut repeated = self.clone();
        repeated.scenario = repeated.scenario.repetition(number)?;
        for variant in &mut repeated.variants {
            variant.scenario = variant.scenario.repetition(number)?;
        }
        Ok(repeated)
    }

    /// The same experiment with one thread for each variant. `None` if a variant needs the machine for itself.
    pub fn on_one_thread(&self) -> Option<Self> {
        let mut single = self.clone();
        for variant in &mut single.variants {
            variant.world = variant.world.on_one_thread()?;
        }
        // An epidemic uses all cores by itself.
        self.scenario.epidemic.is_none().then_some(single)
    }

    /// Whether all variants use the same protocol and product.
    pub fn has_one_protocol(&self) -> bool {
        let first = &self.variants[0];
        // A program can have the name of a protocol.
        self.variants.iter().all(|variant| {
            let product = |variant: &Variant| variant.scenario.node.product.map(|product| product.name);
            variant.protocol == first.protocol
                && variant.has_programs() == first.has_programs()
                && product(variant) == product(first)
        })
    }

    /// Whether the variants run in different worlds.
    pub fn crosses_worlds(&self) -> bool {
        self.variants.iter().any(|variant| !variant.shares_world(&self.variants[0]))
    }

    /// The longest total duration of all phases, without boot and settling.
    pub fn duration_max(&self) -> Duration {
        let mut longest = Duration::ZERO;
        for Variant { scenario, .. } in &self.variants {
            longest += scenario.phases.warm_up + scenario.phases.measure + scenario.phases.cool_down;
        }
        longest
    }

    /// How long a variant takes to simulate, compared with those of other experiments. Assumes that the time is
    /// proportional to the nodes and the phases.
    pub fn weight(&self) -> f64 {
        self.scenario.cluster.nodes as f64 * self.duration_max().as_secs_f64() / self.variants.len() as f64
    }

    /// Keys that the user set but that affect no variant.
    pub(crate) fn settings_without_effect(&self, registry: &Registry) -> Vec<String> {
        let mut variants = self.variants.iter();
        let Some(first) = variants.next() else { return Vec::new() };
        let mut common = settings_without_effect(registry, first.protocol, &first.scenario);
        for variant in variants {
            let others = settings_without_effect(registry, variant.protocol, &variant.scenario);
            common.retain(|key| others.contains(key));
        }
        common
    }

    /// The scenario file that repeats this run or one of its variants.
    pub fn scenario_toml(&self) -> String {
        let scenario = match self.has_one_protocol() {
            true => self.scenario.to_toml(),
            false => self.scenario.to_common_toml(),
        };
        self.head() + &scenario
    }

    /// The comment at the start of the scenario file. It tells how the run was measured.
    pub fn head(&self) -> String {
        let mut head = String::new();
        if self.scenario.epidemic.is_some() {
            return head;
        }
        let first = &self.variants[0];
        if self.crosses_worlds() {
            for variant in &self.variants {
                head += &format!("# \"{}\" was measured with {}.\n", variant.name, variant.world);
            }
        } else if first.world.has_own_options() {
            head += &format!("# Measured with {}.\n", first.world);
        }
        if !self.has_one_protocol() {
            head += &format!(
                "# What the variants have in common. This command measures them all again:\n\
                 # rumormill compare scenario.toml{}{}\n",
                self.option("--protocols", false),
                self.option("--programs", true)
            );
        } else if first.replication.is_some() {
            let names: Vec<_> = self.variants.iter().map(|variant| variant.name).collect();
            head += &format!(
                "# What the variants have in common. Each sets node.state and node.dissemination, and can lengthen phases.warm_up.\n\
                 # This command measures them all again:\n\
                 # rumormill compare scenario.toml --variants {}\n",
                names.join(",")
            );
        }
        for Variant { name, scenario, .. } in self.variants.iter().filter(|one| one.reduction.is_some()) {
            let used = format_duration(scenario.node.read::<NodeSettings>().full_interval);
            head += &format!(
                "# \"{name}\" was measured at a node.full_interval of {used}, which this machine can keep up with.\n"
            );
        }
        head
    }

    /// The option of `compare` that names the protocols or the programs of the variants.
    fn option(&self, option: &str, programs: bool) -> String {
        let variants = self.variants.iter().filter(|variant| variant.has_programs() == programs);
        let mut names = Vec::new();
        for Variant { scenario, .. } in variants {
            let protocol = scenario.protocol.trim_end_matches(".toml");
            names.push(scenario.node.product.map_or(protocol, |product| product.name));
        }
        if names.is_empty() { String::new() } else { format!(" {option} {}", names.join(",")) }
    }
}

/// Keys that the user set but that do not affect this protocol.
pub(crate) fn settings_without_effect(
    registry: &Registry,
    protocol: &str,
    scenario: &Scenario,
) -> Vec<String> {
    let mut idle = without_effect(scenario, registry.protocols(), |node| {
        let other = Scenario { node: node.clone(), ..scenario.clone() };
        registry.is_same(protocol, scenario, &other)
    });
    if scenario.run.fidelity == Fidelity::Quic && registry.has_own_sockets(protocol) {
        idle.push("fidelity".to_owned());
    }
    idle
}
