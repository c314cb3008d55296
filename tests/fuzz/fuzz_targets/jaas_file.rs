//! The libFuzzer binary of the target `jaas_file`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("jaas_file", data));
