//! Queries as clients send them, and exactly what they get.

mod hosts;
mod messages;
mod services;
mod sizes;
mod text;
mod world;
