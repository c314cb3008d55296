//! The libFuzzer binary of the target `transaction_names`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("transaction_names", data));
