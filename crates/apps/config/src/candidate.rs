//! The assignments of all files that concern the gossip of one product.

use std::collections::BTreeSet;

use rumormill_protocol::Product;

use crate::{
    ConfigError, ConfigFile, content,
    mentions::{self, SettingNames},
    readers::Reader,
    report::Warning,
    scan::{self, Assignment, Origin, RawValue},
    template,
    variables::Variables,
};

/// A line of one of the files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Location {
    /// Index in the list of files.
    pub(crate) file: usize,
    /// Line number, from 1.
    pub(crate) line: usize,
}

/// An assignment that concerns gossip. Another one can still replace it.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) location: Location,
    /// The name as the file writes it.
    pub(crate) name: String,
    /// The product's own name.
    pub(crate) path: String,
    pub(crate) origin: Origin,
    pub(crate) value: RawValue,
    pub(crate) status: Status,
    /// See [`Assignment::component`].
    pub(crate) component: Option<&'static str>,
    /// The value with the highest rank wins.
    rank: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// The product declares the key.
    Simulated,
    /// The product has the key, but the model lacks it.
    Unsimulated,
    /// The name is about gossip or failure detection, but the reader does not know it.
    Unknown,
    /// The name is that of a setting, but the product does not get it in this place.
    Misplaced,
    /// The value says that a chart leaves the key out.
    Inactive,
    /// The product does not use the value. The text follows the name in a sentence.
    Rejected(&'static str),
}

impl Candidate {
    fn new(file: usize, assignment: &Assignment, status: Status) -> Self {
        let Assignment { name, origin, value, line, component } = assignment.clone();
        Self {
            location: Location { file, line },
            path: name.clone(),
            name,
            origin,
            value,
            status,
            component,
            rank: 0,
        }
    }

    /// The value as the file writes it, if it is one text.
    pub(crate) fn text(&self) -> Option<&str> {
        match &self.value {
            RawValue::Text(text) | RawValue::NextWord(Some(text)) => Some(text),
            _ => None,
        }
    }

    /// The line, the name without its tables, and the value.
    fn key_in_line(&self) -> (Location, Option<&str>, Option<&str>) {
        (self.location, self.name.rsplit('.').next(), self.text())
    }

    pub(crate) fn is_simulated(&self) -> bool {
        self.status == Status::Simulated
    }

    pub(crate) fn reject(&mut self, reason: &'static str) {
        self.status = Status::Rejected(reason);
    }

    /// The value that a key has by default, because the files have this candidate. `name` is the name of that key in the report.
    pub(crate) fn implies(&self, name: &str, path: &str, value: &str) -> Self {
        Self {
            name: format!("the default of {name}"),
            path: path.to_owned(),
            value: RawValue::Text(value.to_owned()),
            status: Status::Simulated,
            ..self.clone()
        }
    }
}

/// The files as one product sees them.
pub(crate) struct Findings {
    /// A later candidate wins over an earlier one with the same key.
    pub(crate) candidates: Vec<Candidate>,
    pub(crate) variables: Variables,
    pub(crate) warning: Option<Warning>,
}

impl Findings {
    /// Reads the files.
    ///
    /// # Errors
    /// If a file is damaged, a template, or of another kind.
    pub(crate) fn new(product: &Product, files: &[ConfigFile]) -> Result<Self, ConfigError> {
        let reader = Reader::of(product);
        let names = SettingNames::new(product, reader);
        let mut collector = Collector { product, reader, names, read: Vec::new(), unread: Vec::new() };
        let mut variables = Variables::default();
        // A directory without such files is not the product's own one, so all its files count.
        let skips_others =
            files.iter().any(|file| file.is_in_directory && reader.reads_in_directory(&file.name));
        for (index, file) in files.iter().enumerate() {
            if skips_others && file.is_in_directory && !reader.reads_in_directory(&file.name) {
                collector.add_skipped_file(index, &file.text);
                continue;
            }
            let content = content::parse(file, product)?;
            let assignments = scan::scan(content, product).map_err(|error| error.in_file(file))?;
            let is_all_gossip =
                reader.is_all_gossip && assignments.iter().any(|one| collector.is_own_key(one));
            for assignment in &assignments {
                if let (Origin::Variable, RawValue::Text(text)) = (assignment.origin, &assignment.value) {
                    variables.define(&assignment.name, text, assignment.component);
                }
                if collector.is_templated_section(assignment) {
                    let problem = format!("{} is a template: {}", assignment.name, template::ADVICE);
                    return Err(ConfigError::at_line(file, assignment.line, problem));
                }
                collector.add(index, assignment, is_all_gossip);
            }
        }
        let Collector { read: mut candidates, mut unread, .. } = collector;
        // The keys of an anchor of YAML count in the place of its alias, which has the same lines.
        let read: BTreeSet<_> = candidates.iter().map(Candidate::key_in_line).collect();
        unread.retain(|candidate| !read.contains(&candidate.key_in_line()));
        candidates.sort_by_key(|candidate| candidate.rank);
        let warning = (reader.combine)(product, &mut candidates);
        candidates.append(&mut unread);
        Ok(Self { candidates, variables, warning })
    }
}

