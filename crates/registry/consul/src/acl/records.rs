//! The records of the ACLs as the ensemble stores them: each is the JSON in one znode.
//!
//! A field may be added later, but never renamed or given another meaning.

use super::auth_methods::AuthMethod;
use super::binding_rules::BindingRule;
use super::{ANONYMOUS_TOKEN, AccessLevel, MANAGEMENT_POLICY, Policy, READ_ONLY_POLICY, TokenId};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;
use std::sync::{Arc, LazyLock};

/// A token, a policy, a role, an auth method or a binding rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AclRecord {
    /// A UUID. For a token, this is its accessor. An auth method has its name here too.
    pub(super) id: String,
    /// Unique among policies, and among roles. For a token it is an optional label.
    pub(super) name: String,
    pub(super) description: String,
    /// The Consul datacenter from which the record was imported.
    pub(super) imported_from: Option<String>,
    /// The zxids that created and last changed the znode. They are 0 in the znode's own data.
    pub(super) indexes: (u64, u64),
    pub(super) content: RecordContent,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum RecordContent {
    Policy(PolicyContent),
    Role(Grants),
    Token(TokenContent),
    AuthMethod(AuthMethod),
    BindingRule(BindingRule),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordKind {
    Policy,
    Role,
    Token,
    AuthMethod,
    BindingRule,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PolicyContent {
    /// The rules as the client wrote them.
    pub(super) text: String,
    /// The same rules as [`Policy::to_rules`] lists them, so that no agent parses the text again.
    pub(super) rules: Vec<(String, Option<String>, String)>,
    /// The datacenters in which the policy applies. Empty for all.
    pub(super) datacenters: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TokenContent {
    /// `None` in an agent's copy on disk.
    pub(super) secret: Option<TokenSecret>,
    pub(super) secret_hash: TokenId,
    pub(super) grants: Grants,
    /// The ids of the token's roles.
    pub(super) roles: Vec<String>,
    /// For a local token, the only datacenter in which it is valid.
    pub(super) local_to: Option<String>,
    /// In the format of RFC 3339.
    pub(super) create_time: String,
    pub(super) expiration: Option<Expiration>,
    /// The auth method whose login has created the token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) auth_method: Option<String>,
}

/// A secret, which debug output does not show.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TokenSecret(pub(super) String);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Expiration {
    /// The time as the client wrote it, because Terraform compares the text.
    pub(super) text: String,
    pub(super) unix_ms: i64,
}

/// The sources of a token's or a role's permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Grants {
    /// The ids of policies. A policy that has been deleted grants nothing.
    pub(super) policies: Vec<String>,
    pub(super) identities: Vec<Identity>,
}

/// A policy that is derived from a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Identity {
    pub(super) kind: IdentityKind,
    /// Whether the client gave it as a templated policy, and so expects it back as one.
    pub(super) is_template: bool,
    pub(super) name: String,
    /// The datacenters in which it applies. Empty for all.
    pub(super) datacenters: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum IdentityKind {
    Service,
    Node,
    Dns,
}

impl AclRecord {
    /// The record in the znode with this name, if it has one.
    pub(super) fn decode(name: &str, data: &[u8]) -> Option<AclRecord> {
        let record = serde_json::from_slice::<AclRecord>(data).ok();
        record.filter(|record| record.znode_name() == name)
    }

    pub(super) fn kind(&self) -> RecordKind {
        match self.content {
            RecordContent::Policy(_) => RecordKind::Policy,
            RecordContent::Role(_) => RecordKind::Role,
            RecordContent::Token(_) => RecordKind::Token,
            RecordContent::AuthMethod(_) => RecordKind::AuthMethod,
            RecordContent::BindingRule(_) => RecordKind::BindingRule,
        }
    }

    pub(super) fn znode_name(&self) -> String {
        self.kind().znode_name(&self.id)
    }

    pub(super) fn as_token(&self) -> Option<&TokenContent> {
        match &self.content {
            RecordContent::Token(token) => Some(token),
            RecordContent::Policy(_)
            | RecordContent::Role(_)
            | RecordContent::AuthMethod(_)
            | RecordContent::BindingRule(_) => None,
        }
    }

    pub(super) fn grants(&self) -> Option<&Grants> {
        match &self.content {
            RecordContent::Role(grants) => Some(grants),
            RecordContent::Token(token) => Some(&token.grants),
            RecordContent::Policy(_)
            | RecordContent::AuthMethod(_)
            | RecordContent::BindingRule(_) => None,
        }
    }

    /// The auth method of a binding rule, or of a login's token.
    pub(super) fn auth_method(&self) -> Option<&str> {
        match &self.content {
            RecordContent::Token(token) => token.auth_method.as_deref(),
            RecordContent::BindingRule(rule) => Some(&rule.auth_method),
            RecordContent::Policy(_) | RecordContent::Role(_) | RecordContent::AuthMethod(_) => {
                None
            }
        }
    }

    pub(super) fn belongs_to_method(&self, name: &str) -> bool {
        self.auth_method().is_some_and(|own| own.eq_ignore_ascii_case(name))
    }

    /// The record as an agent saves it, or as a server sends it to an agent. Only a login needs
    /// auth methods and binding rules, and it reads the ensemble. Release 1.2 could not parse them.
    pub(super) fn for_copy(&self) -> Option<AclRecord> {
        match self.kind() {
            RecordKind::Policy | RecordKind::Role | RecordKind::Token => {
                Some(self.without_secret())
            }
            RecordKind::AuthMethod | RecordKind::BindingRule => None,
        }
    }

    /// When a token expires, in milliseconds since 1970.
    pub(super) fn expires_at(&self) -> Option<i64> {
        Some(self.as_token()?.expiration.as_ref()?.unix_ms)
    }

    pub(super) fn without_secret(&self) -> AclRecord {
        let mut record = self.clone();
        if let RecordContent::Token(token) = &mut record.content {
            token.secret = None;
        }
        record
    }
}

impl RecordKind {
    pub(super) fn word(self) -> &'static str {
        match self {
            RecordKind::Policy => "policy",
            RecordKind::Role => "role",
            RecordKind::Token => "token",
            RecordKind::AuthMethod => "auth-method",
            RecordKind::BindingRule => "binding-rule",
        }
    }

    pub(super) fn znode_name(self, id: &str) -> String {
        format!("{}-{}", self.word(), id.to_ascii_lowercase())
    }
}

