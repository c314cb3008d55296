//! The libFuzzer binary of the target `transaction_records`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("transaction_records", data));
