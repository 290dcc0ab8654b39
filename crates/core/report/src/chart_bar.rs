//! The bars of answers and charts. `bars` draws those of the terminal.

/// A bar with its name and value as text.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Bar {
    pub(crate) name: String,
    pub(crate) value: f64,
    pub(crate) text: String,
    /// Whether it has the strong colour.
    pub(crate) is_main: bool,
    /// The number of the colour of its variant. `None` if the bars are parts of one variant.
    pub(crate) colour: Option<usize>,
}

pub(crate) fn bar(name: &str, value: f64, text: String) -> Bar {
    Bar { name: name.to_owned(), value, text, is_main: false, colour: None }
}
