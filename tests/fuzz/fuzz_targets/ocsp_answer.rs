//! The libFuzzer binary of the target `ocsp_answer`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("ocsp_answer", data));
