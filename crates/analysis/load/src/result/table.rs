//! The steps of a load test as a table, for the terminal, the page and spreadsheets.

use comfy_table::{CellAlignment, ContentArrangement, presets};
use rumormill_protocol::{printable, text::paragraph, units};

use super::{LoadResult, LoadStep, rate, writes_per_second};

/// A column of the table. It is left out if no step has a value.
struct Column {
    title: &'static str,
    cell: fn(&LoadStep) -> Option<String>,
}

const COLUMNS: [Column; 11] = [
    Column { title: "offered", cell: |step| Some(rate(step.offered_per_second)) },
    Column { title: "delivered", cell: |step| Some(rate(step.delivered_per_second)) },
    Column { title: "p50", cell: |step| step.convergence_p50.map(|time| time.to_string()) },
    Column { title: "p99", cell: |step| step.convergence_p99.map(|time| time.to_string()) },
    Column {
        title: "bandwidth",
        cell: |step| Some(units::bytes_per_second(step.bandwidth_bytes_per_second)),
    },
    Column { title: "skipped", cell: |step| Some(percent(step.skipped_share)) },
    Column { title: "lost", cell: |step| (step.lost_writes > 0).then(|| units::count(step.lost_writes)) },
    Column { title: "link", cell: |step| step.link_share.map(percent) },
    Column { title: "CPU", cell: |step| step.cpu_share.map(percent) },
    Column { title: "per CPU-s", cell: |step| step.deliveries_per_cpu_second.map(rate) },
    Column {
        title: "backlog",
        cell: |step| Some(if step.backlog_grows { "grows" } else { "steady" }.to_owned()),
    },
];

/// The columns of `steps.csv` after the name of the variant. They are the keys of a step in `load.json`.
const CSV_COLUMNS: [&str; 17] = [
    "offered_per_second",
    "delivered_per_second",
    "kept",
    "long",
    "seconds",
    "boot",
    "convergence_p50/us",
    "convergence_p99/us",
    "bandwidth_bytes_per_second",
    "arrived_share",
    "skipped_share",
    "link_share",
    "cpu_share",
    "deliveries_per_cpu_second",
    "backlog_grows",
    "writes",
    "lost_writes",
];

impl LoadResult {
    /// The finding, a table and the notes, for the terminal. With lists, only the page has the steps.
    pub fn text(&self) -> String {
        let mut tables = if self.variants.len() > 1 { vec![self.table().render()] } else { Vec::new() };
        let rows = self.rows();
        if rows.len() > 1 && self.parameters().is_empty() {
            tables.push(format!(
                "{}\n{}",
                render(&rows, self.variants.len() > 1),
                paragraph("", &self.legend())
            ));
        }
        let mut text = self.header().around(&tables.join("\n")) + "\n";
        text.extend(self.answers().iter().chain(&self.notes).map(|words| sentences(words)));
        text.extend(self.variant_notes().iter().map(|note| paragraph("Note: ", &printable(note))));
        text + &self.checklist().text()
    }

    /// The titles of the columns, and then a row for each variant and rate.
    pub(super) fn rows(&self) -> Vec<Vec<String>> {
        let columns: Vec<_> = COLUMNS.iter().filter(|column| self.any_step_has(column.cell)).collect();
        let has_names = self.variants.len() > 1;
        let mut titles = if has_names { vec![String::new()] } else { Vec::new() };
        titles.extend(columns.iter().map(|column| column.title.to_owned()));
        titles.push("result".to_owned());
        let mut rows = vec![titles];
        for variant in &self.variants {
            for step in variant.steps_by_rate() {
                let mut row = if has_names { vec![printable(&self.name(variant))] } else { Vec::new() };
                row.extend(
                    columns.iter().map(|column| (column.cell)(step).unwrap_or_else(|| "-".to_owned())),
                );
                row.push(step.outcome());
                rows.push(row);
            }
        }
        rows
    }

