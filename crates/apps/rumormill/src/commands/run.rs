//! `rumormill run`: measures one scenario.

use clap::Args;
use rumormill_coordinator::Registry;
use rumormill_protocol::Error;

use super::presets;
use crate::{cases::CaseOptions, exit_code::SUCCESS, sweep, terminal::output};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill run --nodes 100 --duration 30s --rate 100
  rumormill run crash.toml --on sim --loss 1%";

pub(crate) const DETAILS: &str = "\
More examples:
  rumormill run --nodes 50 --values mine.jsonl --state-size 10kB --rate 2/min/node
  rumormill run --preset idle --on sim --nodes 100,1k,10k
  rumormill run --preset crash --set node.protocol_period=1s,2s,4s --threshold 'detection <= 20s'
  rumormill run --preset crash --print > crash.toml
  rumormill run crash.toml --set node.protocol_period=500ms --set node.probe_timeout=200ms
  rumormill run --preset crash --on sim --protocol memberlist --set node.preset=consul
  rumormill run --preset join --nodes 300
  rumormill run --preset writes --clock real
  rumormill run --preset writes --latency 20ms --loss 1%

The default scenario is the `services` workload, followed by a crash round unless there are faults or
churn. A scenario file changes only the keys that it names. Comma-separated values run a sweep.

Declare faults in a scenario file. This one isolates 5 nodes for 20 s and restarts 1% of the nodes:
  [[fault]]
  at = \"5s\"
  kind = \"partition\"
  nodes = 5
  for = \"20s\"
  [[fault]]
  at = \"10s\"
  kind = \"restart\"
  nodes = \"1%\"
  for = \"2s\"

See `rumormill keys fault.kind` for all fault kinds.";

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// List the presets and exit
    #[arg(long, conflicts_with = "Source")]
    pub(crate) list: bool,
    #[command(flatten)]
    pub(crate) cases: CaseOptions,
}

/// Runs the command and returns its exit code. All input is validated before any side effects.
pub(crate) fn run(args: RunArgs, registry: &Registry) -> Result<u8, Error> {
    if args.list {
        return output::print(&presets::list()).map(|()| SUCCESS);
    }
    let builder = args.cases.builder("run", registry)?;
    sweep::run(builder, args.cases, registry)
}

#[cfg(test)]
mod tests {
    use rumormill_coordinator::Variant;
    use rumormill_protocol::ErrorKind;
    use rumormill_scenario::Mode;

    use super::*;
    use crate::commands::{CliCommand, parse};

    fn variant(options: &str) -> Result<Variant, Error> {
        let registry = crate::standard_registry();
        let CliCommand::Run(args) = parse(options) else { panic!("another command") };
        let matrix = args.cases.builder("run", &registry)?.into_matrix(|_| Ok(()))?;
        Ok(args.cases.variants(&matrix, &[], &registry)?.remove(0))
    }

    #[test]
    fn too_much_state_for_real_time_needs_force() {
        let much = "run --preset idle --nodes 10 --set cluster.keys_per_node=1024 \
                    --set cluster.value_bytes=65536 --interval 1ms";
        let full = format!("{much} --set node.sync=full");
        assert_eq!(variant(&full).expect("it fits").case.mode(), Mode::Stepped);
        let rejected = variant(&format!("{full} --clock real")).err();
        assert!(
            matches!(&rejected, Some(Error { kind: ErrorKind::Input, hints, .. }) if hints[0].contains("--force")),
            "{rejected:?}"
        );
        assert!(variant(&format!("{full} --clock real --force")).is_ok());
        assert!(variant(&format!("{much} --clock real")).is_ok(), "deltas are not estimated");
    }
}
