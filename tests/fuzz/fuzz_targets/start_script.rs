//! The libFuzzer binary of the target `start_script`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("start_script", data));
