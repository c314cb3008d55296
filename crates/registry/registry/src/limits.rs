//! Limits on the size of a record, and on the number of records per agent.
//!
//! An agent rejects registrations that exceed a limit, with an error that names the limit. A
//! runaway provider therefore cannot harm other agents.

use crate::message;
use crate::model::{Check, Node, OUTPUT_MAX, RecordKey, RecordValue, ServiceInstance};
use crate::notes::ReplicaBehindError;
use std::collections::BTreeMap;
use thiserror::Error;

/// Why an agent rejects a registration.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RegistrationError {
    /// A required name or ID is empty.
    #[error("{0} must not be empty")]
    Empty(&'static str),
    /// A string is too long.
    #[error("{what} has {bytes} bytes; at most {max} are allowed")]
    Long {
        /// The field.
        what: &'static str,
        /// Its length in bytes.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// A collection in the record has too many entries.
    #[error("{count} {what}; at most {max} are allowed")]
    Many {
        /// The collection.
        what: &'static str,
        /// Its number of entries.
        count: usize,
        /// The limit.
        max: usize,
    },
    /// The encoded record is too large.
    #[error("the record takes {bytes} bytes; at most {RECORD_MAX} are allowed")]
    Large {
        /// Its size in bytes.
        bytes: usize,
    },
    /// This agent has reached its limit of instances for the service.
    #[error("this agent has reached its limit of {INSTANCES_MAX} instances of service {service:?}")]
    Instances {
        /// The service.
        service: String,
    },
    /// This agent has reached its limit of records.
    #[error("this agent has reached its limit of {RECORDS_MAX} records")]
    Records,
    /// The key and the value are for different record types (node, service or check).
    #[error("the type of the value does not match its key")]
    Mismatch,
    /// The writing client has seen a write that this agent has not received yet.
    #[error(transparent)]
    Behind(#[from] ReplicaBehindError),
    /// The record is not registered with this agent.
    #[error("this agent has no {0}")]
    Unknown(String),
}

/// Checks a record against the limits for its kind, and against [`RECORD_MAX`].
pub(crate) fn validate_record(
    key: &RecordKey,
    value: &RecordValue,
) -> Result<(), RegistrationError> {
    validate_fields(key, value)?;
    let bytes = message::encode(value).len();
    if bytes > RECORD_MAX { Err(RegistrationError::Large { bytes }) } else { Ok(()) }
}

fn validate_fields(key: &RecordKey, value: &RecordValue) -> Result<(), RegistrationError> {
    validate_name("the name of a node", key.node())?;
    match (key, value) {
        (RecordKey::Node(_), RecordValue::Node(node)) => validate_node(node),
        (RecordKey::Service(_, id), RecordValue::Service(service)) => {
            validate_name("the id of an instance", id)?;
            validate_service(service)
        }
        (RecordKey::Check(_, id), RecordValue::Check(check)) => {
            validate_name("the id of a check", id)?;
            validate_health_check(check)
        }
        (RecordKey::Node(_) | RecordKey::Service(..) | RecordKey::Check(..), _) => {
            Err(RegistrationError::Mismatch)
        }
    }
}

fn validate_node(node: &Node) -> Result<(), RegistrationError> {
    validate_length("the id of a node", &node.id, NAME_MAX)?;
    validate_length("an address", &node.address, NAME_MAX)?;
    validate_string_map("tagged addresses", &node.tagged_addresses)?;
    validate_string_map("metadata entries", &node.meta)
}

fn validate_service(service: &ServiceInstance) -> Result<(), RegistrationError> {
    validate_name("the name of a service", &service.name)?;
    for address in [&service.address, &service.socket_path, &service.kind] {
        validate_length("an address", address, NAME_MAX)?;
    }
    validate_count("tags", service.tags.len(), TAGS_MAX)?;
    validate_count("tagged addresses", service.tagged_addresses.len(), PAIRS_MAX)?;
    for (tag, endpoint) in &service.tagged_addresses {
        validate_length("the tag of an address", tag, NAME_MAX)?;
        validate_length("an address", &endpoint.address, NAME_MAX)?;
    }
    validate_string_map("metadata entries", &service.meta)
}

fn validate_health_check(check: &Check) -> Result<(), RegistrationError> {
    validate_length("the name of a check", &check.name, NAME_MAX)?;
    validate_length("the kind of a check", &check.kind, NAME_MAX)?;
    validate_length("the notes of a check", &check.notes, CHECK_NOTES_MAX)?;
    validate_length("the output of a check", &check.output, OUTPUT_MAX)?;
    match &check.service {
        Some(service) => validate_name("the id of an instance", service),
        None => Ok(()),
    }
}

fn validate_string_map(
    what: &'static str,
    pairs: &BTreeMap<String, String>,
) -> Result<(), RegistrationError> {
    validate_count(what, pairs.len(), PAIRS_MAX)?;
    for (key, value) in pairs {
        validate_length("a key", key, NAME_MAX)?;
        validate_length("a value", value, VALUE_MAX)?;
    }
    Ok(())
}

pub(crate) fn validate_name(what: &'static str, name: &str) -> Result<(), RegistrationError> {
    if name.is_empty() {
        return Err(RegistrationError::Empty(what));
    }
    validate_length(what, name, NAME_MAX)
}

pub(crate) fn validate_length(
    what: &'static str,
    text: &str,
    max: usize,
) -> Result<(), RegistrationError> {
    let bytes = text.len();
    if bytes > max { Err(RegistrationError::Long { what, bytes, max }) } else { Ok(()) }
}

pub(crate) fn validate_count(
    what: &'static str,
    count: usize,
    max: usize,
) -> Result<(), RegistrationError> {
    if count > max { Err(RegistrationError::Many { what, count, max }) } else { Ok(()) }
}

/// Maximum length of a name, an ID or an address, in bytes. Host names have at most 253 bytes, and
/// Unix socket paths at most 108.
pub const NAME_MAX: usize = 512;
/// Maximum length of a metadata value, in bytes, as in Consul.
pub const VALUE_MAX: usize = 512;
/// Maximum number of metadata entries per record, as in Consul.
pub const PAIRS_MAX: usize = 64;
/// Maximum number of tags per instance. Traefik reads a tag for each of its settings, and go-micro
/// writes one with the schema of each endpoint. Only [`RECORD_MAX`] limits their length.
pub const TAGS_MAX: usize = 4096;
/// Maximum length of a check's notes, in bytes. It leaves room in the record for any output, so
/// that no result of a registered check is rejected.
const CHECK_NOTES_MAX: usize = 64 << 10;
/// Maximum size of an encoded record, in bytes. With its key and a timestamp, a record must not
/// exceed what agents of earlier releases accept from a peer, which is 128 KiB.
pub const RECORD_MAX: usize = 120 << 10;
/// Maximum number of instances of one service that one agent may own. An ordinary host has a few,
/// but an agent that imports instances from another system may have thousands.
pub const INSTANCES_MAX: usize = 20_000;
/// Maximum number of records per agent: nodes, instances and checks together.
pub const RECORDS_MAX: usize = 100_000;

#[cfg(test)]
mod tests {
    use super::{NAME_MAX, RegistrationError, TAGS_MAX, validate_record};
    use crate::model::{Node, RecordKey, RecordValue, ServiceInstance};

    fn service(name: &str, tags: usize) -> Result<(), RegistrationError> {
        let tags = vec!["ein Wort: ü, 語, \0".to_owned(); tags];
        let service = ServiceInstance { name: name.into(), tags, ..ServiceInstance::default() };
        validate_record(&RecordKey::Service("n".into(), "i".into()), &RecordValue::Service(service))
    }

    #[test]
    fn names_and_tags_are_any_text_within_limits() {
        assert_eq!(service("Gemüse/obst .?*", TAGS_MAX), Ok(()));
        let error = service("a", TAGS_MAX + 1).unwrap_err();
        assert_eq!(error.to_string(), "4097 tags; at most 4096 are allowed");
        let error = service(&"a".repeat(NAME_MAX + 1), 0).unwrap_err();
        let text = "the name of a service has 513 bytes; at most 512 are allowed";
        assert_eq!(error.to_string(), text);
        assert_eq!(service("", 0), Err(RegistrationError::Empty("the name of a service")));
    }

    #[test]
    fn a_value_belongs_to_its_key() {
        let value = RecordValue::Node(Node::default());
        assert_eq!(
            validate_record(&RecordKey::Service("n".into(), "i".into()), &value),
            Err(RegistrationError::Mismatch)
        );
    }
}
