//! Converts the health check definitions of clients into runnable definitions.

use crate::body::BodyFields;
use crate::rejection::HttpRejection;
use health::{CheckDefinition, CheckKind, DEREGISTER_MIN, INTERVAL_MIN, TlsVerification};
use registry::model::{Check, Status};
use std::time::Duration;

/// Parses a check from a request.
///
/// # Errors
/// If Consul would reject the check, or if its kind is not supported.
pub(crate) fn parse_check(mut fields: BodyFields) -> Result<CheckDefinition, HttpRejection> {
    let invalid = |why: &str| HttpRejection::bad_request(format!("Invalid check: {why}"));
    let service = fields.take_string("ServiceID")?;
    let id = fields.take_string("ID")?;
    let id = if id.is_empty() { fields.take_string("CheckID")? } else { id };
    let name = fields.take_string("Name")?;
    let notes = fields.take_string("Notes")?;
    let initial = parse_status(&fields.take_string("Status")?)?;
    // A client may write back what it has read, and a check that does not run shows these as "".
    let interval = fields.take_duration_or_empty("Interval")?;
    let timeout = fields.take_duration_or_empty("Timeout")?;
    let ttl = fields.take_duration("TTL")?;
    let successes: u32 = fields.take_number("SuccessBeforePassing")?;
    let warning: u32 = fields.take_number("FailuresBeforeWarning")?;
    let failures: u32 = fields.take_number("FailuresBeforeCritical")?;
    let deregister_after = fields.take_duration("DeregisterCriticalServiceAfter")?;
    let kind = parse_kind(&mut fields, ttl)?;
    fields.ignore(&["OutputMaxSize", "ProxyHTTP", "ProxyGRPC", "Token", "Namespace", "Partition"]);
    fields.reject_unknown()?;

    let runs = !matches!(kind, CheckKind::Ttl(_) | CheckKind::Alias { .. });
    if !interval.is_zero() && !ttl.is_zero() {
        return Err(invalid("Interval and TTL are mutually exclusive"));
    }
    if runs && interval.is_zero() {
        return Err(invalid("Interval must be greater than 0"));
    }
    if warning > failures {
        return Err(invalid("FailuresBeforeWarning must not be above FailuresBeforeCritical"));
    }
    let failures = failures.max(1);
    let timeout = if runs && timeout.is_zero() { kind.default_timeout() } else { timeout };
    Ok(CheckDefinition {
        id,
        name,
        service: Some(service).filter(|service| !service.is_empty()),
        notes,
        kind,
        interval: if runs { interval.max(INTERVAL_MIN) } else { Duration::ZERO },
        timeout,
        initial,
        successes: successes.max(1),
        failures_before_warning: if warning == 0 { failures } else { warning },
        failures,
        deregister_after: (!deregister_after.is_zero())
            .then(|| deregister_after.max(DEREGISTER_MIN)),
    })
}

