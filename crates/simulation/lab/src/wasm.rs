//! The laboratory as a WebAssembly module without imports. `cargo xtask site` builds it.
//!
//! The page's worker writes a request to the address from [`request_buffer`], calls [`respond`],
//! and reads the response at the address from [`response_buffer`].
//!
//! # Invariants
//!
//! - The module owns both buffers and dereferences no pointer. Only its export attributes are
//!   `unsafe`.

#![allow(unsafe_code, reason = "the attribute that exports a function counts as unsafe")]

use std::cell::RefCell;

thread_local! {
    static REQUEST: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static RESPONSE: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Makes room for a request of this many bytes, and returns its address.
#[cfg_attr(target_family = "wasm", unsafe(no_mangle))]
pub extern "C" fn request_buffer(length: usize) -> *mut u8 {
    REQUEST.with_borrow_mut(|request| {
        *request = vec![0; length];
        request.as_mut_ptr()
    })
}

/// Answers the request, and returns the length of the response in bytes.
#[cfg_attr(target_family = "wasm", unsafe(no_mangle))]
pub extern "C" fn respond() -> usize {
    // Free the last response first: a module's memory never shrinks.
    drop(RESPONSE.take());
    RESPONSE.set(crate::respond(&REQUEST.take()));
    RESPONSE.with_borrow(String::len)
}

/// The address of the last response.
#[cfg_attr(target_family = "wasm", unsafe(no_mangle))]
pub extern "C" fn response_buffer() -> *const u8 {
    RESPONSE.with_borrow(|response| response.as_ptr())
}
