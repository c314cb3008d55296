//! The libFuzzer binary of the target `consul_request`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("consul_request", data));