impl PolicyContent {
    pub(super) fn to_policy(&self) -> Policy {
        let mut policy = Policy::default();
        for (word, name, access) in &self.rules {
            // A later release may store rules for a resource that this one does not have.
            drop(policy.add_rule(word, name.as_deref(), access));
        }
        policy
    }
}

impl TokenContent {
    pub(super) fn new(secret: &str, create_time: String) -> TokenContent {
        TokenContent {
            secret: Some(TokenSecret(secret.to_owned())),
            secret_hash: Sha256::digest(secret).into(),
            grants: Grants::default(),
            roles: Vec::new(),
            local_to: None,
            create_time,
            expiration: None,
            auth_method: None,
        }
    }
}

impl fmt::Debug for TokenSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<hidden>")
    }
}

impl Identity {
    pub(super) fn to_policy(&self) -> Policy {
        match self.kind {
            IdentityKind::Service => Policy::for_service_identity(&self.name),
            IdentityKind::Node => Policy::for_node_identity(&self.name),
            IdentityKind::Dns => Policy::for_discovery(),
        }
    }
}

/// The records that exist without a znode, with Consul's ids. Only the anonymous token can be
/// changed, and it then gets a znode.
pub(super) fn built_in_records() -> &'static [Arc<AclRecord>] {
    static RECORDS: LazyLock<[Arc<AclRecord>; 3]> = LazyLock::new(create_built_in_records);
    &*RECORDS
}

fn create_built_in_records() -> [Arc<AclRecord>; 3] {
    let writes = policy_for_all_resources(AccessLevel::Write, "write");
    let reads = policy_for_all_resources(AccessLevel::Read, "read");
    let anonymous = TokenContent::new(ANONYMOUS_TOKEN, "1970-01-01T00:00:00Z".to_owned());
    [
        built_in_record(MANAGEMENT_POLICY_ID, MANAGEMENT_POLICY, "Allows everything", writes),
        built_in_record(READ_ONLY_POLICY_ID, READ_ONLY_POLICY, "Allows reading everything", reads),
        built_in_record(ANONYMOUS_ID, "", "Anonymous Token", RecordContent::Token(anonymous)),
    ]
}

/// The token of a server's `initial_management`, as clients read it, and as the agents that forward
/// to that server store it.
pub(super) fn server_management_token(secret_hash: TokenId) -> AclRecord {
    let mut token = TokenContent::new("", "1970-01-01T00:00:00Z".to_owned());
    token.secret = None;
    token.secret_hash = secret_hash;
    token.grants.policies.push(MANAGEMENT_POLICY_ID.to_owned());
    let content = RecordContent::Token(token);
    Arc::unwrap_or_clone(built_in_record(SERVER_TOKEN_ID, "", "Initial Management Token", content))
}

fn built_in_record(
    id: &str,
    name: &str,
    description: &str,
    content: RecordContent,
) -> Arc<AclRecord> {
    Arc::new(AclRecord {
        id: id.to_owned(),
        name: name.to_owned(),
        description: description.to_owned(),
        imported_from: None,
        indexes: (1, 1),
        content,
    })
}

/// A policy that grants the same access to everything. `access_word` is that access in HCL.
fn policy_for_all_resources(access: AccessLevel, access_word: &str) -> RecordContent {
    let rules = Policy::for_all_resources(access).to_rules();
    let mut text = String::new();
    for (resource, name, _) in &rules {
        let rule = match name {
            Some(_) => format!("{resource} \"\" {{\n  policy = \"{access_word}\"\n}}\n"),
            None => format!("{resource} = \"{access_word}\"\n"),
        };
        text.push_str(&rule);
    }
    RecordContent::Policy(PolicyContent { text, rules, datacenters: Vec::new() })
}

/// The ids that begin with this are those of built-in records.
pub const RESERVED_ID_PREFIX: &str = "00000000-0000-0000-0000-0000000000";
/// The id of the policy `global-management`.
pub const MANAGEMENT_POLICY_ID: &str = "00000000-0000-0000-0000-000000000001";
const READ_ONLY_POLICY_ID: &str = "00000000-0000-0000-0000-000000000002";
pub(super) const ANONYMOUS_ID: &str = "00000000-0000-0000-0000-000000000002";
/// The accessor of the token in `acl.tokens.initial_management`.
pub const SERVER_TOKEN_ID: &str = "00000000-0000-0000-0000-000000000099";

/// The names of the templated policies that agents have.
pub(super) const TEMPLATES: [(&str, IdentityKind); 3] = [
    ("builtin/service", IdentityKind::Service),
    ("builtin/node", IdentityKind::Node),
    ("builtin/dns", IdentityKind::Dns),
];
