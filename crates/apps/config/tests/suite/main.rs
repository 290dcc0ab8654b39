//! Tests of the readers with short files.

mod helm;
mod own_files;
mod refused;
mod support;
mod unknown_keys;
mod values;
mod writing;
