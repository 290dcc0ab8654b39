//! Stub of the `programs` backend for builds that don't include it, such as on macOS.

use rumormill_coordinator::Variant;
use rumormill_protocol::{Declaration, Error};
use rumormill_scenario::Case;

pub(crate) const fn serve_as_init() -> bool {
    false
}

pub(crate) fn enter_sandbox() -> Result<Option<u8>, Error> {
    Err(rejection())
}

pub(crate) fn variant(_: &Case) -> Result<Variant, Error> {
    Err(rejection())
}

pub(crate) fn carries_json(_: &str) -> Result<bool, Error> {
    Err(rejection())
}

pub(crate) fn declaration(_: &str) -> Result<Declaration, Error> {
    Err(rejection())
}

pub(crate) fn check(_: &str, _: bool) -> Result<(), Error> {
    Err(rejection())
}

/// The programs with a built-in recipe.
pub(crate) fn built_in() -> impl Iterator<Item = &'static str> {
    std::iter::empty()
}

/// The scenario's `protocol` value for a recipe. The extension keeps it distinct from protocol names.
pub(crate) fn protocol(program: &str) -> String {
    format!("{program}.toml")
}

fn rejection() -> Error {
    Error::input("`--program` requires Linux and the `programs` feature")
        .hint("use a default Linux build, or `--library`")
}
