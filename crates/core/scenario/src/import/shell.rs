//! Splits a text into words, as a shell does. The text can be a command line, a script, a unit file or a Dockerfile.

use super::tree::{Lines, Text};

/// The words without their quotes, and without comments. Operators, brackets and commas also separate words, as in `CMD ["a", "b"]`. A quote without
/// an end is an ordinary character.
pub(super) fn words(text: &str) -> Vec<Text> {
    let mut words = Vec::new();
    let mut word: Option<Text> = None;
    let mut line = 1;
    let mut rest = text;
    while let Some(letter) = rest.chars().next() {
        let after = &rest[letter.len_utf8()..];
        let mut length = letter.len_utf8();
        let content = match letter {
            '#' if word.is_none() => {
                length = rest.find('\n').unwrap_or(rest.len());
                None
            }
            '"' | '\'' => match closing_quote(after, letter) {
                Some(end) => {
                    length = end + 2;
                    Some(after[..end].replace("\\\"", "\""))
                }
                None => Some(letter.to_string()),
            },
            '\\' | '[' | ']' | ',' | ';' | '&' | '|' => None,
            // A subshell ends here. The bracket of `$(` belongs to the word.
            ')' if word.as_ref().is_none_or(|word| !has_open_bracket(&word.content)) => None,
            _ if letter.is_whitespace() => None,
            _ => Some(letter.to_string()),
        };
        let first = line;
        line += rest[..length].matches('\n').count();
        rest = &rest[length..];
        let Some(content) = content else {
            words.extend(word.take());
            continue;
        };
        let word = word.get_or_insert_with(|| Text::block(first, ""));
        word.content += &content;
        word.lines = Lines { first: word.lines.first, last: line };
    }
    words.extend(word);
    words
}

fn has_open_bracket(word: &str) -> bool {
    word.matches('(').count() > word.matches(')').count()
}

/// The position of the next quote that has no backslash before it.
fn closing_quote(text: &str, quote: char) -> Option<usize> {
    text.match_indices(quote).map(|(index, _)| index).find(|index| !text[..*index].ends_with('\\'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_have_their_lines_and_no_quotes() {
        let text = "A=\"b c\" \\\n  --d='' # e\nCMD [\"f\", \"\"]\nit\"s";
        let words: Vec<_> =
            words(text).iter().map(|word| format!("{}:{}", word.lines.first, word.content)).collect();
        assert_eq!(words, ["1:A=b c", "2:--d=", "3:CMD", "3:f", "3:", "4:it\"s"]);
    }
}
