//! Lists the assignments of a file: its keys, and the flags and variables of the product.

use rumormill_protocol::{FileFormat, Product};

use crate::{
    chart,
    content::{self, Content},
    plain,
    readers::Reader,
    template,
    tree::{Entry, SyntaxError, Text, Tree},
};

/// No setting has a longer name. Without a limit, each key of a table would copy a long name.
const NAME_BYTES_MAX: usize = 256;

/// The variables that hold flags. Their names can also begin with that of the product, and with `EXTRA_` or `CUSTOM_`.
const FLAG_HOLDERS: [&str; 4] = ["ARGS", "FLAGS", "OPTIONS", "OPTS"];

/// A value that a file gives to a name.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    /// The dotted path of a key from the top of its document, the name of a variable, or an option with its dashes.
    pub(crate) name: String,
    pub(crate) origin: Origin,
    pub(crate) value: RawValue,
    /// Line number, from 1.
    pub(crate) line: usize,
    /// The component of a chart whose table has the assignment, such as `ingester`.
    pub(crate) component: Option<&'static str>,
}

/// The way in which a value reaches the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A key of a document in this format.
    Key(FileFormat),
    Variable,
    Option,
}

/// A value before the product has read it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RawValue {
    Text(String),
    /// The word after an option without `=`. It is no value if the option is a switch.
    NextWord(Option<String>),
    /// An empty table, or a list with one of its texts on each line.
    Collection(String),
    /// Kubernetes takes the value from another object (`valueFrom`).
    Reference,
}

impl Assignment {
    pub(crate) const fn new(name: String, origin: Origin, value: RawValue, line: usize) -> Self {
        Self { name, origin, value, line, component: None }
    }
}

/// The assignments in the order of the file.
///
/// # Errors
/// If a value is a damaged file of the product.
pub(crate) fn scan(content: Content, product: &Product) -> Result<Vec<Assignment>, SyntaxError> {
    let mut scanner = Scanner { product, reader: Reader::of(product), found: Vec::new() };
    match content {
        Content::Keys(format @ (FileFormat::Yaml | FileFormat::Json), entries) => {
            scanner.values("", &entries, format)?;
        }
        Content::Keys(format, entries) => scanner.found = keys("", &entries, format),
        Content::Plain(assignments) => scanner.unpack(assignments)?,
    }
    scanner.found.retain(|assignment| assignment.name.len() <= NAME_BYTES_MAX);
    Ok(scanner.found)
}

struct Scanner<'a> {
    product: &'a Product,
    reader: &'a Reader,
    found: Vec<Assignment>,
}

impl Scanner<'_> {
    /// Adds the table at a dotted path of a file that can be Helm values.
    fn values(&mut self, table: &str, entries: &[Entry], format: FileFormat) -> Result<(), SyntaxError> {
        let is_of_product = chart::is_of_product(table, self.product);
        // With a command of their own, `args` can be those of any program.
        let has_command = entries.iter().any(|entry| entry.name == "command" && !entry.value.is_empty());
        for entry in entries {
            let first = self.found.len();
            let is_read = is_of_product && !(has_command && entry.name == "args");
            if is_read && let Some(assignments) = self.held_by(entry)? {
                self.unpack(assignments)?;
            } else if let (Tree::Table(inner), Some(path)) = (&entry.value, join(table, &entry.name))
                && !inner.is_empty()
            {
                self.values(&path, inner, format)?;
            } else {
                self.found.extend(keys(table, std::slice::from_ref(entry), format));
            }
            if let Some(component) = chart::component(&entry.name, self.product) {
                self.found[first..].iter_mut().for_each(|assignment| assignment.component = Some(component));
            }
        }
        Ok(())
    }

    /// The flags, the variables or the file that a key of a chart holds.
    fn held_by(&self, Entry { name, value, .. }: &Entry) -> Result<Option<Vec<Assignment>>, SyntaxError> {
        match value {
            _ if chart::FLAG_KEYS.contains(&name.as_str()) => Ok(flags(value)),
            _ if chart::VARIABLE_KEYS.contains(&name.as_str()) => Ok(pairs(value, Origin::Variable)),
            Tree::Text(text) if self.reader.file_holders.contains(&name.as_str()) => self.inner_file(text),
            _ => Ok(None),
        }
    }

    /// Adds assignments. A flag or variable that holds flags or a file is replaced by their assignments.
    fn unpack(&mut self, assignments: Vec<Assignment>) -> Result<(), SyntaxError> {
        for assignment in assignments {
            let Assignment { name, origin, value, line, .. } = &assignment;
            let inner = match (origin, value) {
                (Origin::Variable, RawValue::Text(text)) if self.holds_flags(name) => {
                    plain::flags_in_text(&Text::new(*line, text))
                }
                (
                    Origin::Variable | Origin::Option,
                    RawValue::Text(text) | RawValue::NextWord(Some(text)),
                ) if self.reader.file_holders.iter().any(|holder| self.reader.is_same(holder, name)) => {
                    self.inner_file(&Text::new(*line, text))?
                }
                _ => None,
            };
            match inner {
                Some(inner) => self.unpack(inner)?,
                None => self.found.push(assignment),
            }
        }
        Ok(())
    }

    fn holds_flags(&self, variable: &str) -> bool {
        let product_prefix = format!("{}_", self.product.name.to_ascii_uppercase());
        let mut prefixes = self.reader.flag_holders.iter().copied().chain([product_prefix.as_str()]);
        let rest = prefixes.find_map(|prefix| variable.strip_prefix(prefix)).unwrap_or(variable);
        FLAG_HOLDERS.contains(&rest.trim_start_matches("EXTRA_").trim_start_matches("CUSTOM_"))
    }

    /// The keys of a text that is a whole file of the product. `None` if it is a template, or has no table.
    fn inner_file(&self, text: &Text) -> Result<Option<Vec<Assignment>>, SyntaxError> {
        let format = self.product.format;
        let documents = match content::documents(&text.content, format) {
            Ok(documents) => documents,
            Err(_) if template::has_mark(&text.content) => return Ok(None),
            Err(error) => return Err(SyntaxError { line: text.locate(error.line), ..error }),
        };
        let Some(entries) = content::only_table(documents) else { return Ok(None) };
        let mut assignments = keys("", &entries, format);
        assignments.iter_mut().for_each(|assignment| assignment.line = text.locate(assignment.line));
        Ok(Some(assignments))
    }
}

