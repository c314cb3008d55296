//! Validates the server, group and weight lines: first individually, so that a single run reports
//! all errors, and then as a whole.
//!
//! The checks are stricter than ZooKeeper's: lines for the same server, group or weight must not
//! contradict each other, ports must not be 0, ids must not be negative, and no two servers may
//! share an address. Duplicate lines are accepted, because some scripts append their lines at every
//! start.

use std::collections::{BTreeMap, BTreeSet};

use wire::quorum::{
    Address, Membership, MembershipError, MembershipErrorKind, MembershipRules, ServerSpec,
};

use crate::keys::{self, KeyDefinition};
use crate::settings::{RawSetting, ResolvedSettings};

/// Builds the membership from the lines. Returns `None` on errors, which are collected in
/// `settings`.
pub(super) fn build_membership(
    settings: &mut ResolvedSettings,
    lines: &[RawSetting],
    rules: &MembershipRules,
) -> Option<Membership> {
    let errors_before = settings.errors.len();
    let lines = &remove_duplicate_lines(lines);
    let mut seen: BTreeMap<(&str, i64), &RawSetting> = BTreeMap::new();
    let mut servers: Vec<ServerSpec> = Vec::new();
    for line in lines {
        let result = check_line(line, rules).and_then(|server| {
            let earlier = line_id(line).and_then(|id| seen.insert((key_row(line).name, id), line));
            if let Some(earlier) = earlier {
                return Err(format!("duplicate entry: {} has {}", earlier.at, earlier.key));
            }
            let Some(server) = server else { return Ok(()) };
            check_addresses(&server, &servers)?;
            servers.push(server);
            Ok(())
        });
        if let Err(wrong) = result {
            settings.reject_entry(key_row(line), line, wrong, allowed_syntax(line));
        }
    }
    if settings.errors.len() > errors_before {
        return None;
    }
    let entries = lines.iter().map(|line| (line.key.as_str(), line.value.as_str()));
    match Membership::from_entries(entries, rules) {
        Ok(membership) => Some(membership),
        Err(MembershipError { key, problem: error_kind }) => {
            let line = lines.iter().find(|line| line.key == key).or(lines.first())?;
            settings.reject_entry(
                key_row(line),
                line,
                error_kind.to_string(),
                membership_requirements(&error_kind, line),
            );
            None
        }
    }
}

/// Removes lines that have the same number and value as an earlier line.
fn remove_duplicate_lines(lines: &[RawSetting]) -> Vec<RawSetting> {
    let mut seen: BTreeSet<(&str, i64, &str)> = BTreeSet::new();
    let mut distinct = Vec::new();
    for line in lines {
        let repeats = |id| !seen.insert((key_row(line).name, id, line.value.as_str()));
        if !line_id(line).is_some_and(repeats) {
            distinct.push(line.clone());
        }
    }
    distinct
}

/// The line that describes a server.
pub(super) fn line_of_server(lines: &[RawSetting], id: i64) -> Option<&RawSetting> {
    lines.iter().find(|line| line.key.starts_with("server.") && line_id(line) == Some(id))
}

/// Validates a single line. Returns the server if it is a server line.
fn check_line(line: &RawSetting, rules: &MembershipRules) -> Result<Option<ServerSpec>, String> {
    if !line.key.starts_with("server.") {
        // A group or weight line is parsed on its own here, so do not require that it forms an
        // ensemble.
        let rules = MembershipRules { standalone: true, ..*rules };
        return match Membership::from_entries([(line.key.as_str(), line.value.as_str())], &rules) {
            Ok(_) | Err(MembershipError { problem: MembershipErrorKind::NoWeight(_), .. }) => {
                Ok(None)
            }
            Err(MembershipError { problem: error_kind, .. }) => Err(error_kind.to_string()),
        };
    }
    let id = line_id(line).filter(|id| *id >= 0);
    let id = id.ok_or_else(|| format!("{:?} is not a server id", id_text(line)))?;
    let server =
        ServerSpec::parse(id, &line.value, rules).map_err(|error_kind| error_kind.to_string())?;
    if peer_addresses(&server).any(|address| address.port == 0) {
        return Err("other servers cannot connect to port 0".to_owned());
    }
    Ok(Some(server))
}

/// Checks that no two servers share a peer or client address. Wildcard client addresses are exempt.
fn check_addresses(server: &ServerSpec, others: &[ServerSpec]) -> Result<(), String> {
    for other in others {
        let taken = |address: &Address| all_addresses(other).any(|its| its.is_same(address));
        if let Some(address) = all_addresses(server).find(taken) {
            return Err(format!("{address} is already an address of server {}", other.id()));
        }
    }
    Ok(())
}

fn all_addresses(server: &ServerSpec) -> impl Iterator<Item = Address> + '_ {
    let client = server.client().filter(|address| !address.is_wildcard());
    peer_addresses(server).chain(client.cloned())
}

fn peer_addresses(server: &ServerSpec) -> impl Iterator<Item = Address> + '_ {
    server.addresses().iter().flat_map(|peer| [peer.quorum(), peer.election()])
}

fn line_id(line: &RawSetting) -> Option<i64> {
    id_text(line).parse().ok()
}

fn id_text(line: &RawSetting) -> &str {
    line.key.split_once('.').map_or("", |(_, id)| id)
}

/// The row of the key table for this line.
pub(super) fn key_row(line: &RawSetting) -> &'static KeyDefinition {
    let name = match line.key.as_str() {
        key if key.starts_with("group") => "group.*",
        key if key.starts_with("weight") => "weight.*",
        _ => "server.*",
    };
    keys::named(name).expect("the table has these three rows")
}

fn allowed_syntax(line: &RawSetting) -> String {
    match key_row(line).name {
        "group.*" => "group.G=N:N:..., each server in one group".to_owned(),
        "weight.*" => "weight.N=a whole number, at least 0".to_owned(),
        _ => format!("server.N={}", key_row(line).kind.describe()),
    }
}

/// Describes the allowed values, for an error that concerns the lines as a whole.
fn membership_requirements(error_kind: &MembershipErrorKind, line: &RawSetting) -> String {
    if *error_kind == MembershipErrorKind::NoParticipants {
        "at least one participant".to_owned()
    } else if *error_kind == MembershipErrorKind::NoEnsemble {
        "two participants or more, or standaloneEnabled=false with one".to_owned()
    } else if *error_kind == MembershipErrorKind::InNoGroup {
        "every participant in a group, or no groups".to_owned()
    } else {
        allowed_syntax(line)
    }
}
