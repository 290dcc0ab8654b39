//! The assignments of all files that concern the gossip of one product.

use rumormill_protocol::{Notation, Product};

use super::{
    ConfigFile, ImportError,
    mentions::Words,
    readers::Reader,
    scan::{self, Assignment, Origin, RawValue, Scan},
    template,
    variables::Variables,
};

/// A line of one of the files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Location {
    /// Index in the list of files.
    pub(super) file: usize,
    /// Line number, from 1.
    pub(super) line: usize,
}

/// An assignment that concerns gossip. Another one can still replace it.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) location: Location,
    /// The name as the file writes it.
    pub(super) name: String,
    /// The product's own name.
    pub(super) path: String,
    pub(super) origin: Origin,
    pub(super) value: RawValue,
    pub(super) status: Status,
    /// See [`Assignment::outer_path`].
    pub(super) outer_path: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Status {
    /// The product declares the key.
    Simulated,
    /// The product has the key, but the model lacks it.
    Unsimulated,
    /// The key is in a section for gossip, but the reader does not know it.
    Unknown,
    /// The value says that a chart leaves the key out.
    Inactive,
    /// The product does not use the value. The text follows the name in a sentence.
    Rejected(&'static str),
}

impl Candidate {
    /// The value as the file writes it, if it is one text.
    pub(super) fn text(&self) -> Option<&str> {
        match &self.value {
            RawValue::Text(text) | RawValue::NextWord(Some(text)) => Some(text),
            _ => None,
        }
    }

    pub(super) fn is_simulated(&self) -> bool {
        self.status == Status::Simulated
    }

    pub(super) fn is_known(&self) -> bool {
        self.status != Status::Unknown
    }

    pub(super) fn reject(&mut self, reason: &'static str) {
        self.status = Status::Rejected(reason);
    }

    /// Whether a key of the outermost document has this word, such as `tempo` in `data.tempo.yaml`.
    pub(super) fn is_under(&self, word: &str) -> bool {
        self.outer_path.split(|letter: char| !letter.is_ascii_alphanumeric()).any(|part| part == word)
    }

    /// The value that a key has by default, because the files have this candidate. `name` is the name of that key in the report.
    pub(super) fn implies(&self, name: &str, path: &str, value: &str) -> Self {
        Self {
            name: format!("the default of {name}"),
            path: path.to_owned(),
            value: RawValue::Text(value.to_owned()),
            status: Status::Simulated,
            ..self.clone()
        }
    }

    /// Whether the name shows the product. Many programs have a name and a key for encryption.
    pub(super) fn is_distinctive(&self, product: &Product) -> bool {
        let key = product.keys.iter().find(|key| key.path == self.path);
        key.is_some_and(|key| !matches!(key.notation, Notation::Name { .. } | Notation::Secret))
    }
}

/// The files as one product sees them.
pub(super) struct Findings {
    /// A later candidate wins over an earlier one with the same key.
    pub(super) candidates: Vec<Candidate>,
    pub(super) variables: Variables,
    /// One for each file.
    pub(super) files: Vec<FileFindings>,
    /// Whole sentences of the reader.
    pub(super) warnings: Vec<String>,
}

pub(super) struct FileFindings {
    /// `None` if the product skips this file of a directory.
    pub(super) scan: Option<Scan>,
    pub(super) words: Words,
}

impl Findings {
    /// Scans the files.
    ///
    /// # Errors
    /// If a file is damaged or a template.
    pub(super) fn new(product: &Product, files: &[ConfigFile]) -> Result<Self, ImportError> {
        let reader = Reader::of(product);
        let is_read = |file: &ConfigFile| reader.reads_in_directory(&file.name);
        // A directory without such files is not the product's own one. It can have manifests, for example.
        let skips_others = files.iter().any(|file| file.is_in_directory && is_read(file));
        let mut ranked = Vec::new();
        let mut caveats = Vec::new();
        let mut variables = Variables::default();
        let mut file_findings = Vec::new();
        for (index, file) in files.iter().enumerate() {
            let mut words = Words::new(&file.text, product.format);
            if skips_others && file.is_in_directory && !is_read(file) {
                file_findings.push(FileFindings { scan: None, words });
                continue;
            }
            let scan = scan::scan(&file.name, &file.text, product.format)
                .map_err(|error| ImportError::at_line(file, error.line, error.problem))?;
            let is_own_key = |assignment: &Assignment| {
                assignment.origin == Origin::Key(product.format)
                    && product.keys.iter().any(|key| reader.is_same(key.path, &assignment.name))
            };
            let is_all_gossip = reader.is_all_gossip && scan.assignments.iter().any(is_own_key);
            for assignment in &scan.assignments {
                let Assignment { name, origin, value, lines, outer_path } = assignment.clone();
                if let (Origin::Variable, RawValue::Text(text)) = (origin, &value) {
                    variables.define(&name, text);
                }
                if let Some(caveat) = reader.caveat(assignment) {
                    let location = Location { file: index, line: words.explain(&name, lines) };
                    let status = Status::Rejected(caveat.warning);
                    caveats.push(Candidate {
                        location,
                        path: name.clone(),
                        name,
                        origin,
                        value,
                        status,
                        outer_path,
                    });
                    continue;
                }
                let Some(own) = reader.own_name(product, assignment) else { continue };
                let is_section = reader.in_section(&format!("{}.", own.path)) == Some("");
                if is_section && matches!(&value, RawValue::Text(text) if template::has_mark(text)) {
                    let problem = format!("{name} is a template: {}", template::ADVICE);
                    return Err(ImportError::at_line(file, lines.first, problem));
                }
                let is_in_section = reader.in_section(&own.path).is_some()
                    || is_all_gossip && origin == Origin::Key(product.format);
                let (path, status) = classify(product, reader, own.path);
                if status == Status::Unknown && !is_in_section {
                    continue;
                }
                let location = Location { file: index, line: words.explain(&name, lines) };
                ranked
                    .push((own.rank, Candidate { location, name, path, origin, value, status, outer_path }));
            }
            file_findings.push(FileFindings { scan: Some(scan), words });
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        let mut candidates: Vec<_> = ranked.into_iter().map(|(_, candidate)| candidate).collect();
        let warnings = (reader.combine)(product, &mut candidates);
        candidates.append(&mut caveats);
        Ok(Self { candidates, variables, files: file_findings, warnings })
    }
}

/// The path as the product declares it, and its status.
fn classify(product: &Product, reader: &Reader, path: String) -> (String, Status) {
    if let Some(key) = product.keys.iter().find(|key| reader.is_same(key.path, &path)) {
        return (key.path.to_owned(), Status::Simulated);
    }
    if let Some((required, _)) = product.required.iter().find(|(required, _)| reader.is_same(required, &path))
    {
        return ((*required).to_owned(), Status::Unsimulated);
    }
    let status = if reader.is_unsimulated(&path) { Status::Unsimulated } else { Status::Unknown };
    (path, status)
}
