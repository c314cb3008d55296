//! The connection that a program works on.

use super::MariaDbDriver;
use super::dialect::UNKNOWN_SAVEPOINT;
use crate::error::ENDED_EARLY;
use crate::pool::PooledConnection;
use crate::{Error, ResourceFailure};
use mysql_async::Conn;
use std::ops::{Deref, DerefMut};

/// A connection with an open transaction. It dereferences to a [`Conn`] of `mysql_async`.
#[derive(Debug)]
pub struct MariaDbBranch {
    pub(super) connection: PooledConnection<MariaDbDriver>,
    pub(super) stage: BranchStage,
    /// Whether a rollback may leave writes.
    pub(super) may_have_lasting_writes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BranchStage {
    /// A read-only transaction, without `XA`.
    ReadOnly,
    /// A read-only transaction whose work is over.
    HasRead,
    Active,
    Prepared,
}

impl MariaDbBranch {
    /// Fails if the program has ended a read-only branch, which removes the savepoint. Without XA
    /// nothing prevents that, and later writes commit by themselves.
    pub(super) async fn end_reading(&mut self) -> Result<(), ResourceFailure> {
        self.stage = BranchStage::HasRead;
        match self.connection.run("RELEASE SAVEPOINT quorate_guard").await {
            Err(error) if error.code == UNKNOWN_SAVEPOINT => {
                self.may_have_lasting_writes = true;
                Err(ResourceFailure::Refused(ENDED_EARLY.to_owned()))
            }
            released => Ok(released.map(drop)?),
        }
    }

    pub(super) fn lasting_writes(&self, database: &str) -> Option<Error> {
        if !self.may_have_lasting_writes {
            return None;
        }
        let database = database.to_owned();
        Some(match self.stage {
            BranchStage::ReadOnly | BranchStage::HasRead => Error::BranchEnded { database },
            BranchStage::Active | BranchStage::Prepared => Error::PartlyCommitted { database },
        })
    }
}

impl Deref for MariaDbBranch {
    type Target = Conn;
    fn deref(&self) -> &Conn {
        &self.connection.conn
    }
}

impl DerefMut for MariaDbBranch {
    fn deref_mut(&mut self) -> &mut Conn {
        &mut self.connection.conn
    }
}
