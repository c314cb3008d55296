//! What operators can see and do: four-letter words, admin commands and metrics.

pub(crate) mod client_actions;
pub(crate) mod control;
pub(crate) mod end_session;
pub(crate) mod handle;
mod replica;
pub(crate) mod server_view;
