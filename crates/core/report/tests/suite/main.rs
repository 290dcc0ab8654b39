//! The integration tests of `report`. They are one program, because each program takes time to link.

mod answers;
mod catalogue;
mod comparison;
mod epidemic;
mod exports;
mod index;
mod published;
