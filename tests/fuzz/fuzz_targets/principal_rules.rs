//! The libFuzzer binary of the target `principal_rules`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("principal_rules", data));
