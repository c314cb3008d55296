//! The libFuzzer binary of the target `multi`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("multi", data));
