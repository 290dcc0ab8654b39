//! Command-line support for the `programs` backend, which runs unmodified programs as nodes.

mod check;

use rumormill_programs::Recipe;

pub(crate) use check::check;
pub(crate) use rumormill_programs::{
    carries_json, declaration, enter_sandbox, protocol, serve_as_init, variant,
};

/// The programs with a built-in recipe.
pub(crate) fn built_in() -> impl Iterator<Item = &'static str> {
    Recipe::built_in()
}