/// The kind of a check. If the definition specifies several, the first in Consul's order of
/// precedence wins.
fn parse_kind(fields: &mut BodyFields, ttl: Duration) -> Result<CheckKind, HttpRejection> {
    let tls = TlsVerification {
        server_name: fields.take_string("TLSServerName")?,
        skips_verification: fields.take_bool("TLSSkipVerify")?,
    };
    let http = CheckKind::Http {
        url: fields.take_string("HTTP")?,
        method: non_empty(fields.take_string("Method")?).unwrap_or_else(|| "GET".to_owned()),
        headers: fields.take_multimap("Header")?,
        body: fields.take_string("Body")?,
        follows: !fields.take_bool("DisableRedirects")?,
        tls: tls.clone(),
    };
    let (tcp, tcp_tls) = (fields.take_string("TCP")?, fields.take_bool("TCPUseTLS")?);
    let udp = fields.take_string("UDP")?;
    let (grpc, grpc_tls) = (fields.take_string("GRPC")?, fields.take_bool("GRPCUseTLS")?);
    let (node, service) = (
        non_empty(fields.take_string("AliasNode")?),
        non_empty(fields.take_string("AliasService")?),
    );
    fields.ignore(&["Shell", "H2PingUseTLS"]);
    let (old, args) = (fields.take_strings("ScriptArgs")?, fields.take_strings("Args")?);
    for name in ["Script", "DockerContainerID", "OSService"] {
        if fields.take_is_set(name) {
            let text = format!("Invalid check: {name} is not supported: use Args");
            return Err(HttpRejection::bad_request(text));
        }
    }
    if fields.take_is_set("H2PING") {
        return Err(HttpRejection::bad_request(
            "Invalid check: H2PING is not supported; use HTTP or TCP",
        ));
    }
    let is_http = matches!(&http, CheckKind::Http { url, .. } if !url.is_empty());
    // A script takes precedence over all other kinds. If the client may not run scripts, the check
    // is therefore rejected even if it also specifies another kind.
    let args = if args.is_empty() { old } else { args };
    Ok(if !args.is_empty() {
        CheckKind::Script { args }
    } else if !ttl.is_zero() {
        CheckKind::Ttl(ttl)
    } else if is_http {
        http
    } else if !tcp.is_empty() {
        CheckKind::Tcp { address: tcp, tls: tcp_tls.then_some(tls) }
    } else if !udp.is_empty() {
        CheckKind::Udp { address: udp }
    } else if !grpc.is_empty() {
        let (address, service) = grpc.split_once('/').unwrap_or((&grpc, ""));
        let (address, service) = (address.to_owned(), service.to_owned());
        CheckKind::Grpc { address, service, tls: grpc_tls.then_some(tls) }
    } else if node.is_some() || service.is_some() {
        CheckKind::Alias { node, service }
    } else {
        let text = "Invalid check: it needs a TTL, or an Interval with HTTP, TCP, UDP, GRPC or Args, \
                    or AliasNode or AliasService";
        return Err(HttpRejection::bad_request(text));
    })
}

/// Builds the registry record of a check that has not run yet. If the check had an earlier record
/// (`before`), that record's result is kept.
pub(crate) fn initial_check_record(
    definition: &CheckDefinition,
    before: Option<Check>,
    since_ms: u64,
) -> Check {
    let ms = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
    let before = before.unwrap_or_else(|| Check {
        status: definition.initial,
        since_ms,
        ..Check::default()
    });
    Check {
        name: definition.name.clone(),
        service: definition.service.clone(),
        notes: definition.notes.clone(),
        kind: kind_name(&definition.kind).to_owned(),
        interval_ms: ms(definition.interval),
        timeout_ms: ms(definition.timeout),
        ..before
    }
}

/// Parses a status name. Without a status, a check starts as critical.
pub(crate) fn parse_status(name: &str) -> Result<Status, HttpRejection> {
    if name.is_empty() {
        return Ok(Status::Critical);
    }
    let text = || format!("Invalid check status: {name:?} is not passing, warning or critical");
    Status::from_name(name).ok_or_else(|| HttpRejection::bad_request(text()))
}

/// Consul's name for a kind of check.
fn kind_name(kind: &CheckKind) -> &'static str {
    match kind {
        CheckKind::Http { .. } => "http",
        CheckKind::Tcp { .. } => "tcp",
        CheckKind::Udp { .. } => "udp",
        CheckKind::Grpc { .. } => "grpc",
        CheckKind::Script { .. } => "script",
        CheckKind::Ttl(_) => "ttl",
        CheckKind::Alias { .. } => "alias",
    }
}

fn non_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::{BodyFields, parse_check};

    #[test]
    fn the_default_timeout_depends_on_the_kind_of_check() {
        for (body, seconds) in [
            (r#"{"Args": ["true"], "Interval": "1s"}"#, 30),
            (r#"{"Args": ["true"], "Interval": "1s", "Timeout": "2s"}"#, 2),
            (r#"{"TCP": "db:5432", "Interval": "1s"}"#, 10),
            (r#"{"TTL": "1s"}"#, 0),
        ] {
            let check = BodyFields::parse(body.as_bytes())
                .and_then(parse_check)
                .expect("the check is valid");
            assert_eq!(check.timeout.as_secs(), seconds, "{body}");
        }
    }
}
