//! Transactions over several databases: all of them commit or none does, even if processes crash.
//!
//! ```no_run
//! use mysql_async::prelude::Queryable;
//! use quorate_tx::{Coordinator, MariaDb, Postgres};
//! use std::time::Duration;
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let bank = Postgres::new("bank", "host=db1 user=app dbname=bank")?;
//! let shop = MariaDb::new("shop", "mysql://app@db2/shop")?;
//! let coordinator = Coordinator::at("zk1:2181,zk2:2181").database(&bank).database(&shop);
//! let coordinator = coordinator.start().await?;
//!
//! let mut transfer = coordinator.begin(Duration::from_secs(5)).await?;
//! let sql = "UPDATE accounts SET balance = balance - 10 WHERE id = 1";
//! transfer.on(&bank).await?.execute(sql, &[]).await?;
//! let sql = "UPDATE accounts SET balance = balance + 10 WHERE id = 7";
//! transfer.on(&shop).await?.query_drop(sql).await?;
//! transfer.commit().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # How it works
//! The databases prepare their branches: each makes its changes durable, but does not commit them
//! yet. The coordinator then writes a commit record to the ensemble, and commits the branches. If
//! this process crashes, other processes commit the branches if the record exists, and roll them
//! back otherwise. So recovery does not depend on a restart of the crashed process, and no process
//! has a local log that it could lose.
//!
//! A commit costs one write to the ensemble. A transaction that writes to only one database, or
//! only reads, costs none.
//!
//! # Invariants
//! - The crate never touches a prepared transaction that belongs to another ensemble or to other
//!   software.
//!
//! # Requirements
//! - An ensemble: Quorate over any engine, or ZooKeeper 3.5 or later.
//! - PostgreSQL with `max_prepared_transactions` above 0. Set it to the number of connections.
//! - MariaDB or MySQL with `innodb_flush_log_at_trx_commit = 1`.
//! - The same database user in all processes, because only the user that prepared a transaction may
//!   finish it.

pub mod barrier;
mod branch_errors;
mod client_run;
mod commit_store;
mod continuity;
mod coordinator;
mod database_tls;
mod driver;
mod enlisted;
mod error;
mod expiry;
mod history;
mod lasting_writes;
mod lease;
mod mariadb;
mod marks;
mod name;
mod outcomes;
mod pool;
mod postgres;
mod reader;
mod record;
mod recover;
mod resolve;
mod resource;
pub mod saga;
mod slot;
mod survey;
mod tasks;
mod transaction;
mod writer;

pub use atomic_commit::Outcome;
pub use atomic_commit::sweep::GlobalTransactionId;
pub use branch_errors::BranchError;
pub use client_run::{BranchSql, BranchStatements, ClientRunDatabase};
pub use coordinator::{Coordinator, CoordinatorBuilder, CoordinatorSession, TransactionCounters};
pub use enlisted::{Enlisted, MutableConnection, OwnConnection};
pub use error::{AbortCause, Error, SetupError, is_name};
pub use mariadb::{MariaDb, MariaDbBranch, MySql};
pub use name::{BranchName, Domain, parse_id, show_id};
pub use outcomes::TransactionStatus;
pub use postgres::{Postgres, PostgresBranch};
pub use record::record_text;
pub use recover::SweepReport;
pub use resource::{
    BranchListing, DatabaseDiagnostics, FinishBranchResult, PreparedBranch, Resource,
    ResourceFailure,
};
pub use survey::{InDoubtBranch, InDoubtReport, LockWaiter, TransactionOwner};
pub use transaction::{CommitCompletion, Transaction};
