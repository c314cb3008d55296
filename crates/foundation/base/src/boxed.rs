//! Futures whose type is erased.

use std::pin::Pin;

/// A future on the heap.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Erases the type of a future, to save build time.
///
/// The compiler generates a runtime's task code once for each type of future that is spawned. It
/// also generates the body of an `async fn` again in each crate that awaits the function. A boxed
/// future avoids both kinds of duplication.
pub fn boxed<'a, T>(future: impl Future<Output = T> + Send + 'a) -> Boxed<'a, T> {
    Box::pin(future)
}