    /// Explains the columns.
    pub(super) fn legend(&self) -> String {
        let mut legend = format!(
            "A step is kept if {}, its backlog is steady, 99 % of its deliveries arrive, and at most 5 % are \
             skipped. Rates are writes per second. p50 and p99 are times until all nodes have a write. Bandwidth is \
             sent per node. A write is skipped if a later one replaces it on its way. The backlog grows if writes \
             arrive more slowly than they are offered. The cluster has recovered when all writes have arrived.",
            printable(&self.limits.join(", "))
        );
        if self.any_step_has(|step| (step.lost_writes > 0).then_some(())) {
            legend += " Lost writes never reached all nodes.";
        }
        if self.any_step_has(|step| step.link_share) {
            legend += " Link is the busiest link.";
        }
        if self.any_step_has(|step| step.deliveries_per_cpu_second) {
            legend += " The nodes ran in real time. \
                       CPU is the load of the machine, and \"per CPU-s\" the deliveries per CPU-second.";
        } else if self.any_step_has(|step| step.cpu_share) {
            legend += " CPU is that of the busiest node.";
        }
        legend
    }

    /// Whether any step has a value.
    fn any_step_has<T>(&self, value: fn(&LoadStep) -> Option<T>) -> bool {
        self.variants.iter().flat_map(|variant| &variant.steps).any(|step| value(step).is_some())
    }

    /// All steps in the order of time, as CSV.
    pub(super) fn csv(&self) -> String {
        let mut text = format!("variant,{}\n", CSV_COLUMNS.join(",").replace('/', "_"));
        for variant in &self.variants {
            for step in &variant.steps {
                let json = serde_json::to_value(step).expect("all keys are texts");
                text += &rumormill_report::csv::field(&variant.label());
                for column in CSV_COLUMNS {
                    let value = json.pointer(&format!("/{column}")).filter(|value| !value.is_null());
                    text += &format!(",{}", value.map(ToString::to_string).unwrap_or_default());
                }
                text.push('\n');
            }
        }
        text
    }
}

impl LoadStep {
    /// The step as one sentence, for the progress of a test.
    pub fn summary(&self) -> String {
        let mut summary = format!(
            "{}: {} delivered",
            writes_per_second(self.offered_per_second),
            rate(self.delivered_per_second)
        );
        summary.extend(self.convergence_p99.map(|p99| format!(", p99 {p99}")));
        summary + ", " + &self.outcome()
    }

    /// Whether the step is kept, in a few words.
    fn outcome(&self) -> String {
        match (self.kept, self.recovery_us) {
            (true, _) if self.long => format!("kept for {:.0} s, long step", self.seconds),
            (true, _) => format!("kept for {:.0} s", self.seconds),
            (false, Some(us)) => {
                format!("broken in {:.0} s, recovers after {:.1} s", self.seconds, us as f64 / 1e6)
            }
            (false, None) => format!("broken in {:.0} s, does not recover", self.seconds),
        }
    }
}

/// An answer as a paragraph. A command in its last line is not wrapped, so that users can copy it.
fn sentences(answer: &str) -> String {
    match answer.split_once('\n') {
        Some((words, command)) => format!("{}  {}\n", paragraph("", &printable(words)), printable(command)),
        None => paragraph("", &printable(answer)),
    }
}

fn render(rows: &[Vec<String>], has_names: bool) -> String {
    let mut table = comfy_table::Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.add_rows(rows.to_vec());
    let last = rows[0].len() - 1;
    for (index, column) in table.column_iter_mut().enumerate() {
        let has_words = index == last || (index == 0 && has_names);
        let alignment = if has_words { CellAlignment::Left } else { CellAlignment::Right };
        column.set_padding((if index == 0 { 0 } else { 2 }, 0)).set_cell_alignment(alignment);
    }
    table.trim_fmt()
}

fn percent(share: f64) -> String {
    format!("{:.0} %", share * 100.0)
}
