//! The answers as a Markdown page, such as docs/results/comparison.md.

use rumormill_harness::{Error, Registry};

use super::{
    Ranking,
    libraries::{encryption, libraries, settings},
    place::{SUMMARY_HEAD, summary_row, winners},
    throughput::ThroughputRanking,
};
use crate::{Store, found, shipped::REAL_NODES};

const METHOD: &str = "\
Each section answers one question. All libraries run in the same scenarios in virtual time. \
Values are means of three runs with 95 % confidence
intervals. Clusters of 10,000 nodes ran once. A `>` marks a lower bound, because the run ended first.

**Places.** The size of the cluster in the table above decides the places. \
A library beats another one only if their confidence intervals do not
overlap. So a place can be a range, such as \"2 to 5\", and chance can explain any order within it. \
The first metric with different values decides.

**Whose code runs.** foca and iroh-gossip run their own protocol code, with rumormill's transport. \
The rows of memberlist, Serf, Consul, chitchat
and gossipsub are rumormill's models of these libraries ([protocols.md](../reference/protocols.md)). \
The end of this page compares some
models with real nodes. Only the question about short faults runs the own code of each library.

**Rules.** rumormill compares its own node with the libraries of others, and all follow the same rules. \
A library has its default settings,
unless [Versions and settings](#versions-and-settings) names others. Authors can correct the settings of their library in
`scenarios/league/libraries.toml`. If a library is left out, the page says whether the limit is that of the library \
or of rumormill.";

const COMMANDS: &str = "\
`rumormill reproduce league` measures everything again in 20 minutes. \
`--quick` leaves out the load test and clusters of 10,000 nodes.
`rumormill reproduce league crash` answers a single question: quiet, crash, pause, mass-crash, loss, zones, large or throughput.
`--protocols foca` measures only the libraries with this protocol. \
With `--out DIR --overwrite`, the others keep the metrics that DIR has.
`--picture FILE` draws the chart of the question `pause`.";

/// The rankings as a Markdown page. It also shows the smallest faults that the store has kept. `chart` is the link to
/// the file with [`Ranking::chart`], if there is one.
///
/// # Errors
/// If the kept faults cannot be read.
pub fn page(
    rankings: &[Ranking],
    throughput: Option<&ThroughputRanking>,
    chart: Option<&str>,
    store: &Store,
    registry: &Registry,
) -> Result<String, Error> {
    let mut summary = SUMMARY_HEAD.to_owned();
    let mut sections = String::new();
    for ranking in rankings {
        summary += &ranking.summary_row();
        sections += &format!("\n{}", ranking.section(chart));
    }
    if let Some(throughput) = throughput {
        summary += &throughput.summary_row();
        sections += &format!("\n{}", throughput.section());
    }
    let findings = found::load_findings(store)?;
    if !findings.is_empty() {
        summary += &summary_row(found::TITLE, found::NODES, &winners(&found::survivors(&findings)), None);
        sections += &format!("\n{}", found::section(&findings));
    }
    let libraries = libraries()?;
    let introduction = format!("{METHOD}\n\n**Encryption.** {}\n\n{COMMANDS}", encryption(&libraries));
    let end = format!("{}\n{REAL_NODES}", settings(&libraries, registry));
    Ok(format!("# Which gossip library?\n\n{summary}\n{introduction}\n{sections}\n{end}"))
}
