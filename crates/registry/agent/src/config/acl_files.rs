//! Reads the tokens and policies of an agent from its configuration and its ACL files:
//!
//! ```hcl
//! policy "shop" {
//!   service "shop" { policy = "write" }
//! }
//! policy "from-consul" { file = "policies/read.hcl" }
//! token "shop" {
//!   secret   = "…"
//!   policies = ["shop", "from-consul"]
//! }
//! ```
//!
//! Invariant: an error never quotes a secret.

use crate::config::{Config, DefaultPolicy, DocumentNode, Format, Value, parse_document};
use consul::acl::{
    self, ANONYMOUS_TOKEN, AccessLevel, MANAGEMENT_POLICY, Policy, READ_ONLY_POLICY, TokenStore,
};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};

/// Builds the ACL of the agent with this node name.
///
/// # Errors
/// The file and line of the first mistake, and what is wrong.
pub(crate) fn load_acl(config: &Config, node: &str) -> Result<TokenStore, String> {
    let settings = &config.acl;
    if settings.enabled != Some(true) {
        return Ok(TokenStore::default());
    }
    let mut store = TokenStore::new(settings.default_policy != Some(DefaultPolicy::Deny));
    store.guards_key_lists = settings.enable_key_list_policy == Some(true);
    store.default_secret = settings.default_token.as_ref().map(|secret| secret.0.clone());
    store.dns_secret = settings.dns_token.as_ref().map(|secret| secret.0.clone());
    store.bridge_secret = config.quorate.bridge_token.as_ref().map(|secret| secret.0.clone());
    store.down_policy = settings.down_policy.unwrap_or_default();
    store.token_ttl = settings.token_ttl;
    store.persists_agent_tokens = settings.enable_token_persistence == Some(true);
    let management = Policy::for_all_resources(AccessLevel::Write);
    // The management token is added later, so that it replaces this one if both have one secret.
    if let Some(secret) = &settings.agent_recovery_token {
        store.set_agent_token(acl::AgentTokenKind::Recovery, &secret.0, node);
    }
    if let Some(secret) = &settings.initial_management_token {
        store.add_token(
            Some(&secret.0),
            acl::MANAGEMENT_TOKEN,
            &[(MANAGEMENT_POLICY, &management)],
        );
    }
    let built_in = [
        (MANAGEMENT_POLICY, management),
        (READ_ONLY_POLICY, Policy::for_all_resources(AccessLevel::List)),
    ];
    let mut policies: PoliciesByName =
        built_in.map(|(name, policy)| (name.to_owned(), policy)).into();
    let files = expand_paths(&config.quorate.acl_files)?.into_iter().map(AclFile::read);
    let files = files.collect::<Result<Vec<AclFile>, String>>()?;
    files.iter().try_for_each(|file| file.add_policies(&mut policies))?;
    let mut has_anonymous = false;
    for file in &files {
        for (name, token) in file.blocks("token")? {
            let is_anonymous = name == ANONYMOUS_TOKEN;
            if is_anonymous && std::mem::replace(&mut has_anonymous, true) {
                return Err(file.error_at(token, "the anonymous token is defined twice"));
            }
            file.add_token(&mut store, name, token, &policies)?;
        }
    }
    Ok(store)
}

/// Checks that the files define the tokens that the agent itself uses. Call it for an agent that
/// has no other tokens.
pub(crate) fn require_own_tokens(store: &TokenStore) -> Result<(), String> {
    for (key, secret) in [
        ("acl.tokens.default", &store.default_secret),
        ("acl.tokens.dns", &store.dns_secret),
        ("quorate.bridge_token", &store.bridge_secret),
    ] {
        if is_unknown_secret(store, secret.as_deref()) {
            return Err(format!("{key}: no token has this secret, and {}", acl::NO_ACL_STORE));
        }
    }
    Ok(())
}

/// Whether a secret is configured that no valid token has.
pub(crate) fn is_unknown_secret(store: &TokenStore, secret: Option<&str>) -> bool {
    secret.is_some() && store.rules_for_secret(secret).is_err()
}

/// Parses the rules of a policy, in HCL or JSON.
///
/// # Errors
/// The line of the first mistake, and what is wrong.
pub fn parse_rules(text: &str) -> Result<Policy, String> {
    let mut policy = Policy::default();
    AclFile::parse("Rules".into(), text)?.add_all_rules(&mut policy)?;
    Ok(policy)
}

type PoliciesByName = BTreeMap<String, Policy>;

/// The paths of the files in `named`, and of the JSON and HCL files in each directory in `named`.
fn expand_paths(named: &[PathBuf]) -> Result<Vec<PathBuf>, String> {
    let mut paths = Vec::new();
    for path in named {
        if !path.is_dir() {
            paths.push(path.clone());
            continue;
        }
        let failed = |error| format!("{}: {error}", path.display());
        let entries = std::fs::read_dir(path).map_err(failed)?.map(|entry| Ok(entry?.path()));
        let mut found = entries.collect::<std::io::Result<Vec<PathBuf>>>().map_err(failed)?;
        found.retain(|path| Format::of_path(path).is_some() && !path.is_dir());
        found.sort();
        paths.append(&mut found);
    }
    Ok(paths)
}

