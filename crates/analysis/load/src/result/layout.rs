//! The tables of a load test.

use rumormill_protocol::units;
use rumormill_report::{
    Layout, Status, Table,
    layout::{Block, Card, Fact, describe_clusters, title},
};

use super::{LoadResult, LoadStep, VariantLoad, rate, writes_per_second};
use crate::{ErrorCounts, LimitCause};

impl LoadResult {
    /// Lays out the summary. Steps are listed only if there is a single row; the HTML report always has them.
    pub fn layout(&self) -> Layout {
        let clusters: Vec<_> =
            self.variants.iter().filter_map(|variant| variant.conditions.as_ref()).collect();
        let mut blocks = vec![Block::Table(self.table())];
        let mut cards = Vec::new();
        if let [only] = &self.variants[..] {
            cards.extend(only.cards().into_iter().flatten());
            blocks.insert(0, Block::Table(only.step_table()));
        }

        if self.variants.iter().any(|variant| variant.errors != ErrorCounts::default()) {
            blocks.push(Block::Facts(vec![Fact::new(
                "counts",
                "summed over all steps at the reported rate; warnings quote one step",
            )]));
        }

        let mut headlines = Vec::new();
        if self.parameters().is_empty() {
            blocks.push(Block::Facts(self.variants.iter().filter_map(first_failure).collect()));
            headlines.extend(self.variants.iter().filter(|variant| variant.is_comparable).map(headline));
        }

        let names: Vec<_> = self.variants.iter().map(|variant| variant.name.as_str()).collect();
        Layout {
            scenario: self.scenario.clone(),
            title: title("Sustained write rate of", &names, &clusters, &self.parameters(), &self.scenario),
            invocation: self.invocation.clone(),
            conditions: describe_clusters(&clusters),
            cards,
            blocks,
            headlines,
            thresholds: self.thresholds.clone(),
            warnings: self.warnings.clone(),
            status: self.status,
            ..Layout::default()
        }
    }

    /// Like [`layout`](Self::layout), but with the steps of every row.
    pub fn layout_with_all_steps(&self) -> Layout {
        let mut layout = self.layout();
        if self.variants.len() > 1 {
            for variant in &self.variants {
                layout.blocks.push(Block::Facts(vec![Fact::new("steps of", variant.label())]));
                layout.blocks.push(Block::Table(variant.step_table()));
            }
        }
        layout
    }

    /// Each row at its sustained rate.
    fn table(&self) -> Table {
        let rows: Vec<_> =
            self.variants.iter().map(|variant| (&variant.point, variant.name.as_str())).collect();
        let mut table = Table::with_variants(&rows, &self.warnings);
        table.fidelity_column(self.variants.iter().map(|row| row.conditions.as_ref()));
        let mut add = |heading, cell: fn(&VariantLoad) -> Option<String>| {
            table.column(heading, self.variants.iter().map(cell));
        };

        add(["sustained", "writes/s"], |row| {
            (row.is_conclusive() || row.sustained_step().is_some())
                .then(|| row.sustained() + if row.is_conclusive() { "" } else { " !" })
        });
        add(["fails", "between"], |row| Some(row.breaking_point?.map(rate).join("–")));
        add(["convergence", "p99"], |row| p99(row.sustained_step()?));
        add(["bandwidth", "sent per node"], |row| {
            Some(units::bytes_per_second(row.sustained_step()?.bandwidth_bytes_per_second))
        });
        add(["", "bottleneck"], |row| (row.status != Status::Invalid).then(|| row.limited_by.to_string()));
        add(["deliveries", "per CPU-s"], |row| row.sustained_step()?.deliveries_per_cpu_second.map(rate));
        add(["undelivered", "writes"], |row| nonzero(row.errors.undelivered));
        add(["lost", "keys"], |row| nonzero(row.errors.lost_keys));
        add(["diverged", "nodes"], |row| nonzero(row.errors.diverged));
        add(["false", "positives"], |row| nonzero(row.errors.false_positives));

        table.caveat_columns(self.variants.iter().map(|row| (row.conditions.as_ref(), row.not_checked)));
        if self.variants.len() > 1 && self.status >= Status::Fail {
            table.column(["", "status"], self.variants.iter().map(|row| Some(row.status.to_string())));
        }
        table
    }
}

