//! Finds the names of settings in a file, without any parser. So a setting that no parser has understood is still reported.

use rumormill_protocol::{FileFormat, Notation, Product};

use super::{readers::Reader, tree::Lines};

/// Names of settings that most files also use for other things.
const COMMON_WORDS: [&str; 3] = ["name", "node", "enabled"];

/// A name with at least this many letters also counts at the end of a longer word, such as `REDIS_CLUSTER_NODE_TIMEOUT`.
const DISTINCT_LETTERS_MIN: usize = 9;

/// The words of a file outside its comments.
#[derive(Debug)]
pub(super) struct Words {
    words: Vec<Word>,
}

#[derive(Debug)]
pub(super) struct Word {
    /// Line number, from 1.
    pub(super) line: usize,
    pub(super) text: String,
    /// The result of [`letters`].
    letters: String,
    /// Whether the report explains this word.
    is_explained: bool,
}

/// A name in lower case and without separators. `gossip_nodes`, `gossip-nodes` and `gossipNodes` have the same letters.
pub(super) fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase()).collect()
}

/// The part of a dotted path that identifies the setting, such as `zone_aware_routing` of `memberlist.zone_aware_routing.enabled`.
fn distinct_part(path: &str) -> Option<&str> {
    path.rsplit('.').find(|part| !COMMON_WORDS.contains(&part.trim_start_matches('-')))
}

impl Words {
    pub(super) fn new(text: &str, format: FileFormat) -> Self {
        let mut words = Vec::new();
        let mut comments =
            Comments { has_blocks: matches!(format, FileFormat::Hcl | FileFormat::Json), is_in_block: false };
        for (line, text) in (1..).zip(text.lines()) {
            // A text in quotes can have a whole file, with `\n` between its lines.
            for part in text.split("\\n") {
                let code = comments.remove(&part.replace("\\t", " ")).replace("${", "$").replace("$(", "$");
                let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && !"_-$".contains(letter);
                // The use of a variable sets nothing.
                for word in code.split(is_separator).filter(|word| !word.is_empty() && !word.starts_with('$'))
                {
                    words.push(Word {
                        line,
                        text: word.to_owned(),
                        letters: letters(word),
                        is_explained: false,
                    });
                }
            }
        }
        Self { words }
    }

    /// Notes that the report explains one occurrence of a name in these lines, and returns its line.
    pub(super) fn explain(&mut self, name: &str, lines: Lines) -> usize {
        let last_part = name.rsplit('.').next().unwrap_or(name);
        if let Some(table) = distinct_part(name).filter(|part| *part != last_part) {
            // The name of a table is in an earlier line.
            let table = letters(table);
            let is_table = |word: &&mut Word| word.line <= lines.last && word.letters == table;
            self.words.iter_mut().filter(is_table).for_each(|word| word.is_explained = true);
        }
        let wanted = letters(last_part);
        let start = self.words.partition_point(|word| word.line < lines.first);
        let in_lines = self.words[start..].iter_mut().take_while(|word| word.line <= lines.last);
        // An alias of YAML uses one word several times.
        let found = in_lines.filter(|word| word.letters == wanted).min_by_key(|word| word.is_explained);
        found.map_or(lines.first, |word| {
            word.is_explained = true;
            word.line
        })
    }

    /// The words that name a setting of the product, and that the report does not explain.
    pub(super) fn unexplained(&self, product: &Product, reader: &Reader) -> Vec<&Word> {
        let mut exact = Vec::new();
        let mut similar = Vec::new();
        for key in product.keys {
            let aliases = reader.aliases.iter().filter(|alias| alias.path == key.path && !alias.is_in_values);
            let names = aliases.map(|alias| alias.name).chain([key.path]).filter_map(distinct_part);
            if matches!(key.notation, Notation::Name { .. } | Notation::Secret) {
                exact.extend(names);
                continue;
            }
            let own_name = Some(key.setting).filter(|name| name.len() >= DISTINCT_LETTERS_MIN);
            similar.extend(names.chain(own_name).map(letters));
        }
        let is_setting = |word: &Word| {
            let is_similar = |name: &String| {
                word.letters == *name || name.len() >= DISTINCT_LETTERS_MIN && word.letters.ends_with(name)
            };
            exact.contains(&word.text.as_str()) || similar.iter().any(is_similar)
        };
        self.words.iter().filter(|word| !word.is_explained && is_setting(word)).collect()
    }
}

/// Removes the comments of one line after the other.
struct Comments {
    /// Whether `/*` begins a comment.
    has_blocks: bool,
    is_in_block: bool,
}

impl Comments {
    fn remove(&mut self, line: &str) -> String {
        let mut code = String::new();
        let mut is_quoted = false;
        let mut letters = line.chars().peekable();
        while let Some(letter) = letters.next() {
            let can_begin = !is_quoted && code.chars().next_back().is_none_or(char::is_whitespace);
            match (letter, letters.peek()) {
                ('*', Some('/')) if self.is_in_block => self.is_in_block = false,
                _ if self.is_in_block => {}
                ('/', Some('*')) if can_begin && self.has_blocks => self.is_in_block = true,
                ('#', _) | ('/', Some('/')) if can_begin => break,
                _ => {
                    is_quoted ^= letter == '"';
                    code.push(letter);
                }
            }
        }
        code
    }
}
