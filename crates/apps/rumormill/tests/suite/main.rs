//! The integration tests of `rumormill`. They are one program, because each program takes time to link.

mod away;
mod bad_input;
mod bandwidth;
mod bytes;
mod churn;
mod compare;
mod epidemic;
mod fleet;
mod full_disk;
mod interruption;
mod ipv6;
mod layers;
mod limits;
mod main_table;
mod overwrite;
mod profiles;
mod programs;
mod protocols;
mod report;
mod reproduce;
mod scenarios;
mod support;
mod sweep;
mod tune;
mod view;
mod zones;
