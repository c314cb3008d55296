//! Services and checks that an operator defines in files, in Consul's format:
//!
//! ```json
//! {"service": {"name": "shop", "port": 8080, "check": {"http": "http://localhost:8080/ok", "interval": "10s"}}}
//! ```
//! Each definition becomes the request that a client would send to register it, so files and the
//! API accept the same fields.

use crate::start::StartError;
use serde_json::{Map, Value};
use std::path::Path;

/// A request to the agent's own API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Registration {
    /// The endpoint.
    pub(crate) target: &'static str,
    /// The JSON body of the request.
    pub(crate) body: String,
}

/// Reads a definition file.
pub(crate) fn read(path: &Path) -> Result<Vec<Registration>, StartError> {
    let failed = |text: String| StartError::Definition(path.display().to_string(), text);
    let text = std::fs::read_to_string(path).map_err(|error| failed(error.to_string()))?;
    parse(&text).map_err(failed)
}

fn parse(text: &str) -> Result<Vec<Registration>, String> {
    // Windows editors start files with a byte order mark, which is not valid JSON.
    let text = text.trim_start_matches('\u{feff}');
    let all: Map<String, Value> = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let mut found = Vec::new();
    for (name, value) in all {
        let target = match name.to_lowercase().trim_end_matches('s') {
            "service" => SERVICE,
            "check" => CHECK,
            _ => return Err(format!("{name:?} is not one of service, services, check or checks")),
        };
        let values = if let Value::Array(values) = value { values } else { vec![value] };
        let registration = |value: Value| Registration { target, body: value.to_string() };
        found.extend(values.into_iter().map(registration));
    }
    if found.is_empty() {
        Err("the file defines no services or checks".to_owned())
    } else {
        Ok(found)
    }
}

const SERVICE: &str = "/v1/agent/service/register";
const CHECK: &str = "/v1/agent/check/register";

#[cfg(test)]
mod tests {
    use super::{CHECK, Registration, SERVICE, parse};

    fn of(target: &'static str, body: &str) -> Registration {
        Registration { target, body: body.to_owned() }
    }

    #[test]
    fn single_definitions_and_lists_are_parsed() {
        let one = parse("\u{feff}{\"service\": {\"name\": \"a\"}}");
        assert_eq!(one, Ok(vec![of(SERVICE, "{\"name\":\"a\"}")]));
        let text = r#"{"checks": [{"id": "c"}], "Services": [{"name": "a"}, {"name": "b"}]}"#;
        let mut several = parse(text).expect("it is good");
        several.sort_by(|a, b| a.body.cmp(&b.body));
        let expected =
            [(CHECK, r#"{"id":"c"}"#), (SERVICE, r#"{"name":"a"}"#), (SERVICE, r#"{"name":"b"}"#)];
        assert_eq!(several, expected.map(|(target, body)| of(target, body)));
    }

    #[test]
    fn invalid_files_report_a_reason() {
        for (text, why) in [
            ("{}", "the file defines no services or checks"),
            (r#"{"name": "a"}"#, r#""name" is not one of service, services, check or checks"#),
            ("{\"service\": {}", "EOF while parsing an object at line 1 column 14"),
        ] {
            assert_eq!(parse(text), Err(why.to_owned()));
        }
    }
}
