//! The files of results: their directory, the list of files that belong to a result, reading and writing.

pub(crate) mod again;
mod directory;
mod failure;
pub(crate) mod index;
pub(crate) mod inventory;
pub(crate) mod logs;
mod new_directory;
mod picture;
pub(crate) mod result;
pub(crate) mod save;
mod text;

pub(crate) use directory::{Existing, RunDirectory, write};
pub(crate) use failure::{failed, unusable};
pub(crate) use new_directory::NewDirectory;
pub(crate) use picture::save_picture;
pub(crate) use text::read_text;
