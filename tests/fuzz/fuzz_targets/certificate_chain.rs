//! The libFuzzer binary of the target `certificate_chain`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("certificate_chain", data));