/// The dotted path of a key. A key with a dot gets quotes, so it never looks like several tables. `None` if the path is too long.
fn join(table: &str, key: &str) -> Option<String> {
    let key = if key.contains('.') { format!("\"{key}\"") } else { key.to_owned() };
    let path = if table.is_empty() { key } else { format!("{table}.{key}") };
    (path.len() <= NAME_BYTES_MAX).then_some(path)
}

/// One assignment for each key that has no further keys. The tables of a list count as one table, as in HCL.
fn keys(table: &str, entries: &[Entry], format: FileFormat) -> Vec<Assignment> {
    let mut assignments = Vec::new();
    for Entry { line, name, value } in entries {
        let Some(path) = join(table, name) else { continue };
        let items =
            if let Tree::List(items) = value { items.as_slice() } else { std::slice::from_ref(value) };
        let count_before = assignments.len();
        for item in items {
            if let Tree::Table(inner) = item {
                assignments.extend(keys(&path, inner, format));
            }
        }
        if assignments.len() == count_before {
            assignments.push(Assignment::new(path, Origin::Key(format), raw_value(value), *line));
        }
    }
    assignments
}

fn raw_value(tree: &Tree) -> RawValue {
    match tree {
        Tree::Text(text) => RawValue::Text(text.content.clone()),
        Tree::Table(_) => RawValue::Collection(String::new()),
        Tree::List(items) => {
            let lines: Vec<_> =
                items.iter().filter_map(Tree::text).map(|text| text.content.as_str()).collect();
            RawValue::Collection(lines.join("\n"))
        }
    }
}

/// The flags in a text, in a list of words, or in pairs of names and values. `None` if the value has anything else.
fn flags(value: &Tree) -> Option<Vec<Assignment>> {
    match value {
        Tree::Text(text) => plain::flags_in_text(text),
        Tree::List(items) if items.iter().all(|item| item.text().is_some()) => {
            let mut words = Vec::new();
            for item in items.iter().filter_map(Tree::text) {
                // The charts of Bitnami take a flag and its value as one item.
                match item
                    .content
                    .split_once(' ')
                    .filter(|(flag, _)| flag.starts_with('-') && !flag.contains('='))
                {
                    Some((flag, value)) => {
                        words.extend([Text::new(item.line, flag), Text::new(item.line, value)]);
                    }
                    None => words.push(item.clone()),
                }
            }
            plain::flags(&words)
        }
        _ => pairs(value, Origin::Option),
    }
}

/// The entries of a table, or the items of a list with the keys `name` and `value`. `None` if the value has anything else.
fn pairs(value: &Tree, origin: Origin) -> Option<Vec<Assignment>> {
    let mut assignments = Vec::new();
    let mut add = |name: &str, value, line| {
        let dash = if origin == Origin::Option && !name.starts_with('-') { "-" } else { "" };
        assignments.push(Assignment::new(format!("{dash}{name}"), origin, value, line));
    };
    match value {
        Tree::Text(_) => return None,
        Tree::Table(entries) => {
            for Entry { line, name, value } in entries {
                let is_reference = value.get("valueFrom").is_some();
                add(name, if is_reference { RawValue::Reference } else { raw_value(value) }, *line);
            }
        }
        Tree::List(items) => {
            for item in items {
                let name = item.get("name")?.text()?;
                let value = match (item.get("value"), item.get("valueFrom")) {
                    (Some(value), _) => raw_value(value),
                    (None, Some(_)) => RawValue::Reference,
                    (None, None) => RawValue::Text(String::new()),
                };
                add(&name.content, value, name.line);
            }
        }
    }
    Some(assignments)
}
