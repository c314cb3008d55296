//! The libFuzzer binary of the target `line_file`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("line_file", data));
