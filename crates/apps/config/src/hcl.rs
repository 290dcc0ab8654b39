//! Reads HCL 1, the language of Consul's configuration files, and JSON, which has the same structure. The Rust crates
//! for HCL read version 2. They refuse files that Consul accepts, such as `acl = { tokens { agent = "..." } }`.

use crate::tree::{DEPTH_MAX, Entry, SyntaxError, Text, Tree};

/// Returns the table at the top level. An error names the line.
pub(crate) fn parse(text: &str) -> Result<Tree, SyntaxError> {
    let mut parser = HclParser { rest: text, line: 1, depth: 0, is_json: false };
    parser.skip();
    parser.is_json = parser.peek() == Some('{');
    if parser.is_json {
        parser.next();
        let entries = parser.entries(Some('}'))?;
        parser.skip();
        return match parser.peek() {
            None => Ok(Tree::Table(entries)),
            Some(_) => Err(parser.error("there is text after the last }: remove it")),
        };
    }
    parser.entries(None).map(Tree::Table)
}

struct HclParser<'a> {
    rest: &'a str,
    line: usize,
    /// Number of tables and lists around the current position.
    depth: usize,
    is_json: bool,
}

impl HclParser<'_> {
    fn error(&self, problem: &str) -> SyntaxError {
        SyntaxError::new(self.line, problem)
    }

    fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    fn next(&mut self) -> Option<char> {
        let next = self.peek()?;
        self.rest = &self.rest[next.len_utf8()..];
        if next == '\n' {
            self.line += 1;
        }
        Some(next)
    }

    /// Skips everything before the next occurrence of `end`.
    fn skip_to(&mut self, end: &str) {
        while !self.rest.is_empty() && !self.rest.starts_with(end) {
            self.next();
        }
    }

    /// Skips spaces, commas and comments. HCL 1 needs no commas.
    fn skip(&mut self) {
        while let Some(next) = self.peek() {
            if next == '#' || self.rest.starts_with("//") {
                self.skip_to("\n");
            } else if self.rest.starts_with("/*") {
                self.skip_to("*/");
                self.next();
                self.next();
            } else if next.is_whitespace() || next == ',' {
                self.next();
            } else {
                break;
            }
        }
    }

    /// Reads entries up to a bracket, or to the end of the text.
    fn entries(&mut self, end: Option<char>) -> Result<Vec<Entry>, SyntaxError> {
        let mut entries = Vec::new();
        loop {
            self.skip();
            let next = self.peek();
            if next == end {
                self.next();
                return Ok(entries);
            }
            if next.is_none() {
                return Err(self.error("the file ends inside a block: add the missing }"));
            }
            entries.push(self.entry()?);
        }
    }

    fn entry(&mut self) -> Result<Entry, SyntaxError> {
        let line = self.line;
        let name = self.word()?;
        let mut has_label = false;
        loop {
            self.skip();
            match self.peek() {
                Some('=' | ':') if !has_label => {
                    self.next();
                    break;
                }
                Some('{') => break,
                // A label, as in `service "web" {`.
                Some('"' | 'a'..='z' | 'A'..='Z') if self.line == line => {
                    self.word()?;
                    has_label = true;
                }
                _ => {
                    return Err(SyntaxError::new(
                        line,
                        format!("no value follows {name}: add = and the value"),
                    ));
                }
            }
        }
        Ok(Entry { line, name, value: self.value()? })
    }

    fn value(&mut self) -> Result<Tree, SyntaxError> {
        self.skip();
        let line = self.line;
        let bracket = match self.peek() {
            Some(bracket @ ('{' | '[')) => bracket,
            _ if self.rest.starts_with("<<") => return Ok(Tree::Text(Text::new(line, self.lines()))),
            first => {
                let word = self.word()?;
                let content = if word == "null" && first != Some('"') { String::new() } else { word };
                return Ok(Tree::Text(Text::new(line, content)));
            }
        };
        self.next();
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(self.error(&format!("more than {DEPTH_MAX} brackets are open: close some")));
        }
        let tree =
            if bracket == '{' { Tree::Table(self.entries(Some('}'))?) } else { Tree::List(self.list()?) };
        self.depth -= 1;
        Ok(tree)
    }

    fn list(&mut self) -> Result<Vec<Tree>, SyntaxError> {
        let mut items = Vec::new();
        loop {
            self.skip();
            match self.peek() {
                Some(']') => {
                    self.next();
                    return Ok(items);
                }
                None => return Err(self.error("the file ends inside a list: add the missing ]")),
                Some(_) => items.push(self.value()?),
            }
        }
    }

    /// Reads the lines between `<<NAME` and `NAME`.
    fn lines(&mut self) -> String {
        let first = self.rest.lines().next().unwrap_or_default();
        let name = first.trim_start_matches(['<', '-']).trim().to_owned();
        let mut text = String::new();
        self.skip_to("\n");
        while self.next().is_some() {
            let line = self.rest.lines().next().unwrap_or_default().to_owned();
            self.skip_to("\n");
            if line.trim() == name {
                break;
            }
            text += &line;
            text.push('\n');
        }
        text
    }

    /// Reads a text in quotes, or a word, number or flag without them.
    fn word(&mut self) -> Result<String, SyntaxError> {
        if self.peek() == Some('"') {
            return self.quoted();
        }
        let is_end = |next: char| next.is_whitespace() || "\",=:{}[]#".contains(next);
        let end = self.rest.find(is_end).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        if word.is_empty() {
            let found = self.peek().map_or_else(|| "the end of the file".to_owned(), |next| next.to_string());
            return Err(self.error(&format!("{found} is in the place of a key or value: correct this line")));
        }
        self.rest = rest;
        Ok(word.to_owned())
    }

    /// Reads a text in quotes.
    fn quoted(&mut self) -> Result<String, SyntaxError> {
        let line = self.line;
        self.next();
        let mut text = String::new();
        // In HCL, quotes inside `${ }` do not end the text.
        let mut braces = 0;
        while let Some(next) = self.next() {
            match next {
                '"' if braces == 0 => return Ok(text),
                '\n' if braces == 0 => break,
                '\\' => {
                    text.extend(self.escaped());
                    continue;
                }
                '{' if braces > 0 || !self.is_json && text.ends_with('$') => braces += 1,
                '}' if braces > 0 => braces -= 1,
                _ => {}
            }
            text.push(next);
        }
        Err(SyntaxError::new(line, "a text has no end: add the missing quote"))
    }

    /// Reads the character after a backslash, as in RFC 8259, section 7.
    fn escaped(&mut self) -> Option<char> {
        Some(match self.next()? {
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'u' => {
                let (digits, rest) = self.rest.split_at_checked(4)?;
                let code = u32::from_str_radix(digits, 16).ok()?;
                self.rest = rest;
                char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER)
            }
            other => other,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line is from `agent/config/testdata/full-config.hcl` of Consul, or from its documentation.
    #[test]
    fn the_syntax_of_consuls_files_is_accepted() {
        for (text, expected) in [
            ("gossip_lan {\n  gossip_nodes    = 6\n}", "gossip_lan=(gossip_nodes=6)"),
            (
                "acl = {\n enabled = true\n tokens {\n agent = \"x\"\n }\n}",
                "acl=(enabled=true tokens=(agent=x))",
            ),
            (
                "cache = {\n rate = 0.334\n},\nuse_streaming_backend = true",
                "cache=(rate=0.334) use_streaming_backend=true",
            ),
            ("check\n{\n id = \"a\",\n}", "check=(id=a)"),
            (
                "services = [ { name = \"a\" connect {} }, { name = \"b\" } ]",
                "services=[(name=a connect=()) (name=b)]",
            ),
            ("bind_addr = \"{{ GetInterfaceIP \\\"eth0\\\" }}\"", "bind_addr={{ GetInterfaceIP \"eth0\" }}"),
            ("a = \"${b(\"c\")}\" # comment\n// another\n/* and\nanother */ d = 1", "a=${b(\"c\")} d=1"),
            ("a = <<-EOF\n  b = {\n  EOF\nc = 1", "a=  b = {\n c=1"),
            ("service \"web\" { port = 1 }", "service=(port=1)"),
            ("{ \"a\": [1, 2], \"b\": [{ \"c\": \"${\" }] }", "a=[1 2] b=[(c=${)]"),
            ("", ""),
        ] {
            assert_eq!(parse(text).map(|tree| tree.outline()), Ok(format!("({expected})")));
        }
    }

    #[test]
    fn errors_name_the_line_and_the_fix() {
        for (text, expected) in [
            ("a = 1\nb {", "line 2: the file ends inside a block: add the missing }"),
            ("a = 1\nb = \"x\nc = 1", "line 2: a text has no end: add the missing quote"),
            ("\na\nb = 1", "line 2: no value follows a: add = and the value"),
            ("{\"a\": 1}\nb", "line 2: there is text after the last }: remove it"),
            ("a = ]", "line 1: ] is in the place of a key or value: correct this line"),
        ] {
            let SyntaxError { line, problem } = parse(text).expect_err(text);
            assert_eq!(format!("line {line}: {problem}"), expected);
        }
        for bracket in ["{", "[", "a = {"] {
            let deep = format!("a = {}", bracket.repeat(100_000));
            assert!(parse(&deep).is_err(), "{bracket}");
        }
    }
}
