//! Reads a plain file of flags and variables.
//!
//! ```text
//! line     = [ variable | flag { flag } ] [ "#" comment ]
//! variable = [ "export" ] NAME "=" ( quoted text | rest of the line )
//! flag     = ( "-" | "--" ) name ( "=" word | { word } )
//! ```
//!
//! A word can have quotes, and a backslash continues a line. A line never begins with a command.

use crate::{
    scan::{Assignment, Origin, RawValue},
    tree::Text,
};

/// A shell would begin another command or a redirection at these characters.
const OPERATORS: &str = ";&|<>`";

/// Returns the assignments of a file, or the number of the first line that does not fit the grammar.
pub(crate) fn parse(text: &str) -> Result<Vec<Assignment>, usize> {
    let text = text.replace("\r\n", "\n");
    let mut cursor = Cursor { rest: &text, line: 1 };
    let mut assignments = Vec::new();
    while !cursor.rest.is_empty() {
        let line = cursor.line;
        if let Some(name) = cursor.variable_name() {
            let value = cursor.variable_value().ok_or(line)?;
            assignments.push(Assignment::new(name.to_owned(), Origin::Variable, RawValue::Text(value), line));
        } else {
            assignments.extend(cursor.words().and_then(|words| flags(&words)).ok_or(line)?);
        }
    }
    Ok(assignments)
}

/// The flags in the value of a variable or key. `None` if it has anything else, apart from variables such as `$JVM_OPTS`.
pub(crate) fn flags_in_text(text: &Text) -> Option<Vec<Assignment>> {
    let mut cursor = Cursor { rest: &text.content, line: 1 };
    let mut words: Vec<Text> = Vec::new();
    while !cursor.rest.is_empty() {
        for word in cursor.words()? {
            let is_value =
                words.last().is_some_and(|last| is_flag(&last.content) && !last.content.contains('='));
            if is_value || !word.content.starts_with('$') {
                words.push(Text::new(text.locate(word.line), word.content));
            }
        }
    }
    flags(&words)
}

/// The flags among the words of a command line. `None` if a word belongs to no flag.
pub(crate) fn flags(words: &[Text]) -> Option<Vec<Assignment>> {
    let mut assignments = Vec::new();
    for group in words.chunk_by(|_, next| !is_flag(&next.content)) {
        let (flag, following) = group.split_first().filter(|(flag, _)| is_flag(&flag.content))?;
        let following: Vec<_> = following.iter().map(|word| word.content.as_str()).collect();
        let (name, value) = match flag.content.split_once('=') {
            // An option of Java can have a command as its value, such as `-XX:OnError=kill -9 %p`.
            Some((name, _)) if !following.is_empty() && !name.starts_with("-XX:") => return None,
            Some((name, value)) => (name, RawValue::Text(value.to_owned())),
            None if following.is_empty() => (flag.content.as_str(), RawValue::NextWord(None)),
            None => (flag.content.as_str(), RawValue::NextWord(Some(following.join(" ")))),
        };
        assignments.push(Assignment::new(name.to_owned(), Origin::Option, value, flag.line));
    }
    Some(assignments)
}

fn is_flag(word: &str) -> bool {
    let name = word.strip_prefix("--").or(word.strip_prefix('-'));
    name.is_some_and(|name| name.starts_with(|first: char| first.is_ascii_alphabetic()))
}

/// Splits `NAME=rest`.
fn split_variable(text: &str) -> Option<(&str, &str)> {
    let end =
        text.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').filter(|end| *end > 0)?;
    Some((&text[..end], text[end..].strip_prefix('=')?))
}

/// The text that is not read yet.
struct Cursor<'a> {
    rest: &'a str,
    line: usize,
}

impl<'a> Cursor<'a> {
    /// The next character. A backslash at the end of a line counts as a space.
    fn next(&mut self) -> Option<char> {
        if let Some(rest) = self.rest.strip_prefix("\\\n") {
            self.rest = rest;
            self.line += 1;
            return Some(' ');
        }
        let next = self.rest.chars().next()?;
        self.rest = &self.rest[next.len_utf8()..];
        if next == '\n' {
            self.line += 1;
        }
        Some(next)
    }

