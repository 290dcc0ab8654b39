//! Lists the results below a directory, each with what sets it apart from the others.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use console::measure_text_width as width;
use itertools::Itertools;
use rumormill_report::Answer;
use rumormill_results::{Summary, printable, text::shell_word};

use crate::results::{SavedResult, holds_result};

/// Longer options push their own title to the right, instead of all titles.
const MAX_OPTION_COLUMNS: usize = 40;

/// What the list needs of one result.
#[derive(Default)]
struct Entry {
    path: String,
    started_at: String,
    status: String,
    title: String,
    /// The subcommand, and then each option with its value.
    options: Vec<String>,
    /// The values that each key has in any row. They show if a scenario file was edited between two commands.
    settings: BTreeMap<String, BTreeSet<String>>,
}

/// One line per result, oldest first, or `None` if there is none.
pub(super) fn results_below(directory: &Path) -> Option<String> {
    let mut entries: Vec<_> = find(directory).iter().map(|path| Entry::read(path)).collect();
    entries.sort_by(|left, right| (&left.started_at, &left.path).cmp(&(&right.started_at, &right.path)));

    let commands = entries.iter().map(|entry| &entry.options).filter(|options| !options.is_empty());
    let mut shared = commands.clone().next().cloned().unwrap_or_default();
    shared.retain(|option| commands.clone().all(|options| options.contains(option)));

    let mut lines = vec![["path", "status", "options", "result"].map(str::to_owned)];
    for entry in &entries {
        let own = entry.options.iter().filter(|option| !shared.contains(option)).cloned();
        let options = own.chain(entry.edited_settings(&entries)).join(" ");
        lines.push([&entry.path, &entry.status, &options, &entry.title].map(|text| printable(text)));
    }

    let mut text = align(&lines);
    if !shared.is_empty() {
        text += &format!("\nEvery command has: {}\n", printable(&shared.join(" ")));
    }
    (!entries.is_empty()).then_some(text)
}

/// The result directories at any depth. Symbolic links and hidden directories aren't searched.
fn find(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut pending = vec![directory.to_owned()];
    while let Some(parent) = pending.pop() {
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let Ok(kind) = entry.file_type() else { continue };
            if kind.is_file() || entry.file_name().as_encoded_bytes().starts_with(b".") {
                continue;
            }
            if holds_result(&entry.path()) {
                found.push(entry.path());
            } else if kind.is_dir() {
                pending.push(entry.path());
            }
        }
    }
    found
}

fn align(lines: &[[String; 4]]) -> String {
    let widest = |column: usize| lines.iter().map(|line| width(&line[column])).max().unwrap_or(0);
    let widths = [widest(0), widest(1), widest(2).min(MAX_OPTION_COLUMNS)];

    let mut text = String::new();
    for line in lines {
        for (cell, columns) in line.iter().zip(widths) {
            text += cell;
            text += &" ".repeat(columns.saturating_sub(width(cell)) + 2);
        }
        text += &line[3];
        text.push('\n');
    }
    text
}

impl Entry {
    fn read(directory: &Path) -> Self {
        let path = directory.display().to_string();
        let summary = match SavedResult::open(directory) {
            Ok(saved) => saved.into_bare_report().summary,
            Err(error) => {
                return Self { path, status: "?".to_owned(), title: error.message, ..Self::default() };
            }
        };

        Self {
            path,
            started_at: summary.invocation.started_at.clone(),
            status: summary.status.to_string(),
            title: Answer::new(&summary).title(),
            options: options(&summary.invocation.command),
            settings: settings(&summary),
        }
    }

    /// The settings that tell this result from others with the same command, as `key=value`.
    fn edited_settings(&self, all: &[Self]) -> Vec<String> {
        let twins = all.iter().filter(|other| other.options == self.options && !other.settings.is_empty());
        let mut edited = Vec::new();
        for (key, values) in &self.settings {
            if twins.clone().any(|other| other.settings.get(key) != Some(values)) {
                edited.push(format!("{key}={}", values.iter().join(",")));
            }
        }
        edited
    }
}

/// Splits a recorded command line before each option, and after the subcommand.
fn options(command: &str) -> Vec<String> {
    let mut options: Vec<String> = Vec::new();
    for word in shlex::split(command).unwrap_or_default().iter().skip(1) {
        let quoted = shell_word(word);
        match options.last_mut() {
            Some(option) if option.starts_with("--") && !option.contains(' ') && !word.starts_with("--") => {
                *option += &format!(" {quoted}");
            }
            _ => options.push(quoted),
        }
    }
    options
}

fn settings(summary: &Summary) -> BTreeMap<String, BTreeSet<String>> {
    let mut settings = BTreeMap::<_, BTreeSet<_>>::new();
    // The steps of a load test have settings that the search chose.
    let rows = summary.rows.iter().take(if summary.is_load_test() { 1 } else { usize::MAX });
    for setting in rows.flat_map(|row| &row.setup).flat_map(|setup| &setup.settings) {
        settings.entry(setting.key.clone()).or_default().insert(setting.value.clone());
    }
    settings
}
