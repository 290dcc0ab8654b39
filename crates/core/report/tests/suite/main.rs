//! The integration tests of `report`. They are one program, because each program takes time to link.

mod catalog;
mod charts;
mod collector;
mod epidemic;
mod exports;
mod layout;
mod published;
mod support;
