//! Transactions over a real PostgreSQL and a real MariaDB, with their outcomes in a real ensemble.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on ends")]

mod barrier;
mod clients;
mod connections;
mod enlisted;
mod evidence;
mod fixture;
mod foreign_branches;
mod lasting_writes;
mod losses;
mod manual;
mod outcomes;
mod programs;
mod secure;
mod survey;
mod transfers;
mod verbs;
mod witness;
