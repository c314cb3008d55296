//! The earlier name of a package whose name now starts with `quorate-`. The items are the same.

#[allow(unused_imports, reason = "`kerberos` is empty without its feature")]
pub use renamed::*;
