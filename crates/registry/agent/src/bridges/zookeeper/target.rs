//! The target of a bridge: a base path in an ensemble, and the layout of the znodes below it.

use std::fmt;
use std::str::FromStr;

/// A base path that holds services, written as `LAYOUT:PATH`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BridgeTarget {
    /// The layout of the znodes, which depends on the framework that uses them.
    pub layout: DiscoveryLayout,
    /// The base path, without a trailing slash.
    pub base_path: String,
}

/// How services are laid out in znodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiscoveryLayout {
    /// The layout of Curator's service discovery, which Spring Cloud also uses.
    Curator,
    /// The layout in which the providers of Dubbo interfaces register.
    Dubbo,
}

/// Why a string is not a valid target.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseTargetError {
    /// The layout is neither `curator` nor `dubbo`.
    #[error("{0:?} must start with curator: or dubbo:")]
    Layout(String),
    /// The part after the colon is not a valid znode path.
    #[error("{0:?} is not a valid znode path: it must start with a slash and name a node")]
    BasePath(String),
}

impl FromStr for BridgeTarget {
    type Err = ParseTargetError;

    fn from_str(text: &str) -> Result<BridgeTarget, ParseTargetError> {
        let (layout, directory) = match text.split_once(':') {
            Some(("curator", directory)) => (DiscoveryLayout::Curator, directory),
            Some(("dubbo", directory)) => (DiscoveryLayout::Dubbo, directory),
            Some(_) | None => return Err(ParseTargetError::Layout(text.to_owned())),
        };
        let directory = directory.trim_suffix('/');
        let is_name = |name: &str| {
            !["", ".", "..", "zookeeper"].contains(&name) && !name.chars().any(char::is_control)
        };
        match directory.strip_prefix('/') {
            Some(names) if names.split('/').all(is_name) => {
                Ok(BridgeTarget { layout, base_path: directory.to_owned() })
            }
            Some(_) | None => Err(ParseTargetError::BasePath(directory.to_owned())),
        }
    }
}

impl fmt::Display for BridgeTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let layout = match self.layout {
            DiscoveryLayout::Curator => "curator",
            DiscoveryLayout::Dubbo => "dubbo",
        };
        write!(f, "{layout}:{}", self.base_path)
    }
}

#[cfg(test)]
mod tests {
    use super::BridgeTarget;

    #[test]
    fn targets_are_read_or_refused_with_a_reason() {
        for text in ["curator:/services", "dubbo:/a/b"] {
            assert_eq!(text.parse::<BridgeTarget>().expect("it is good").to_string(), text);
        }
        assert_eq!(
            "dubbo:/dubbo/".parse::<BridgeTarget>().expect("it is good").base_path,
            "/dubbo"
        );
        for text in ["services", "consul:/a", "curator:", "curator:/", "curator:a", "dubbo:/a//b"] {
            let error = text.parse::<BridgeTarget>().expect_err("it is none").to_string();
            assert!(error.contains("must start with"), "{error}");
        }
    }
}
