//! The files of results: their directory, the list of files that belong to a result, reading and writing.

pub mod confined;
mod directory;
mod failure;
pub mod inventory;
pub(crate) mod logs;
mod new_directory;
pub mod result;
pub mod save;
pub(crate) mod seal;
pub mod summary;
mod text;

pub use directory::{Existing, RunDirectory, write};
pub use failure::{failed, unusable};
pub use new_directory::NewDirectory;
pub use text::{is_in_result, read_scenario, read_text, read_text_inside};
