#![no_main]

#[path = "../../crates/protocols/models/tests/fuzz/rpc.rs"]
mod rpc;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| rpc::rpc(bytes));
