//! The libFuzzer binary of the target `client_properties`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("client_properties", data));
