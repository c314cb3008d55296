//! The API with services that take part. The crate `e2e` tests it with databases.

mod api;
mod fixture;
mod outcomes;
mod steps;
