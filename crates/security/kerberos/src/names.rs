//! Maps Kerberos principals (`service/host@REALM`) to user names with `auth_to_local` rules.
//!
//! The rules are those of ZooKeeper's `KerberosName`, which inherited them from Hadoop:
//! `RULE:[parts:format](match)s/from/to/g` and `DEFAULT`.

use crate::java_regex::{translate_pattern, translate_replacement};
use regex::{Captures, Regex};
use std::sync::LazyLock;

/// The rules that map principals to user names.
#[derive(Debug)]
pub struct PrincipalMapper {
    rules: Vec<MappingRule>,
    default_realm: String,
    removes_host: bool,
    removes_realm: bool,
}

#[derive(Debug)]
enum MappingRule {
    /// Maps a principal of the default realm to its first component.
    Default,
    Format(Box<FormatRule>),
}

#[derive(Debug)]
struct FormatRule {
    /// The number of components that the principal must have before its realm.
    parts: usize,
    format: String,
    matches: Option<fancy_regex::Regex>,
    replacement: Option<(fancy_regex::Regex, String)>,
    is_repeated: bool,
}

/// The rules are invalid. Holds the text of `security.auth_to_local`, starting at the first rule
/// that cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidRulesError(pub String);

impl PrincipalMapper {
    /// Parses `rules`, the value of `security.auth_to_local`. The first matching rule shortens a
    /// principal. The host and realm are then appended again, unless `removes_host` or
    /// `removes_realm` is set.
    ///
    /// # Errors
    /// If the rules cannot be parsed.
    pub fn new(
        rules: &str,
        default_realm: &str,
        removes_host: bool,
        removes_realm: bool,
    ) -> Result<PrincipalMapper, InvalidRulesError> {
        let rules = parse_rules(rules)?;
        let default_realm = default_realm.to_owned();
        Ok(PrincipalMapper { rules, default_realm, removes_host, removes_realm })
    }

    /// The user that a principal maps to. If no rule yields a simple name, the user is the
    /// principal itself.
    #[must_use]
    pub fn user(&self, principal: &str) -> String {
        let (name, realm) = principal.rsplit_once('@').unwrap_or((principal, ""));
        let (service, host) = match name.split_once('/') {
            Some((service, host)) => (service, Some(host)),
            None => (name, None),
        };
        let parts: Vec<&str> = [realm, service].into_iter().chain(host).collect();
        let fitting = self.rules.iter().find_map(|rule| rule.apply(&parts, &self.default_realm));
        let Some(mut user) = fitting.filter(|user| !user.contains(['/', '@'])) else {
            return principal.to_owned();
        };
        if let Some(host) = host.filter(|_| !self.removes_host) {
            user = format!("{user}/{host}");
        }
        if self.removes_realm { user } else { format!("{user}@{realm}") }
    }
}

impl MappingRule {
    /// Applies the rule to the realm and the components of a principal; `None` if it does not
    /// match.
    fn apply(&self, parts: &[&str], default_realm: &str) -> Option<String> {
        let rule = match self {
            MappingRule::Default => {
                return (parts[0] == default_realm).then(|| parts[1].to_owned());
            }
            MappingRule::Format(rule) if rule.parts == parts.len() - 1 => rule,
            MappingRule::Format(_) => return None,
        };
        let base = PART_REFERENCE.replace_all(&rule.format, |found: &Captures<'_>| {
            let part = found[1].parse::<usize>().ok().and_then(|number| parts.get(number));
            part.copied().unwrap_or_default().to_owned()
        });
        if let Some(matches) = &rule.matches
            && !matches.is_match(&*base).ok()?
        {
            return None;
        }
        let Some((from, to)) = &rule.replacement else { return Some(base.into_owned()) };
        let limit = if rule.is_repeated { 0 } else { 1 };
        Some(from.try_replacen(&base, limit, to).ok()?.into_owned())
    }
}

