//! Tests that send queries as clients do, and check the exact responses.

mod hosts;
mod messages;
mod services;
mod sizes;
mod text;
mod world;
