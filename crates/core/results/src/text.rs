//! Plain-text formatting helpers.

use console::measure_text_width;
use itertools::Itertools;
use textwrap::{Options, WordSplitter};

use crate::printable;

/// The line width of prose, in columns, if the output is not a terminal.
pub const WIDTH: usize = 100;

const NO_BREAK_SPACE: &str = "\u{a0}";

/// Makes the first letter a capital.
pub fn capitalize(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}

/// Joins words as `a, b and c`.
pub fn list(words: &[String]) -> String {
    match words {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => words.concat(),
    }
}

/// Wraps `text` to `columns`, with `first` as a prefix and a hanging indent of the same width. Words are
/// never split, and a number stays with its unit.
pub fn paragraph(columns: usize, first: &str, text: &str) -> String {
    let indent = " ".repeat(measure_text_width(first));
    let options = Options::new(columns)
        .initial_indent(first)
        .subsequent_indent(&indent)
        .break_words(false)
        .word_splitter(WordSplitter::NoHyphenation);

    let text = printable(&text.replace(['\n', '\t'], " "));
    let mut words = unbreakable_words(&text).into_iter().map(|words| words.join(NO_BREAK_SPACE));
    textwrap::fill(&words.join(" "), options).trim_end().replace(NO_BREAK_SPACE, " ") + "\n"
}

/// Groups the words that must share a line: each is on its own, except for a number and its unit.
pub fn unbreakable_words(text: &str) -> Vec<Vec<&str>> {
    let words: Vec<_> = text.split_whitespace().collect();
    let groups =
        words.chunk_by(|word, next| word.ends_with(|last: char| last.is_ascii_digit()) && is_unit(next));
    groups.map(<[_]>::to_vec).collect()
}

fn is_unit(word: &str) -> bool {
    let word = word.trim_end_matches(|last: char| last.is_ascii_punctuation());
    word.ends_with("/s") || ["B", "kB", "MB", "GB", "µs", "ms", "s", "min", "h"].contains(&word)
}

/// Quotes a word for a shell. Unlike shlex, this leaves `a,b` and `key=value` readable.
pub fn shell_word(word: &str) -> String {
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || "-_.,/=:%+@".contains(c));
    if is_plain {
        return word.to_owned();
    }
    shlex::Quoter::new().allow_nul(true).quote(word).expect("only NUL can make quoting fail").into_owned()
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_stays_with_its_unit() {
        assert_eq!(paragraph(10, "", "sends 1.2 kB/s, 3 times"), "sends\n1.2 kB/s,\n3 times\n");
    }

    #[test]
    fn wrapping_keeps_all_words_and_respects_the_width() {
        let text = "gossip µs ".repeat(60);
        let wrapped = paragraph(WIDTH, "  note  ", &text);
        assert!(wrapped.lines().all(|line| measure_text_width(line) <= WIDTH));
        assert!(
            wrapped
                .lines()
                .skip(1)
                .all(|line| line.starts_with("        g") || line.starts_with("        µ"))
        );

        let words: Vec<_> = wrapped.split_whitespace().skip(1).collect();
        assert_eq!(words, text.split_whitespace().collect::<Vec<_>>());
    }

    #[test]
    fn a_word_longer_than_a_line_is_not_broken() {
        let word = "x".repeat(150);
        assert_eq!(paragraph(WIDTH, "- ", &format!("a {word} b")), format!("- a\n  {word}\n  b\n"));
    }
}
