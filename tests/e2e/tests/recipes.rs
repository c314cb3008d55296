//! Locks and other recipes, together with Curator and kazoo.

mod fencing;
mod groups;
mod lock_commands;
mod lock_contention;
mod lock_libraries;
mod other_clients;
