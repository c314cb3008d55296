//! The libFuzzer binary of the target `member_introduction`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("member_introduction", data));
