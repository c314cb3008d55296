//! The settings that determine the result of a request, for ensembles in which every member
//! executes requests.
//!
//! These settings are replicated state: a log entry sets them, and the tree stores them. A member's
//! configuration file only states which settings the member wants. Because the settings come from
//! the log, replaying a request gives its original result, even if the file has changed since.

use crate::Config;
use crate::auth;
use jute::{Reader, put_string};
use wire::quorum::OrderedRequest;

/// The settings of an ensemble, as stored in log entries and trees. Each is `name=value`, in the
/// format of [`Config::replicated_settings`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordedSettings {
    /// The settings for all requests before the first change. A member needs them to replay
    /// requests that precede the first record.
    pub origin: Vec<String>,
    /// The settings since the last change; `None` if there was none.
    pub changed: Option<Vec<String>>,
}

impl RecordedSettings {
    /// The settings in force.
    #[must_use]
    pub fn current(&self) -> &[String] {
        self.changed.as_ref().unwrap_or(&self.origin)
    }

    /// The record in a log item, if the item is a settings entry.
    #[must_use]
    pub fn of_item(item: &[u8]) -> Option<RecordedSettings> {
        let (request, _) = OrderedRequest::decode(item).ok()?;
        (request.op == OrderedRequest::SETTINGS).then(|| RecordedSettings::decode(request.body))?
    }

    /// The record in [`tree::Tree::settings`], if there is one.
    #[must_use]
    pub fn of_lines(lines: &[String]) -> Option<RecordedSettings> {
        let with = |prefix: &str| -> Option<Vec<String>> {
            let found = lines.iter().filter_map(|line| line.strip_prefix(prefix));
            Some(found.map(str::to_owned).collect()).filter(|found: &Vec<_>| !found.is_empty())
        };
        Some(RecordedSettings { origin: with(ORIGIN_PREFIX)?, changed: with(CHANGED_PREFIX) })
    }

    pub(crate) fn to_lines(&self) -> Vec<String> {
        let origin = self.origin.iter().map(|setting| format!("{ORIGIN_PREFIX}{setting}"));
        let changed =
            self.changed.iter().flatten().map(|setting| format!("{CHANGED_PREFIX}{setting}"));
        origin.chain(changed).collect()
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        self.to_lines().iter().for_each(|line| put_string(out, line));
    }

    pub(crate) fn decode(body: &[u8]) -> Option<RecordedSettings> {
        let (mut reader, mut lines) = (Reader::new(body), Vec::new());
        while !reader.rest().is_empty() {
            lines.push(reader.string().ok()??.into_owned());
        }
        RecordedSettings::of_lines(&lines)
    }
}

impl Config {
    /// The settings that determine the results of requests, as `name=value`. If each member
    /// executes requests itself, all must use the same settings.
    #[must_use]
    pub fn replicated_settings(&self) -> Vec<String> {
        let auth::Config { digest_enabled, skip_acl, x509, sasl, .. } = &self.auth;
        let subject = x509.as_ref().map(|x509| x509.super_user.as_deref().unwrap_or_default());
        let user = sasl.as_ref().map(|sasl| sasl.any_user.as_deref().unwrap_or_default());
        let shown = |known: Option<&str>| match known {
            Some(special) => format!("true {special}"),
            None => "false".to_owned(),
        };
        vec![
            format!("requests={REQUESTS_VERSION}"),
            format!("jute.maxbuffer={}", self.field_size_max),
            format!("extendedTypesEnabled={}", self.owners.extended_types),
            format!("emulate353TTLNodes={}", self.owners.emulate_353_ttl),
            format!("enforceQuota={}", self.enforce_quota),
            format!("{RECONFIG_KEY}={}", self.reconfig_enabled),
            format!("multiAddress.enabled={}", self.membership.multi_address),
            format!("standaloneEnabled={}", self.membership.standalone),
            format!("{DIGEST_KEY}={}", self.digest),
            format!("closeSessionTxn.enabled={}", self.close_session_txn),
            format!("skipACL={skip_acl}"),
            format!("DigestAuthenticationProvider.enabled={digest_enabled}"),
            format!("scheme x509={}", shown(subject)),
            format!("scheme sasl={}", shown(user)),
        ]
    }