    fn skip_comment(&mut self) {
        self.rest = &self.rest[self.rest.find('\n').unwrap_or(self.rest.len())..];
    }

    /// Reads `NAME=` if the line begins with it.
    fn variable_name(&mut self) -> Option<&'a str> {
        let line = self.rest.trim_start_matches([' ', '\t']);
        let (name, rest) = split_variable(line.strip_prefix("export ").unwrap_or(line))?;
        self.rest = rest;
        Some(name)
    }

    /// Reads the rest of a line. `None` if a command or another variable follows the value.
    fn variable_value(&mut self) -> Option<String> {
        if self.rest.starts_with(['"', '\'']) {
            let [word] = self.words()?.try_into().ok()?;
            return Some(word.content);
        }
        let mut value = String::new();
        while let Some(next) = self.next().filter(|next| *next != '\n') {
            if next == '#' && value.ends_with(char::is_whitespace) {
                self.skip_comment();
            } else {
                value.push(next);
            }
        }
        let mut later_words = value.split_whitespace().skip(1);
        let is_command = !value.starts_with(['-', '$', '{'])
            && later_words.any(|word| is_flag(word) || split_variable(word).is_some());
        (!is_command).then(|| value.trim().to_owned())
    }

    /// Reads the words of a line, without their quotes. `None` for an operator, or for a quote without an end.
    fn words(&mut self) -> Option<Vec<Text>> {
        let mut words = Vec::new();
        let mut word: Option<Text> = None;
        // An option of Java can have an operator in its value. A command can follow it too, so this word must be the last one.
        let mut has_operator = false;
        while let Some(next) = self.next().filter(|next| *next != '\n') {
            let line = self.line;
            let is_value = word.as_ref().is_some_and(|word| word.content.contains('='));
            let part = match next {
                '#' if word.is_none() => {
                    self.skip_comment();
                    continue;
                }
                _ if next.is_whitespace() => {
                    words.extend(word.take());
                    continue;
                }
                _ if OPERATORS.contains(next) && !is_value => return None,
                _ if has_operator && word.is_none() => return None,
                '"' | '\'' => self.quoted(next)?,
                _ => next.to_string(),
            };
            has_operator |= OPERATORS.contains(next);
            word.get_or_insert_with(|| Text::new(line, "")).content += &part;
        }
        words.extend(word);
        Some(words)
    }

    /// Reads up to the closing quote.
    fn quoted(&mut self, quote: char) -> Option<String> {
        let mut text = String::new();
        loop {
            match self.next()? {
                '\\' if quote == '"' && self.rest.starts_with(['"', '\\']) => text.push(self.next()?),
                next if next == quote => return Some(text),
                next => text.push(next),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assignments_have_their_lines_and_no_quotes() {
        let text = "# a=1\r\nexport A=\"b \\\"c\" # d\n\nE=f g # h\n--i='' \\\n  -j k l -m\n";
        let assignments = parse(text).expect("a plain file");
        let found: Vec<_> =
            assignments.iter().map(|one| format!("{} {} {:?}", one.line, one.name, one.value)).collect();
        let expected = [
            r#"2 A Text("b \"c")"#,
            r#"4 E Text("f g")"#,
            r#"5 --i Text("")"#,
            r#"6 -j NextWord(Some("k l"))"#,
            "6 -m NextWord(None)",
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn options_of_java_can_have_operators_and_spaces() {
        let text =
            "-XX:CompileCommand=inline,a.B::c(La/D;I)La/E; # f\n-XX:OnOutOfMemoryError=kill -9 %p\n-Dg=1";
        assert_eq!(parse(text).map(|assignments| assignments.len()), Ok(3));
    }

    #[test]
    fn a_command_is_refused_with_its_line() {
        for line in [
            "echo -a=1",
            "-a=1; echo -b",
            "-a=1;echo -b",
            "-a=1&&echo -b=2",
            "-a && b -c",
            "A=1 b -c",
            "A=\"1\" b",
            "A=1 B=2",
            "A='1",
            "[Unit]",
        ] {
            assert_eq!(parse(&format!("A=1\n{line}\n")).err(), Some(2), "{line}");
        }
    }
}