/// Makes candidates of assignments.
struct Collector<'a> {
    product: &'a Product,
    reader: &'a Reader,
    names: SettingNames,
    /// The candidates in the product's sections for gossip, and its other known keys.
    read: Vec<Candidate>,
    /// The candidates that only get a warning.
    unread: Vec<Candidate>,
}

impl Collector<'_> {
    /// `is_all_gossip` says that each key of the file belongs to gossip.
    fn add(&mut self, file: usize, assignment: &Assignment, is_all_gossip: bool) {
        if let Some(caveat) = self.reader.caveat(assignment) {
            self.unread.push(Candidate::new(file, assignment, Status::Rejected(caveat.warning)));
            return;
        }
        let Some(own) = self.reader.own_name(self.product, assignment) else {
            self.add_unread(file, assignment, &assignment.name);
            return;
        };
        let is_in_section = self.reader.in_section(&own.path).is_some()
            || is_all_gossip && assignment.origin == Origin::Key(self.product.format);
        let (path, status) = self.classify(own.path);
        if status == Status::Unknown && !is_in_section {
            self.add_unread(file, assignment, &path);
        } else {
            self.read.push(Candidate { path, rank: own.rank, ..Candidate::new(file, assignment, status) });
        }
    }

    /// Keeps an assignment outside the sections for gossip, if the user can expect it to have an effect.
    fn add_unread(&mut self, file: usize, assignment: &Assignment, path: &str) {
        // The default values of a chart have many keys without a value.
        if matches!(&assignment.value, RawValue::Text(text) | RawValue::Collection(text) if text.is_empty()) {
            return;
        }
        let is_misspelled = mentions::misspelled(self.product, path).is_some();
        if self.names.has_key(path) && !is_misspelled {
            self.unread.push(Candidate::new(file, assignment, Status::Misplaced));
        } else if is_misspelled || mentions::is_about_gossip(path) {
            let candidate = Candidate::new(file, assignment, Status::Unknown);
            self.unread.push(Candidate { path: path.to_owned(), ..candidate });
        }
        let (RawValue::Text(text) | RawValue::NextWord(Some(text)) | RawValue::Collection(text)) =
            &assignment.value
        else {
            return;
        };
        let status = if template::has_mark(text) {
            Status::Rejected("is in a template: use --set if it applies")
        } else {
            Status::Misplaced
        };
        for (_, word) in self.names.in_text(text) {
            let name = format!("{word} in {}", assignment.name);
            self.unread.push(Candidate::new(file, &mention(name, assignment.line), status.clone()));
        }
    }

    fn add_skipped_file(&mut self, file: usize, text: &str) {
        for (line, word) in self.names.in_text(text) {
            let status = Status::Rejected("is in a file that does not count in a directory");
            self.unread.push(Candidate::new(file, &mention(word.to_owned(), line), status));
        }
    }

    fn is_own_key(&self, assignment: &Assignment) -> bool {
        assignment.origin == Origin::Key(self.product.format)
            && self.product.keys.iter().any(|key| self.reader.is_same(key.path, &assignment.name))
    }

    /// Whether a placeholder stands for a whole section for gossip.
    fn is_templated_section(&self, assignment: &Assignment) -> bool {
        let own = self.reader.own_name(self.product, assignment);
        own.is_some_and(|own| self.reader.in_section(&format!("{}.", own.path)) == Some(""))
            && matches!(&assignment.value, RawValue::Text(text) if template::has_mark(text))
    }

    /// The path as the product declares it, and its status.
    fn classify(&self, path: String) -> (String, Status) {
        let Self { product, reader, .. } = self;
        if let Some(key) = product.keys.iter().find(|key| reader.is_same(key.path, &path)) {
            return (key.path.to_owned(), Status::Simulated);
        }
        if let Some((required, _)) =
            product.required.iter().find(|(required, _)| reader.is_same(required, &path))
        {
            return ((*required).to_owned(), Status::Unsimulated);
        }
        let status = if reader.is_unsimulated(&path) { Status::Unsimulated } else { Status::Unknown };
        (path, status)
    }
}

/// The name of a setting in a text. It has no value.
fn mention(name: String, line: usize) -> Assignment {
    Assignment::new(name, Origin::Option, RawValue::NextWord(None), line)
}
