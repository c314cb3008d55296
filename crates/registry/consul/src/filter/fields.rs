//! The fields that an expression may refer to, and their types.

use serde_json::{Value, json};

/// A field of an object.
pub(crate) type FieldSchema = (&'static str, FieldType);

/// The type of a field.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FieldType {
    Text,
    Number,
    Flag,
    /// A list of strings.
    Texts,
    /// A map of strings.
    Pairs,
    /// A map of lists of strings.
    Lists,
    /// A map of objects.
    Map(&'static [FieldSchema]),
    Object(&'static [FieldSchema]),
    /// A list of objects.
    Objects(&'static [FieldSchema]),
}

impl FieldType {
    /// The zero value of this type, used for a field that was omitted because it is empty.
    pub(super) fn zero_value(self) -> Value {
        match self {
            FieldType::Text => json!(""),
            FieldType::Number => json!(0),
            FieldType::Flag => json!(false),
            FieldType::Texts | FieldType::Objects(_) => json!([]),
            FieldType::Pairs | FieldType::Lists | FieldType::Map(_) | FieldType::Object(_) => {
                json!({})
            }
        }
    }
}

/// A host.
pub(crate) const NODE: &[FieldSchema] = &[
    ("ID", FieldType::Text),
    ("Node", FieldType::Text),
    ("Address", FieldType::Text),
    ("Datacenter", FieldType::Text),
    ("TaggedAddresses", FieldType::Pairs),
    ("Meta", FieldType::Pairs),
];

/// An instance without its host.
pub(crate) const SERVICE: &[FieldSchema] = &[
    ("Kind", FieldType::Text),
    ("ID", FieldType::Text),
    ("Service", FieldType::Text),
    ("Tags", FieldType::Texts),
    ("Address", FieldType::Text),
    ("TaggedAddresses", FieldType::Map(ENDPOINT)),
    ("Meta", FieldType::Pairs),
    ("Port", FieldType::Number),
    ("SocketPath", FieldType::Text),
    ("Weights", FieldType::Object(WEIGHTS)),
    ("EnableTagOverride", FieldType::Flag),
];

/// An instance and its host, flattened into one object.
pub(crate) const SERVICE_NODE: &[FieldSchema] = &[
    ("ID", FieldType::Text),
    ("Node", FieldType::Text),
    ("Address", FieldType::Text),
    ("Datacenter", FieldType::Text),
    ("TaggedAddresses", FieldType::Pairs),
    ("NodeMeta", FieldType::Pairs),
    ("ServiceKind", FieldType::Text),
    ("ServiceID", FieldType::Text),
    ("ServiceName", FieldType::Text),
    ("ServiceTags", FieldType::Texts),
    ("ServiceAddress", FieldType::Text),
    ("ServiceTaggedAddresses", FieldType::Map(ENDPOINT)),
    ("ServiceWeights", FieldType::Object(WEIGHTS)),
    ("ServiceMeta", FieldType::Pairs),
    ("ServicePort", FieldType::Number),
    ("ServiceSocketPath", FieldType::Text),
    ("ServiceEnableTagOverride", FieldType::Flag),
];

/// A check.
pub(crate) const CHECK: &[FieldSchema] = &[
    ("Node", FieldType::Text),
    ("CheckID", FieldType::Text),
    ("Name", FieldType::Text),
    ("Status", FieldType::Text),
    ("Notes", FieldType::Text),
    ("Output", FieldType::Text),
    ("ServiceID", FieldType::Text),
    ("ServiceName", FieldType::Text),
    ("ServiceTags", FieldType::Texts),
    ("Type", FieldType::Text),
    ("Interval", FieldType::Text),
    ("Timeout", FieldType::Text),
];

/// An instance with its host and checks.
pub(crate) const ENTRY: &[FieldSchema] = &[
    ("Node", FieldType::Object(NODE)),
    ("Service", FieldType::Object(SERVICE)),
    ("Checks", FieldType::Objects(CHECK)),
];

/// The mapped claims of a login.
pub(crate) const CLAIMS: &[FieldSchema] =
    &[("value", FieldType::Pairs), ("list", FieldType::Lists)];

const ENDPOINT: &[FieldSchema] = &[("Address", FieldType::Text), ("Port", FieldType::Number)];
const WEIGHTS: &[FieldSchema] = &[("Passing", FieldType::Number), ("Warning", FieldType::Number)];
