//! The libFuzzer binary of the target `consul_filter`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("consul_filter", data));
