//! The databases in which clients work on their own connections.

use quorate_tx::{
    BranchName, BranchStatements, ClientRunDatabase, Error, MariaDb, Postgres, Resource,
    ResourceFailure, Transaction,
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A database that clients may use.
#[derive(Clone, Debug)]
pub enum ClientDatabase {
    /// PostgreSQL.
    Postgres(Postgres),
    /// MariaDB or MySQL.
    MariaDb(MariaDb),
}

/// A branch, as a client names it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClientBranch {
    pub(crate) database: String,
    /// A label that distinguishes several branches in one database.
    #[serde(default)]
    pub(crate) branch: String,
}

/// The statements of a branch, as the API returns them.
#[derive(Debug, Serialize)]
pub(crate) struct BranchResponse {
    database: String,
    branch: String,
    begin: Vec<String>,
    guard: Vec<String>,
    check_tables: Vec<String>,
    release: Vec<String>,
    prepare: Vec<String>,
    commit_read_only: Vec<String>,
    abandon: Vec<String>,
}

impl BranchResponse {
    pub(crate) fn new(database: &str, label: &str, statements: BranchStatements) -> BranchResponse {
        BranchResponse {
            database: database.to_owned(),
            branch: label.to_owned(),
            begin: statements.begin,
            guard: statements.guard,
            check_tables: statements.check_tables,
            release: statements.release,
            prepare: statements.prepare,
            commit_read_only: statements.commit_read_only,
            abandon: statements.abandon,
        }
    }
}

impl ClientDatabase {
    /// Whether [`Self::branch_statements`] returns without a request to the database.
    pub(crate) fn has_connected(&self) -> bool {
        match self {
            ClientDatabase::Postgres(database) => database.has_connected(),
            ClientDatabase::MariaDb(database) => database.has_connected(),
        }
    }

    pub(crate) async fn branch_statements(
        &self,
        transaction: &mut Transaction,
        label: &str,
        time: Duration,
    ) -> Result<(BranchName, BranchStatements), Error> {
        Ok(match self {
            ClientDatabase::Postgres(database) => {
                let database = ClientRunDatabase(database.clone());
                let branch = transaction.branch(&database, label).await?;
                (branch.clone(), database.statements_for_own_role(branch, time))
            }
            ClientDatabase::MariaDb(database) => {
                let database = ClientRunDatabase(database.clone());
                let branch = transaction.branch(&database, label).await?;
                (branch.clone(), database.statements_for_own_tables(branch, time))
            }
        })
    }

    pub(crate) async fn disconnect_client(
        &self,
        branch: &BranchName,
    ) -> Result<(), ResourceFailure> {
        match self {
            ClientDatabase::Postgres(database) => database.disconnect(branch).await,
            ClientDatabase::MariaDb(database) => database.disconnect(branch).await,
        }
    }
}
