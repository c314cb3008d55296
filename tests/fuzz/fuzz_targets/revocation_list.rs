//! The libFuzzer binary of the target `revocation_list`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("revocation_list", data));