    /// Returns a copy of this configuration whose [`Config::replicated_settings`] are replaced by
    /// `rules`.
    ///
    /// # Errors
    /// The first setting that this release does not know.
    pub(crate) fn with_replicated_settings(&self, rules: &[String]) -> Result<Config, String> {
        let mut config = self.clone();
        for rule in rules {
            let set = rule
                .split_once('=')
                .and_then(|(name, value)| config.set_replicated_setting(name, value));
            set.ok_or_else(|| rule.clone())?;
        }
        Ok(config)
    }

    fn set_replicated_setting(&mut self, name: &str, value: &str) -> Option<()> {
        let flag = || value.parse::<bool>().ok();
        // Parses whether a scheme is enabled, and the name of its special user if it has one.
        let scheme = || match value.strip_prefix("true ") {
            Some(user) => Some(Some(Some(user.to_owned()).filter(|user| !user.is_empty()))),
            None => (value == "false").then_some(None),
        };
        match name {
            "requests" if value.parse::<u32>().ok()? <= REQUESTS_VERSION => {}
            "jute.maxbuffer" => self.field_size_max = value.parse().ok()?,
            "extendedTypesEnabled" => self.owners.extended_types = flag()?,
            "emulate353TTLNodes" => self.owners.emulate_353_ttl = flag()?,
            "enforceQuota" => self.enforce_quota = flag()?,
            RECONFIG_KEY => self.reconfig_enabled = flag()?,
            "multiAddress.enabled" => self.membership.multi_address = flag()?,
            "standaloneEnabled" => self.membership.standalone = flag()?,
            DIGEST_KEY => {}
            "closeSessionTxn.enabled" => self.close_session_txn = flag()?,
            "skipACL" => self.auth.skip_acl = flag()?,
            "DigestAuthenticationProvider.enabled" => self.auth.digest_enabled = flag()?,
            "scheme x509" => {
                self.auth.x509 = scheme()?.map(|super_user| auth::X509Config { super_user })
            }
            "scheme sasl" => {
                self.auth.sasl = scheme()?.map(|any_user| auth::SaslConfig { any_user })
            }
            _ => return None,
        }
        Some(())
    }
}

/// The latest version of the request semantics that this release knows. A release that changes what
/// a request does must increment this number, and keep the old behaviour while a lower version is
/// in force. Like any setting, the new version takes effect once all running members ask for it.
const REQUESTS_VERSION: u32 = 1;

pub(crate) const RECONFIG_KEY: &str = "reconfigEnabled";
/// Each member takes this setting from its own file, because the setting does not affect the result
/// of any request. It is listed in `Config::replicated_settings` only because release 1.2
/// compares it between members.
pub(crate) const DIGEST_KEY: &str = "digest.enabled";

const ORIGIN_PREFIX: &str = "origin ";
const CHANGED_PREFIX: &str = "changed ";

#[cfg(test)]
mod tests {
    use crate::{Config, auth};

    #[test]
    fn every_rule_is_read_back() {
        let (plain, mut other) = (Config::standalone(), Config::standalone());
        other.field_size_max += 1;
        other.owners = wire::EphemeralOwnerCodec { extended_types: true, emulate_353_ttl: true };
        other.membership = wire::quorum::MembershipRules { multi_address: true, standalone: false };
        (other.enforce_quota, other.reconfig_enabled) = (true, true);
        (other.close_session_txn, other.auth.digest_enabled) = (false, false);
        other.auth.skip_acl = true;
        other.auth.x509 = Some(auth::X509Config { super_user: Some("CN=a b, O=c".to_owned()) });
        other.auth.sasl = Some(auth::SaslConfig { any_user: None });
        let same = plain
            .replicated_settings()
            .into_iter()
            .filter(|rule| other.replicated_settings().contains(rule));
        assert_eq!(same.collect::<Vec<_>>(), ["requests=1", "digest.enabled=true"]);
        for (file, recorded) in [(&plain, &other), (&other, &plain)] {
            let in_force = file.with_replicated_settings(&recorded.replicated_settings()).unwrap();
            assert_eq!(
                (in_force.replicated_settings(), &in_force.auth),
                (recorded.replicated_settings(), &recorded.auth)
            );
        }
    }

    #[test]
    fn rules_of_a_later_release_are_refused() {
        for rule in ["requests=2", "future=true", "skipACL=maybe", "nonsense"] {
            let refused = Config::standalone().with_replicated_settings(&[rule.to_owned()]);
            assert_eq!(refused.unwrap_err(), rule);
        }
    }
}
