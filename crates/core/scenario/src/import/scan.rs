//! Finds everything in a file that gives a value to a name: keys, options and environment variables.
//!
//! Deployed files contain each other. A ConfigMap has a configuration file, and a Compose file has a command line. So each text is scanned
//! again.

use rumormill_protocol::FileFormat;

use super::{
    hcl, lines, shell, template,
    tree::{Entry, Lines, SyntaxError, Text, Tree},
    yaml,
};

/// Limit for texts inside texts.
const NESTING_MAX: usize = 6;

/// The annotation in which `kubectl apply` keeps a copy of an object. The copy can be older than the object.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// A value that a file gives to a name.
#[derive(Clone, Debug)]
pub(super) struct Assignment {
    /// The dotted path of a key from the top of its document, the name of a variable, or an option with its dashes.
    pub(super) name: String,
    pub(super) origin: Origin,
    pub(super) value: RawValue,
    /// The name is in one of these lines.
    pub(super) lines: Lines,
    /// The dotted path in the outermost document that leads to the assignment, such as `data.loki.yaml`.
    pub(super) outer_path: String,
}

/// The way in which a value reaches the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A key of a document in this format.
    Key(FileFormat),
    Variable,
    Option,
}

/// A value before the product has read it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RawValue {
    Text(String),
    /// The word after an option without `=`. It is no value if the option is a switch.
    NextWord(Option<String>),
    /// A list, or an empty table.
    Collection,
    /// Kubernetes takes the value from another object (`valueFrom`).
    Reference,
}

/// The content of one file.
#[derive(Debug, Default)]
pub(super) struct Scan {
    /// In the order of the file.
    pub(super) assignments: Vec<Assignment>,
    /// The texts inside the file that are templates.
    pub(super) templates: Vec<Lines>,
    /// The lines with a whole file in Base64, as in a Secret of Kubernetes.
    pub(super) encoded_lines: Vec<usize>,
}

/// Scans a file for a product whose own files have the format `native`.
///
/// # Errors
/// If the file is a template, or if it does not have the format that its name promises.
pub(super) fn scan(name: &str, content: &str, native: FileFormat) -> Result<Scan, SyntaxError> {
    let text = Text::block(1, content.trim_start_matches('\u{feff}'));
    let mut scanner = Scanner { native, nesting: 0, outer_path: String::new(), scan: Scan::default() };
    let template_error =
        |line| SyntaxError::new(line, format!("this file is a template: {}", template::ADVICE));
    // The jobs of Nomad have version 2 of HCL, and can start any product.
    let format = format_of(name).filter(|format| *format != FileFormat::Hcl || native == FileFormat::Hcl);
    let documents = match format {
        Some(FileFormat::Lines) | None => guess_documents(&text.content, native),
        Some(format) => Some(parse(&text.content, format).map_err(|error| {
            let variable = template::first_variable(&text.content).filter(|_| format != FileFormat::Yaml);
            template::first_mark(&text.content).or(variable).map_or(error, template_error)
        })?),
    };
    match (documents, template::first_statement(&text.content)) {
        (Some(documents), _) => scanner.documents(&text, &documents),
        (None, Some(line)) => return Err(template_error(line)),
        (None, None) => scanner.plain_text(&text),
    }
    Ok(scanner.scan)
}

/// The format that the name of a file promises. The name of a template has a second extension.
fn format_of(name: &str) -> Option<FileFormat> {
    let is_of_template = |part: &&str| matches!(*part, "j2" | "tpl" | "tmpl" | "tftpl" | "erb" | "template");
    match name.split_once('.')?.1.rsplit('.').find(|part| !is_of_template(part))? {
        "hcl" => Some(FileFormat::Hcl),
        "json" => Some(FileFormat::Json),
        "yaml" | "yml" => Some(FileFormat::Yaml),
        "conf" => Some(FileFormat::Lines),
        _ => None,
    }
}

/// The documents of one text.
struct Documents {
    format: FileFormat,
    trees: Vec<Tree>,
}

fn parse(text: &str, format: FileFormat) -> Result<Documents, SyntaxError> {
    let trees = match format {
        FileFormat::Hcl | FileFormat::Json => vec![hcl::parse(text)?],
        FileFormat::Yaml => yaml::parse(text)?,
        FileFormat::Lines => vec![lines::parse(text)],
    };
    Ok(Documents { format, trees })
}

/// The documents of a text without a known format. `None` if it has no tables, as a script.
fn guess_documents(text: &str, native: FileFormat) -> Option<Documents> {
    let is_key = |entry: &Entry| !entry.name.contains([' ', '=']);
    let is_table = |tree: &Tree| matches!(tree, Tree::Table(entries) if entries.iter().all(is_key));
    let formats = [
        text.trim_start().starts_with('{').then_some(FileFormat::Json),
        text.contains(':').then_some(FileFormat::Yaml),
        (native == FileFormat::Hcl && (text.contains(" =") || text.contains('{'))).then_some(native),
    ];
    let mut parsed = formats.into_iter().flatten().filter_map(|format| parse(text, format).ok());
    parsed.find(|documents| documents.trees.iter().any(is_table))
}

struct Scanner {
    native: FileFormat,
    /// Number of texts around the current one.
    nesting: usize,
    /// The current path in the outermost document.
    outer_path: String,
    scan: Scan,
}

/// The place of a tree.
#[derive(Clone, Copy)]
struct Place<'a> {
    /// The text of the document.
    source: &'a Text,
    format: FileFormat,
    /// The dotted path in the document.
    path: &'a str,
}

impl Place<'_> {
    /// Whether Helm charts and operators turn the keys at this place into options, as those of `extraArgs`.
    fn has_options(self) -> bool {
        self.path.ends_with("Args")
    }
}

