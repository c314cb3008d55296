//! The libFuzzer binary of the target `console_input`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("console_input", data));
