//! Parses a file by the grammar that its name promises, and refuses all other kinds of files.

use rumormill_protocol::{FileFormat, Product};

use crate::{
    ConfigError, ConfigFile, RefusedKind, hcl, lines, plain,
    scan::Assignment,
    template,
    tree::{Entry, SyntaxError, Tree},
    yaml,
};

/// A template has one of these extensions after that of its format.
const TEMPLATE_EXTENSIONS: [&str; 6] = ["j2", "tpl", "tmpl", "tftpl", "erb", "template"];

/// An object of Kubernetes has at least two of these keys. Helm values can have one.
const MANIFEST_KEYS: [&str; 4] = ["apiVersion", "kind", "metadata", "data"];

/// A service of Compose has at least one of these keys.
const SERVICE_KEYS: [&str; 6] = ["image", "build", "extends", "command", "entrypoint", "environment"];

/// The content of a file that rumormill reads.
pub(crate) enum Content {
    /// The product's own file, or Helm values.
    Keys(FileFormat, Vec<Entry>),
    /// A plain file of flags and variables.
    Plain(Vec<Assignment>),
}

/// Parses a file of a product.
///
/// # Errors
/// If the file is damaged, a template, or of another kind.
pub(crate) fn parse(file: &ConfigFile, product: &Product) -> Result<Content, ConfigError> {
    let refuse = |kind| ConfigError::Refused { file: file.name.clone(), kind, title: product.title };
    let text = file.text.trim_start_matches('\u{feff}');
    let name = file.name.rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
    let extension = name.rsplit('.').find(|part| !TEMPLATE_EXTENSIONS.contains(part)).unwrap_or_default();
    if let Some(kind) = refused_text(&name, extension, text) {
        return Err(refuse(kind));
    }
    let format = match extension {
        "yaml" | "yml" => FileFormat::Yaml,
        "json" => FileFormat::Json,
        "hcl" if product.format == FileFormat::Hcl => FileFormat::Hcl,
        "hcl" => return Err(refuse(RefusedKind::Other)),
        _ if is_own_name(&name, product) => product.format,
        _ => match plain::parse(text) {
            Ok(assignments) => return Ok(Content::Plain(assignments)),
            Err(_) if is_own_table(text, product.format) => product.format,
            Err(line) => match template::first_statement(text) {
                Some(line) => return Err(template::error(line).in_file(file)),
                None => return Err(refuse(RefusedKind::NotPlain(line))),
            },
        },
    };
    let documents = documents(text, format).map_err(|error| error.in_file(file))?;
    if let Some(kind) = documents.iter().find_map(refused_document) {
        return Err(refuse(kind));
    }
    let entries = only_table(documents).ok_or_else(|| refuse(RefusedKind::Other))?;
    Ok(Content::Keys(format, entries))
}

/// Parses a text with keys.
pub(crate) fn documents(text: &str, format: FileFormat) -> Result<Vec<Tree>, SyntaxError> {
    let documents = match format {
        FileFormat::Hcl | FileFormat::Json => hcl::parse(text).map(|tree| vec![tree]),
        FileFormat::Yaml => yaml::parse(text),
        FileFormat::Lines => lines::parse(text).map(|tree| vec![tree]),
    };
    documents.map_err(|error| {
        let variable = match format {
            FileFormat::Hcl | FileFormat::Json => template::first_variable(text),
            FileFormat::Yaml | FileFormat::Lines => None,
        };
        template::first_mark(text).or(variable).map_or(error, template::error)
    })
}

/// The entries of the only table. Empty documents do not count.
pub(crate) fn only_table(mut documents: Vec<Tree>) -> Option<Vec<Entry>> {
    documents.retain(|document| !matches!(document, Tree::Text(text) if text.content.is_empty()));
    match documents.pop() {
        None => Some(Vec::new()),
        // To YAML, a command such as `echo a: b` is a table.
        Some(Tree::Table(entries)) if entries.iter().any(|entry| entry.name.contains([' ', '='])) => None,
        Some(Tree::Table(entries)) if documents.is_empty() => Some(entries),
        Some(_) => None,
    }
}

/// Whether a name is that of a file such as `redis.conf`. Most commands fit its grammar, so only the name can show it.
fn is_own_name(name: &str, product: &Product) -> bool {
    product.format == FileFormat::Lines && name.split('.').skip(1).any(|extension| extension == "conf")
}

/// Whether a text without a known extension is a table in the product's format.
fn is_own_table(text: &str, format: FileFormat) -> bool {
    format != FileFormat::Lines && documents(text, format).ok().and_then(only_table).is_some()
}

/// The kind of a file that needs no parser to be refused.
fn refused_text(name: &str, extension: &str, text: &str) -> Option<RefusedKind> {
    let is_job = |line: &str| line.trim_start().starts_with("job \"") && line.contains('{');
    if text.starts_with("#!") || ["sh", "bash"].contains(&extension) {
        Some(RefusedKind::Script)
    } else if name.split('.').any(|part| ["dockerfile", "containerfile"].contains(&part)) {
        Some(RefusedKind::Dockerfile)
    } else if text.lines().any(is_job) {
        Some(RefusedKind::NomadJob)
    } else {
        None
    }
}

/// The kind of a document, if the keys at its top show one.
fn refused_document(document: &Tree) -> Option<RefusedKind> {
    let has = |key: &&str| document.get(key).is_some();
    let is_service = |entry: &Entry| SERVICE_KEYS.iter().any(|key| entry.value.get(key).is_some());
    if has(&"spec") || MANIFEST_KEYS.into_iter().filter(has).count() >= 2 {
        Some(RefusedKind::Manifest)
    } else if matches!(document.get("services"), Some(Tree::Table(services)) if services.iter().any(is_service))
    {
        Some(RefusedKind::Compose)
    } else if ["Job", "TaskGroups"].iter().any(has) {
        Some(RefusedKind::NomadJob)
    } else {
        None
    }
}
