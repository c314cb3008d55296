//! Turns Consul's command line, environment and configuration files into one typed [`Config`].
//!
//! 1. [`AgentConfigSources::parse`] reads the arguments and the environment. Call it once.
//! 2. [`AgentConfigSources::load`] reads the files and merges all settings in Consul's order. Call
//!    it again for a reload.
//! 3. The caller logs the warnings, and supplies a default for each field that is `None`.
//!
//! Each of Consul's keys either works, or causes one warning that says why it has no effect. A key
//! is an error if it requests a protection that the agent cannot provide. The table in `keys`
//! defines the effect of each key, and the reference page is generated from that table.
//! `unknown_keys` decides on all others.
//!
//! [`parse_document`] reads any JSON or HCL 1 text, such as an ACL policy.
//!
//! Within a load, `sources` orders the documents and flags, `merge` looks up each key in `keys`,
//! `slot` checks and stores the value, and `rules` checks combinations of keys.

pub(crate) mod acl_files;
mod decode;
mod definitions;
mod document;
mod files;
mod keys;
mod merge;
mod message;
mod model;
mod network;
pub(crate) mod options;
mod rules;
pub(crate) mod service_files;
pub(crate) mod settings;
mod slot;
mod sockaddr;
mod sources;
mod unknown_keys;
mod watches;

pub use definitions::{DefinitionKind, ServiceOrCheckDefinition};
pub use document::{
    DEPTH_MAX, DOCUMENT_SIZE_MAX_BYTES, DocumentNode, Format, Position, SyntaxError, Value,
    parse_document,
};
pub use keys::reference_markdown;
pub use message::{ConfigDiagnostic, Error, SettingLocation, Warning};
pub use model::{
    AclConfig, Config, ConsulBridgeConfig, DefaultPolicy, DnsConfig, HttpApiConfig, HttpsConfig,
    ListenAddresses, LogLevel, MassFailureGuardConfig, PortSetting, Ports, QuorateSettings,
    RecursorStrategy, RpcTlsConfig, Secret, TlsVersion,
};
pub use network::{HostEnvironment, Interface, IpNetwork};
pub use sources::{
    AgentConfigSources, LoadedConfig, flag_takes_next_argument, is_consul_flag, load_text,
};
pub use watches::{HttpHandlerConfig, WatchConfig, WatchHandler, WatchKind};

#[cfg(test)]
mod tests;
