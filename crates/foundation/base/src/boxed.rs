//! Futures whose type is erased.

use std::pin::Pin;

/// A future on the heap.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Erases the type of a future, to save build time.
///
/// The compiler generates a runtime's task code for each type of future that is spawned, and the
/// body of an `async fn` in each crate that awaits it. A boxed future avoids both.
pub fn boxed<'a, T>(future: impl Future<Output = T> + Send + 'a) -> Boxed<'a, T> {
    Box::pin(future)
}