struct AclFile {
    path: PathBuf,
    root: DocumentNode,
}

impl AclFile {
    fn read(path: PathBuf) -> Result<AclFile, String> {
        let bytes = std::fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        AclFile::parse(path, bytes)
    }

    fn parse(path: PathBuf, bytes: impl AsRef<[u8]>) -> Result<AclFile, String> {
        let root = parse_document(bytes, Format::of_path(&path).unwrap_or(Format::Hcl));
        Ok(AclFile { root: root.map_err(|error| format!("{}:{error}", path.display()))?, path })
    }

    fn error_at(&self, element: &DocumentNode, what: impl Display) -> String {
        format!("{}:{}: {what}", self.path.display(), element.position.line)
    }

    /// The members of a block. JSON that was converted from HCL wraps blocks in lists.
    fn block_members<'n>(
        &self,
        element: &'n DocumentNode,
    ) -> Result<Vec<(&'n str, &'n DocumentNode)>, String> {
        match &element.value {
            Value::Object(members) => Ok(members.iter().map(|(key, it)| (&**key, it)).collect()),
            Value::List(blocks) => {
                let all = blocks.iter().map(|block| self.block_members(block));
                Ok(all.collect::<Result<Vec<_>, _>>()?.concat())
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Text(_) => {
                Err(self.error_at(element, "expected a block"))
            }
        }
    }

    fn expect_string<'n>(&self, element: &'n DocumentNode) -> Result<&'n str, String> {
        if let Value::Text(text) = &element.value {
            Ok(text)
        } else {
            Err(self.error_at(element, "expected a string"))
        }
    }

    fn expect_strings<'n>(&self, element: &'n DocumentNode) -> Result<Vec<&'n str>, String> {
        let Value::List(items) = &element.value else {
            return Err(self.error_at(element, "expected a list"));
        };
        items.iter().map(|item| self.expect_string(item)).collect()
    }

    /// The top-level blocks of one kind, with their names.
    fn blocks(&self, kind: &str) -> Result<Vec<(&str, &DocumentNode)>, String> {
        let mut blocks = Vec::new();
        for (key, element) in self.block_members(&self.root)? {
            if key == kind {
                blocks.extend(self.block_members(element)?);
            } else if !["policy", "token"].contains(&key) {
                let advice =
                    "to use a policy file of Consul, write policy \"NAME\" { file = \"PATH\" }";
                return Err(
                    self.error_at(element, format!("expected a policy or a token block; {advice}"))
                );
            }
        }
        Ok(blocks)
    }

    fn add_policies(&self, policies: &mut PoliciesByName) -> Result<(), String> {
        for (name, block) in self.blocks("policy")? {
            let mut policy = Policy::default();
            for (word, element) in self.block_members(block)? {
                if word == "file" {
                    let directory = self.path.parent().unwrap_or(Path::new(""));
                    let file = AclFile::read(directory.join(self.expect_string(element)?))?;
                    file.add_all_rules(&mut policy)?;
                } else {
                    self.add_rules(&mut policy, word, element)?;
                }
            }
            if policies.insert(name.to_owned(), policy).is_some() {
                return Err(self.error_at(block, format!("the policy {name:?} is defined twice")));
            }
        }
        Ok(())
    }

    /// Adds the rules of a file that has nothing else.
    fn add_all_rules(&self, policy: &mut Policy) -> Result<(), String> {
        let mut rules = self.block_members(&self.root)?.into_iter();
        rules.try_for_each(|(word, element)| self.add_rules(policy, word, element))
    }

    fn add_rules(
        &self,
        policy: &mut Policy,
        word: &str,
        element: &DocumentNode,
    ) -> Result<(), String> {
        if let Value::Text(access) = &element.value {
            return policy.add_rule(word, None, access).map_err(|why| self.error_at(element, why));
        }
        for (name, rule) in self.block_members(element)? {
            let fields = self.block_members(rule)?;
            // Ignore intentions, which apply only to Consul's service mesh.
            let mut fields = fields.into_iter().filter(|(key, _)| *key != "intentions");
            let (Some(("policy", access)), None) = (fields.next(), fields.next()) else {
                return Err(
                    self.error_at(rule, format!("expected {word} \"NAME\" {{ policy = … }}"))
                );
            };
            policy
                .add_rule(word, Some(name), self.expect_string(access)?)
                .map_err(|why| self.error_at(rule, why))?;
        }
        Ok(())
    }

    fn add_token(
        &self,
        store: &mut TokenStore,
        name: &str,
        token: &DocumentNode,
        policies: &PoliciesByName,
    ) -> Result<(), String> {
        let (mut secret, mut own) = (None, Vec::new());
        for (key, element) in self.block_members(token)? {
            let policy: &dyn Fn(&str) -> Option<Policy> =
                match key {
                    "secret" => {
                        secret = Some(self.expect_string(element)?);
                        continue;
                    }
                    "policies" => &|name| policies.get(name).cloned(),
                    "service_identities" => &|name| Some(Policy::for_service_identity(name)),
                    "node_identities" => &|name| Some(Policy::for_node_identity(name)),
                    _ => return Err(self.error_at(
                        element,
                        "a token has only secret, policies, service_identities and node_identities",
                    )),
                };
            for name in self.expect_strings(element)? {
                let unknown =
                    || self.error_at(element, format!("no file defines the policy {name:?}"));
                own.push((name, policy(name).ok_or_else(unknown)?));
            }
        }
        let is_usable = |secret: &str| !secret.trim().is_empty() && secret != ANONYMOUS_TOKEN;
        if (name == ANONYMOUS_TOKEN) != secret.is_none() || !secret.is_none_or(is_usable) {
            return Err(self.error_at(
                token,
                "the token \"anonymous\" has no secret, and every other token needs one",
            ));
        }
        let own: Vec<(&str, &Policy)> = own.iter().map(|(name, policy)| (*name, policy)).collect();
        let is_new = store.add_token(secret, name, &own);
        is_new
            .then_some(())
            .ok_or_else(|| self.error_at(token, "another token has the same secret"))
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{Config, DefaultPolicy};
    use consul::acl::{AccessLevel, ResourceKind, TokenStore};

    fn read(text: &str) -> Result<TokenStore, String> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("a.hcl"), text).unwrap();
        let policy = r#"{"key_prefix": [{"a/": [{"policy": "write"}]}], "operator": "read"}"#;
        std::fs::write(directory.path().join("keys.policy"), policy).unwrap();
        let mut config = Config::default();
        (config.acl.enabled, config.acl.default_policy) = (Some(true), Some(DefaultPolicy::Deny));
        config.quorate.acl_files.push(directory.path().to_owned());
        let prefix = format!("{}/", directory.path().display());
        super::load_acl(&config, "n").map_err(|error| error.replace(&prefix, ""))
    }

    #[test]
    fn tokens_get_inline_policies_policy_files_and_identities() {
        let store = read(
            r#"
            token "t" { secret = "s", policies = ["keys", "web"], service_identities = ["db"] }
            token "anonymous" { policies = ["builtin/global-read-only"] }
            policy "keys" { file = "keys.policy" }
            policy "web" {
              service "web" { policy = "write", intentions = "read" }
              event_prefix "" { policy = "write" }
            }"#,
        )
        .unwrap();
        let writes = |secret, resource, name| {
            store.rules_for_secret(secret).unwrap().allows(resource, AccessLevel::Write, name)
        };
        for (resource, name) in [
            (ResourceKind::Key, "a/b"),
            (ResourceKind::Service, "web"),
            (ResourceKind::Service, "db"),
        ] {
            assert!(writes(Some("s"), resource, name) && !writes(None, resource, name), "{name}");
        }
        assert!(!writes(Some("s"), ResourceKind::Operator, ""));
        assert!(!writes(Some("s"), ResourceKind::Key, "b"), "the default policy applies");
        assert!(store.rules_for_secret(None).unwrap().allows(
            ResourceKind::Node,
            AccessLevel::Read,
            "n"
        ));
    }

    #[test]
    fn mistakes_are_reported_with_their_line_and_without_secrets() {
        for (text, error) in [
            ("\ntoken \"t\" { secret = \"hush\", policies = [\"x\"] }", "a.hcl:2: no file defines"),
            (
                "token \"t\" { secret = \"hush\" }\ntoken \"u\" { secret = \"hush\" }",
                "a.hcl:2: another token",
            ),
            ("token \"t\" { policies = [] }", "a.hcl:1: the token \"anonymous\""),
            ("token \"t\" { secret = \"\" }", "a.hcl:1: the token \"anonymous\""),
            ("token \"t\" { secrets = \"hush\" }", "a.hcl:1: a token has only"),
            ("token \"t\" { secret = \"hush }", "a.hcl:1:"),
            ("policy \"p\" { node \"\" { polciy = \"deny\" } }", "a.hcl:1: expected node"),
            ("policy \"p\" { nodes \"\" { policy = \"deny\" } }", "a.hcl:1: \"nodes\" is not"),
            ("policy \"global-management\" {}", "a.hcl:1: the policy"),
            ("policy \"p\" { file = \"none\" }", "none: No such file"),
            ("node \"\" { policy = \"read\" }", "a.hcl:1: expected a policy or a token"),
        ] {
            let found = read(text).unwrap_err();
            assert!(found.starts_with(error) && !found.contains("hush"), "{text}: {found}");
        }
    }
}
