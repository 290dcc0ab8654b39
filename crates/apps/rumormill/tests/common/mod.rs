//! Strict readers of results, shared by the suite and the laws. A misspelled name panics instead of matching nothing.

mod json;
mod warnings;

pub(crate) use self::{json::Json, warnings::Warnings};
