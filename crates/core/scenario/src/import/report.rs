//! Tells the user which settings the files gave, and which ones rumormill did not use.

use std::{collections::BTreeSet, fmt};

use rumormill_protocol::Product;

use super::{ConfigFile, candidate::Location};

/// The outcome of reading configuration files. `Display` gives lines for the terminal.
#[derive(Clone, Debug)]
pub struct Imported {
    /// The product that the files belong to.
    pub product: &'static Product,
    /// Whether rumormill chose the product, because the scenario names none.
    pub(super) is_guessed: bool,
    file_names: Vec<String>,
    remarks: Vec<Remark>,
    /// Whole sentences about no single line.
    pub(super) warnings: Vec<String>,
}

/// The use that rumormill makes of a name in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Taken,
    Unsimulated,
    Unused,
}

#[derive(Clone, Debug)]
struct Remark {
    outcome: Outcome,
    file: usize,
    lines: BTreeSet<usize>,
    text: String,
}

impl Imported {
    pub(super) fn new(product: &'static Product, files: &[ConfigFile]) -> Self {
        let file_names = files.iter().map(|file| file.name.clone()).collect();
        Self { product, is_guessed: false, file_names, remarks: Vec::new(), warnings: Vec::new() }
    }

    /// Adds a remark. Equal remarks about one file become one, with several lines.
    pub(super) fn add(&mut self, outcome: Outcome, Location { file, line }: Location, text: String) {
        let is_equal =
            |remark: &&mut Remark| remark.outcome == outcome && remark.file == file && remark.text == text;
        match self.remarks.iter_mut().find(is_equal) {
            Some(remark) => {
                remark.lines.insert(line);
            }
            None => self.remarks.push(Remark { outcome, file, lines: BTreeSet::from([line]), text }),
        }
    }

    /// The words for a location in a remark about another one. They name the file only if it differs.
    pub(super) fn describe(&self, location: Location, from: Location) -> String {
        if location.file == from.file {
            return format!("line {}", location.line);
        }
        format!("line {} of {}", location.line, self.file_names[location.file])
    }

    fn has(&self, outcome: Outcome) -> bool {
        self.remarks.iter().any(|remark| remark.outcome == outcome)
    }

    fn write_remarks(&self, out: &mut fmt::Formatter<'_>, outcome: Outcome, heading: &str) -> fmt::Result {
        if self.has(outcome) {
            writeln!(out, "{heading}:")?;
        }
        let mut remarks: Vec<_> = self.remarks.iter().filter(|remark| remark.outcome == outcome).collect();
        remarks.sort_by_key(|remark| (remark.file, remark.lines.first()));
        for Remark { file, lines, text, .. } in remarks {
            let word = if lines.len() == 1 { "line" } else { "lines" };
            let lines: Vec<_> = lines.iter().map(usize::to_string).collect();
            writeln!(out, "  {}, {word} {}: {text}", self.file_names[*file], lines.join(", "))?;
        }
        Ok(())
    }
}

impl fmt::Display for Imported {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let title = self.product.title;
        if self.is_guessed {
            writeln!(out, "rumormill assumes that the product is {title}. --protocol names another one.")?;
        }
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
