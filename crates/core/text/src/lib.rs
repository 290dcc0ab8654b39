//! Reads text and tables as people save them.
//!
//! Every file that a user brings goes through [`decode`], and every table through [`Table`]. An ordinary file gives
//! the same result as a clean one, and an ambiguous one gives an error that names the cause.

mod decimals;
mod decode;
mod dialect;
mod header;
mod lines;
mod table;

pub use decode::{MAX_CONFIG_BYTES, decode, not_utf8, read};
pub use dialect::{MAX_COLUMNS, Row};
pub use lines::MAX_ROW_BYTES;
pub use table::Table;
