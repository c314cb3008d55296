//! Locks and other recipes, together with Curator and kazoo.

mod fencing;
mod groups;
mod lock_commands;
mod lock_contention;
mod other_clients;
