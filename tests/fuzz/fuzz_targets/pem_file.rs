//! The libFuzzer binary of the target `pem_file`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("pem_file", data));
