//! The libFuzzer binary of the target `requests`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("requests", data));
