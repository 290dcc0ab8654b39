//! Replaces `$NAME`, `${NAME}`, `${NAME:-default}` and Kubernetes' `$(NAME)` in a value.
//!
//! The values come from the given files. The environment of rumormill is not that of the product, so it does not count.

/// Limit for the replacements in one value. Variables can name each other.
const REPLACEMENTS_MAX: usize = 32;

/// The environment variables that the files define.
#[derive(Debug, Default)]
pub(crate) struct Variables {
    /// In the order of the files.
    definitions: Vec<Definition>,
}

#[derive(Debug)]
struct Definition {
    name: String,
    value: String,
    /// The only component of a chart that has the variable. `None` if all have it.
    component: Option<&'static str>,
}

/// A variable whose value is part of another value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UsedVariable {
    pub(crate) name: String,
    /// Whether the files give it different values. The last one counts.
    pub(crate) is_ambiguous: bool,
}

/// A value without variables.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Expanded {
    pub(crate) text: String,
    /// The variables whose values it has.
    pub(crate) defined: Vec<UsedVariable>,
    /// The variables whose defaults it has.
    pub(crate) defaulted: Vec<String>,
}

/// The name of a variable without a value and without a default.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Undefined(pub(crate) String);

impl Variables {
    /// Adds a variable, or replaces its value. `NAME=${NAME}` only passes a variable on, and defines nothing.
    pub(crate) fn define(&mut self, name: &str, value: &str, component: Option<&'static str>) {
        let is_own = |rest: &str| split_name(rest.trim_start_matches(['{', '('])).0 == name;
        if value.split('$').skip(1).any(is_own) {
            return;
        }
        self.definitions.push(Definition { name: name.to_owned(), value: value.to_owned(), component });
    }

    /// The values of a variable that a component gets. A value outside all components gets the variables of each.
    fn values(&self, name: &str, component: Option<&str>) -> impl Iterator<Item = &str> {
        let applies = move |definition: &&Definition| {
            let is_of_other = definition.component.zip(component).is_some_and(|(own, user)| own != user);
            definition.name == name && !is_of_other
        };
        self.definitions.iter().filter(applies).map(|definition| definition.value.as_str())
    }

    /// Replaces the variables in a value of a component.
    pub(crate) fn expand(&self, text: &str, component: Option<&str>) -> Result<Expanded, Undefined> {
        let mut expanded = Expanded { text: text.to_owned(), ..Expanded::default() };
        for _ in 0..REPLACEMENTS_MAX {
            let Some((before, after)) = expanded.text.split_once('$') else { return Ok(expanded) };
            let (expression, rest) = split_expression(after);
            let (name, operation) = split_name(expression);
            // With a colon, the default also replaces an empty value.
            let value = self
                .values(name, component)
                .last()
                .filter(|value| !value.is_empty() || !operation.starts_with(':'));
            let replacement = match (value, default(operation)) {
                (Some(value), default)
                    if default.is_some() || operation.is_empty() || operation.contains('?') =>
                {
                    let is_ambiguous = self.values(name, component).any(|other| other != value);
                    expanded.defined.push(UsedVariable { name: name.to_owned(), is_ambiguous });
                    value
                }
                (None, Some(default)) => {
                    expanded.defaulted.push(name.to_owned());
                    default
                }
                _ => return Err(Undefined(expression.to_owned())),
            };
            expanded.text = format!("{before}{replacement}{rest}");
        }
        Err(Undefined(expanded.defined.pop().map(|variable| variable.name).unwrap_or_default()))
    }
}

/// The default in the text after the name. Mimir writes `${NAME:default}`.
fn default(operation: &str) -> Option<&str> {
    if operation.starts_with(":?") || operation.starts_with(":+") {
        return None;
    }
    [":-", ":=", "-", "=", ":"].iter().find_map(|sign| operation.strip_prefix(sign))
}

/// Splits the text after `$` into the expression without its brackets, and the rest.
fn split_expression(text: &str) -> (&str, &str) {
    if !text.starts_with(['{', '(']) {
        return split_name(text);
    }
    let mut open = 0;
    for (index, letter) in text.char_indices() {
        match letter {
            '{' | '(' => open += 1,
            '}' | ')' if open == 1 => return (&text[1..index], &text[index + 1..]),
            '}' | ')' => open -= 1,
            _ => {}
        }
    }
    (&text[1..], "")
}

fn split_name(text: &str) -> (&str, &str) {
    text.split_at(
        text.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').unwrap_or(text.len()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The results are those of POSIX, section 2.6.2.
    #[test]
    fn variables_expand_as_in_a_shell() {
        let mut variables = Variables::default();
        for (name, value) in [("SET", "5"), ("EMPTY", ""), ("OWN", "${OWN:-1}"), ("A", "$B"), ("B", "$A")] {
            variables.define(name, value, None);
        }
        for (text, expected) in [
            ("${SET}s $SET $(SET)", Some("5s 5 5")),
            ("${SET:-1} ${EMPTY:-1} ${UNSET:-1}", Some("5 1 1")),
            ("${EMPTY-1}/${UNSET-1}", Some("/1")),
            ("${UNSET:-${SET}} ${OWN:-2}", Some("5 2")),
            ("${UNSET}", None),
            ("${UNSET:?needed}", None),
            ("$A", None),
        ] {
            assert_eq!(
                variables.expand(text, None).ok().map(|expanded| expanded.text).as_deref(),
                expected,
                "{text}"
            );
        }
    }
}
