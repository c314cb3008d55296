//! The libFuzzer binary of the target `lab_link`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("lab_link", data));
