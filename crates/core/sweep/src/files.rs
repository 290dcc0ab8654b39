//! Reads and writes result directories without touching unrelated files.

pub mod confined;
mod directory;
mod failure;
pub mod inventory;
pub(crate) mod logs;
pub mod result;
pub mod staging;
pub mod summary;
mod text;

pub use directory::{OverwritePolicy, RunDirectory, write};
pub use failure::{failed, user_path_error};
pub use text::{read_scenario, read_text, read_text_inside};
