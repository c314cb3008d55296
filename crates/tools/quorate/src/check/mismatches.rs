//! Finds what clients can do now, and could not do on a server with the checked settings.

use super::findings::{Defect, Findings};
use super::jvm_flags;
use super::workload::Workload;
use crate::serve::Arguments;
use config::{Config, LoadedConfig};
use member_status::escape_unprintable;
use server::DataSize;

/// Reports each mismatch between the settings and the data or the running server.
pub(super) fn report(
    arguments: &Arguments,
    loaded: &LoadedConfig,
    workload: &Workload,
    findings: &mut Findings,
) {
    let mut messages = Vec::new();
    if let Some(data) = &workload.data {
        messages.extend(oversized_znode(&loaded.config, data));
        messages.extend(unusable_schemes(&loaded.config, data));
    }
    if let Some(usage) = &workload.running {
        messages.extend(jvm_flags::find_lost_settings(arguments, loaded, usage, findings));
    }
    for message in messages {
        findings.defect(Defect::Settings, message);
    }
}

fn oversized_znode(config: &Config, data: &DataSize) -> Option<String> {
    let request_bytes = data.largest_znode_bytes + SET_DATA_EXTRA_BYTES;
    let max = config.limits.frame_size_max_bytes;
    if request_bytes as u64 <= u64::from(max) {
        return None;
    }
    Some(format!(
        "the largest znode could not be written again, because jute.maxbuffer is {max}: set it to \
         at least {request_bytes}"
    ))
}

fn unusable_schemes(config: &Config, data: &DataSize) -> Vec<String> {
    if config.auth.skip_acl {
        return Vec::new();
    }
    let mut messages = Vec::new();
    for scheme in &data.acl_schemes {
        if let Some(cause) = why_unusable(config, scheme) {
            messages.push(format!(
                "ACLs use the scheme {}, and would grant nothing through it: {cause}",
                escape_unprintable(scheme)
            ));
        }
    }
    messages
}

/// Why no client could get an identity of this scheme.
fn why_unusable(config: &Config, scheme: &str) -> Option<&'static str> {
    let further = &config.auth.further_schemes;
    let has_logins = config.logins.clients.is_some() || config.logins.kerberos.is_some();
    match scheme {
        "digest" if !config.auth.digest => Some("DigestAuthenticationProvider.enabled is false"),
        "sasl" if !further.sasl => Some("no authProvider.* names SASLAuthenticationProvider"),
        "sasl" if !has_logins => Some("java.security.auth.login.config provides no client logins"),
        "x509" if !further.x509 => Some("clients cannot connect with TLS"),
        "world" | "ip" | "digest" | "sasl" | "x509" => None,
        _ => Some("Quorate has no provider for it"),
    }
}

/// What a setData request has besides the path and the value: its xid, its type, two lengths and a
/// version.
const SET_DATA_EXTRA_BYTES: usize = 20;
