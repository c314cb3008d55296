//! The libFuzzer binary of the target `paxos_synod`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("paxos_synod", data));