impl VariantLoad {
    /// The key figures at the sustained rate, or `None` if they need the table's caveats.
    fn cards(&self) -> Option<[Card; 4]> {
        let step =
            self.sustained_step().filter(|_| self.is_comparable && self.errors == ErrorCounts::default())?;
        let limit = self.breaking_point.map(|range| format!("fails between {}", range.map(rate).join("–")));
        let p99 = p99(step).map(|p99| format!("p99 {p99}"));
        Some([
            Card::new("sustained writes/s", self.sustained(), limit.unwrap_or_default()),
            Card::new("convergence p50", step.convergence_p50?.to_string(), p99.unwrap_or_default()),
            Card::new(
                "bandwidth sent per node",
                units::bytes_per_second(step.bandwidth_bytes_per_second),
                "",
            ),
            Card::new("bottleneck", self.limited_by.to_string(), ""),
        ])
    }

    /// The last step at each rate.
    pub(super) fn step_table(&self) -> Table {
        let steps = self.steps_by_rate();
        let mut table = Table::with_labels("offered", steps.iter().map(|step| rate(step.offered_per_second)));
        let mut add = |heading, cell: fn(&LoadStep) -> Option<String>| {
            table.column(heading, steps.iter().copied().map(cell));
        };

        add(["delivered", "writes/s"], |step| Some(rate(step.delivered_per_second)));
        add(["", "writes"], |step| Some(units::count(step.writes)));
        add(["convergence", "p50"], |step| Some(step.convergence_p50?.to_string()));
        add(["convergence", "p99"], p99);
        add(["bandwidth", "sent per node"], |step| {
            Some(units::bytes_per_second(step.bandwidth_bytes_per_second))
        });
        add(["link", "use"], |step| step.link_utilization.map(percent));
        add(["CPU", "use"], |step| step.cpu_utilization.map(percent));
        add(["", "step"], |step| Some(step.outcome().to_owned()));
        add(["undelivered", "writes"], |step| nonzero(step.undelivered_writes));
        if steps.iter().any(|step| step.superseded_fraction > crate::evaluate::SUPERSEDED_MAX) {
            add(["superseded", "writes"], |step| Some(percent(step.superseded_fraction)));
        }
        table
    }
}

impl LoadStep {
    /// Formats the step as a progress line.
    pub(crate) fn summary(&self) -> String {
        let p99 = self.convergence_p99.map(|p99| format!(", p99 {p99}")).unwrap_or_default();
        format!(
            "{}: {} delivered{p99}, {}",
            writes_per_second(self.offered_per_second),
            rate(self.delivered_per_second),
            self.outcome()
        )
    }

    const fn outcome(&self) -> &'static str {
        if self.passed { "pass" } else { "fail" }
    }
}

fn headline(variant: &VariantLoad) -> String {
    let bottleneck =
        variant.cause.as_ref().map_or_else(|| "none up to --max-rate".to_owned(), LimitCause::to_string);
    let held = units::seconds(variant.sustained_step().map_or(0.0, |step| step.seconds));
    format!("{} sustains {} writes/s for {held}; bottleneck: {bottleneck}", variant.name, variant.sustained())
}

/// Why the lowest failing step above the sustained rate failed.
fn first_failure(variant: &VariantLoad) -> Option<Fact> {
    let mut steps = variant.steps_by_rate().into_iter();
    let step =
        steps.find(|step| !step.passed && step.offered_per_second > variant.sustained_writes_per_second)?;
    Some(Fact::new(
        &variant.name,
        format!("fails at {}: {}", writes_per_second(step.offered_per_second), step.problems.join("; ")),
    ))
}

fn p99(step: &LoadStep) -> Option<String> {
    Some(step.convergence_p99?.to_string())
}

fn nonzero(count: u64) -> Option<String> {
    (count > 0).then(|| units::count(count))
}

fn percent(fraction: f64) -> String {
    format!("{:.0}%", fraction * 100.0)
}
