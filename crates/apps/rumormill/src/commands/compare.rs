//! `rumormill compare`: `run` with a default `--sync` axis.

use itertools::Itertools;
use rumormill_coordinator::Registry;
use rumormill_node::SyncStrategy;
use rumormill_protocol::Error;
use rumormill_scenario::{RUMORMILL, ScenarioBuilder};

use crate::{cases::CaseOptions, sweep};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill compare --sync full,delta --nodes 10k
  rumormill compare --on sim --protocol rumormill,foca";

pub(crate) const DETAILS: &str = "\
More examples:
  rumormill compare --nodes 300 --duration 1m --out compare-300
  rumormill compare --on sim --nodes 10,100 --rate 1,100,1k
  rumormill compare --nodes 200 --hosts a,b,c
  rumormill compare --nodes 50 --values mine.jsonl --state-size 10kB --rate 2/min/node
  rumormill compare --workload heartbeats
  rumormill compare --values random --value-size 1kB --writers 10% --json > summary.json
  rumormill compare --latency 20ms --loss 1%

The default scenario uses the `services` workload: eight 128 B JSON records per node and 10 writes/s
across the cluster. After a fault-free phase of --duration, 10% of the nodes (at most 30) crash.
Small clusters run with three seeds. Comma-separated values run a parameter sweep.

`compare` is `run` with --sync full,digest,delta,delta-tree, unless you choose strategies, protocols,
programs, libraries or several backends. All four get the same neighbors, workload and crashes, and
each changes one thing about the previous one.

Bandwidth is bytes sent per node per second. Convergence latency is the time for a write to reach
every node, and detection latency is the time for every node to declare a crashed node dead.

Where `full` runs on more than 300 nodes, all strategies are simulated, unless you pass --on local.

Real nodes use the stepped clock, so background load doesn't distort the results.";

/// Runs the command and returns its exit code. All input is validated before any side effects.
pub(crate) fn run(args: CaseOptions, registry: &Registry) -> Result<u8, Error> {
    let mut builder = args.builder("compare", registry)?;
    if !has_chosen(&args, &builder) {
        // `node.preset` may select a further strategy.
        let own = builder.subjects().into_iter().filter_map(|node| Some(node.gossip.sync?.strategy));
        let strategies = SyncStrategy::COMPARED_BY_DEFAULT.map(SyncStrategy::name).into_iter().chain(own);
        builder.set_axis("node.sync", &strategies.unique().collect_vec())?;
    }
    sweep::run(builder, args, registry)
}

/// Whether the user chose what to compare. A printed scenario spells out the default protocol and strategy,
/// so those only count on the command line.
fn has_chosen(args: &CaseOptions, builder: &ScenarioBuilder) -> bool {
    let options = &args.options;
    !args.protocol.is_empty()
        || !options.sync.is_empty()
        || ["protocol", "node.sync"].iter().any(|key| options.scenario.sets(key) || builder.is_swept(key))
        || builder.protocol_names() != [RUMORMILL]
        || builder.values_of("node.sync").iter().any(|name| name != SyncStrategy::DEFAULT.name())
        || builder.values_of("on").len() > 1
}
