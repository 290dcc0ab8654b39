//! `rumormill epidemic`: how many rounds a rumor needs in the textbook model.

use std::time::Instant;

use clap::{
    Args,
    builder::{PossibleValuesParser, TypedValueParser},
};
use rumormill_coordinator::{cores, pool};
use rumormill_epidemic::{CallSchedule, Epidemic, Prediction, Spread, StopRule, Theory, Trajectory};
use rumormill_protocol::Error;
use rumormill_report::{Table, terminal};
use rumormill_results::{Unit, units};
use serde_json::json;

use crate::{
    exit_code::SUCCESS,
    option_values::{self, count_up_to},
    terminal::{Display, output},
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill epidemic --nodes 1k,1M --spread push-pull
  rumormill epidemic --nodes 1k --stop feedback-counter -k 2";

pub(crate) const DETAILS: &str = "\
One rumor starts at a random node. Every node can call all others, and no message is lost or
delayed. Nothing is saved. Each figure is a mean over the repetitions:

  rounds   time until the rumor reaches the last node that ever learns it
  residue  fraction of the nodes that never learn it
  traffic  copies sent per node";

const MAX_NODES: usize = 10_000_000;
/// The largest value of -k and --repetitions.
const MAX_COUNT: usize = 1_000_000;
/// More calls per round would take minutes and many gigabytes.
const MAX_CALLS: u64 = 1_000_000_000;

#[derive(Debug, Args)]
pub(crate) struct EpidemicArgs {
    /// Population sizes, such as 1k,1M
    #[arg(short, long, value_name = "N,...", default_value = "10k", value_delimiter = ',', value_parser = count_up_to(MAX_NODES))]
    nodes: Vec<usize>,
    /// Peers that a node calls per round
    #[arg(long, value_name = "F", default_value_t = 1, value_parser = count_up_to(MAX_NODES))]
    fanout: usize,
    /// Direction
    #[arg(long, default_value = "push", value_parser = one_of(Spread::ALL, Spread::name))]
    spread: Spread,
    /// Timing
    ///
    /// Nodes call in synchronous rounds, at the times of a Poisson process, or on timers with random phases.
    #[arg(long, default_value = "rounds", value_parser = one_of(CallSchedule::ALL, CallSchedule::name))]
    calls: CallSchedule,
    /// When a node stops spreading the rumor (see --help)
    ///
    /// With `never`, the epidemic ends when all nodes know the rumor. With `blind-counter`, a node stops after k
    /// rounds, and with `blind-coin` it stops with probability 1/k after each round. `feedback-counter` and
    /// `feedback-coin` count only the rounds in which all its copies went to nodes that already knew.
    #[arg(long, default_value = "never", value_parser = one_of(StopRule::ALL, StopRule::name), hide_possible_values = true)]
    stop: StopRule,
    /// Parameter of --stop; higher values spread the rumor for longer [default: 1]
    #[arg(short, value_parser = count_up_to(MAX_COUNT))]
    k: Option<usize>,
    /// Random seed
    #[arg(long, default_value_t = 1, value_parser = option_values::index::<u64>)]
    seed: u64,
    /// Number of epidemics to average
    #[arg(long, value_name = "R", default_value_t = 100, value_parser = count_up_to(MAX_COUNT))]
    repetitions: usize,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

fn one_of<T>(all: &'static [T], name_of: fn(T) -> &'static str) -> impl TypedValueParser<Value = T>
where
    T: Copy + Send + Sync,
{
    PossibleValuesParser::new(all.iter().copied().map(name_of)).map(move |name| {
        all.iter().copied().find(|&value| name_of(value) == name).expect("clap has checked the name")
    })
}

/// The means over all repetitions of one size.
struct Row {
    nodes: u32,
    rounds: f64,
    residue: f64,
    traffic: f64,
    theory: Theory,
}

/// Runs the command and returns its exit code.
pub(crate) fn run(args: &EpidemicArgs) -> Result<u8, Error> {
    let epidemics = args.nodes.iter().map(|&nodes| args.epidemic(nodes)).collect::<Result<Vec<_>, _>>()?;
    let rows: Vec<_> = epidemics.iter().map(|epidemic| args.measure(epidemic)).collect();

    if args.json {
        output::print_json(&rows.iter().map(json_row).collect())?;
    } else {
        output::print(&text(&rows))?;
    }
    Ok(SUCCESS)
}

impl EpidemicArgs {
    fn epidemic(&self, nodes: usize) -> Result<Epidemic, Error> {
        let Self { fanout, spread, calls, stop, k, .. } = *self;
        let problem = if fanout >= nodes {
            Error::input(format!(
                "`--fanout` is {fanout}, but with `--nodes {nodes}` each node has only {} peers",
                nodes - 1
            ))
            .hint("use more nodes than the fanout")
        } else if nodes as u64 * fanout as u64 > MAX_CALLS {
            Error::input(format!(
                "`--fanout {fanout}` with {nodes} nodes exceeds the maximum of {} calls per round",
                units::count(MAX_CALLS)
            ))
            .hint("lower `--fanout` or `--nodes`")
        } else if stop == StopRule::Never && k.is_some() {
            Error::input("`-k` has no effect if nodes never stop")
                .hint("add a rule such as `--stop feedback-counter`")
        } else {
            let k = k.unwrap_or(1) as u32;
            return Ok(Epidemic { nodes: nodes as u32, spread, fanout: fanout as u32, calls, stop, k });
        };
        Err(problem)
    }

    /// Runs the repetitions on all cores. They are summed in order, so the result doesn't depend on the timing.
    fn measure(&self, epidemic: &Epidemic) -> Row {
        let mut display = Display::stderr(false);
        let began_at = Instant::now();
        let mut runs = Vec::new();
        pool(
            cores(),
            self.repetitions,
            |number, send| send((number, epidemic.repetition(self.seed, number as u64))),
            |run| {
                runs.extend(run);
                display.set_progress(runs.len() as f64 / self.repetitions as f64, began_at.elapsed());
            },
        );
        display.clear();
        runs.sort_unstable_by_key(|(number, _)| *number);

        let mean = |value: fn(&Trajectory) -> f64| {
            runs.iter().map(|(_, run)| value(run)).sum::<f64>() / runs.len() as f64
        };
        Row {
            nodes: epidemic.nodes,
            rounds: mean(|run| run.last_arrival),
            residue: mean(|run| run.residue),
            traffic: mean(|run| run.traffic),
            theory: epidemic.theory(),
        }
    }
}

fn json_row(row: &Row) -> serde_json::Value {
    json!({ "nodes": row.nodes, "rounds": row.rounds, "residue": row.residue, "traffic": row.traffic })
}

/// The table, followed by the formulas of its theory columns.
fn text(rows: &[Row]) -> String {
    type Column = (&'static str, fn(&Row) -> (f64, Option<Prediction>));
    const COLUMNS: [Column; 3] = [
        ("rounds", |row| (row.rounds, row.theory.rounds)),
        ("residue", |row| (row.residue, row.theory.residue)),
        ("copies per node", |row| (row.traffic, row.theory.traffic)),
    ];

    let mut table = Table::with_labels("nodes", rows.iter().map(|row| units::count(row.nodes.into())));
    let mut formulas = String::new();
    for (name, read) in COLUMNS {
        let (measured, predicted): (Vec<_>, Vec<_>) = rows.iter().map(read).unzip();
        table.column(["", name], measured.iter().map(|&mean| Some(Unit::Precise.show(mean))));
        table.column(["", "theory"], predicted.iter().map(|&theory| Some(Unit::Precise.show(theory?.mean))));
        if let Some(Prediction { formula, .. }) = predicted.iter().flatten().next() {
            formulas += &format!("  {name} in theory: {formula}\n");
        }
    }

    let gap = if formulas.is_empty() { "" } else { "\n" };
    terminal::table(&table, output::line_width()) + gap + &formulas
}
