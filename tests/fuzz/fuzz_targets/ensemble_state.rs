//! The libFuzzer binary of the target `ensemble_state`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("ensemble_state", data));
