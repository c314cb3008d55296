//! Calls to the C library's memory allocator. This is a separate crate because it needs unsafe
//! code.
//!
//! # Invariants
//! - A setting that the operator has made in the environment is never overridden.

pub mod meter;

/// Makes all threads allocate from one arena. Call it before a second thread starts.
///
/// By default, glibc gives each thread its own arena, and a thread cannot reuse the free memory in
/// another. The process then grows to the sum of the threads' peaks. With one arena it grows only
/// to their common peak, but the threads share a lock. Other C libraries are left as they are.
pub fn use_one_arena() {
    let is_set = std::env::var_os("MALLOC_ARENA_MAX").is_some()
        || std::env::var("GLIBC_TUNABLES").is_ok_and(|it| it.contains("glibc.malloc.arena_max"));
    if !is_set {
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        #[allow(unsafe_code, reason = "no safe binding has this function")]
        // SAFETY: `mallopt` takes no pointers, and this parameter only limits future arenas.
        unsafe {
            libc::mallopt(libc::M_ARENA_MAX, 1);
        }
    }
}

/// Returns the allocator's free pages to the system, so that the size of the process shows what it
/// really uses. By itself, glibc returns only the end of a heap. This visits all free blocks, and
/// other threads cannot allocate meanwhile.
pub fn release_free_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[allow(unsafe_code, reason = "no safe binding has this function")]
    // SAFETY: `malloc_trim` takes no pointers, locks each arena, and touches only free memory.
    unsafe {
        libc::malloc_trim(0);
    }
}
