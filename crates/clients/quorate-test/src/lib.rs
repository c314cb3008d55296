//! An in-process ZooKeeper-compatible server for tests, with fault injection.
//!
//! ```
//! use quorate_client::{Client, Error};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let server = quorate_test::Server::start()?;
//! tokio::runtime::Runtime::new()?.block_on(async {
//!     let client = Client::connect(server.address()).await?;
//!     let guard = client.lock("/l").take().await?;
//!     server.expire(client.identity())?;
//!     assert_eq!(guard.lost().await, Error::SessionExpired);
//!     Ok(())
//! })
//! # }
//! ```
//!
//! Clients reach each server through its own [`FaultProxy`], which can cut or refuse connections,
//! and delay, hold back or lose responses. All functions in this crate can be called with or
//! without an async runtime.

mod ensemble;
mod network;
mod server;

pub use ensemble::Ensemble;
pub use network::FaultProxy;
pub use server::Server;