impl Scanner {
    fn add(&mut self, name: &str, origin: Origin, value: RawValue, lines: Lines) {
        let outer_path = self.outer_path.clone();
        self.scan.assignments.push(Assignment { name: name.to_owned(), origin, value, lines, outer_path });
    }

    /// Notes the path of the next assignments, unless it is one in an inner text.
    fn enter(&mut self, path: &str) {
        if self.nesting == 0 {
            path.clone_into(&mut self.outer_path);
        }
    }

    fn documents(&mut self, source: &Text, documents: &Documents) {
        for tree in &documents.trees {
            self.tree(Place { source, format: documents.format, path: "" }, tree);
        }
    }

    fn tree(&mut self, place: Place<'_>, tree: &Tree) {
        self.enter(place.path);
        match tree {
            // The value of a line is no file and no command.
            Tree::Text(_) if place.format == FileFormat::Lines => {}
            Tree::Text(text) => self.inner_text(&place.source.part(text)),
            Tree::Table(entries) => {
                self.name_and_value(place, entries);
                for entry in entries.iter().filter(|entry| entry.name != LAST_APPLIED) {
                    self.entry(place, entry);
                }
            }
            Tree::List(items) => {
                let mut words = Vec::new();
                for item in items {
                    match item {
                        Tree::Text(text) => words.push(place.source.part(text)),
                        _ => self.tree(place, item),
                    }
                }
                self.enter(place.path);
                self.words(&words);
            }
        }
    }

    fn entry(&mut self, place: Place<'_>, entry: &Entry) {
        let Entry { line, name, value } = entry;
        let path = if place.path.is_empty() { name.clone() } else { format!("{}.{name}", place.path) };
        self.enter(&path);
        let lines = place.source.locate(Lines::one(*line));
        let raw = match value {
            Tree::Text(text) => Some(RawValue::Text(text.content.clone())),
            Tree::Table(entries) if !entries.is_empty() => None,
            Tree::List(items) if matches!(items.first(), Some(Tree::Table(_))) => None,
            _ => Some(RawValue::Collection),
        };
        match raw {
            Some(RawValue::Text(text)) if format_of(name).is_some() && is_base64(&text) => {
                self.scan.encoded_lines.push(lines.first);
            }
            Some(raw) if place.has_options() => self.add(&as_option(name), Origin::Option, raw, lines),
            Some(raw) if is_variable(name) => self.add(name, Origin::Variable, raw, lines),
            Some(raw) => self.add(&path, Origin::Key(place.format), raw, lines),
            None => {}
        }
        self.tree(Place { path: &path, ..place }, value);
    }

    /// Finds a variable or an option in a table with the keys `name` and `value`, as in the `env` of a container.
    fn name_and_value(&mut self, place: Place<'_>, entries: &[Entry]) {
        let find = |name: &str| entries.iter().find(|entry| entry.name == name).map(|entry| &entry.value);
        let Some(Tree::Text(name)) = find("name") else { return };
        let value = match (find("value"), find("valueFrom")) {
            (Some(Tree::Text(text)), _) => RawValue::Text(text.content.clone()),
            (_, Some(_)) => RawValue::Reference,
            _ => RawValue::Text(String::new()),
        };
        let lines = place.source.locate(name.lines);
        if place.has_options() {
            self.add(&as_option(&name.content), Origin::Option, value, lines);
        } else if is_variable(&name.content) {
            self.add(&name.content, Origin::Variable, value, lines);
        }
    }

    /// Scans a value, which can be a whole file or a command line.
    fn inner_text(&mut self, text: &Text) {
        if self.nesting == NESTING_MAX || !text.content.contains([' ', '\n', '=', '{']) {
            return;
        }
        self.nesting += 1;
        match guess_documents(&text.content, self.native) {
            Some(documents) => self.documents(text, &documents),
            None if template::first_statement(&text.content).is_some() => {
                self.scan.templates.push(text.lines);
            }
            None => self.plain_text(text),
        }
        self.nesting -= 1;
    }

    fn plain_text(&mut self, text: &Text) {
        if template::first_mark(&text.content).is_some() {
            self.scan.templates.push(text.lines);
        }
        if self.native == FileFormat::Lines {
            self.tree(Place { source: text, format: self.native, path: "" }, &lines::parse(&text.content));
        }
        let words: Vec<_> = shell::words(&text.content).iter().map(|word| text.part(word)).collect();
        self.words(&words);
    }

    /// Finds options and variables among the words of a command line.
    fn words(&mut self, words: &[Text]) {
        for (index, word) in words.iter().enumerate() {
            let (name, value) = match word.content.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (word.content.as_str(), None),
            };
            let is_option = name.starts_with('-');
            if name.contains([' ', '\n', '{']) || is_option && word.content.contains(" -") {
                self.inner_text(word);
            } else if let Some(value) = value {
                if is_option || is_variable(name) {
                    let origin = if is_option { Origin::Option } else { Origin::Variable };
                    self.add(name, origin, RawValue::Text(value.to_owned()), word.lines);
                }
                self.inner_text(&Text { content: value.to_owned(), ..*word });
            } else if is_option {
                let next = words.get(index + 1).filter(|next| !next.content.starts_with('-'));
                let value = RawValue::NextWord(next.map(|next| next.content.clone()));
                self.add(name, Origin::Option, value, word.lines);
            }
        }
    }
}

fn as_option(name: &str) -> String {
    if name.starts_with('-') { name.to_owned() } else { format!("-{name}") }
}

fn is_variable(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_uppercase())
        && name.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_')
}

fn is_base64(text: &str) -> bool {
    text.len() >= 16 && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
}
