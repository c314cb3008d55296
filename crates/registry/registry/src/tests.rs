//! Scenario tests: several registries on a faulty network.
//!
//! | module | covers |
//! |---|---|
//! | `api_service` | which agents the service `consul` lists |
//! | `comparisons` | lost rumours, anti-entropy, deletions that race older copies, dead agents |
//! | `health` | health, the mass-failure guard, rolling restarts |
//! | `limits` | registration limits and unusual names |
//! | `notes` | sessions, causal dependencies, notes that outlive their writers |
//! | `restarts` | partitions, full cluster restarts, one-way links |
//! | `seeds` | random mixes of all of these |
//!
//! Version vectors, siblings and lost identities are tested in `causality::tests`.

mod api_service;
mod comparisons;
mod external;
mod health;
mod limits;
mod network;
mod notes;
mod overrides;
mod restarts;
mod seeds;
