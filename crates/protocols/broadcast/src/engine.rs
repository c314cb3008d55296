//! The `Engine` trait. [`EngineKind`](crate::EngineKind) describes what each engine can do.

use crate::contract::{Input, Output};
use base::Machine;

/// A total-order broadcast engine.
pub trait Engine: Machine<Input = Input, Output = Output> {}
