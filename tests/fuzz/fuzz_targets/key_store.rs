//! The libFuzzer binary of the target `key_store`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("key_store", data));
