//! Integration tests in one program, which builds faster than one program per file.

mod all_to_all;
mod central;
mod foca;
mod memberlist;
mod world;
