//! The libFuzzer binary of the target `properties_file`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("properties_file", data));
