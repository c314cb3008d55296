//! The libFuzzer binary of the target `ring_replica`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("ring_replica", data));
