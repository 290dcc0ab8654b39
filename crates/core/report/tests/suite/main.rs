//! Integration tests, built as a single binary to save link time.

mod catalog;
mod charts;
mod collector;
mod exports;
mod layout;
mod models;
mod support;
