//! The libFuzzer binary of the target `registry_state`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("registry_state", data));
