//! Integration tests, built as a single binary to save link time.

mod builder;
mod charts;
mod exports;
mod layout;
mod metric_table;
mod models;
mod support;
mod titles;
