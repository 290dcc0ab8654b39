//! Integration tests, combined into one binary to save link time.

mod all_to_all;
mod central;
mod foca;
mod memberlist;
mod world;
