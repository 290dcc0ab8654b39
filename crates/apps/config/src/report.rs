//! Tells the user which settings the files gave, and which ones rumormill did not use.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use derive_more::Display;
use rumormill_protocol::Product;

use crate::{ConfigFile, candidate::Location};

/// The outcome of reading configuration files. `Display` gives lines for the terminal.
#[derive(Clone, Debug)]
pub struct Report {
    /// The title of the product.
    title: &'static str,
    file_names: Vec<String>,
    /// Each remark with the numbers of its lines.
    remarks: BTreeMap<Remark, BTreeSet<usize>>,
    pub(crate) warnings: BTreeSet<Warning>,
}

/// A warning about no single line.
#[derive(Clone, Debug, Display, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Warning {
    #[display(
        "The files give {_0} different values, and rumormill takes the last one. Use --set if the product gets another."
    )]
    AmbiguousVariable(String),
    #[display(
        "MetalLB does not start without a duration, and takes other missing keys as 0 or false. \
         The simulation uses memberlist's defaults for {}.",
        _0.join(", ")
    )]
    MetallbLacksKeys(Vec<&'static str>),
    #[display(
        "Weaviate joins again after a partition only with {}, which the files lack. \
         The simulation assumes the values of its Helm chart. Without the chart, add --set node.rejoin_interval=0s.",
        _0.join(" and ")
    )]
    WeaviateLacksVariables(Vec<&'static str>),
}

/// The use that rumormill makes of a name in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    Taken,
    Unsimulated,
    Unused,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Remark {
    outcome: Outcome,
    file: usize,
    text: String,
}

impl Report {
    pub(crate) fn new(product: &Product, files: &[ConfigFile]) -> Self {
        let file_names = files.iter().map(|file| file.name.clone()).collect();
        Self { title: product.title, file_names, remarks: BTreeMap::new(), warnings: BTreeSet::new() }
    }

    /// Adds a remark. Equal remarks about one file become one, with several lines.
    pub(crate) fn add(&mut self, outcome: Outcome, Location { file, line }: Location, text: String) {
        self.remarks.entry(Remark { outcome, file, text }).or_default().insert(line);
    }

    /// The words for a location in a remark about another one. They name the file only if it differs.
    pub(crate) fn describe(&self, location: Location, from: Location) -> String {
        if location.file == from.file {
            return format!("line {}", location.line);
        }
        format!("line {} of {}", location.line, self.file_names[location.file])
    }

    fn has(&self, outcome: Outcome) -> bool {
        self.remarks.keys().any(|remark| remark.outcome == outcome)
    }

    fn write_remarks(&self, out: &mut fmt::Formatter<'_>, outcome: Outcome, heading: &str) -> fmt::Result {
        if self.has(outcome) {
            writeln!(out, "{heading}:")?;
        }
        let mut remarks: Vec<_> =
            self.remarks.iter().filter(|(remark, _)| remark.outcome == outcome).collect();
        remarks.sort_by_key(|(remark, lines)| (remark.file, lines.first()));
        for (Remark { file, text, .. }, lines) in remarks {
            let word = if lines.len() == 1 { "line" } else { "lines" };
            let lines: Vec<_> = lines.iter().map(usize::to_string).collect();
            writeln!(out, "  {}, {word} {}: {text}", self.file_names[*file], lines.join(", "))?;
        }
        Ok(())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let title = self.title;
        if !self.has(Outcome::Taken) {
            let kind = if self.remarks.is_empty() { "" } else { " that rumormill can use" };
            writeln!(out, "--config has no gossip settings{kind}, so {title}'s defaults apply.")?;
        }
        self.write_remarks(out, Outcome::Taken, &format!("Settings of {title} from --config"))?;
        self.write_remarks(out, Outcome::Unsimulated, "Not part of the simulation")?;
        self.write_remarks(out, Outcome::Unused, "Warning: not used")?;
        self.warnings.iter().try_for_each(|warning| writeln!(out, "Warning: {warning}"))
    }
}