fn parse_rules(mut text: &str) -> Result<Vec<MappingRule>, InvalidRulesError> {
    let syntax = Regex::new(RULE_SYNTAX).expect("a constant");
    let mut rules = Vec::new();
    while !text.trim_start().is_empty() {
        let bad = || InvalidRulesError(text.trim().to_owned());
        let found = syntax.captures(text).ok_or_else(bad)?;
        let part = |index: usize| found.get(index).map(|part| part.as_str());
        let pattern = |text: String| fancy_regex::Regex::new(&text).map_err(|_| bad());
        rules.push(match part(1) {
            None => MappingRule::Default,
            Some(parts) => MappingRule::Format(Box::new(FormatRule {
                parts: parts.parse().map_err(|_| bad())?,
                format: part(2).unwrap_or_default().to_owned(),
                matches: part(3)
                    .map(translate_pattern)
                    .map(|text| pattern(format!("^(?:{text})$")))
                    .transpose()?,
                replacement: part(4).map(translate_pattern).map(pattern).transpose()?.map(|from| {
                    let to = translate_replacement(part(5).unwrap_or_default(), &from);
                    (from, to)
                }),
                is_repeated: part(6).is_some(),
            })),
        });
        text = &text[found[0].len()..];
    }
    Ok(rules)
}

/// Matches references such as `$1`.
static PART_REFERENCE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\$([0-9]+)").expect("a constant"));

const RULE_SYNTAX: &str = concat!(
    r"^[[:space:]]*(?:DEFAULT|RULE:\[([0-9]+):([^\]]*)\](?:\(([^)]*)\))?",
    r"(?:s/([^/]*)/([^/]*)/(g)?)?)"
);

#[cfg(test)]
mod tests {
    use super::PrincipalMapper;

    fn user(rules: &str, removes: [bool; 2], principal: &str) -> String {
        PrincipalMapper::new(rules, "HERE", removes[0], removes[1]).unwrap().user(principal)
    }

    #[test]
    fn principals_become_users_as_in_zookeeper() {
        let short = [true, true];
        for (rules, removes, principal, expected) in [
            ("DEFAULT", [false, false], "bob@HERE", "bob@HERE"),
            ("DEFAULT", [false, false], "bob/host@HERE", "bob/host@HERE"),
            ("DEFAULT", [true, false], "bob/host@HERE", "bob@HERE"),
            ("DEFAULT", short, "bob/host@HERE", "bob"),
            ("DEFAULT", short, "bob@THERE", "bob@THERE"),
            ("RULE:[1:$1@$0](.*@THERE)s/@.*// DEFAULT", short, "bob@THERE", "bob"),
            ("RULE:[1:$1@$0](.*@THERE)s/@.*//\nDEFAULT", short, "bob@HERE", "bob"),
            ("RULE:[1:$1@$0](.*@THERE)s/@.*//", short, "bob@THERE.NOT", "bob@THERE.NOT"),
            ("RULE:[1:$1]", short, "bob/host@HERE", "bob/host@HERE"),
            ("RULE:[1:$1@HERE]", short, "bob@THERE", "bob@THERE"),
            ("RULE:[2:$1-$2]", short, "bob/a.b@HERE", "bob-a.b"),
            ("RULE:[2:$1-$2]s/(a|b)/<$1x>/g", short, "ab/c@HERE", "<ax><bx>-c"),
            ("RULE:[1:$1@$0]", short, "bob@HERE", "bob@HERE"),
        ] {
            assert_eq!(user(rules, removes, principal), expected, "{rules} {principal}");
        }
    }

    /// `tests/interop/kerberos/clients` checks the same file with ZooKeeper's class.
    #[test]
    fn patterns_have_javas_syntax() {
        for line in include_str!("../testdata/rules.txt").lines() {
            let [rules, principal, expected] = line.split(' ').collect::<Vec<_>>()[..] else {
                panic!()
            };
            assert_eq!(user(rules, [true, true], principal), expected, "{rules}");
        }
    }

    #[test]
    fn rules_that_cannot_be_read_are_shown() {
        for rules in ["RULE", "DEFAULT RULE:[x:$1]", "RULE:[1:$1]([)"] {
            assert!(PrincipalMapper::new(rules, "HERE", false, false).is_err(), "{rules}");
        }
    }
}
